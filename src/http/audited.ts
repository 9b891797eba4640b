/** Connects HTTP requests to the audit trail. */
import type { Audit } from '../server/service/audit.ts'
import type { Route } from './routes.ts'

/** Logs the requests to those routes that change something, with the status of their reply. */
export function audited(routes: readonly Route[], audit: Audit): Route[] {
  return routes.map((route) => {
    if (route.method === 'GET') return route
    const handle: Route['handle'] = (call) => {
      const { actor, action, response } = call
      response.once('close', () => {
        const outcome = response.headersSent ? `status ${response.statusCode}` : 'outcome unknown'
        audit.record(actor, action, outcome)
      })
      route.handle(call)
    }
    return { ...route, handle }
  })
}
