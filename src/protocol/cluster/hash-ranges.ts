/** Ranges of hashes, and what is left of them when a piece comes or goes. Pure. */

/** From the first hash to the last one, both included. */
export type HashRange = readonly [first: number, last: number]

export const HASHES = 2 ** 32
export const ALL_HASHES: HashRange = [0, HASHES - 1]

/** A shard has fewer ranges than that. */
export const RANGES_MAX = 64

/** Whether this is a range: what others say may be anything. */
export function isRange(value: unknown): boolean {
  if (!Array.isArray(value) || value.length !== 2 || !value.every(Number.isSafeInteger))
    return false
  const [first, last] = value as [number, number]
  return first >= 0 && first <= last && last < HASHES
}

export function isIn([first, last]: HashRange, hash: number): boolean {
  return hash >= first && hash <= last
}

export function widthOf(ranges: readonly HashRange[]): number {
  return ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0)
}

/** The part that both have; null if there is none. */
export function overlap(a: HashRange, b: HashRange): HashRange | null {
  const first = Math.max(a[0], b[0])
  const last = Math.min(a[1], b[1])
  return first <= last ? [first, last] : null
}

/** @returns the ranges without the piece, in order. */
export function without(ranges: readonly HashRange[], piece: HashRange): HashRange[] {
  return ranges.flatMap((range): HashRange[] => {
    const taken = overlap(range, piece)
    if (!taken) return [range]
    const parts: HashRange[] = [
      [range[0], taken[0] - 1],
      [taken[1] + 1, range[1]],
    ]
    return parts.filter(([first, last]) => first <= last)
  })
}

/** The parts of `ranges` that the others lack. */
export function difference(
  ranges: readonly HashRange[],
  others: readonly HashRange[],
): readonly HashRange[] {
  return others.reduce(
    (left, other) => (left.some((range) => overlap(range, other)) ? without(left, other) : left),
    ranges,
  )
}

/** @returns the ranges and the piece, in order; those that follow each other closely are one. */
export function withPiece(ranges: readonly HashRange[], piece: HashRange): HashRange[] {
  const all = [...without(ranges, piece), piece].sort((a, b) => a[0] - b[0])
  const joined: [number, number][] = []
  for (const [first, last] of all) {
    const before = joined.at(-1)
    if (before && before[1] + 1 === first) before[1] = last
    else joined.push([first, last])
  }
  return joined
}
