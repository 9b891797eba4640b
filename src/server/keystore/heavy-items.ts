/**
 * Where in the hash space the long items are. A sample by count misses a few long items among many
 * short ones, although they may take most of the memory. Pure.
 */
import { BUCKETS, bucketOf } from './expiry-bounds.ts'

/** The record size from which an item is heavy. */
export const HEAVY_BYTES = 1024

export interface ChosenBucket {
  readonly bucket: number
  /** The inverse of the probability with which it was chosen. */
  readonly weight: number
}

export class HeavyItems {
  count = 0
  readonly #bytes = new Float64Array(BUCKETS)

  /** @param sign 1 for an item that is stored, -1 for one that is removed. */
  change(hash: number, recordBytes: number, sign: 1 | -1): void {
    if (recordBytes < HEAVY_BYTES) return
    const bucket = bucketOf(hash)
    this.count += sign
    this.#bytes[bucket] = (this.#bytes[bucket] as number) + sign * recordBytes
  }

  clear(): void {
    this.count = 0
    this.#bytes.fill(0)
  }

  /** Chooses at most `countMax` buckets, each with a probability that follows its heavy bytes. */
  choose(countMax: number): ChosenBucket[] {
    const used = [...this.#bytes.entries()].filter(([, bytes]) => bytes > 0)
    if (used.length <= countMax) return used.map(([bucket]) => ({ bucket, weight: 1 }))
    const step = used.reduce((sum, [, bytes]) => sum + bytes, 0) / countMax
    const chosen: ChosenBucket[] = []
    let untilNext = step / 2
    for (const [bucket, bytes] of used) {
      untilNext -= Math.min(bytes, step)
      if (untilNext > 0) continue
      untilNext += step
      chosen.push({ bucket, weight: Math.max(1, step / bytes) })
    }
    return chosen
  }
}
