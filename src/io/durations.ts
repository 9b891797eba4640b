/** A latency histogram with preallocated buckets, so that recording allocates nothing. */

/** The upper bound of each bucket in microseconds. An extra bucket holds the overflow. */
const BOUNDS_US = [
  100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
  2_500_000, 5_000_000, 10_000_000,
] as const

export class Durations {
  readonly #counts = new Float64Array(BOUNDS_US.length + 1)
  /**
   * A typed array, because V8 would allocate a new heap number for each change of a plain field.
   */
  readonly #sumUs = new Float64Array(1)

  /** @param count The number of events with this duration. */
  add(us: number, count = 1): void {
    let bucket = 0
    while (us > (BOUNDS_US[bucket] ?? Number.POSITIVE_INFINITY)) bucket++
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + count
    this.#sumUs[0] = (this.#sumUs[0] ?? 0) + us * count
  }

  get sumS(): number {
    return (this.#sumUs[0] ?? 0) / 1_000_000
  }

  /** The cumulative count for each bound; the last bound is Infinity. */
  *upTo(): Generator<{ readonly boundS: number; readonly count: number }> {
    let count = 0
    for (const [bucket, own] of this.#counts.entries()) {
      count += own
      yield { boundS: (BOUNDS_US[bucket] ?? Number.POSITIVE_INFINITY) / 1_000_000, count }
    }
  }
}
