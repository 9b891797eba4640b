/**
 * Remembers when this member's cluster had a leader and two or more voters, which proves a recovery at
 * such a time to be a mistake. An idle cluster logs nothing, so its log cannot show that. Pure.
 *
 * All times are log times, on which the machines agree even if their wall clocks do not.
 */
import { PERIODS_MAX, type Period } from '../log/split-files.ts'

/** A shorter time without a leader counts as an election, unless the server has restarted meanwhile. */
export const ELECTION_MS = 3_000

export class MajorityPeriods {
  /** Oldest first. */
  #ended: readonly Period[]
  #current: Period | null = null

  constructor(saved: readonly Period[] = []) {
    this.#ended = saved
  }

  get all(): readonly Period[] {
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

  /** @returns null while an election may yet extend the current period to that time. */
  includes(timeMs: number, nowMs: number): boolean | null {
    if (this.all.some(({ firstMs, lastMs }) => firstMs <= timeMs && timeMs <= lastMs)) return true
    const isNear = Math.max(timeMs, nowMs) - this.lastMs <= ELECTION_MS
    return timeMs > this.lastMs && isNear ? null : false
  }
}
