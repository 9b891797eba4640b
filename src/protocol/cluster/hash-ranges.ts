/** Set operations on hash ranges. Pure. */
import { listOf } from './shape.ts'

/** Both bounds are inclusive. */
export type HashRange = readonly [first: number, last: number]

export const HASHES = 2 ** 32
export const ALL_HASHES: HashRange = [0, HASHES - 1]

/** The most ranges per shard. Released servers and libraries reject a longer list. */
export const RANGES_MAX = 64

/** Validates a range from untrusted input. */
export function isRange(value: unknown): value is HashRange {
  if (!Array.isArray(value) || value.length !== 2 || !value.every(Number.isSafeInteger))
    return false
  const [first, last] = value as [number, number]
  return first >= 0 && first <= last && last < HASHES
}

export const areRanges = listOf(isRange, RANGES_MAX)

export function isIn([first, last]: HashRange, hash: number): boolean {
  return hash >= first && hash <= last
}

export function widthOf(ranges: readonly HashRange[]): number {
  return ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0)
}

/** The intersection; null if it is empty. */
export function overlap(a: HashRange, b: HashRange): HashRange | null {
  const first = Math.max(a[0], b[0])
  const last = Math.min(a[1], b[1])
  return first <= last ? [first, last] : null
}

/** The hashes that are in both lists, each of which must be sorted. */
export function intersection(a: readonly HashRange[], b: readonly HashRange[]): HashRange[] {
  const common: HashRange[] = []
  for (let i = 0, j = 0; i < a.length && j < b.length;) {
    const [one, other] = [a[i] as HashRange, b[j] as HashRange]
    const both = overlap(one, other)
    if (both) common.push(both)
    if (one[1] < other[1]) i++
    else j++
  }
  return common
}

/** @returns `ranges` minus `removed`, in order. */
export function without(ranges: readonly HashRange[], removed: HashRange): HashRange[] {
  return ranges.flatMap((range): HashRange[] => {
    const common = overlap(range, removed)
    if (!common) return [range]
    const parts: HashRange[] = [
      [range[0], common[0] - 1],
      [common[1] + 1, range[1]],
    ]
    return parts.filter(([first, last]) => first <= last)
  })
}

/** The parts of `ranges` that are not in `others`. */
export function difference(
  ranges: readonly HashRange[],
  others: readonly HashRange[],
): readonly HashRange[] {
  return others.reduce(
    (left, other) => (left.some((range) => overlap(range, other)) ? without(left, other) : left),
    ranges,
  )
}

/** @returns the union of `ranges` and `added`, sorted, with adjacent ranges merged. */
export function withRange(ranges: readonly HashRange[], added: HashRange): HashRange[] {
  const all = [...without(ranges, added), added].sort((a, b) => a[0] - b[0])
  const joined: [number, number][] = []
  for (const [first, last] of all) {
    const before = joined.at(-1)
    if (before && before[1] + 1 === first) before[1] = last
    else joined.push([first, last])
  }
  return joined
}

/** The hashes that are in either list, sorted. `ranges` must be sorted. */
export function union(
  ranges: readonly HashRange[],
  added: readonly HashRange[],
): readonly HashRange[] {
  return added.reduce((all, range) => withRange(all, range), ranges)
}
