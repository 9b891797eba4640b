/** The servers of one shard that report to a load balancer, and which of them leads. Pure. */
import type { Address } from '../io/io.ts'
import {
  type Report,
  SERVERS_MAX,
  type ToServer,
  withDetails,
} from '../protocol/cluster/balancer.ts'
import { DuplicateServers, type Incarnation } from './duplicate-servers.ts'

export interface RegistryTiming {
  /** How long a leader may be unresponsive before an election is considered. */
  readonly suspectMs: number
  /** How long a leader may be unresponsive and still be offered to clients. */
  readonly offerMs: number
  /** How long a server may be unresponsive before it counts as dead. */
  readonly deadMs: number
  /** How long a server may be unresponsive before it is forgotten. */
  readonly forgetMs: number
}

export interface RegisteredServer {
  report: Report
  requests: RequestRate
  /** This balancer's position in the server's `--lb` list; null until the server registers. */
  rank: number | null
  /** Whether this balancer may ask it to bootstrap a group. */
  mayForm: boolean
  from: Address
  readonly firstHeardMs: number
  lastHeardMs: number
  /** Since when it has been running while its shard's leader does not list it as a member. */
  unjoinedSinceMs?: number | undefined
  readonly lives: DuplicateServers
}

export type Send = { readonly kind: 'send'; readonly to: Address; readonly message: ToServer }

interface RequestRate {
  readonly perSecond: number
  /** The server's request counter, and the time, when the rate was last computed. */
  readonly count: number
  readonly sinceMs: number
}

/** The shortest interval for a request rate. A shorter one would be inaccurate. */
const RATE_MS = 1_000

export class Registry {
  readonly #timing: RegistryTiming
  readonly #cluster: () => string | null
  readonly #servers = new Map<string, RegisteredServer>()

  constructor(timing: RegistryTiming, cluster: () => string | null) {
    this.#timing = timing
    this.#cluster = cluster
  }

  get all(): RegisteredServer[] {
    return [...this.#servers.values()]
  }

  get reports(): Report[] {
    return this.all.map(({ report }) => report)
  }

  get(id: string): RegisteredServer | undefined {
    return this.#servers.get(id)
  }

  isLive(nowMs: number, { lastHeardMs }: RegisteredServer): boolean {
    return nowMs - lastHeardMs <= this.#timing.deadMs
  }

  live(nowMs: number): RegisteredServer[] {
    return this.all.filter((server) => this.isLive(nowMs, server))
  }

  liveReports(nowMs: number): Report[] {
    return this.live(nowMs).map(({ report }) => report)
  }

  votersHeard(sinceMs: number): RegisteredServer[] {
    return this.all.filter(
      ({ report, lastHeardMs }) =>
        report.voter && report.cluster === this.#cluster() && lastHeardMs >= sinceMs,
    )
  }

  /**
   * Records a report, unless it comes from a duplicate of a running server.
   * @returns the server or the duplicate; null if the registry is full.
   */
  record(nowMs: number, report: Report, from: Address): RegisteredServer | Incarnation | null {
    const known = this.#servers.get(report.id)
    if (!known && this.#servers.size >= SERVERS_MAX && !this.#evictDead(nowMs)) return null
    const lives = known?.lives ?? new DuplicateServers(this.#timing.deadMs)
    const life = lives.record(nowMs, report, from)
    if (life?.copyOf) return life
    if (!known) {
      const requests = { perSecond: 0, count: report.requestCount, sinceMs: nowMs }
      const heard = { firstHeardMs: nowMs, lastHeardMs: nowMs, requests, lives }
      const server = { report, rank: null, mayForm: false, from, ...heard }
      this.#servers.set(report.id, server)
      return server
    }
    // A process that is still loading may be a duplicate. It must not replace the running one.
    const isRecent = nowMs - known.lastHeardMs <= this.#timing.deadMs / 2
    if (report.isLoading && report.life !== known.report.life && isRecent) return known
    const requests = updateRate(known.requests, report.requestCount, nowMs)
    if (!this.isLive(nowMs, known) || report.life !== known.report.life)
      known.unjoinedSinceMs = undefined
    return Object.assign(known, {
      report: withDetails(report, known.report),
      from,
      requests,
      lastHeardMs: nowMs,
    })
  }

  #evictDead(nowMs: number): boolean {
    const [oldest] = this.all.sort((a, b) => a.lastHeardMs - b.lastHeardMs)
    return !!oldest && !this.isLive(nowMs, oldest) && this.#servers.delete(oldest.report.id)
  }

  forget(id: string): void {
    this.#servers.delete(id)
  }

  forgetExpired(nowMs: number): void {
    for (const [id, server] of this.#servers) {
      if (nowMs - server.lastHeardMs > this.#timing.forgetMs) this.#servers.delete(id)
    }
  }

  /** Moves a server here from another shard's registry. */
  takeFrom(other: Registry, id: string): void {
    const server = other.get(id)
    if (!server || other === this) return
    this.#servers.set(id, server)
    other.forget(id)
  }

  /** The leader to offer to clients; null if it has been unresponsive for too long. */
  leader(nowMs: number): Report | null {
    const server = this.leaderServer(nowMs)
    return server && nowMs - server.lastHeardMs <= this.#timing.offerMs ? server.report : null
  }

  /**
   * Whether a leader reported just now. Only a leader can add servers, and only its own reports
   * prove that the cluster's data still exists.
   */
  isLed(nowMs: number): boolean {
    const leader = this.leaderServer(nowMs)
    return leader !== null && nowMs - leader.lastHeardMs <= this.#timing.suspectMs
  }

  /** The leader of the newest term, by its own report or else by those of its followers. */
  leaderServer(nowMs: number): RegisteredServer | null {
    const members = this.live(nowMs).filter(({ report }) => report.cluster === this.#cluster())
    const newestTerm = Math.max(0, ...members.map(({ report }) => report.term))
    const current = members.filter(({ report }) => report.term === newestTerm)
    const leader = current.find(({ report }) => report.role === 'leader')
    if (leader) return leader
    for (const { report } of current) {
      const named = members.find((member) => member.report.id === report.leader)
      if (named) return named
    }
    return null
  }
}

function updateRate(rate: RequestRate, count: number, nowMs: number): RequestRate {
  const elapsedMs = nowMs - rate.sinceMs
  if (elapsedMs < RATE_MS) return rate
  const isRestarted = count < rate.count
  const perSecond = isRestarted ? 0 : (1_000 * (count - rate.count)) / elapsedMs
  return { perSecond, count, sinceMs: nowMs }
}
