/** Records leadership periods as observed by this server's monotonic clock. Pure. */
import { LEADER_PERIODS_MAX, type ReportedLeaderPeriod } from '../../protocol/cluster/recent.ts'

interface LeaderPeriod {
  readonly term: number
  readonly leader: string
  readonly firstMs: number
  lastMs: number
}

export class LeaderHistory {
  readonly #all: LeaderPeriod[] = []
  #newest: LeaderPeriod | null = null

  /** Records that `leader` was the leader at `atMs`. A term has at most one leader. */
  see(term: number, leader: string, atMs: number): void {
    if (!Number.isFinite(atMs)) return
    if (this.#newest?.term === term) {
      this.#newest.lastMs = atMs
      return
    }
    this.#newest = { term, leader, firstMs: atMs, lastMs: atMs }
    if (this.#all.push(this.#newest) > LEADER_PERIODS_MAX) this.#all.shift()
  }

  /** Oldest first. Times are ages, so that they are valid on a machine with a different clock. */
  asOf(nowMs: number): ReportedLeaderPeriod[] {
    const age = (ms: number) => Math.max(0, Math.floor(nowMs) - Math.floor(ms))
    return this.#all.map(({ term, leader, firstMs, lastMs }) => {
      return { term, leader, firstMsAgo: age(firstMs), lastMsAgo: age(lastMs) }
    })
  }
}
