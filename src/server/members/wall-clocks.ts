/**
 * Computes the median of the voters' wall clocks, which shows how far log time is from real time.
 * Clients send some expiry times as Unix time, while items expire by log time. A follower receives
 * only the leader's median, and trusts it.
 */
import type { Clock } from '../../io/io.ts'
import type { ServerId } from '../raft/types.ts'

export class WallClocks {
  readonly #clock: Clock
  /** Each server's wall clock minus the local `Clock.passedMs`, as of its last report. */
  readonly #aheadMs = new Map<ServerId, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  heard(id: ServerId, wallMs: number): void {
    this.#aheadMs.set(id, wallMs - this.#clock.passedMs())
  }

  /**
   * @param voters Voters that have not reported their time are ignored.
   * @param leader If this is another server, its reported median is used alone.
   */
  nowMs(self: ServerId, voters: readonly ServerId[], leader: ServerId | null = null): number {
    const passedMs = this.#clock.passedMs()
    for (const id of this.#aheadMs.keys()) if (!voters.includes(id)) this.#aheadMs.delete(id)
    const reportedMs = leader === null || leader === self ? undefined : this.#aheadMs.get(leader)
    if (reportedMs !== undefined) return passedMs + reportedMs
    const aheadMs = voters.flatMap((id) => (id === self ? [] : (this.#aheadMs.get(id) ?? [])))
    aheadMs.push(this.#clock.wallMs() - passedMs)
    aheadMs.sort((a, b) => a - b)
    return passedMs + (aheadMs[Math.floor((aheadMs.length - 1) / 2)] ?? 0)
  }
}
