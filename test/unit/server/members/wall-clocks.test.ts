import { expect, test } from 'vitest'
import { WallClocks } from '../../../../src/server/members/wall-clocks.ts'

const HOUR_MS = 3_600_000

test('one wrong clock has no effect, and a change on a majority is followed', () => {
  const now = { passedMs: 1_000, wallMs: 9 * HOUR_MS }
  const clocks = new WallClocks({
    monotonicMs: () => 0,
    passedMs: () => now.passedMs,
    wallMs: () => now.wallMs,
  })
  const voters = ['a', 'b', 'c']
  clocks.heard('b', 2 * HOUR_MS)
  clocks.heard('c', 2 * HOUR_MS)
  expect(clocks.nowMs('a', voters)).toBe(2 * HOUR_MS)
  now.passedMs += 5_000
  now.wallMs += 5_000
  expect(clocks.nowMs('a', voters)).toBe(2 * HOUR_MS + 5_000)
  clocks.heard('c', 9 * HOUR_MS)
  expect(clocks.nowMs('a', voters)).toBe(9 * HOUR_MS)
  expect(clocks.nowMs('a', ['a'])).toBe(9 * HOUR_MS + 5_000)
})
