/** Capped exponential backoff, with jitter so that clients do not retry in lockstep. */
import type { Random } from '../io/io.ts'

const INITIAL_MS = 20
const MAX_MS = 1_000
const QUICK_STEPS_MAX = 4

/** @param failureCount How many attempts have failed; at least 1. */
export function backoffMs(failureCount: number, random: Random): number {
  const limitMs = Math.min(INITIAL_MS * 2 ** (failureCount - 1), MAX_MS)
  return limitMs * (0.5 + random.float() / 2)
}

/** Like `backoffMs`, but short enough to notice the end of a failover soon. */
export function quickBackoffMs(failureCount: number, random: Random): number {
  return backoffMs(Math.min(failureCount, QUICK_STEPS_MAX), random)
}
