/**
 * CAS uniques, memcached's item versions: exact 64-bit integers.
 *
 * Values up to `Number.MAX_SAFE_INTEGER` are always numbers and larger values always bigints, so
 * `===` compares them correctly and both print as decimal digits.
 */

export type CasUnique = number | bigint

const WORD = 2 ** 32
/** The largest high word that keeps the value within `Number.MAX_SAFE_INTEGER`. */
const SAFE_HIGH_WORD_MAX = 2 ** 21 - 1
const CAS_UNIQUE_MAX = 2n ** 64n - 1n

/** @returns null unless the text is a decimal number that fits in 64 bits. */
export function parseCas(text: string): CasUnique | null {
  if (!/^\d{1,40}$/.test(text)) return null
  const number = Number(text)
  if (number <= Number.MAX_SAFE_INTEGER) return number
  const cas = BigInt(text)
  return cas <= CAS_UNIQUE_MAX ? cas : null
}

export function casOfWords(low: number, high: number): CasUnique {
  if (high <= SAFE_HIGH_WORD_MAX) return high * WORD + low
  return (BigInt(high) << 32n) | BigInt(low)
}

export function lowWordOf(cas: CasUnique): number {
  return typeof cas === 'number' ? cas >>> 0 : Number(cas & 0xffff_ffffn)
}

export function highWordOf(cas: CasUnique): number {
  return typeof cas === 'number' ? Math.floor(cas / WORD) : Number(cas >> 32n)
}
