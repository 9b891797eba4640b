/** A flush of the evictable items visits none of them, and hides them until their memory is reclaimed. */
import { describe, expect, test } from 'vitest'
import { ALL_HASHES } from '../../../../src/protocol/cluster/hash-ranges.ts'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import { isExpired } from '../../../../src/server/keystore/expiry.ts'
import { BUCKETS } from '../../../../src/server/keystore/expiry-bounds.ts'
import { PINNED } from '../../../../src/server/keystore/item.ts'
import { ItemStore, itemBytes } from '../../../../src/server/keystore/item-store.ts'
import { seededRandom } from '../../../support/random.ts'

const MIB = 1024 * 1024
const FIELDS = { flags: 0, casUnique: 1, isFetched: false, accessedS: 0 }

function keep(store: ItemStore, ...prefixes: string[]): void {
  store.setEviction({ evict: ['all'], keep: prefixes })
}

function set(store: ItemStore, key: string, bytes = 10, marks = 0, expiresAtMs = 0): void {
  store.set(key, { ...FIELDS, marks, expiresAtMs, value: Buffer.alloc(bytes, key) })
}

/** A store with a session, a lock, and so many flushed pages that a few writes reclaim only the first. */
function flushed(): ItemStore {
  const store = new ItemStore()
  keep(store, 'session')
  for (let at = 0; at < 1_000; at++) set(store, `page${at}`, 10, 0, 5)
  set(store, 'page', 10, 0, 5)
  set(store, 'large', 200_000)
  set(store, 'session')
  set(store, 'lock', 10, PINNED)
  expect(store.flush()).toBe(1_002)
  return store
}

function keysInView(store: ItemStore): string[] {
  const view = store.view()
  const keys = Array.from(view, ({ key }) => key)
  view.close()
  return keys.sort()
}

describe('a flushed item', () => {
  test('is not visited, and no longer counts', () => {
    const store = flushed()
    expect([store.indexedCount, store.count]).toEqual([1_004, 2])
    expect(store.bytes).toBe(itemBytes(7, 10) + itemBytes(4, 10))
    expect([store.evictable?.bytes, store.keptBytes]).toEqual([0, store.bytes])
  })

  describe.each(['cache', 'kept'])('whose key is %s', (kind) => {
    const prepared = (): ItemStore => {
      const store = flushed()
      if (kind === 'kept') keep(store, 'session', 'page', 'large')
      return store
    }

    test.each(['page', 'large'])('is found by no lookup of %s', (key) => {
      const store = prepared()
      expect([store.get(key), store.look(key)]).toEqual([undefined, undefined])
      expect([store.find(key), store.findEvictable(hashOf(key))]).toEqual([null, null])
      expect(store.delete(key)).toBe(false)
      store.evict({ key, casUnique: 1, expiresAtMs: key === 'page' ? 5 : 0 }, 0, true)
      expect(store.count).toBe(2)
    })

    test.each<[string, (store: ItemStore) => string[]]>([
      ['an iteration', (store) => Array.from(store, ([key]) => key)],
      ['a view', keysInView],
      ['a sample', (store) => store.sample(10_000).map(({ key }) => key)],
      ['a range', (store) => store.keysIn(ALL_HASHES, 10_000)],
      [
        'a scan',
        (store) =>
          store
            .itemsAfter(null, 10_000)
            .flatMap(([key, { expiresAtMs }]) => (isExpired(expiresAtMs, 2) ? [] : key)),
      ],
    ])('is not in %s', (_, keysOf) => {
      expect(keysOf(prepared()).sort()).toEqual(['lock', 'session'])
    })

    test('is no victim, and is not removed twice', () => {
      const store = prepared()
      expect([store.evictableKeysIn(ALL_HASHES), store.keptIn(ALL_HASHES).length]).toEqual([[], 1])
      expect(store.hasExpired(10)).toBe(false)
      store.flushEvictable(ALL_HASHES)
      expect([store.count, store.evictable?.bytes]).toEqual([2, 0])
    })

    test('does not expire', () => {
      const store = prepared()
      store.sweepBuckets(0, BUCKETS, 10)
      expect([store.count, store.removals.expired]).toEqual([2, 0])
    })
  })
})

test.each(['page', 'large', 'lock'])('a flush spares a later value of %s', (key) => {
  const store = flushed()
  set(store, key)
  expect(store.find(key)).not.toBeNull()
  expect(keysInView(store)).toContain(key)
})

test('an item that becomes evictable after a flush stays until the next flush', () => {
  const store = flushed()
  keep(store, 'page')
  expect(store.find('session')).not.toBeNull()
  expect(store.flush()).toBe(1)
  expect([store.find('session'), store.find('page')]).toEqual([null, null])
  expect(keysInView(store)).toEqual(['lock'])
})

test('a view that was opened before a flush has the flushed items', () => {
  const store = new ItemStore()
  keep(store, 'session')
  set(store, 'page')
  const view = store.view()
  store.flush()
  expect(store.reclaim()).toBe(false)
  expect(Array.from(view, ({ key }) => key)).toEqual(['page'])
})

test('the cache fills again in the same memory, even without idle steps', () => {
  const store = new ItemStore()
  keep(store, 'session')
  let peakBytes = 0
  for (let round = 0; round < 3; round++) {
    for (let at = 0; at < 40_000; at++) set(store, `page${round}-${at}`, 1_000)
    peakBytes = Math.max(peakBytes, store.heldBytes)
    store.flush()
  }
  expect(peakBytes).toBeLessThan(52 * MIB)
})

test('an idle store reclaims in steps, and frequent flushes do not prevent that', () => {
  const store = new ItemStore()
  keep(store, 'session')
  for (let at = 0; at < 10_000; at++) set(store, `session${at}`)
  for (let at = 0; at < 10_000; at++) set(store, `page${at}`)
  const counts: number[] = []
  for (let step = 0; step < 6; step++) {
    set(store, 'page')
    store.flush()
    store.shrink(0)
    counts.push(store.indexedCount - store.count)
  }
  expect(counts[0]).toBeGreaterThan(5_000)
  expect(counts.at(-1)).toBeLessThan(10)
})

test.each([1, 2, 3, 4])('random operations agree with a Map, with seed %i', (seed) => {
  const random = seededRandom(seed)
  const below = (limit: number): number => Math.floor(random() * limit)
  const store = new ItemStore()
  const model = new Map<string, { bytes: number; marks: number }>()
  let kept = 'a'
  keep(store, kept)
  store.observer = { changed() {}, flushed() {}, reclaimed() {}, cleared() {} }
  for (let step = 0; step < 30_000; step++) {
    const key = `${'abc'[below(3)]}${below(3_000)}`
    const kind = below(3_000)
    if (kind < 2) {
      store.flush()
      for (const [each, { marks }] of model) if (!marks && each[0] !== kept) model.delete(each)
    } else if (kind < 6) {
      kept = 'abc'[below(3)] as string
      keep(store, kept)
    } else if (kind === 9 && step % 3 === 0) {
      store.flushAll()
      model.clear()
    } else if (kind === 8) store.rerank()
    else if (kind < 8) store.shrink(step)
    else if (kind < 300) expect(store.delete(key)).toBe(model.delete(key))
    else if (kind < 1_500) expect(store.find(key)?.valueBytes).toBe(model.get(key)?.bytes)
    else {
      const item = { bytes: kind < 1_505 ? 140_000 : below(300), marks: kind % 9 ? 0 : PINNED }
      set(store, key, item.bytes, item.marks)
      model.set(key, item)
    }
    if (store.count !== model.size) expect(store.count).toBe(model.size)
  }
  expect(keysInView(store)).toEqual([...model.keys()].sort())
  const sizes = Array.from(model, ([key, { bytes }]) => itemBytes(key.length, bytes))
  expect(store.bytes).toBe(sizes.reduce((sum, each) => sum + each, 0))
})

test('a further flush examines only the records that were written since the last', () => {
  const store = new ItemStore()
  keep(store, 'session')
  for (let at = 0; at < 20_000; at++) set(store, `session${at}`)
  set(store, 'page')
  store.flush()
  while (store.reclaim());
  for (let round = 0; round < 3; round++) {
    set(store, 'page')
    set(store, 'large', 200_000)
    store.flush()
    expect(store.reclaim()).toBe(false)
  }
})

test('a further flush reclaims the item that has replaced an old lock', () => {
  const store = flushed()
  while (store.reclaim());
  set(store, 'lock')
  store.flush()
  expect(keysInView(store)).toEqual(['session'])
})
