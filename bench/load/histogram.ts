/**
 * Latency histogram with linear buckets within each power of two: exact below 12.8 µs, and accurate
 * to 1.6 % up to 214 s.
 *
 * Source: the layout of HdrHistogram (Gil Tene), with 64 buckets to a power of two.
 */

/** One step is a tenth of a microsecond. */
const STEPS_PER_MS = 10_000
const SUB_BITS = 6
const STEPS_MAX = 2 ** 31 - 1
export const BUCKET_COUNT = bucketOf(STEPS_MAX) + 1

export class Histogram {
  readonly counts: Int32Array

  constructor(counts: ArrayLike<number> = new Int32Array(BUCKET_COUNT)) {
    this.counts = Int32Array.from(counts)
  }

  record(ms: number): void {
    const steps = Math.min(STEPS_MAX, Math.max(0, Math.round(ms * STEPS_PER_MS)))
    const bucket = bucketOf(steps)
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1
  }

  add({ counts }: Histogram): void {
    for (const [bucket, count] of counts.entries()) {
      this.counts[bucket] = (this.counts[bucket] ?? 0) + count
    }
  }

  get count(): number {
    return this.counts.reduce((sum, count) => sum + count, 0)
  }

  /** Returns the quantile in milliseconds, or 0 if the histogram is empty. */
  quantile(share: number): number {
    let left = Math.max(1, Math.ceil(share * this.count))
    for (const [bucket, count] of this.counts.entries()) {
      left -= count
      if (left <= 0) return middleOf(bucket) / STEPS_PER_MS
    }
    return 0
  }
}

function bucketOf(steps: number): number {
  const shift = Math.max(0, 31 - SUB_BITS - Math.clz32(steps))
  return (shift << SUB_BITS) + (steps >>> shift)
}

function middleOf(bucket: number): number {
  const shift = Math.max(0, (bucket >>> SUB_BITS) - 1)
  const least = (bucket - (shift << SUB_BITS)) * 2 ** shift
  return least + (2 ** shift - 1) / 2
}
