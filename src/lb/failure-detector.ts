/**
 * Sends heartbeats to a shard's leader, and asks for an election when it is unresponsive. Pure.
 *
 * The detector only suspects; the voters decide. It polls the servers for their log positions, and
 * asks the voter with the newest log to campaign. Votes and terms make that safe, so a wrong
 * suspicion, or two load balancers, cost time and never data.
 */
import type { Report } from '../protocol/cluster/balancer.ts'
import type { RegisteredServer, Registry, RegistryTiming, Send } from './registry.ts'

export interface DetectorTiming extends RegistryTiming {
  /** The interval between heartbeats to the leader. */
  readonly heartbeatMs: number
  /** How long the other servers have to report their log positions. */
  readonly askMs: number
  /** How long an election may take before another server is asked to campaign. */
  readonly campaignMs: number
}

/** Timers may fire this much too early, which would delay a heartbeat until the next tick. */
const TIMERS_EARLY_MS = 5

/** The progress of the search for a new leader. */
type Search =
  | { readonly phase: 'idle' }
  | { readonly phase: 'asking'; readonly sinceMs: number }
  | { readonly phase: 'campaigning'; readonly sinceMs: number; readonly id: string }

type Leader = Pick<Report, 'id' | 'term'>

export class FailureDetector {
  readonly #registry: Registry
  readonly #timing: DetectorTiming
  readonly #random: () => number
  #heartbeatDueMs = 0
  #search: Search = { phase: 'idle' }
  /** A leader that this balancer can't reach, but that stayed after it asked for an election. */
  #hidden: Leader | null = null
  leaderlessSinceMs: number

  constructor(nowMs: number, registry: Registry, timing: DetectorTiming, random: () => number) {
    this.leaderlessSinceMs = nowMs
    this.#registry = registry
    this.#timing = timing
    this.#random = random
  }

  /** The server that was asked to campaign, while its election is in progress. */
  get candidate(): string | null {
    return this.#search.phase === 'campaigning' ? this.#search.id : null
  }

  /** Whether the server follows, and forwards to, a leader that this balancer can't reach. */
  followsHidden(report: Report): boolean {
    return this.#hidden !== null && isFollowing(report, this.#hidden)
  }

  tick(nowMs: number): Send[] {
    const leader = this.#registry.leaderServer(nowMs)
    return [...this.#heartbeat(nowMs, leader), ...this.#watch(nowMs, leader)]
  }

  #heartbeat(nowMs: number, leader: RegisteredServer | null): Send[] {
    if (nowMs < this.#heartbeatDueMs) return []
    this.#heartbeatDueMs = nowMs + this.#timing.heartbeatMs - TIMERS_EARLY_MS
    return leader ? [{ kind: 'send', to: leader.from, message: { type: 'lbHeartbeat' } }] : []
  }

  #watch(nowMs: number, leader: RegisteredServer | null): Send[] {
    if (leader && nowMs - leader.lastHeardMs <= this.#timing.suspectMs) {
      this.leaderlessSinceMs = leader.lastHeardMs
      this.#hidden = null
      this.#search = { phase: 'idle' }
      return []
    }
    const search = this.#search
    switch (search.phase) {
      case 'idle': {
        if (nowMs - this.leaderlessSinceMs < this.#timing.suspectMs) return []
        const live = this.#registry.live(nowMs)
        // No server has data while the cluster is being bootstrapped.
        if (live.every(({ report }) => report.lastIndex === 0)) return []
        this.#search = { phase: 'asking', sinceMs: nowMs }
        return live
          .filter((server) => server !== leader)
          .map(({ from }) => ({ kind: 'send', to: from, message: { type: 'status' } }))
      }
      case 'asking': {
        if (nowMs - search.sinceMs < this.#timing.askMs) return []
        this.#search = { phase: 'idle' }
        const followed = this.#followed(search.sinceMs)
        if (followed && followed.id === this.#hidden?.id && followed.term === this.#hidden.term) {
          this.leaderlessSinceMs = nowMs
          return []
        }
        const best = this.#bestVoter(search.sinceMs)
        if (!best) return []
        this.#search = { phase: 'campaigning', sinceMs: nowMs, id: best.report.id }
        return [{ kind: 'send', to: best.from, message: { type: 'campaign' } }]
      }
      case 'campaigning':
        if (nowMs - search.sinceMs < this.#timing.campaignMs) return []
        this.#search = { phase: 'idle' }
        this.#hidden = this.#followed(nowMs - this.#timing.deadMs)
        return []
    }
  }

  /** The leader that most of the voters heard since `sinceMs` follow, in their newest term. */
  #followed(sinceMs: number): Leader | null {
    const voters = this.#registry.votersHeard(sinceMs).map(({ report }) => report)
    const term = Math.max(0, ...voters.map((report) => report.term))
    const id = voters.find((report) => report.term === term && report.leader !== null)?.leader
    if (!id) return null
    const count = voters.filter((report) => isFollowing(report, { id, term })).length
    return 2 * count > voters.length ? { id, term } : null
  }

  /** Of the voters heard since `sinceMs`, the one with the newest log. Ties are broken at random. */
  #bestVoter(sinceMs: number): RegisteredServer | null {
    const voters = this.#registry.votersHeard(sinceMs)
    const compare = ({ report: a }: RegisteredServer, { report: b }: RegisteredServer) =>
      b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex
    const [first] = voters.sort(compare)
    if (!first) return null
    const equals = voters.filter((voter) => compare(voter, first) === 0)
    return equals[Math.floor(this.#random() * equals.length)] ?? first
  }
}

function isFollowing(report: Report, { id, term }: Leader): boolean {
  return report.leader === id && report.term === term && report.id !== id
}
