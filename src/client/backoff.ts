/** The backoff of clients, with jitter so that they do not retry in lockstep. */
import type { Random } from '../io/io.ts'
import { type BackoffRange, retryDelayMs } from '../protocol/backoff.ts'

const RETRY: BackoffRange = { firstMs: 20, maxMs: 1_000 }
const QUICK_STEPS_MAX = 4

/** @param failureCount How many attempts have failed; at least 1. */
export function backoffMs(failureCount: number, random: Random): number {
  const limitMs = retryDelayMs(RETRY, failureCount - 1)
  return limitMs * (0.5 + random.float() / 2)
}

/** Like `backoffMs`, but short enough to notice the end of a failover soon. */
export function quickBackoffMs(failureCount: number, random: Random): number {
  return backoffMs(Math.min(failureCount, QUICK_STEPS_MAX), random)
}
