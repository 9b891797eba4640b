/**
 * Generates the pages of a site, and serves them from a server while judging its replies. The pages
 * depend only on the seed. Their requests also depend on the server, because a miss causes a fill or a login.
 */

import { withClient } from '../../support/items.ts'
import type { Dice } from '../../support/random.ts'
import {
  APPLICATIONS,
  type Application,
  type ApplicationName,
  ask,
  drawId,
  type Request,
  type Step,
  sessionRequest,
} from '../../support/sites/applications.ts'
import type { Reply, TextClient } from '../../support/text-client.ts'

export const PAGE_PREFIX = ':1:views.decorators.cache.cache_page.'
export const FRAGMENT_PREFIX = ':1:template.cache.'
/** The first has a well-known pattern. These locks never expire. */
const LOCK_PREFIXES = ['shop-cache-laravel_unique_job:', 'lock:']
const WORKER_COUNT = 16
const USERS_PER_APPLICATION = 20
/** memcached gives each size class at least 1 MiB, so more sizes would take it beyond a small limit. */
const SESSION_BYTES = [2_000, 4_000]
const CACHED_BYTES = [2_000, 8_000]

type Send = (request: Request) => Promise<Reply>

export interface Page {
  /** All pages with the same key have the same worker, so the latest value of each key is known. */
  readonly worker: number
  /** The session key of an active user. */
  readonly user?: string
  /** @returns whether it found its item. */
  serve(send: Send): Promise<boolean>
}

interface Session {
  readonly application: Application
  readonly id: string
  readonly worker: number
  readonly bytes: number
}

export class GeneratedSite {
  readonly #dice: Dice
  readonly #applications: Application[] = []
  readonly #users = new Set<Session>()
  /** Idle users, and those who have logged out. */
  readonly #formerUsers: Session[] = []
  #version = 0

  constructor(dice: Dice) {
    this.#dice = dice
  }

  deploy(name: ApplicationName): void {
    this.#applications.push(APPLICATIONS[name])
  }

  /** One page for each active user, among crawlers, cached pages, invalidations and jobs. */
  nextRound(crawlerBytes: number): Page[] {
    const dice = this.#dice
    const pages = dice.some(this.#formerUsers, 20).map((user) => this.#page(user, ['get']))
    for (const user of this.#users) pages.push(this.#visit(user))
    for (const application of this.#applications) {
      const users = [...this.#users].filter((user) => user.application === application)
      for (let count = users.length; count < USERS_PER_APPLICATION; count++) {
        const user = this.#newSession(application)
        this.#users.add(user)
        pages.push(this.#page(user, application.create))
      }
    }
    for (let bytes = 0; bytes < crawlerBytes;) {
      const crawler = this.#newSession(dice.pick(this.#applications))
      pages.push(this.#page(crawler, crawler.application.create))
      bytes += crawler.bytes
    }
    for (let count = 0; count < 100; count++) pages.push(this.#cachedPage())
    for (let count = 0; count < 30; count++) pages.push(this.#job())
    return dice.shuffle(pages)
  }

  #newSession(application: Application): Session {
    const dice = this.#dice
    const [id, worker] = [drawId(dice, application.idLength), dice.integer(0, WORKER_COUNT - 1)]
    return { application, id, worker, bytes: dice.pick(SESSION_BYTES) }
  }

  #newValue(bytes: number): string {
    return `${this.#version++}`.padEnd(bytes)
  }

  #page({ application, id, worker, bytes }: Session, steps: readonly Step[]): Page {
    const value = this.#newValue(bytes)
    const serve = async (send: Send) => {
      let isFound = false
      for (const step of steps) {
        const { hits } = await send(sessionRequest(application, step, id, value))
        isFound ||= hits.length > 0
      }
      return isFound
    }
    return { worker, serve }
  }

  #visit(user: Session): Page {
    const { prefix, read, create } = user.application
    const action = this.#dice.weighted([
      [80, 'read'],
      [14, 'change'],
      [3, 'logout'],
      [3, 'leave'],
    ] as const)
    const stays = action === 'read' || action === 'change'
    if (!stays) {
      this.#users.delete(user)
      this.#formerUsers.push(user)
    }
    const steps = {
      read,
      leave: read,
      change: [...read, 'set'],
      logout: [...read, 'delete'],
    } as const
    const [page, login] = [this.#page(user, steps[action]), this.#page(user, create)]
    const serve = async (send: Send) => {
      const isFound = await page.serve(send)
      if (!isFound && stays) await login.serve(send)
      return isFound
    }
    return { worker: user.worker, user: prefix + user.id, serve }
  }

  #cachedPage(): Page {
    const dice = this.#dice
    // Small numbers are popular.
    const number = Math.floor(2_000 ** dice.between(0, 1))
    const key = dice.pick([PAGE_PREFIX, FRAGMENT_PREFIX]) + number
    const item = { key, value: this.#newValue(dice.pick(CACHED_BYTES)), lifetimeS: 3_600 }
    const verb = dice.weighted([
      [8, 'get'],
      [1, 'set'],
      [1, 'delete'],
    ] as const)
    const serve = async (send: Send) => {
      const isFound = (await send({ verb, ...item })).hits.length > 0
      if (verb === 'get' && !isFound) await send({ verb: 'set', ...item })
      return isFound
    }
    return { worker: number % WORKER_COUNT, serve }
  }

  #job(): Page {
    const worker = this.#dice.integer(0, WORKER_COUNT - 1)
    const key = `${this.#dice.pick(LOCK_PREFIXES)}Reindex:${worker}`
    const dies = this.#dice.chance(0.2)
    const serve = async (send: Send) => {
      const { line } = await send({ verb: 'add', key, value: '1' })
      if (line === 'STORED' && !dies) await send({ verb: 'delete', key })
      return line === 'NOT_STORED'
    }
    return { worker, serve }
  }
}

export interface Outcome {
  readonly isFound: boolean
  readonly refused: readonly string[]
  readonly outdated: readonly string[]
}

/** The site on one server. Any item may be missing, but only its latest value may be present. */
export class Installation {
  /** The keys that the latest round has created, and not written again. */
  readonly fills = new Set<string>()
  readonly #port: number
  readonly #latest: Map<string, string | undefined>

  /** @param source The installation whose items may have been copied. */
  constructor(port: number, source?: Installation) {
    this.#port = port
    this.#latest = new Map(source ? source.#latest : [])
  }

  /** @returns an outcome for each page. */
  async serve(pages: readonly Page[]): Promise<Outcome[]> {
    const outcomes: Outcome[] = []
    this.fills.clear()
    const work = (worker: number) =>
      withClient(this.#port, async (client) => {
        for (const [at, page] of pages.entries()) {
          if (page.worker === worker) outcomes[at] = await this.#servePage(client, page)
        }
      })
    await Promise.all(Array.from({ length: WORKER_COUNT }, (_, worker) => work(worker)))
    return outcomes
  }

  /** Sessions may survive. Cached items and locks must go, unless the operator keeps them. */
  async flush(keptPrefixes: readonly string[] = []): Promise<void> {
    const line = await withClient(this.#port, (client) => client.request('flush_all\r\n'))
    if (line !== 'OK') throw new Error(`flush_all: ${line}`)
    const flushed = [PAGE_PREFIX, FRAGMENT_PREFIX, ...LOCK_PREFIXES].filter(
      (prefix) => !keptPrefixes.includes(prefix),
    )
    for (const key of this.#latest.keys()) {
      if (flushed.some((prefix) => key.startsWith(prefix))) this.#latest.delete(key)
    }
  }

  async #servePage(client: TextClient, page: Page): Promise<Outcome> {
    const refused: string[] = []
    const outdated: string[] = []
    const isFound = await page.serve(async (request) => {
      const { verb, key, value } = request
      const [reply] = (await ask(client, [request])) as [Reply]
      const { line, hits } = reply
      const latest = this.#latest.get(key)
      const exists =
        line === 'TOUCHED' || line === 'DELETED' || (verb === 'add' && line === 'NOT_STORED')
      if (!exists && !['STORED', 'END', 'NOT_FOUND'].includes(line)) {
        refused.push(`${verb} ${key}: ${line}`)
        return reply
      }
      if (exists && latest === undefined) outdated.push(`${verb} ${key}: ${line} after its removal`)
      const found = hits[0]?.value
      if (found !== undefined && found !== latest) {
        outdated.push(`${key} has version ${found.trim()} instead of ${latest?.trim() ?? 'none'}`)
      }
      if (line === 'STORED') this.fills[latest === undefined ? 'add' : 'delete'](key)
      if (line === 'STORED') this.#latest.set(key, value)
      else if (verb === 'delete' || (!exists && found === undefined)) this.#latest.delete(key)
      return reply
    })
    return { isFound, refused, outdated }
  }
}
