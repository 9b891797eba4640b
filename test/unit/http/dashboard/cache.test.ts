import { expect, test } from 'vitest'
import { CacheWindow, cacheFiguresOf } from '../../../../src/http/dashboard/cache.ts'

const NONE = { hits: 0, misses: 0, evictions: 0, reads: 0, readUs: 0, writes: 0, writeUs: 0 }

test('a server reports its last ten seconds, across a reset of its counters', () => {
  const window = new CacheWindow()
  for (let at = 0; at <= 20; at++) window.count(1_000 * at, { ...NONE, hits: 5 * at })
  window.count(21_000, { ...NONE, hits: 2 })
  expect(window.counts).toEqual({ ...NONE, spanMs: 10_000, hits: 47 })
})

test('requests are summed over all servers, but evictions count once per shard', () => {
  const idle = { ...NONE, spanMs: 10_000, evictions: 50 }
  const busy = { ...idle, hits: 3, misses: 1, reads: 2, readUs: 3_000 }
  expect(cacheFiguresOf([[busy, idle, idle], [idle], []])).toEqual({
    hitRate: 0.75,
    evictionsPerSecond: 10,
    readMs: 1.5,
    writeMs: null,
  })
  expect(cacheFiguresOf([[]])).toBeNull()
})
