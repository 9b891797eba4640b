/**
 * For each bucket of the hash space, a time before which none of its items expires. Sweeps skip the
 * buckets that are not due. The bounds differ between servers, but what a sweep removes does not.
 */
import { HASHES, type HashRange } from '../../protocol/cluster/hash-ranges.ts'

const BUCKET_BITS = 12
export const BUCKETS = 2 ** BUCKET_BITS
const BUCKET_HASHES = HASHES / BUCKETS
export const NO_BUCKETS: ReadonlySet<number> = new Set()

export function bucketOf(hash: number): number {
  return hash >>> (32 - BUCKET_BITS)
}

export function rangeOfBucket(bucket: number): HashRange {
  return [bucket * BUCKET_HASHES, (bucket + 1) * BUCKET_HASHES - 1]
}

export class ExpiryBounds {
  readonly #earliestMs = new Float64Array(BUCKETS).fill(Number.POSITIVE_INFINITY)
  /** A bound for all buckets. */
  #overallMs = Number.POSITIVE_INFINITY

  add(hash: number, expiresAtMs: number): void {
    const bucket = bucketOf(hash)
    if (expiresAtMs >= (this.#earliestMs[bucket] as number)) return
    this.#earliestMs[bucket] = expiresAtMs
    this.#overallMs = Math.min(this.#overallMs, expiresAtMs)
  }

  /** Records the exact bound of a bucket whose items were all examined. */
  set(bucket: number, earliestMs: number): void {
    this.#earliestMs[bucket] = earliestMs
  }

  isDue(bucket: number, timeMs: number): boolean {
    return (this.#earliestMs[bucket] as number) <= timeMs
  }

  /** Whether any bucket may be due. */
  mayBeDue(timeMs: number): boolean {
    return this.#overallMs <= timeMs
  }

  /** The first bucket from `start` on, in a circle, that is due and not in `skipped`; or null. */
  nextDue(start: number, timeMs: number, skipped: ReadonlySet<number>): number | null {
    if (timeMs < this.#overallMs) return null
    let overallMs = Number.POSITIVE_INFINITY
    for (let step = 0; step < BUCKETS; step++) {
      const bucket = (start + step) % BUCKETS
      const earliestMs = this.#earliestMs[bucket] as number
      if (earliestMs <= timeMs && !skipped.has(bucket)) return bucket
      if (earliestMs < overallMs) overallMs = earliestMs
    }
    this.#overallMs = overallMs
    return null
  }

  clear(): void {
    this.#earliestMs.fill(Number.POSITIVE_INFINITY)
  }
}
