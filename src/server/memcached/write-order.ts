/** Numbers a connection's writes from 1, and tracks how far they have progressed. */
import type { ProvisionalScope } from '../../protocol/memcached/provisional.ts'

export class WriteOrder {
  /** The number of the last write. */
  count = 0
  /** The value of `count` when the connection began to process its present input. */
  countAtInput = 0
  inFlightCount = 0
  /** All writes up to this number have their outcomes. */
  doneThrough = 0
  /** The last write whose position in the log this server has reached. */
  reached = 0
  /** Whether any write could mark an item as stale. */
  hasInvalidated = false
  /** Whether a `flush_all` is in flight. In cache mode it can take many entries, so nothing overlaps. */
  isFlushing = false
  /** Which numbered writes may get provisional replies. */
  provisional: ProvisionalScope | null = null
  /** Writes that ended before an earlier one. */
  #doneEarly: Set<number> | null = null
  /** Of the writes since the connection last had none in flight. */
  #largestBytes = 0
  #appendedBytes = 0
  /** By number, the writes to a volatile cache that wait for all earlier writes. */
  #deferred: Map<number, () => void> | null = null
  #isApplying = false

  /** @returns the write's number. */
  begin(bytes: number, isAppend: boolean): number {
    if (this.inFlightCount++ === 0) this.#largestBytes = this.#appendedBytes = 0
    if (isAppend) this.#appendedBytes += bytes
    else if (bytes > this.#largestBytes) this.#largestBytes = bytes
    return ++this.count
  }

  end(number: number): void {
    this.inFlightCount--
    if (number === this.doneThrough + 1) {
      this.doneThrough = number
      while (this.#doneEarly?.delete(this.doneThrough + 1)) this.doneThrough++
    } else {
      this.#doneEarly ??= new Set()
      this.#doneEarly.add(number)
    }
  }

  isInFlight(number: number): boolean {
    return number > this.doneThrough && !this.#doneEarly?.has(number)
  }

  defer(number: number, apply: () => void): void {
    this.#deferred ??= new Map()
    this.#deferred.set(number, apply)
  }

  /** Applies the deferred writes whose turn has come. Each calls `end`. */
  applyDeferred(): void {
    const deferred = this.#deferred
    if (!deferred || this.#isApplying) return
    this.#isApplying = true
    for (const [number, apply] of deferred) {
      if (number !== this.doneThrough + 1) break
      deferred.delete(number)
      apply()
    }
    this.#isApplying = false
  }

  /** The largest size to which the writes in flight can bring a value of this size. */
  sizeAfter(bytes: number): number {
    if (this.inFlightCount === 0) return bytes
    return Math.max(bytes, this.#largestBytes) + this.#appendedBytes
  }
}
