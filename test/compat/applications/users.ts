/** Two users of an application: one browses during a step, and the other returns after it. */
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../support/eventually.ts'
import type { Application } from './applications.ts'
import type { Browser } from './browser.ts'

const PAUSE_MS = 100
/** A step is over when the browsing user has seen this many good pages in a row. */
const GOOD_PAGES = 3
/** Longer than any `avoidanceMs`. */
const RECOVERY_MS = 60_000

export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

export interface Visit extends Period {
  readonly result: 'good' | 'error page' | 'logout' | 'failed login'
  readonly error?: string
}

export interface Experience {
  readonly application: Application
  readonly browsing: readonly Visit[]
  readonly idle: Visit
}

export class Users {
  readonly #application: Application
  readonly #browsing: User
  readonly #idle: User
  /** Those of the browsing user in the current step. */
  readonly #visits: Visit[] = []

  constructor(application: Application, newBrowser: () => Browser) {
    this.#application = application
    this.#browsing = new User(application, newBrowser)
    this.#idle = new User(application, newBrowser)
  }

  /** Those who are still logged in keep their sessions. */
  async logIn(): Promise<void> {
    for (const user of [this.#idle, this.#browsing]) {
      const { result, error } = await user.visit()
      if (result !== 'good') throw new Error(`${this.#application.name}: ${error ?? result}`)
    }
  }

  async experience(step: Promise<unknown>): Promise<Experience> {
    let isBrowsing = true
    const browse = async () => {
      for (; isBrowsing; await sleep(PAUSE_MS)) this.#visits.push(await this.#browsing.visit())
    }
    const browsed = browse()
    try {
      await step
      await this.awaitGoodPages()
    } finally {
      isBrowsing = false
      await browsed
    }
    const browsing = this.#visits.splice(0)
    return { application: this.#application, browsing, idle: await this.#idle.visit() }
  }

  async awaitGoodPages(): Promise<void> {
    const count = this.#visits.length
    const hasRecovered = () =>
      this.#visits.length >= count + GOOD_PAGES &&
      this.#visits.slice(-GOOD_PAGES).every(({ result }) => result === 'good')
    await eventually(`good pages of ${this.#application.name}`, hasRecovered, RECOVERY_MS)
  }
}

class User {
  readonly #application: Application
  readonly #newBrowser: () => Browser
  /** null while the user is logged out. */
  #browser: Browser | null = null

  constructor(application: Application, newBrowser: () => Browser) {
    this.#application = application
    this.#newBrowser = newBrowser
  }

  /** Opens a page, after a login if that is needed. */
  async visit(): Promise<Visit> {
    const wasLoggedIn = this.#browser !== null
    const browser = this.#browser ?? this.#newBrowser()
    const fromMs = Date.now()
    try {
      if (!wasLoggedIn) await this.#application.logIn(browser)
      const isLoggedIn = await this.#application.isLoggedIn(browser)
      this.#browser = isLoggedIn ? browser : null
      const fault = wasLoggedIn ? 'logout' : 'failed login'
      return { result: isLoggedIn ? 'good' : fault, fromMs, toMs: Date.now() }
    } catch (error) {
      const result = wasLoggedIn ? 'error page' : 'failed login'
      return { result, error: `${error}`, fromMs, toMs: Date.now() }
    }
  }
}
