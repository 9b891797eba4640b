/** How many keys one copy can hold. It has a record of each in one `Map`, on the JavaScript heap. Pure. */
import { StoreError } from '../../client/errors.ts'
import type { ProcessFacts } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'

/** A record with a key of 46 bytes takes 380 bytes, and a pass adds lists. With 500, a copy still crashed. */
const KEY_BYTES = 700
const BASE_BYTES = 64 * MIB
/** V8 allows a `Map` 2 ** 24 entries. */
const MAP_KEYS_MAX = 16_000_000

/** @throws StoreError if a copy of this many keys would crash the process. */
export function assertKeysFit(
  { heapLimitBytes = Number.POSITIVE_INFINITY }: ProcessFacts,
  keyCount: number,
): void {
  const keysMax = Math.min(MAP_KEYS_MAX, Math.floor((heapLimitBytes - BASE_BYTES) / KEY_BYTES))
  if (keyCount <= keysMax) return
  const heapMib = Math.ceil(Math.max(2 * heapLimitBytes, BASE_BYTES + keyCount * KEY_BYTES) / MIB)
  const orRaise =
    keysMax < MAP_KEYS_MAX && keyCount <= MAP_KEYS_MAX
      ? `, or write NODE_OPTIONS=--max-old-space-size=${heapMib} before the command, and after any sudo`
      : ''
  throw new StoreError(
    'invalid',
    `more than ${keysMax} keys are selected, which is the most that this copy can hold: keep or select fewer prefixes${orRaise}`,
  )
}
