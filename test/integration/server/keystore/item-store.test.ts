import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { hashOf } from '../../../../src/protocol/key-hash.ts'
import {
  ItemStore,
  type ItemsView,
  itemBytes,
  type KeystoreItem,
  SLICES,
  STALE,
  type StoredItem,
  WON,
} from '../../../../src/server/keystore/item-store.ts'
import { longTest } from '../../../support/long.ts'
import { seededRandom } from '../../../support/random.ts'
import { keyedItems } from '../../../support/server/keystore/found-items.ts'

const MIB = 1024 * 1024
const LARGE = Buffer.alloc(131_073, 'v')

const NEW = { flags: 0, expiresAtMs: 0, casUnique: 1, marks: 0, isFetched: false, accessedS: 0 }

function item(value: string | Buffer, fields?: Partial<StoredItem>): StoredItem {
  // Millions are made, and to spread an object would take longer than to store it.
  const { flags, expiresAtMs, casUnique, marks, isFetched, accessedS } = fields
    ? { ...NEW, ...fields }
    : NEW
  return { flags, expiresAtMs, casUnique, marks, isFetched, accessedS, value: Buffer.from(value) }
}

function valueIn(store: ItemStore, key: string): string | undefined {
  return store.get(key)?.value.toString('latin1')
}

/** Key, length and beginning of the value, and the rest: enough to tell items of a test apart. */
function line(key: string, { flags, expiresAtMs, casUnique, marks, value }: KeystoreItem): string {
  const start = value.toString('latin1', 0, 20)
  return `${key} ${flags} ${expiresAtMs} ${casUnique} ${marks} ${value.length} ${start}`
}

function contentsOf(items: Iterable<readonly [string, KeystoreItem]>): string[] {
  return [...items].map(([key, each]) => line(key, each)).sort()
}

/** Lets an idle store return its memory, as a server does within a minute. */
function shrink(store: ItemStore): void {
  for (let nowMs = 0; nowMs < 60_000;) if (!store.shrink(nowMs)) nowMs += 250
}

/** Sets so many keys: prefix0, prefix1, ... */
function fill(store: ItemStore, count: number, value: Buffer, prefix = 'k'): void {
  for (let at = 0; at < count; at++) store.set(`${prefix}${at}`, item(value))
}

/** The value, or with somewhat more behind it: not what stood in its place the time before. */
function lengthened(value: string | Buffer, at: number): Buffer {
  return Buffer.concat([Buffer.from(value), Buffer.alloc(16 * (at % 3))])
}

/** Of the same length, and all of one hash: at each place either of two pieces will do. */
function collidingKeys(pieceCount: number): string[] {
  let keys = ['']
  for (let piece = 0; piece < pieceCount; piece++) {
    const prefix = keys[0] ?? ''
    const seen = new Map<number, string>()
    for (let at = 0; ; at++) {
      const tried = (Math.imul(at, 0x9e3779b1) >>> 0).toString(36).padStart(7, '.')
      const hash = hashOf(prefix + tried)
      const other = seen.get(hash)
      seen.set(hash, tried)
      if (other === undefined) continue
      keys = keys.flatMap((key) => [key + tried, key + other])
      break
    }
  }
  return keys
}

describe('items', () => {
  test('a stored item is returned with all its fields', () => {
    const store = new ItemStore()
    const most = { flags: 2 ** 32 - 1, expiresAtMs: 2 ** 53 - 1, casUnique: 2 ** 53 - 2 }
    const fields = { ...most, marks: STALE | WON, isFetched: true, accessedS: 2 ** 32 - 1 }
    store.set('k\xff', item('value', fields))
    expect(store.get('k\xff')).toEqual(item('value', fields))
    expect(store.look('k\xff')).toEqual(item('value', fields))
    expect(store.get('k')).toBeUndefined()
    expect(store.get('k\xfe')).toBeUndefined()
    expect(store.delete('k')).toBe(false)
    expect(store.delete('k\xff')).toBe(true)
    expect(store.get('k\xff')).toBeUndefined()
  })

  test.each([
    0,
    1,
    2 ** 31,
    2 ** 32 - 1,
    2 ** 32,
    2 ** 53 - 1,
    2n ** 53n,
    2n ** 53n + 1n,
    2n ** 64n - 1n,
  ])('CAS unique %s is exact', (casUnique) => {
    const store = new ItemStore()
    store.set('k', item('v', { casUnique }))
    store.set('large', item(LARGE, { casUnique }))
    expect(store.get('k')?.casUnique).toBe(casUnique)
    expect(store.look('large')?.casUnique).toBe(casUnique)
    expect([...keyedItems(store.view())].map(([, each]) => each.casUnique)).toEqual([
      casUnique,
      casUnique,
    ])
  })

  test('keys and values of every allowed length', () => {
    const store = new ItemStore()
    const lengths = [0, 1, 6, 7, 8, 9, 22, 23, 24, 100, 65_535, 65_536, 65_537, MIB, 5 * MIB]
    for (const length of lengths) {
      for (const keyLength of [1, 2, 15, 16, 17, 249, 250]) {
        store.set('k'.repeat(keyLength), item(Buffer.alloc(length, keyLength)))
      }
      for (const keyLength of [1, 2, 15, 16, 17, 249, 250]) {
        const value = store.get('k'.repeat(keyLength))?.value
        expect(value?.equals(Buffer.alloc(length, keyLength))).toBe(true)
      }
    }
    expect(store.count).toBe(7)
    expect(() => store.set('k'.repeat(256), item(''))).toThrow('a key of 256 bytes')
  })

  test('the store copies values in and out', () => {
    const store = new ItemStore()
    const value = Buffer.from('one')
    store.set('k', { ...item(''), value })
    value.fill('x')
    const got = store.get('k')
    for (let at = 0; at < 100_000; at++) store.set('k', item(`later ${at}`))
    expect(got?.value.toString()).toBe('one')
  })

  test('a large value is not copied if only its expiry changes, and is copied otherwise', () => {
    const store = new ItemStore()
    const given = Buffer.alloc(200_000, 'x')
    store.set('large', item(given))
    const kept = store.look('large') as StoredItem
    expect(kept.value).not.toBe(given)
    store.set('large', { ...kept, expiresAtMs: 5 })
    expect(store.look('large')).toMatchObject({ expiresAtMs: 5 })
    expect(store.look('large')?.value).toBe(kept.value)
    expect(store.heldBytes).toBeLessThan(1.1 * given.length)
  })

  test('a large value that was returned never changes', () => {
    const store = new ItemStore()
    store.set('k', item(Buffer.alloc(MIB, 'a')))
    const got = store.get('k')
    for (const each of 'bcdef') store.set('k', item(Buffer.alloc(MIB, each)))
    expect(got?.value.equals(Buffer.alloc(MIB, 'a'))).toBe(true)
    expect(store.heldBytes).toBeLessThan(2 * MIB)
  })

  test('the store counts items, expiring items and bytes', () => {
    const store = new ItemStore()
    store.set('abc', item('1234', { expiresAtMs: 5 }))
    store.set('large', item(Buffer.alloc(100_000)))
    expect(store.bytes).toBe(itemBytes(3, 4) + itemBytes(5, 100_000))
    expect(store.count).toBe(2)
    expect(store.hasExpiring).toBe(true)
    store.set('abc', item('12345678901234567890'))
    expect(store.bytes).toBe(itemBytes(3, 20) + itemBytes(5, 100_000))
    expect(store.hasExpiring).toBe(false)
    store.delete('abc')
    store.delete('large')
    expect([store.bytes, store.count]).toEqual([0, 0])
    expect(itemBytes(16, 100)).toBeGreaterThan(116)
    expect(itemBytes(16, 100)).toBeLessThan(190)
  })

  test('an item of the same size fully replaces the previous one in place', () => {
    const store = new ItemStore()
    fill(store, 1_000, Buffer.alloc(100, 'a'))
    const { heldBytes, bytes } = store
    const fields = { flags: 7, casUnique: 2n ** 64n - 1n, marks: STALE, isFetched: true }
    // A record's size is counted in larger units.
    const value = Buffer.alloc(99, 'b')
    for (let round = 0; round < 5; round++) {
      for (let at = 0; at < 1_000; at++) {
        store.set(`k${at}`, item(value, { ...fields, expiresAtMs: 1 + round, accessedS: round }))
      }
      expect(store).toMatchObject({ heldBytes, bytes, count: 1_000, hasExpiring: true })
    }
    expect(store.look('k7')).toEqual(item(value, { ...fields, expiresAtMs: 5, accessedS: 4 }))
    for (let at = 0; at < 1_000; at++) store.set(`k${at}`, item(value))
    expect(store).toMatchObject({ heldBytes, bytes, count: 1_000, hasExpiring: false })
    expect(store.look('k7')).toEqual(item(value))
  })

  test('an item can be set again from its own peeked value', () => {
    const store = new ItemStore()
    for (const length of [10, 100, 1_000, 131_072]) {
      const value = Buffer.alloc(length, 'some value')
      store.set('k', item(value))
      store.set('k', { ...(store.look('k') as StoredItem), flags: 9 })
      expect(store.look('k')).toEqual(item(value, { flags: 9 }))
    }
  })

  test('an empty or small store uses little memory', () => {
    const store = new ItemStore()
    expect(store.heldBytes).toBeLessThan(1_000)
    store.set('k', item('v'))
    for (let at = 0; at < 1000; at++) store.set(`k${at % 10}`, item('x'.repeat(100)))
    expect(store.heldBytes).toBeLessThan(100_000)
  })
})

describe.each([
  ['small', Buffer.from('value')],
  ['large', LARGE],
])('the access record of a %s item', (_, value) => {
  const used = (store: ItemStore) => {
    const { isFetched, accessedS } = store.look('k') as StoredItem
    return [isFetched, accessedS]
  }

  test('is updated by a get with a time, and visible to later gets', () => {
    const store = new ItemStore()
    store.set('k', item(value, { marks: STALE | WON, accessedS: 100 }))
    expect(store.get('k', 107)).toMatchObject({ isFetched: false, accessedS: 100 })
    expect(store.get('k', 109)).toMatchObject({ isFetched: true, accessedS: 107 })
    expect(store.look('k')).toEqual(
      item(value, { marks: STALE | WON, isFetched: true, accessedS: 109 }),
    )
  })

  test('is not updated by peek, or by a get without a time', () => {
    const store = new ItemStore()
    store.set('k', item(value, { accessedS: 100 }))
    store.get('k')
    store.look('k')
    expect(used(store)).toEqual([false, 100])
  })

  test('can be set directly', () => {
    const store = new ItemStore()
    store.set('k', item(value, { isFetched: true, accessedS: 100 }))
    expect(used(store)).toEqual([true, 100])
    store.set('k', item(value, { accessedS: 200 }))
    expect(used(store)).toEqual([false, 200])
  })

  test('is not part of a view, whenever the view was opened', () => {
    const store = new ItemStore()
    store.set('k', item(value, { marks: WON, casUnique: 7 }))
    const before = store.view()
    store.get('k', 107)
    const wanted = { flags: 0, expiresAtMs: 0, casUnique: 7, marks: WON, value }
    expect([...keyedItems(before)]).toEqual([['k', wanted]])
    before.close()
    expect([...keyedItems(store.view())]).toEqual([['k', wanted]])
    expect([...store]).toEqual([['k', wanted]])
  })

  test('moves with the item when its record is relocated', () => {
    const store = new ItemStore()
    store.set('k', item(value, { accessedS: 100 }))
    store.get('k', 107)
    for (let at = 0; at < 100_000; at++) store.set(`k${at % 100}`, item(lengthened('x', at)))
    expect(used(store)).toEqual([true, 107])
  })
})

describe('against a Map', () => {
  const size = fc.oneof(
    { weight: 8, arbitrary: fc.nat(200) },
    { weight: 2, arbitrary: fc.nat(5_000) },
    { weight: 1, arbitrary: fc.constantFrom(100_000, 131_072, 131_073, 200_000) },
  )
  const keys = fc.record({ first: fc.nat(6_000), count: fc.integer({ min: 1, max: 2_500 }) })
  const action = fc.oneof(
    fc.record({ kind: fc.constant('set' as const), keys, size, expires: fc.boolean() }),
    fc.record({ kind: fc.constant('set' as const), keys, size, expires: fc.boolean() }),
    fc.record({ kind: fc.constant('delete' as const), keys }),
    fc.record({ kind: fc.constant('sweep' as const), slice: fc.nat(SLICES - 1) }),
    fc.record({ kind: fc.constant('clear' as const) }),
    fc.record({ kind: fc.constant('view' as const) }),
    fc.record({ kind: fc.constant('close' as const) }),
  )

  test('random operations match, and the open view never changes', () => {
    const property = fc.property(fc.array(action, { maxLength: 25 }), (actions) => {
      const store = new ItemStore()
      const model = new Map<string, KeystoreItem>()
      const views: { view: ItemsView; contents: string[] }[] = []
      let casUnique = 0

      for (const action of actions) {
        if (action.kind === 'set') {
          // Not too many that are large.
          const count = Math.min(action.keys.count, 1 + 2_000_000 / (action.size + 1))
          for (let at = 0; at < count; at++) {
            const key = `key ${action.keys.first + at}`
            const value = Buffer.alloc(action.size, `${++casUnique} `)
            const expiresAtMs = action.expires ? 1000 + (at % 3) : 0
            const marks = casUnique % 4
            const each = { ...NEW, flags: casUnique, expiresAtMs, casUnique, marks, value }
            store.set(key, each)
            model.set(key, each)
          }
        } else if (action.kind === 'delete') {
          for (let at = 0; at < action.keys.count; at++) {
            const key = `key ${action.keys.first + at}`
            if (store.delete(key) !== model.delete(key)) throw new Error(`delete ${key}`)
          }
        } else if (action.kind === 'sweep') {
          // Many of them, or little would be swept.
          for (let slice = action.slice; slice < SLICES; slice++) store.sweep(slice, 1001)
          for (const [key, { expiresAtMs }] of model) {
            const slice = Math.floor(hashOf(key) / (2 ** 32 / SLICES))
            if (slice < action.slice || expiresAtMs === 0 || expiresAtMs > 1001) continue
            model.delete(key)
          }
        } else if (action.kind === 'clear') {
          store.clear()
          model.clear()
        } else if (action.kind === 'view') {
          if (views.length === 0) views.push({ view: store.view(), contents: contentsOf(model) })
        } else {
          const closed = views.shift()
          if (closed) expect(contentsOf(keyedItems(closed.view))).toEqual(closed.contents)
          closed?.view.close()
        }
        expect(store.count).toBe(model.size)
        const expiring = [...model.values()].some(({ expiresAtMs }) => expiresAtMs !== 0)
        expect(store.hasExpiring).toBe(expiring)
      }

      for (const { view, contents } of views) {
        expect(view.count).toBe(contents.length)
        expect(contentsOf(keyedItems(view))).toEqual(contents)
        view.close()
      }
      expect(contentsOf(store)).toEqual(contentsOf(model))
      let bytes = 0
      for (const [key, each] of model) {
        bytes += itemBytes(key.length, each.value.length)
        const got = store.get(key)
        if (!got || line(key, got) !== line(key, each) || !got.value.equals(each.value)) {
          throw new Error(`get ${key}`)
        }
      }
      expect(store.bytes).toBe(bytes)
    })
    fc.assert(property, { seed: 1, numRuns: 100 })
  })
})

describe('growing and shrinking', () => {
  test('many keys, deleted again in another order', () => {
    const store = new ItemStore()
    fill(store, 100_000, Buffer.alloc(10))
    expect(store.count).toBe(100_000)
    for (let at = 0; at < 100_000; at++) store.delete(`k${(at * 7919) % 100_000}`)
    expect([store.count, store.bytes, [...store]]).toEqual([0, 0, []])
    fill(store, 1000, Buffer.alloc(10))
    expect(store.count).toBe(1000)
  })

  test('more keys with the same hash than a page holds', () => {
    const keys = collidingKeys(10)
    expect(new Set(keys.map(hashOf)).size).toBe(1)
    expect(new Set(keys).size).toBe(1024)
    const store = new ItemStore()
    fill(store, 5000, Buffer.alloc(1))
    for (const [at, key] of keys.entries()) store.set(key, item(`${at}`))
    expect(store.count).toBe(6024)
    for (const [at, key] of keys.entries()) if (at % 3 === 0) store.delete(key)
    const wanted = keys.map((_, at) => (at % 3 === 0 ? undefined : `${at}`))
    expect(keys.map((key) => valueIn(store, key))).toEqual(wanted)
    for (const key of keys) store.delete(key)
    expect(store.count).toBe(5000)
  })
})

describe('memory', () => {
  const VALUE = Buffer.alloc(100)

  longTest('of repeatedly overwritten items is bounded', () => {
    const store = new ItemStore()
    const random = seededRandom(1)
    fill(store, 50_000, VALUE)
    for (let at = 0; at < 500_000; at++) {
      store.set(`k${Math.floor(random() * 50_000)}`, item(lengthened(VALUE, at)))
      if (at % 1000 === 0) expect(store.heldBytes).toBeLessThan(1.25 * store.bytes + 12 * MIB)
    }
    expect(store.count).toBe(50_000)
    for (let at = 0; at < 50_000; at++) {
      expect(store.get(`k${at}`)?.value.subarray(0, 100).equals(VALUE)).toBe(true)
    }
  })

  test.each([0, 40, 1000, 60_000, 100_000, 300_000])(
    'values of %d bytes, written again at random',
    (length) => {
      const store = new ItemStore()
      const random = seededRandom(2)
      const count = Math.ceil((20 * MIB) / (length + 200))
      const value = Buffer.alloc(length)
      fill(store, count, value)
      for (let at = 0; at < 3 * count; at++) {
        store.set(`k${Math.floor(random() * count)}`, item(lengthened(value, at)))
        if (at % 100 === 0) expect(store.heldBytes).toBeLessThan(1.25 * store.bytes + 12 * MIB)
      }
      expect(store.count).toBe(count)
    },
  )

  test('of deleted items is returned by an idle store, and the others stay intact', () => {
    const store = new ItemStore()
    fill(store, 400_000, VALUE)
    const full = store.heldBytes
    // Each slab keeps some items, and the index keeps some of its full-size pages.
    const isKept = (key: string) => hashOf(key) < 2 ** 32 / 20
    const kept = contentsOf([...store].filter(([key]) => isKept(key)))
    for (let at = 0; at < 400_000; at++) if (!isKept(`k${at}`)) store.delete(`k${at}`)
    shrink(store)
    expect(store.heldBytes).toBeLessThan(full / 5)
    expect(contentsOf(store)).toEqual(kept)
    expect([...store].filter(([key]) => !store.look(key))).toEqual([])
    fill(store, 400_000, VALUE)
    expect(store.heldBytes).toBeLessThan(1.2 * full)
  })

  test('that large values need is returned long before a view has been read', () => {
    const store = new ItemStore()
    fill(store, 4_000, Buffer.alloc(50_000))
    // Every slab keeps some items. The last slabs keep the fewest, so they are drained first.
    const isKept = (at: number) => at % 670 < (at < 2_000 ? 340 : 80)
    for (let at = 0; at < 4_000; at++) if (!isKept(at)) store.delete(`k${at}`)
    const full = store.heldBytes
    const view = store.view()
    let [readCount, halfwayBytes] = [0, 0]
    for (const _ of view) {
      store.set('large', item(LARGE))
      while (store.shrink(0));
      if (++readCount === Math.floor(view.count / 2)) halfwayBytes = store.heldBytes
    }
    view.close()
    expect(readCount).toBe(view.count)
    expect(halfwayBytes).toBeLessThan(full - 48 * MIB)
  })

  test('that is unused only briefly is kept', () => {
    const store = new ItemStore()
    fill(store, 1_000, Buffer.alloc(60_000))
    store.clear()
    const { heldBytes } = store
    for (const nowMs of [0, 2_000, 4_000]) expect(store.shrink(nowMs)).toBe(false)
    expect(store.heldBytes).toBe(heldBytes)
  })

  test.each([100, 60_000, 300_000])(
    'that a view has read is reused while the view is open, with values of %d bytes',
    (length) => {
      const store = new ItemStore()
      const count = Math.ceil((40 * MIB) / (length + 60))
      fill(store, count, Buffer.alloc(length, 'a'))
      const view = store.view()
      const newer = item(Buffer.alloc(length, 'b'))
      let [readCount, oldCount, mostBytes] = [0, 0, 0]
      // The items are replaced as fast as the view is read, from the last to the first.
      for (const { bytes, valueStart } of view) {
        if (bytes[valueStart] === 'a'.charCodeAt(0)) oldCount++
        store.set(`k${count - ++readCount}`, newer)
        mostBytes = Math.max(mostBytes, store.heldBytes)
      }
      expect([readCount, oldCount, view.retainedBytes]).toEqual([count, count, 0])
      expect(mostBytes).toBeLessThan(store.bytes + 16 * MIB)
    },
  )

  test('is reported by its use', () => {
    const store = new ItemStore()
    fill(store, 1_000, Buffer.alloc(10_000))
    const view = store.view()
    fill(store, 100, Buffer.alloc(10_000))
    const { itemBytes, deadBytes, retainedBytes } = store.memory
    expect(itemBytes / store.bytes).toBeCloseTo(1, 2)
    expect(retainedBytes / store.bytes).toBeCloseTo(0.1, 2)
    expect(itemBytes + deadBytes + retainedBytes).toBe(store.heldBytes)
    view.close()
    expect(store.memory.retainedBytes).toBe(0)
  })
})

describe('views', () => {
  test('only one view is open at a time, and is read once', () => {
    const store = new ItemStore()
    const view = store.view()
    expect(() => store.view()).toThrow('another view of the items is open')
    expect([...view]).toEqual([])
    expect(() => [...view]).toThrow('this view of the items has been read')
  })

  test('an item that died during an abandoned view is not part of the next', () => {
    const store = new ItemStore()
    fill(store, 10, Buffer.alloc(10))
    const abandoned = store.view()
    store.delete('k1')
    store.set('k2', item('longer than the old value'))
    abandoned.close()
    expect(contentsOf(keyedItems(store.view()))).toEqual(contentsOf(store))
  })

  test('a closed view cannot be read', () => {
    const store = new ItemStore()
    fill(store, 10, Buffer.alloc(10))
    const view = store.view()
    const begun = view[Symbol.iterator]()
    begun.next()
    view.close()
    expect(() => begun.next()).toThrow('this view of the items is closed')
    expect(() => [...view]).toThrow('this view of the items is closed')
    expect(() => [...store.view()]).not.toThrow()
  })

  test('a view is read incrementally while all its items change', () => {
    const store = new ItemStore()
    for (let at = 0; at < 20_000; at++) store.set(`k${at}`, item(`value ${at}`))
    const wanted = contentsOf(store)
    const view = store.view()
    const got: string[] = []
    for (const [key, each] of keyedItems(view)) {
      got.push(line(key, each))
      const at = Number(key.slice(1))
      store.delete(`k${(at * 31) % 20_000}`)
      for (let more = 0; more < 10; more++) store.set(`k${(at + more) % 30_000}`, item('changed'))
    }
    expect(got.sort()).toEqual(wanted)
  })
})

describe('clearing', () => {
  test('leaves an empty, usable store', () => {
    const store = new ItemStore()
    fill(store, 20_000, Buffer.alloc(100))
    store.set('large', item(LARGE, { expiresAtMs: 5 }))
    for (let round = 0; round < 2; round++) {
      store.clear()
      expect([store.count, store.bytes, store.hasExpiring]).toEqual([0, 0, false])
      expect([...store]).toEqual([])
      const view = store.view()
      expect([...view]).toEqual([])
      view.close()
      expect([store.get('k1'), store.get('large')]).toEqual([undefined, undefined])
      expect(store.delete('k1')).toBe(false)
      for (let slice = 0; slice < SLICES; slice++) store.sweep(slice, 1000)
    }
    store.set('k1', item('again'))
    expect(contentsOf(store)).toEqual([line('k1', item('again'))])
  })

  test('keeps an earlier view, and later views see only later items', () => {
    const random = seededRandom(3)
    const store = new ItemStore()
    const views: { view: ItemsView; contents: string[] }[] = []
    for (let round = 0; round < 12; round++) {
      const count = Math.ceil(random() * 40_000)
      const first = Math.floor(random() * 40_000)
      for (let at = first; at < first + count; at++) {
        store.set(`k${at}`, item(`${round} ${at}`.padEnd(300)))
      }
      store.set('large', item(Buffer.alloc(200_000, `${round} `)))
      if (views.length === 0) views.push({ view: store.view(), contents: contentsOf(store) })
      if (random() < 0.8) store.clear()
      if (random() < 0.4) {
        const closed = views.shift()
        if (closed) expect(contentsOf(keyedItems(closed.view))).toEqual(closed.contents)
        closed?.view.close()
      }
    }
    for (const { view, contents } of views) expect(contentsOf(keyedItems(view))).toEqual(contents)
  })

  test('while records are being moved', () => {
    const store = new ItemStore()
    const random = seededRandom(4)
    const change = (count: number) => {
      for (let at = 0; at < count; at++) {
        const value = Buffer.alloc(Math.floor(random() * 300))
        store.set(`k${Math.floor(random() * 3000)}`, item(value))
      }
    }
    for (let round = 0; round < 10; round++) {
      change(6000 + 300 * round)
      store.clear()
      change(30_000)
      // A segment that is begun is as large as all before it.
      expect(store.heldBytes).toBeLessThan(2 * store.bytes + 1.5 * MIB)
    }
  })

  test('memory is reused', () => {
    const store = new ItemStore()
    fill(store, 100_000, Buffer.alloc(100))
    const full = store.heldBytes
    for (let round = 0; round < 3; round++) {
      store.clear()
      fill(store, 100_000, Buffer.alloc(100))
      expect(store.heldBytes).toBeLessThan(1.3 * full)
    }
  })

  test('memory is returned by an idle store', () => {
    const store = new ItemStore()
    fill(store, 200_000, Buffer.alloc(100))
    store.clear()
    shrink(store)
    expect(store.heldBytes).toBeLessThan(1_000)
  })

  test('large values become garbage', () => {
    const store = new ItemStore()
    fill(store, 200, LARGE)
    store.set('k1', { ...(store.look('k1') as StoredItem), expiresAtMs: 5 })
    expect(store.garbageBytes).toBe(0)
    store.clear()
    expect(store.garbageBytes / LARGE.length).toBeCloseTo(200, 0)
    expect(store.heldBytes).toBeLessThan(LARGE.length)
  })

  test('large values are released once no view holds them', () => {
    const store = new ItemStore()
    fill(store, 20, LARGE)
    const view = store.view()
    store.clear()
    for (let at = 0; at < 40; at++) store.set('k', item(LARGE))
    expect(store.heldBytes).toBeGreaterThan(20 * LARGE.length)
    expect([...view].length).toBe(20)
    view.close()
    for (let at = 0; at < 40; at++) store.set('k', item(LARGE))
    expect(store.heldBytes).toBeLessThan(2 * LARGE.length)
  })
})

describe('sweeping', () => {
  test('removes expired items from one hash range at a time, and all in a full cycle', () => {
    const store = new ItemStore()
    for (let at = 0; at < 20_000; at++) {
      store.set(`k${at}`, item('x', { expiresAtMs: [0, 1000, 2000][at % 3] ?? 0 }))
    }
    const left = new Set([...store].map(([key]) => key))
    for (let slice = 0; slice < SLICES; slice++) {
      store.sweep(slice, 1999)
      for (const key of [...left]) {
        const isInSlice = Math.floor(hashOf(key) / (2 ** 32 / SLICES)) === slice
        if (isInSlice && Number(key.slice(1)) % 3 === 1) left.delete(key)
      }
      if (slice % 16 === 0) expect(new Set([...store].map(([key]) => key))).toEqual(left)
    }
    expect(store.count).toBe(13_333)
    expect(store.hasExpiring).toBe(true)
    for (let slice = 0; slice < SLICES; slice++) store.sweep(slice, 2000)
    expect(store.count).toBe(6667)
    expect(store.hasExpiring).toBe(false)
  })
})

describe('a scan of all items', () => {
  /** All keys, so many at a time. */
  function walk(store: ItemStore, countMax: number, between = () => {}): string[] {
    const keys: string[] = []
    for (;;) {
      const part = store.itemsAfter(keys.at(-1) ?? null, countMax)
      keys.push(...part.map(([key]) => key))
      if (part.length < countMax) return keys
      between()
    }
  }

  test.each([0, 1, 9, 1_000, 20_000])(
    'of %i items returns each once, in a stable order',
    (count) => {
      const [store, other] = [new ItemStore(), new ItemStore()]
      fill(store, count, Buffer.from('x'))
      for (let at = count - 1; at >= 0; at--) other.set(`k${at}`, item('other'))
      const keys = walk(store, 100)
      expect(new Set(keys).size).toBe(count)
      expect(keys).toHaveLength(count)
      expect(walk(other, 7)).toEqual(keys)
    },
  )

  test('returns the current items', () => {
    const store = new ItemStore()
    const small = item('small', { flags: 7, expiresAtMs: 9, accessedS: 5, isFetched: true })
    store.set('small', small)
    store.set('large', item(LARGE))
    expect(Object.fromEntries(store.itemsAfter(null, 9))).toEqual({ small, large: item(LARGE) })
  })

  test('may split keys with the same hash across batches', () => {
    const store = new ItemStore()
    const keys = collidingKeys(3)
    for (const key of keys) store.set(key, item('x'))
    fill(store, 500, Buffer.from('x'))
    expect(walk(store, 3).filter((key) => !key.startsWith('k'))).toEqual([...keys].sort())
  })

  test.each([1, 2, 3])(
    'returns each remaining item once, despite concurrent changes (%i)',
    (seed) => {
      const random = seededRandom(seed)
      const store = new ItemStore()
      fill(store, 2_000, Buffer.from('x'), 'stays')
      let others = 0
      // The index grows to many times its size, and shrinks again.
      const between = () => {
        const isGrowing = others < 10_000 && random() < 0.5
        for (let count = Math.floor(random() * 2_000); count > 0; count--) {
          if (isGrowing) store.set(`other${others++}`, item('x'))
          else if (others > 0) store.delete(`other${--others}`)
        }
        store.set(`stays${Math.floor(random() * 2_000)}`, item('y'.repeat(random() * 100)))
      }
      between()
      const keys = walk(store, 50 + Math.floor(random() * 100), between)
      expect(keys.filter((key) => key.startsWith('stays'))).toHaveLength(2_000)
      expect(new Set(keys).size).toBe(keys.length)
    },
  )

  test('resumes after a deleted key, and after the store was emptied', () => {
    const store = new ItemStore()
    fill(store, 100, Buffer.from('x'))
    const keys = walk(store, 200)
    const [first = '', second = ''] = keys
    store.delete(first)
    expect(store.itemsAfter(first, 1)[0]?.[0]).toBe(second)
    store.clear()
    expect(store.itemsAfter(first, 1)).toEqual([])
  })
})
