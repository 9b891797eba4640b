/** The users of one site, who read pages, log in and log out during an outage, and what they see. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Page, Site } from '../../support/sites/site.ts'

/** No cell of table.ts has the last symptom. */
export const SYMPTOMS = [
  // Django answers with status 500, or PHP's `session_start()` returns false. Rails only logs errors.
  'pages fail',
  // The login page fails, or the next page does not recognize the user.
  'logins fail',
  // The logout page fails, or the session is still valid afterwards.
  'logouts fail',
  // The framework takes an error for a missing session, and drops the cookie.
  'visitors are logged out',
  // Also the users who opened no page during the outage.
  'everyone is logged out',
  // A page was running as the outage began, and PHP's lock has yet to expire.
  'sessions stay locked',
  'the site does not recover',
] as const
export type Symptom = (typeof SYMPTOMS)[number]

const ROUND_MS = 1_500

interface User {
  cookie: string
  readonly name: string
}

export interface Wait {
  /** When the page was opened, counted from the first page of the outage. */
  readonly atMs: number
  readonly ms: number
}

export class Audience {
  readonly framework: string
  readonly symptoms = new Set<Symptom>()
  readonly waits: Wait[] = []
  /** Every page from the outage on, for the report of a failure. */
  readonly trace: string[] = []
  readonly #worker: Site
  /** Logged-in users who have opened no page during the outage. */
  readonly #absent: User[] = []
  readonly #visitors: User[] = []
  /** The cookies that users had before they logged out. */
  readonly #departed: User[] = []
  /** Visitors who got a page without their session. */
  readonly #unrecognized = new Set<User>()
  #pageCount = 0
  #beganMs: number | null = null

  constructor(worker: Site) {
    this.framework = worker.framework
    this.#worker = worker
  }

  /** Logs in two users for each round of the outage, and one who stays away. */
  async arrive(outageMs: number): Promise<void> {
    while (this.#absent.length <= 2 * Math.ceil(outageMs / ROUND_MS)) {
      const user = await this.#logIn()
      expect(user, `a login to ${this.framework} before the outage`).not.toBeNull()
      this.#absent.push(user as User)
    }
  }

  /** In each round, one user reads a page, one logs in, and one logs out. */
  async browse(outageMs: number): Promise<void> {
    this.#beganMs = performance.now()
    while (performance.now() - this.#beganMs < outageMs && this.#absent.length > 2) {
      const [reader, leaver] = this.#absent.splice(0, 2) as [User, User]
      const round = sleep(ROUND_MS)
      await this.#read(reader)
      const newcomer = await this.#logIn()
      if (newcomer) this.#visitors.push(newcomer)
      else this.symptoms.add('logins fail')
      this.#departed.push({ ...leaver })
      if (!(await this.#open(leaver, 'logout')).isServed) this.symptoms.add('logouts fail')
      await round
    }
  }

  /** Every user returns after the outage. */
  async comeBack(): Promise<void> {
    const absent = await this.#stillLoggedIn(this.#absent)
    const visitors = await this.#stillLoggedIn(this.#visitors)
    if (absent.length < this.#absent.length) this.symptoms.add('everyone is logged out')
    else if (visitors.length < this.#visitors.length) this.symptoms.add('visitors are logged out')
    if (visitors.some((user) => this.#unrecognized.has(user))) this.symptoms.add('pages fail')
    if ((await this.#stillLoggedIn(this.#departed)).length > 0) this.symptoms.add('logouts fail')
    if (!(await this.#logIn())) this.symptoms.add('the site does not recover')
  }

  async #read(user: User): Promise<void> {
    this.#visitors.push(user)
    const { isServed, body } = await this.#open(user)
    if (!isServed) this.symptoms.add('pages fail')
    else if (body !== user.name) this.#unrecognized.add(user)
  }

  /** @returns null unless the page after the login recognizes the user. */
  async #logIn(): Promise<User | null> {
    const user = { cookie: '-', name: `user${this.#pageCount}` }
    if (!(await this.#open(user, user.name)).isServed) return null
    return (await this.#open(user)).body === user.name ? user : null
  }

  async #stillLoggedIn(users: readonly User[]): Promise<User[]> {
    const staying: User[] = []
    for (const user of users) {
      const { isServed, body, errors } = await this.#open(user)
      const isLocked = errors.includes('Unable to clear session lock')
      if (isLocked) this.symptoms.add('sessions stay locked')
      else if (!isServed || errors) this.symptoms.add('the site does not recover')
      if (isLocked || body === user.name) staying.push(user)
    }
    return staying
  }

  /** Every page has a fragment that is not cached yet. */
  async #open(user: User, action = '-'): Promise<Page> {
    const openedMs = performance.now()
    const fragment = `card${this.#pageCount++}`
    const url = action === 'logout' ? action : `home/${action}/${fragment}`
    const page = await this.#worker.tryOpen(url, user.cookie)
    user.cookie = page.cookie
    if (this.#beganMs !== null) {
      const atMs = Math.round(openedMs - this.#beganMs)
      const ms = Math.round(performance.now() - openedMs)
      const outcome = page.isServed ? page.body : 'failed'
      this.waits.push({ atMs, ms })
      this.trace.push(
        `${this.framework} at ${atMs} for ${ms} ms: ${user.name} ${action}: ${outcome} ${page.errors}`,
      )
    }
    return page
  }
}

/** One sentence for each symptom, which names the frameworks unless all have it. */
export function describeSymptoms(audiences: readonly Audience[]): string[] {
  return SYMPTOMS.flatMap((symptom) => {
    const affected = audiences.filter(({ symptoms }) => symptoms.has(symptom))
    if (affected.length === 0) return []
    const names = affected.map(({ framework }) => framework).join(', ')
    const phrase = symptom.charAt(0).toUpperCase() + symptom.slice(1)
    return [affected.length === audiences.length ? `${phrase}.` : `${phrase} (${names}).`]
  })
}
