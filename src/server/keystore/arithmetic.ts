/** incr and decr on unsigned 64-bit decimal values, as in memcached. Pure. */

import { NINE, ZERO } from '../../protocol/bytes.ts'
import type { CasUnique } from '../../protocol/cas-unique.ts'
import type { Verb } from '../../protocol/commands/table.ts'
import { UINT64_MAX } from '../../protocol/numbers.ts'

/** The number, including leading whitespace and zeros, must end within this many bytes. */
const NUMBER_BYTES_MAX = 1024
/** A double holds such numbers exactly. */
const SHORT_DIGITS_MAX = 15
/** Larger values are rejected: memcached stores them in chunks and cannot update them in place. */
const VALUE_BYTES_MAX = 512 * 1024

/** Whether the value's length permits a number. Check this before comparing the CAS unique. */
export function mayBeNumber({ length }: Buffer): boolean {
  return length > 0 && length <= VALUE_BYTES_MAX
}

/**
 * Parses the number at the start of a value, after any whitespace and zeros. Whitespace (padding
 * left by a longer number) or NUL terminates it, and the rest is ignored.
 * @returns null if the value does not start with an unsigned 64-bit number.
 */
export function parseNumber(value: Buffer): bigint | null {
  const short = parseShortNumber(value)
  if (short !== null) return BigInt(short)
  const text = value.toString('latin1', 0, NUMBER_BYTES_MAX)
  const end = value.length > NUMBER_BYTES_MAX ? '' : '\0'
  const match = /^[ \t\n\v\f\r]*\+?(\d+)[ \t\n\v\f\r\0]/.exec(text + end)
  const number = match ? BigInt(match[1] as string) : null
  return number !== null && number <= UINT64_MAX ? number : null
}

/** The fast path for a typical counter. @returns null unless the value is a few digits and nothing else. */
function parseShortNumber(value: Buffer): number | null {
  if (value.length === 0 || value.length > SHORT_DIGITS_MAX) return null
  let number = 0
  for (let at = 0; at < value.length; at++) {
    const byte = value[at] as number
    if (byte < ZERO || byte > NINE) return null
    number = 10 * number + (byte - ZERO)
  }
  return number
}

/** incr wraps around at 2^64; decr stops at 0. */
export function addDelta(verb: Verb, number: bigint, delta: CasUnique): bigint {
  const by = BigInt(delta)
  if (verb === 'incr') return (number + by) & UINT64_MAX
  return number > by ? number - by : 0n
}
