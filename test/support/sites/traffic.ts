/** Keeps a site busy while a test disturbs its store. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished } from 'vitest'
import { Site } from './site.ts'

const ERRORS_SHOWN = 3

export interface Report {
  readonly rounds: number
  readonly errors: readonly string[]
  readonly slowestMs: number
}

/** Starts a site that ends with the test. */
export function startSite(...args: ConstructorParameters<typeof Site>): Site {
  const site = new Site(...args)
  onTestFinished(() => site.stop())
  return site
}

/** Repeats a round, also after an error. @returns the function that ends the rounds. */
export function repeat(
  site: Site,
  round: () => Promise<void>,
  pauseMs: number,
): () => Promise<Report> {
  let isWanted = true
  const run = async () => {
    const errors: string[] = []
    let [rounds, slowestMs] = [0, 0]
    for (; isWanted && !site.isStopped; rounds++) {
      const startMs = performance.now()
      await round().catch((error) => errors.push(String(error)))
      slowestMs = Math.max(slowestMs, Math.round(performance.now() - startMs))
      await sleep(pauseMs)
    }
    return { rounds, errors: errors.slice(0, ERRORS_SHOWN), slowestMs }
  }
  const running = run()
  return () => {
    isWanted = false
    return running
  }
}

/** The users of a site. Each session counts its visits, so a lost write shows as a logout does. */
export class Visitors {
  readonly site: Site
  readonly #users: { readonly cookie: string; visits: number }[] = []
  #turn = 0

  constructor(site: Site) {
    this.site = site
  }

  get count(): number {
    return this.#users.length
  }

  async add(count = 1): Promise<void> {
    for (let added = 0; added < count; added++) {
      const { cookie, body } = await this.site.open('visits')
      expect(body).toBe('1')
      this.#users.push({ cookie, visits: 1 })
    }
  }

  /** The users visit in turn. @throws unless the session has all earlier visits. */
  async visit(): Promise<void> {
    const user = this.#users[this.#turn++ % this.count]
    if (!user) throw new Error('the site has no users')
    const expected = user.visits + 1
    user.visits = Number((await this.site.open('visits', user.cookie)).body)
    expect(user.visits, `the visits in a session of ${this.site.framework}`).toBe(expected)
  }

  async visitAll(): Promise<void> {
    for (let done = 0; done < this.count; done++) await this.visit()
  }
}
