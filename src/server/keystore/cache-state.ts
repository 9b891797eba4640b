/** The replicated state of cache mode. Its fields are disk format. Pure. */
import type { Emptying } from './emptying.ts'

export interface CacheState {
  /** Added to each log index when sequence numbers are derived from it. */
  readonly skippedIndexes: number
  /** Log time at which a delayed flush of the evictable items begins; 0 if none is pending. */
  readonly flushAtMs: number
  /** The `flushAtMs` of such a flush that has begun and is not complete; 0 if there is none. */
  readonly dueFlushMs: number
  /** Log time until which the periodic sweeps pause after a large flush. Since protocol 18. */
  readonly sweepsAtMs?: number
  /** The latest automatic flushes. Since protocol 19, like the next field. */
  readonly emptied?: readonly Emptying[]
  /** The first hash that such a flush has yet to reach, while it takes steps. */
  readonly emptiesFrom?: number
}

export const NO_CACHE_STATE: CacheState = { skippedIndexes: 0, flushAtMs: 0, dueFlushMs: 0 }

/** A fill is acknowledged early only if its entry is at most this far beyond the applied ones. */
export const FILL_ENTRIES_MAX = 1_024

/** A new term skips the CAS uniques that clients may have received for lost fills. */
export function inNewTerm(state: CacheState): CacheState {
  return { ...state, skippedIndexes: state.skippedIndexes + FILL_ENTRIES_MAX }
}

/** @param flushAtMs 0 cancels the pending flush. A flush that has begun continues. */
export function withPendingFlush(state: CacheState, flushAtMs: number): CacheState {
  return flushAtMs === state.flushAtMs ? state : { ...state, flushAtMs }
}

export function atTime(state: CacheState, timeMs: number): CacheState {
  const { flushAtMs } = state
  if (flushAtMs === 0 || flushAtMs > timeMs) return state
  return { ...state, flushAtMs: 0, dueFlushMs: flushAtMs }
}

export function withFlushComplete(state: CacheState, dueFlushMs: number): CacheState {
  return dueFlushMs === state.dueFlushMs ? { ...state, dueFlushMs: 0 } : state
}
