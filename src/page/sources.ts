/** Chooses the process to query: the one that served the page, with sticky failover to others. */
import { type HttpReply, jsonOf, messageOf, NO_LOGIN, NO_SERVER } from './replies.ts'
import type { PageSnapshot } from './snapshot.ts'
import type { Bytes } from './values.ts'

/** Allows for a server that waits a second or two for unresponsive peers. */
const LOOK_MS = 5_000
/** Longer than the servers' timeout for a change. */
const REQUEST_MS = 30_000
/** The most processes queried per poll. */
const TRIES_MAX = 3
/** Ranks replies: the page switches to a process that gives a better one. */
const WORTH = { nothing: 0, noFigures: 1, login: 2, outage: 3, enough: 4 } as const

export interface Question {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Bytes
}

export type SendRequest = (
  address: string,
  path: string,
  question: Question,
  timeoutMs: number,
) => Promise<HttpReply>

/** `login`: the server requires a login, or rejected the current one. */
export type Look = PageSnapshot | 'login' | null

export class Sources {
  /** The page's own address comes first. */
  readonly addresses: readonly string[]
  /** The `Authorization` header. It is stored only here, so closing the page discards it. */
  authorization: string | null = null
  /** Error messages received since the last snapshot, by address. */
  readonly refusals = new Map<string, string>()
  readonly #send: SendRequest
  /** The server ID last seen at each address; null for a load balancer. */
  readonly #ids = new Map<string, string | null>()
  #current: string
  #turn = 0
  #cluster: string | null = null

  constructor(own: string, others: readonly string[], send: SendRequest) {
    this.addresses = [...new Set([own, ...others])]
    this.#current = own
    this.#send = send
  }

  get current(): string {
    return this.#current
  }

  /** @returns null if no queried process replies; the next poll tries others. */
  async look(isAll: boolean): Promise<Look> {
    let best = await this.#lookAt(this.#current, isAll)
    if (best === 'login') return best
    const others = this.addresses.filter((address) => address !== this.#current)
    // A server that reports an outage may itself be partitioned, so query a second one.
    const tries = Math.min(others.length, this.#worthOf(best) < WORTH.outage ? TRIES_MAX - 1 : 1)
    for (let left = tries; left > 0 && this.#worthOf(best) < WORTH.enough; left--) {
      const address = others[this.#turn++ % others.length] ?? ''
      const other = await this.#lookAt(address, isAll)
      if (this.#worthOf(other) <= this.#worthOf(best)) continue
      best = other
      // A server that rejects the login may have other users or belong to another cluster.
      if (best !== 'login') this.#current = address
    }
    return best
  }

  /** Sends a request once. @param notTo The ID of a server to avoid, as it is about to stop. */
  async request(path: string, question: Question = {}, notTo?: string): Promise<HttpReply> {
    const isFit = (address: string) => {
      const id = this.#ids.get(address)
      return typeof id === 'string' && id !== notTo
    }
    const all = [this.#current, ...this.addresses]
    let failure = NO_SERVER
    for (const address of new Set([...all.filter(isFit), ...all])) {
      // The current server just replied. Another may be dead, leaving the outcome unknown.
      const isKnown = address === this.#current && this.#ids.has(address)
      if (!isKnown && (await this.#lookAt(address, false)) === 'login') failure = NO_LOGIN
      if (isFit(address)) return this.#ask(address, path, question, REQUEST_MS)
    }
    return failure
  }

  #worthOf(look: Look): number {
    if (look === null) return WORTH.nothing
    if (look === 'login') return WORTH.login
    if (look.access.right === 'login')
      return this.authorization === null ? WORTH.enough : WORTH.noFigures
    return look.verdict.tone === 'down' ? WORTH.outage : WORTH.enough
  }

  async #lookAt(address: string, isAll: boolean): Promise<Look> {
    const reply = await this.#ask(address, `/v1/overview${isAll ? '?history' : ''}`, {}, LOOK_MS)
    // Remember an unreachable load balancer, so that it gets no password. It never replies 401.
    if (this.#ids.get(address) !== null || reply.status === 401) this.#ids.delete(address)
    if (reply.status > 401) this.refusals.set(address, messageOf(reply))
    else this.refusals.delete(address)
    if (reply.status === 401) return 'login'
    const snapshot = reply.status === 200 ? jsonOf<PageSnapshot>(reply) : null
    if (!snapshot?.verdict) return null
    // Behind a tunnel, the address of another server may lead to a different cluster.
    const cluster = snapshot.cluster?.split('.')[0] ?? null
    if (address === this.addresses[0] || this.#cluster === null)
      this.#cluster = cluster ?? this.#cluster
    else if (cluster !== this.#cluster) return null
    this.#ids.set(address, snapshot.from)
    this.refusals.clear()
    return snapshot
  }

  #ask(address: string, path: string, question: Question, timeoutMs: number): Promise<HttpReply> {
    const { authorization } = this
    const login = authorization === null || this.#ids.get(address) === null ? {} : { authorization }
    return this.#send(
      address,
      path,
      { ...question, headers: { ...question.headers, ...login } },
      timeoutMs,
    )
  }
}
