/** Authenticates and authorizes a request before passing it to its route. */
import { whyNotAllowed } from '../auth/permissions.ts'
import type { Credentials, PasswordCheck, Users } from '../auth/users.ts'
import type { Timers } from '../io/io.ts'
import type { Audit } from '../server/service/audit.ts'
import type { Headers, HttpCall } from './call.ts'
import type { HttpRoute } from './routes.ts'

/** Delay before a wrong password is rejected. */
const REFUSAL_MS = 300
/** Opens the browser's login dialog. A page with its own form opts out with `X-Requested-With`. */
const ASK: Headers = ['WWW-Authenticate', 'Basic realm="raftcached", charset="UTF-8"']

export interface HttpLogin {
  readonly users: Users
  readonly audit: Pick<Audit, 'denied' | 'refusedLogin'>
}

export function admit(call: HttpCall, route: HttpRoute, login: HttpLogin, timers: Timers): void {
  const { request } = call
  const { authorization } = request.headers
  const ask = 'x-requested-with' in request.headers ? [] : ASK
  if (authorization === undefined) {
    return call.fail('login', 'authentication required: log in as a user from --auth-file', ask)
  }
  const credentials = credentialsIn(authorization)
  const { from } = call.actor
  const decide = (verdict: PasswordCheck) => {
    if (verdict === 'busy') {
      const why = 'too many password checks are pending: try again'
      return call.fail('busy', why, ['Retry-After', '1'])
    }
    if (verdict === 'wrong') {
      const user = credentials?.user ?? null
      login.audit.refusedLogin({ user, from }, user !== null && login.users.has(user))
      return void timers.after(REFUSAL_MS, () => call.fail('login', 'wrong user or password', ask))
    }
    call.onDenied = (why) => login.audit.denied({ user: verdict.name, from }, call.action, why)
    const why = whyNotAllowed(verdict, route.needs ?? (route.method === 'GET' ? 'read' : 'write'))
    if (why !== null) return call.deny(why)
    call.user = verdict
    call.credentials = credentials
    if (!call.isGone) route.handle(call)
  }
  const checked = credentials ? login.users.check(credentials) : 'wrong'
  if (!(checked instanceof Promise)) return decide(checked)
  request.pause() // hold the body until the route can read it
  void checked.then((verdict) => {
    request.resume() // no data flows before the route has run, which may pause it again
    decide(verdict)
  })
}

function credentialsIn(authorization: string): Credentials | null {
  const [, encoded = ''] = /^basic +([A-Za-z0-9+/=]+)$/i.exec(authorization) ?? []
  const text = Buffer.from(encoded, 'base64').toString('latin1')
  const colon = text.indexOf(':')
  return colon === -1 ? null : { user: text.slice(0, colon), password: text.slice(colon + 1) }
}
