/** A full volatile cache searches for expired items only as long as that is worthwhile. */
import { expect, test, vi } from 'vitest'
import { VolatileMemory } from '../../../../../src/server/cache/volatile/volatile-memory.ts'
import { BUCKETS } from '../../../../../src/server/keystore/expiry-bounds.ts'
import { StateMachine } from '../../../../../src/server/keystore/state-machine.ts'
import { EMPTY_CONFIG } from '../../../../../src/server/raft/config.ts'

const ITEM_COUNT = 600_000
const WRITE_COUNT = 1_000
const ITEM = { flags: 0, casUnique: 1, marks: 0, value: Buffer.from('v') }

/** One of `expiredEvery` items has expired. @returns what the next writes examine and evict. */
function writeToFullCache(itemCount: number, expiredEvery: number) {
  const cache = new StateMachine()
  const eviction = { version: 1, evict: ['all'], keep: [] }
  const config = { ...EMPTY_CONFIG, eviction }
  cache.restore({ index: 1, timeMs: 10, flushAtMs: 0, config })
  for (let at = 0; at < itemCount; at++)
    cache.restoreItem(`old${at}`, { ...ITEM, expiresAtMs: at % expiredEvery === 0 ? 5 : 0 })
  const memory = new VolatileMemory({
    cache,
    limits: { memoryLimitBytes: cache.items.bytes },
    reclaimer: { remainingBytes: 0, cacheBytes: 0 },
    lastResort: { isOn: false, cacheFloorBytes: 0 },
  } as never)
  const sweep = vi.spyOn(cache.items, 'sweepBuckets')
  for (let at = 0; at < WRITE_COUNT; at++) {
    cache.restoreItem(`new${at}`, { ...ITEM, expiresAtMs: 0 })
    memory.written(Buffer.from(`set new${at} 0 0 1\r\n`), 64, 0)
  }
  const examinedCount = (sweep.mock.calls.length * itemCount) / BUCKETS
  return { examinedCount, evictedCount: cache.items.removals.evicted }
}

test('a few expired items do not make each write examine a bucket', () => {
  const { examinedCount } = writeToFullCache(ITEM_COUNT, 500)
  expect(examinedCount / WRITE_COUNT).toBeLessThan(ITEM_COUNT / BUCKETS / 1.5)
})

test('many expired items give way before any live item', () => {
  expect(writeToFullCache(100_000, 20).evictedCount).toBe(0)
})
