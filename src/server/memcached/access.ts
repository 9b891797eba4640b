/**
 * Who the client of one connection is. It remembers what the client has logged in with, and checks that
 * again whenever the users have changed.
 */
import { ownerOf, type User } from '../../auth/permissions.ts'
import type { Credentials, Users, Verdict } from '../../auth/users.ts'
import type { Timers } from '../../io/io.ts'
import type { Request } from '../../protocol/memcached/requests.ts'
import { confined, denial, whyDenied } from '../service/permission.ts'
import type { Stats } from '../service/stats.ts'

const REVOKED = 'this user or password is not valid any more'
/** How long the reply to a wrong password is delayed, and after how many the connection ends. */
const REFUSAL_MS = 300
const REFUSALS_MAX = 5

export class Access {
  readonly #users: Users
  readonly #onKnown: () => void
  #credentials: Credentials | null = null
  #user: User | null = null
  #owner = 0
  /** Of the users, when the credentials were checked last. */
  #version = 0
  #isChecking = false
  #refusalCount = 0
  isRefusalDelayed = false

  /** @param onKnown Called when `isKnown` has become true later. */
  constructor(users: Users, onKnown: () => void) {
    this.#users = users
    this.#onKnown = onKnown
  }

  /** Whether it is known who the client is now. If not, its requests have to wait. */
  get isKnown(): boolean {
    const isOld = this.#version !== this.#users.version
    if (isOld && this.#credentials && this.#user && !this.#isChecking) {
      this.#check(this.#credentials, true, (verdict) => {
        this.#user = typeof verdict === 'string' ? null : verdict
      })
    }
    return !this.#isChecking
  }

  /** Whether the client may get and set any key, so that such requests need no look. */
  get hasAllKeys(): boolean {
    return this.isKnown && this.#user?.prefix === '' && this.#user.right !== 'read'
  }

  /** Whether the client had logged in, and that does not count any more. */
  get isRevoked(): boolean {
    return this.isKnown && this.#credentials !== null && this.#user === null
  }

  /** @param done May be called at once. */
  logIn({ user, password }: Credentials, done: (verdict: Verdict) => void): void {
    this.#check({ user, password }, false, (verdict) => {
      if (typeof verdict === 'string')
        this.#version = 0 // a login before this one stays to be checked
      else {
        this.#credentials = { user, password }
        this.#user = verdict
        this.#owner = ownerOf(verdict)
      }
      done(verdict)
    })
  }

  /** Delays the reply to a wrong password, so that few can be tried. */
  delayRefusal(timers: Timers, done: (isLast: boolean) => void): void {
    this.isRefusalDelayed = true
    timers.after(REFUSAL_MS, () => {
      this.isRefusalDelayed = false
      done(++this.#refusalCount === REFUSALS_MAX)
    })
  }

  #check(credentials: Credentials, wasRight: boolean, done: (verdict: Verdict) => void): void {
    this.#version = this.#users.version
    const checked = this.#users.check(credentials, wasRight)
    if (!(checked instanceof Promise)) return done(checked)
    this.#isChecking = true
    void checked.then((verdict) => {
      this.#isChecking = false
      done(verdict)
      this.#onKnown()
    })
  }

  /** @returns the request as it is to be carried out, or the answer that refuses it. */
  permit(request: Request, stats: Stats): Request {
    const user = this.#user
    if (NEED_NO_LOGIN.includes(request.kind)) return request
    const why = user ? whyDenied(user, request) : REVOKED
    if (user && why === null) return confined(user, this.#owner, request)
    stats.deniedCount++
    return denial(request, why ?? REVOKED)
  }
}

const NEED_NO_LOGIN: readonly Request['kind'][] = ['answer', 'auth', 'binary', 'quit']
