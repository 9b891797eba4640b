/**
 * The users of a server, which may be replaced while it runs.
 *
 * To compare a password with a hash takes long, on purpose. So that is done beside the event loop, one at a
 * time, and only until the right password has come once: from then on it is compared with that.
 */
import { fitsHash, isSamePassword } from './passwords.ts'
import type { User } from './permissions.ts'

/** So many different passwords for one user may wait to be compared. */
const GUESSES_MAX = 32

export interface Account extends User {
  /** The password, or its hash. */
  readonly secret: string
  readonly isHashed: boolean
}

/** What a client logs in with, as latin1 text. */
export interface Credentials {
  readonly user: string
  readonly password: string
}

/** `busy`: too many other passwords for this user wait, so this one was not looked at. */
export type Verdict = User | 'wrong' | 'busy'

/** What is known of the password of an account. */
interface Secret {
  password: string | null
  readonly guesses: Map<string, Promise<Fit>>
  /** Until the last of them is compared. */
  turn: Promise<unknown>
}

type Fit = 'right' | 'wrong' | 'busy'

export class Users {
  /** Grows with each change. */
  version = 0
  #accounts = new Map<string, { readonly account: Account; readonly secret: Secret }>()
  /** Each user has one place in this queue at most, so guesses for one hardly hold up another. */
  #turn: Promise<unknown> = Promise.resolve()

  constructor(accounts: readonly Account[]) {
    this.replace(accounts)
  }

  replace(accounts: readonly Account[]): void {
    const next = accounts.map((account) => {
      const before = this.#accounts.get(account.name)
      const isKept = before?.account.secret === account.secret && before.account.isHashed
      const password = account.isHashed ? null : account.secret
      const fresh = { password, guesses: new Map(), turn: Promise.resolve() }
      const secret = isKept && account.isHashed ? before.secret : fresh
      return [account.name, { account, secret }] as const
    })
    this.#accounts = new Map(next)
    this.version++
  }

  /**
   * @param wasRight Whether these were right before the last change: then they wait however many others do.
   * @returns a promise only if a hash has to be computed. Its verdict is by the users of the time when it comes.
   */
  check(credentials: Credentials, wasRight = false): Verdict | Promise<Verdict> {
    const { user, password } = credentials
    const known = this.#accounts.get(user)
    if (!known) return 'wrong'
    const { account, secret } = known
    if (secret.password !== null) {
      return isSamePassword(secret.password, password) ? account : 'wrong'
    }
    const waiting = secret.guesses.get(password)
    if (!waiting && !wasRight && secret.guesses.size >= GUESSES_MAX) return 'busy'
    return (waiting ?? this.#compare(password, account.secret, secret)).then((fit) => {
      const isCurrent = this.#accounts.get(user)?.secret === secret
      return isCurrent && fit !== 'right' ? fit : this.check(credentials, wasRight)
    })
  }

  #compare(password: string, hash: string, secret: Secret): Promise<Fit> {
    const compare = async (): Promise<Fit> => {
      try {
        if (secret.password !== null || !(await fitsHash(password, hash))) return 'wrong'
        secret.password = password
        return 'right'
      } catch {
        return 'busy' // there was no memory for it
      } finally {
        secret.guesses.delete(password)
      }
    }
    const fit = secret.turn.then(() => {
      const compared = this.#turn.then(compare)
      this.#turn = compared
      return compared
    })
    secret.turn = fit
    secret.guesses.set(password, fit)
    return fit
  }
}
