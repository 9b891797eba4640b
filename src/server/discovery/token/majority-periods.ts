/**
 * Remembers when this member's cluster had a leader and two or more voters, which proves a recovery at
 * such a time to be a mistake. An idle cluster logs nothing, so its log cannot show that. Pure.
 *
 * All times are log times, on which the machines agree even if their wall clocks do not. Only a machine
 * that reboots with a wrong wall clock, and then hears from no leader, has a wrong log time.
 */
import { type MajorityPeriod, PERIODS_MAX } from '../../log/split-files.ts'

/** A shorter time without a leader counts as an election, unless the server has restarted meanwhile. */
const ELECTION_MS = 3_000
/** A smaller difference between two log times may be the delay of a message. */
const SKEW_MS_MAX = 5_000

export interface RecoveryTimes {
  /** The time of the recovery and the present, both by the recovered server's clock. */
  readonly recoveredMs: number
  readonly reportedMs: number
  /** The present by this server's clock, and how long its machine has been up. */
  readonly nowMs: number
  readonly uptimeMs: number
}

export class MajorityPeriods {
  /** Oldest first. */
  #ended: readonly MajorityPeriod[]
  #current: MajorityPeriod | null = null

  constructor(saved: readonly MajorityPeriod[] = []) {
    this.#ended = saved
  }

  get all(): readonly MajorityPeriod[] {
    return this.#current ? [...this.#ended, this.#current].slice(-PERIODS_MAX) : this.#ended
  }

  /** The latest time that was added since the start; 0 if there is none. */
  get lastMs(): number {
    return this.#current?.lastMs ?? 0
  }

  add(timeMs: number): void {
    if (timeMs <= this.lastMs) return
    if (this.#current && timeMs - this.lastMs <= ELECTION_MS) {
      this.#current = { ...this.#current, lastMs: timeMs }
      return
    }
    this.#ended = this.all
    this.#current = { firstMs: timeMs, lastMs: timeMs }
  }

  /** If the clocks differ, the age of the recovery counts. If either may be the wrong clock, its time must fit too. */
  includesRecovery({ recoveredMs, reportedMs, nowMs, uptimeMs }: RecoveryTimes): boolean | null {
    const byTime = this.includes(recoveredMs, nowMs)
    if (Math.abs(nowMs - reportedMs) <= SKEW_MS_MAX) return byTime
    const ageMs = reportedMs - recoveredMs
    const byAge = this.includes(nowMs - ageMs, nowMs)
    return ageMs <= uptimeMs ? byAge : byAge && byTime
  }

  /** @returns null while an election may yet extend the current period to that time. */
  includes(timeMs: number, nowMs: number): boolean | null {
    if (this.all.some(({ firstMs, lastMs }) => firstMs <= timeMs && timeMs <= lastMs)) return true
    const isNear = Math.max(timeMs, nowMs) - this.lastMs <= ELECTION_MS
    return timeMs > this.lastMs && isNear ? null : false
  }
}
