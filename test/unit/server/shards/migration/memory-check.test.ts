import { expect, test } from 'vitest'
import { layoutOf } from '../../../../../src/protocol/cluster/layout.ts'
import {
  checkMemory,
  type MemoryReport,
} from '../../../../../src/server/shards/migration/memory-check.ts'

const MIB = 2 ** 20
const STATES = [0, 1, 2].map((index) => ({ index, count: 3 }))
const report = (kept: number, limit: number) => ({
  keptBytes: kept * MIB,
  limitBytes: limit * MIB,
  isRecent: true,
})
const check = (count: number, ...reports: MemoryReport[]) =>
  checkMemory(layoutOf(count, 3), STATES, (shard) => reports[shard] as MemoryReport)

test('each remaining shard must have room for its part of the shard that ends', () => {
  expect(check(2, report(60, 100), report(40, 71), report(60, 100))).toBeNull()
  expect(check(2, report(60, 100), report(40, 69), report(61, 100))).toMatchObject({
    isRefused: true,
    why: expect.stringMatching(/^shard 1 would hold about 70 MiB .*\(40 MiB now\).* is 69 MiB/),
  })
})

test('full shards may grow, whatever they last reported', () => {
  const full = { ...report(100, 100), isRecent: false }
  expect(check(4, full, full, full)).toBeNull()
})

test('a shrink waits for recent figures, but not for those that an older server never sends', () => {
  const stale = check(1, report(1, 100), report(1, 100), { ...report(1, 100), isRecent: false })
  expect(stale).toEqual({ isDone: false, why: expect.stringContaining('leader of shard 2') })
  expect(check(1, report(1, 100), report(1, 100), { isRecent: true })).toBeNull()
})
