/** Capped exponential backoff. Each caller chooses its range, and adds jitter if it needs any. Pure. */

export interface BackoffRange {
  readonly firstMs: number
  readonly maxMs: number
}

/** @param retryCount How many delays came before this delay. */
export function retryDelayMs({ firstMs, maxMs }: BackoffRange, retryCount: number): number {
  return Math.min(firstMs * 2 ** retryCount, maxMs)
}
