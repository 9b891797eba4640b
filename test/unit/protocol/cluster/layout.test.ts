import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import {
  ALL_HASHES,
  difference,
  HASHES,
  widthOf,
} from '../../../../src/protocol/cluster/hash-ranges.ts'
import { layoutOf, movesOf, plannedRanges } from '../../../../src/protocol/cluster/layout.ts'
import { SHARDS_MAX } from '../../../../src/protocol/cluster/shard-state.ts'

const COUNTS = Array.from({ length: SHARDS_MAX }, (_, at) => at + 1)

test('every layout divides all hashes equally, in at most 24 ranges per shard', () => {
  for (const base of COUNTS) {
    for (const count of COUNTS) {
      const shards = plannedRanges(layoutOf(count, base))
      expect([shards.length, widthOf(shards.flat())]).toEqual([count, HASHES])
      expect(difference([ALL_HASHES], shards.flat())).toEqual([])
      const errors = shards.map((ranges) => Math.abs(widthOf(ranges) - HASHES / count))
      expect(Math.max(...errors)).toBeLessThan(1)
      expect(Math.max(...shards.map(({ length }) => length))).toBeLessThanOrEqual(24)
    }
  }
})

test('from one size to the next, keys move only to the new shard or from the one that ends', () => {
  const wrong: string[] = []
  for (const base of COUNTS) {
    for (const before of COUNTS) {
      for (const after of COUNTS.filter((count) => Math.abs(count - before) === 1)) {
        const layout = layoutOf(after, base)
        const moves = plannedRanges(layoutOf(before, base)).flatMap((ranges, from) =>
          movesOf(layout, from, ranges).map((move) => ({ ...move, from })),
        )
        const moved = widthOf(moves.map(({ range }) => range)) / HASHES
        const minimum = Math.abs(after - before) / Math.max(after, before)
        const isNeedless = moves.some(({ from, to }) => from < after && to < before)
        if (isNeedless || Math.abs(moved - minimum) > 1e-8) wrong.push(`${[base, before, after]}`)
      }
    }
  }
  expect(wrong).toEqual([])
})

test('layouts never change, because logs name them by base and count', () => {
  const all = COUNTS.map((base) => COUNTS.map((count) => plannedRanges(layoutOf(count, base))))
  expect(createHash('sha256').update(JSON.stringify(all)).digest('hex').slice(0, 16)).toBe(
    'e6457f51ad90eb4b',
  )
})
