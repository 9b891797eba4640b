/** Coalesces concurrent requests for a value, and caches the result briefly. */
import type { Clock } from '../io/io.ts'

export interface SharedOptions<T, Asker> {
  readonly clock: Clock
  /** How long a result is cached. */
  readonly forMs: number
  /** How long a result is passed to the next `make` as `before`. */
  readonly rememberedMs: number
  readonly make: (before: T | null, asker: Asker) => Promise<T>
}

/** At most one `make` runs at a time; concurrent callers share its result. */
export function shared<T, Asker = void>({
  clock,
  forMs,
  rememberedMs,
  make,
}: SharedOptions<T, Asker>): (asker: Asker) => Promise<T> {
  let last: { readonly atMs: number; readonly value: T } | null = null
  let making: Promise<T> | null = null
  const makeNow = async (asker: Asker) => {
    try {
      const isKnown = last !== null && clock.monotonicMs() - last.atMs < rememberedMs
      const value = await make(isKnown ? (last?.value ?? null) : null, asker)
      last = { atMs: clock.monotonicMs(), value }
      return value
    } finally {
      making = null
    }
  }
  return async (asker) => {
    if (making) return making
    if (last && clock.monotonicMs() - last.atMs < forMs) return last.value
    making = makeNow(asker)
    return making
  }
}

/**
 * Like `shared`, but not between users with different key prefixes, to whom `stats` names different
 * keys, nor between administrators and other users, to whom it does not name the data directory.
 */
export function sharedPerPrefix<
  T,
  Asker extends { readonly user?: { prefix: string; right?: string } | null },
>(options: SharedOptions<T, Asker>): (asker: Asker) => Promise<T> {
  const byAudience = new Map<string, (asker: Asker) => Promise<T>>()
  return (asker) => {
    const audience = `${asker.user?.right === 'admin'} ${asker.user?.prefix ?? ''}`
    const own = byAudience.getOrInsertComputed(audience, () => shared(options))
    return own(asker)
  }
}
