/** Disables the routes that need a login while the server rejects clients for lack of users. */
import type { Route } from './routes.ts'

export function unlessRefused(routes: readonly Route[], whyRefused: () => string | null): Route[] {
  return routes.map((route) => {
    if (route.isOpen) return route
    const handle: Route['handle'] = (call) => {
      const why = whyRefused()
      if (why === null) route.handle(call)
      else call.fail(route.method === 'GET' ? 'notRead' : 'notStored', why)
    }
    return { ...route, handle }
  })
}
