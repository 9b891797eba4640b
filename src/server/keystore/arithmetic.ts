/** incr and decr on values: decimal numbers of 64 unsigned bits, as memcached keeps them. Pure. */

import type { CasUnique } from '../../protocol/cas-unique.ts'
import type { Verb } from '../../protocol/commands/table.ts'

const UINT64_MAX = 2n ** 64n - 1n
/** A number has to end within the first bytes of the value, blanks and zeros before it included. */
const NUMBER_BYTES_MAX = 1024
/** Longer values are refused: memcached keeps them in pieces, and can't change them in place. */
const VALUE_BYTES_MAX = 512 * 1024

/** Whether the value's length allows a number. To be asked before the CAS unique is compared. */
export function mayBeNumber({ length }: Buffer): boolean {
  return length > 0 && length <= VALUE_BYTES_MAX
}

/**
 * Reads the number at the start of a value. Blanks and zeros may come before it. A blank (where a
 * longer number was before) or a NUL ends it, and anything may follow.
 * @returns null if the value does not begin with a number of 64 unsigned bits.
 */
export function parseNumber(value: Buffer): bigint | null {
  const text = value.toString('latin1', 0, NUMBER_BYTES_MAX)
  const end = value.length > NUMBER_BYTES_MAX ? '' : '\0'
  const match = /^[ \t\n\v\f\r]*\+?(\d+)[ \t\n\v\f\r\0]/.exec(text + end)
  const number = match ? BigInt(match[1] as string) : null
  return number !== null && number <= UINT64_MAX ? number : null
}

/** After the largest number incr goes on at 0; decr stops at 0. */
export function addDelta(verb: Verb, number: bigint, delta: CasUnique): bigint {
  const by = BigInt(delta)
  if (verb === 'incr') return (number + by) & UINT64_MAX
  return number > by ? number - by : 0n
}
