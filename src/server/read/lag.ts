/** Measures how long a follower takes to store and apply what it knows to be committed. Pure. */

/** A follower that takes longer is behind. */
const LAG_MS = 100

export class Lag {
  /** The highest commit index that the leader has reported. */
  #committed = 0
  /** The index whose wait is being measured. */
  #awaited = 0
  /** When the server counts as behind unless that index is applied; Infinity if none is awaited. */
  lateAtMs = Number.POSITIVE_INFINITY
  /** The result of the last measurement; null if there has been none. */
  #wasLate: boolean | null = null

  isBehind(nowMs: number): boolean {
    return this.#wasLate === true || this.isOverdue(nowMs)
  }

  /** Whether the index that is awaited now is late. */
  isOverdue(nowMs: number): boolean {
    return nowMs >= this.lateAtMs
  }

  /** Whether it is known to keep up. */
  isCurrent(nowMs: number): boolean {
    return this.#wasLate === false && nowMs < this.lateAtMs
  }

  committed(index: number, appliedIndex: number, nowMs: number): void {
    if (index > this.#committed) this.#committed = index
    if (this.lateAtMs !== Number.POSITIVE_INFINITY) return
    this.#awaited = this.#committed
    this.lateAtMs = nowMs + LAG_MS
    this.applied(appliedIndex, nowMs)
  }

  applied(index: number, nowMs: number): void {
    if (index < this.#awaited || this.lateAtMs === Number.POSITIVE_INFINITY) return
    this.#wasLate = nowMs >= this.lateAtMs
    this.#awaited = this.#committed
    this.lateAtMs = index < this.#committed ? nowMs + LAG_MS : Number.POSITIVE_INFINITY
  }
}
