/**
 * The users of a server, replaceable at run time.
 *
 * Verifying a password hash is deliberately slow, so it runs off the event loop, one at a time.
 * The first correct password is cached, and later logins are compared with it directly.
 */
import { isSamePassword, matchesHash } from './passwords.ts'
import type { User } from './permissions.ts'

/** Maximum number of distinct passwords awaiting verification for one user. */
const GUESSES_MAX = 32

export interface Account extends User {
  /** The password, or its hash. */
  readonly secret: string
  readonly isHashed: boolean
}

/** Login credentials, as latin1 strings. */
export interface Credentials {
  readonly user: string
  readonly password: string
}

/** `busy`: the password was not checked, because too many others are queued for this user. */
export type PasswordCheck = User | 'wrong' | 'busy'

/** The verification state of an account's password. */
interface Secret {
  password: string | null
  readonly guesses: Map<string, Promise<Match>>
  /** Resolves when the last queued guess has been verified. */
  turn: Promise<unknown>
}

type Match = 'right' | 'wrong' | 'busy'

export class Users {
  /** Incremented on each change. */
  version = 0
  #accounts = new Map<string, { readonly account: Account; readonly secret: Secret }>()
  /** Holds at most one entry per user, so guesses for one user barely delay other users. */
  #turn: Promise<unknown> = Promise.resolve()

  constructor(accounts: readonly Account[]) {
    this.replace(accounts)
  }

  /** Equal for two lists that give the same users the same permissions. */
  get permissions(): string {
    const accounts = [...this.#accounts.values()]
    return accounts
      .map(({ account: { name, right, prefix } }) => `${name} ${right} ${prefix}`)
      .sort()
      .join('\n')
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

  has(name: string): boolean {
    return this.#accounts.has(name)
  }

  /**
   * @param wasValid The credentials were valid before the last change: ignore the queue limit.
   * @returns a promise only if a hash must be computed. Its verdict reflects later user changes.
   */
  check(credentials: Credentials, wasValid = false): PasswordCheck | Promise<PasswordCheck> {
    const { user, password } = credentials
    const known = this.#accounts.get(user)
    if (!known) return 'wrong'
    const { account, secret } = known
    if (secret.password !== null) {
      return isSamePassword(secret.password, password) ? account : 'wrong'
    }
    const waiting = secret.guesses.get(password)
    if (!waiting && !wasValid && secret.guesses.size >= GUESSES_MAX) return 'busy'
    return (waiting ?? this.#compare(password, account.secret, secret)).then((match) => {
      const isCurrent = this.#accounts.get(user)?.secret === secret
      return isCurrent && match !== 'right' ? match : this.check(credentials, wasValid)
    })
  }

  #compare(password: string, hash: string, secret: Secret): Promise<Match> {
    const compare = async (): Promise<Match> => {
      try {
        if (secret.password !== null || !(await matchesHash(password, hash))) return 'wrong'
        secret.password = password
        return 'right'
      } catch {
        return 'busy' // out of memory
      } finally {
        secret.guesses.delete(password)
      }
    }
    const match = secret.turn.then(() => {
      const compared = this.#turn.then(compare)
      this.#turn = compared
      return compared
    })
    secret.turn = match
    secret.guesses.set(password, match)
    return match
  }
}
