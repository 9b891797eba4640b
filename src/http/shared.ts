/** Lets all who ask at about the same time have one answer. */
import type { Clock } from '../io/io.ts'

export interface SharedOptions<T, Asker> {
  readonly clock: Clock
  /** So long an answer is given again. */
  readonly forMs: number
  /** So long it is given to the next `make`. */
  readonly rememberedMs: number
  readonly make: (before: T | null, asker: Asker) => Promise<T>
}

/** At most one answer is being made at any time: who asks meanwhile gets that one. */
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
