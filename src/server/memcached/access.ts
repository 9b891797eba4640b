/** A connection's authentication state. Credentials are rechecked whenever the users change. */
import { ownerOf, type User } from '../../auth/permissions.ts'
import type { Credentials, PasswordCheck, Users } from '../../auth/users.ts'
import type { Request } from '../../protocol/memcached/requests.ts'
import { confined, denial, whyDenied } from '../service/permission.ts'
import { actionOf } from './actions.ts'
import type { Context } from './context.ts'

const REVOKED = 'this user or password is not valid any more'

export class Access {
  readonly #users: Users
  readonly #onKnown: () => void
  #credentials: Credentials | null = null
  #user: User | null = null
  #owner = 0
  /** The version of the user list at the last credential check. */
  #version = 0
  #isChecking = false

  /** @param onKnown Called when an asynchronous password check completes. */
  constructor(users: Users, onKnown: () => void) {
    this.#users = users
    this.#onKnown = onKnown
  }

  /** False while a password check is pending. Requests must wait until it completes. */
  get isKnown(): boolean {
    const isOld = this.#version !== this.#users.version
    if (isOld && this.#credentials && this.#user && !this.#isChecking) {
      this.#check(this.#credentials, true, (verdict) => {
        this.#user = typeof verdict === 'string' ? null : verdict
      })
    }
    return !this.#isChecking
  }

  /** null before a login, and once it is revoked. Current only if `isKnown`. */
  get user(): User | null {
    return this.#user
  }

  /** The user of the last successful login, even if it was revoked since. */
  get name(): string | null {
    return this.#credentials?.user ?? null
  }

  /** Whether the client may get and set any key, so those requests need no permission check. */
  get hasAllKeys(): boolean {
    return this.isKnown && this.#user?.prefix === '' && this.#user.right !== 'read'
  }

  /** Whether the client logged in with credentials that are no longer valid. */
  get isRevoked(): boolean {
    return this.isKnown && this.#credentials !== null && this.#user === null
  }

  /** @param done May be called synchronously. */
  logIn({ user, password }: Credentials, done: (verdict: PasswordCheck) => void): void {
    this.#check({ user, password }, false, (verdict) => {
      if (typeof verdict === 'string')
        this.#version = 0 // an earlier login must still be rechecked
      else {
        this.#credentials = { user, password }
        this.#user = verdict
        this.#owner = ownerOf(verdict.name)
      }
      done(verdict)
    })
  }

  #check(
    credentials: Credentials,
    wasValid: boolean,
    done: (verdict: PasswordCheck) => void,
  ): void {
    this.#version = this.#users.version
    const checked = this.#users.check(credentials, wasValid)
    if (!(checked instanceof Promise)) return done(checked)
    this.#isChecking = true
    void checked.then((verdict) => {
      this.#isChecking = false
      done(verdict)
      this.#onKnown()
    })
  }

  /** @returns the request, restricted to the user's permissions, or the reply that denies it. */
  permit(request: Request, context: Pick<Context, 'deny'>): Request {
    const user = this.#user
    if (NEED_NO_LOGIN.includes(request.kind)) return request
    const why = user ? whyDenied(user, request) : REVOKED
    if (user && why === null) return confined(user, this.#owner, request)
    context.deny(actionOf(request, user?.prefix), why ?? REVOKED)
    return denial(request, why ?? REVOKED)
  }
}

const NEED_NO_LOGIN: readonly Request['kind'][] = ['answer', 'auth', 'binary', 'quit']
