/** Disables routes, with a reason for their callers. */
import type { HttpRoute } from './routes.ts'

export function denying(route: HttpRoute, why: string): HttpRoute {
  return { ...route, handle: (call) => call.fail('denied', why) }
}

/** Disables the routes that need a login while the server rejects clients for lack of users. */
export function unlessRefused(
  routes: readonly HttpRoute[],
  whyRefused: () => string | null,
): HttpRoute[] {
  return routes.map((route) => {
    if (route.isOpen) return route
    const handle: HttpRoute['handle'] = (call) => {
      const why = whyRefused()
      if (why === null) route.handle(call)
      else call.fail(route.method === 'GET' ? 'notRead' : 'notStored', why)
    }
    return { ...route, handle }
  })
}
