/** Connects HTTP requests to the audit trail. */
import { bytesOf } from '../protocol/latin1.ts'
import type { Audit } from '../server/service/audit.ts'
import type { HttpRoute } from './routes.ts'

/** Logs the requests to those routes that change something, when they start and with their status. */
export function audited(routes: readonly HttpRoute[], audit: Audit): HttpRoute[] {
  return routes.map((route) => {
    if (route.method === 'GET') return route
    const handle: HttpRoute['handle'] = (call) => {
      const { actor, action, response } = call
      call.onStarted = (change) => audit.record(actor, action, `started: ${bytesOf(change)}`)
      response.once('close', () => {
        const outcome = response.headersSent ? `status ${response.statusCode}` : 'outcome unknown'
        audit.record(actor, action, outcome)
      })
      route.handle(call)
    }
    return { ...route, handle }
  })
}
