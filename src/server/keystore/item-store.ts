/**
 * The keystore: all items in memory. Their records are in an arena (arena.ts) and are found by a
 * hash index (hash-index.ts). Only the state machine changes items.
 *
 * However many items there are, no call moves more than a page of the index or a bounded part of a
 * segment: each change also does a little of the cleaning up. The items that the store has depend
 * only on the calls made; where in memory they are may differ between servers.
 */
import { ALL_HASHES, type HashRange } from '../../protocol/cluster/hash-ranges.ts'
import {
  Arena,
  FoundItem,
  type Item,
  isLarge,
  type Records,
  recordBytes,
  type StoredFields,
  type StoredItem,
} from './arena.ts'
import { HashIndex, locationsIn, type Page } from './hash-index.ts'
import { ItemKey } from './item-key.ts'

export {
  type FoundItem,
  type Item,
  SMALL_BYTES_MAX,
  STALE,
  type StoredFields,
  type StoredItem,
  WON,
} from './arena.ts'

export type KeyedItem = readonly [key: string, item: Item]

/** Where a key is in a buffer. */
export interface KeyPlace {
  readonly bytes: Buffer
  readonly keyStart: number
  readonly keyEnd: number
  /** The key's hash, see key-hash.ts. */
  readonly hash: number
}
/** Where a key and its value are in a buffer. */
export interface ItemPlace extends KeyPlace {
  readonly valueStart: number
  readonly valueEnd: number
}

/** How many keys are looked up together. */
export const PREFETCH_MAX = 16

/** Expired items are removed from one part of all hashes at a time; there are this many parts. */
export const SLICES = 256
const SLICE_WIDTH = 2 ** 32 / SLICES
/** A sweep is work enough: it cleans up no more than a write of this many bytes would. */
const SWEEP_CLEAN_BYTES = 64 * 1024
/**
 * What an item takes in the index: more if pages are nearly empty, less if they are nearly full.
 */
const INDEX_BYTES = 16

/** How much an item adds to `ItemStore.bytes`. */
export function itemBytes(keyLength: number, valueLength: number): number {
  return recordBytes(keyLength, valueLength) + INDEX_BYTES
}

export class ItemStore {
  readonly #arena = new Arena()
  readonly #index = new HashIndex(this.#arena)
  /**
   * The key of the call under way, and the item that it has found: one object each, for all calls.
   */
  readonly #key = new ItemKey()
  readonly #found = new FoundItem()
  /** The locations of the keys that are looked up together. */
  readonly #locations = new Uint32Array(PREFETCH_MAX)
  #viewCount = 0
  #count = 0
  #expiringCount = 0
  #bytes = 0

  get count(): number {
    return this.#count
  }

  /** Whether any item has an expiry. */
  get hasExpiring(): boolean {
    return this.#expiringCount > 0
  }

  /** The sum of `itemBytes` of all items. The memory really held is up to half more. */
  get bytes(): number {
    return this.#bytes
  }

  /** The part of `bytes` that counts toward `SMALL_BYTES_MAX`. */
  get smallBytes(): number {
    return this.#bytes - this.#arena.largeBytes
  }

  /** All memory held for records and the index, for tests and measurements. */
  get heldBytes(): number {
    return this.#arena.heldBytes + this.#index.heldBytes
  }

  /**
   * A copy of the item under `key`.
   * @param nowS If given, notes that a client has read the item at this time, in Unix seconds. The
   *   next call sees that; what is returned is from before.
   */
  get(key: string, nowS?: number): StoredItem | undefined {
    const item = this.look(key, nowS)
    if (!item || isLarge(item.value.length)) return item
    const { flags, expiresAtMs, casUnique, marks, isFetched, accessedS } = item
    const value = Buffer.from(item.value)
    return { flags, expiresAtMs, casUnique, marks, value, isFetched, accessedS }
  }

  /** Like `get`, without a copy: the value is good only until the next change. */
  look(key: string, nowS?: number): StoredItem | undefined {
    this.#key.is(key)
    const location = this.#index.get(this.#key)
    if (location === 0) return undefined
    const item = this.#arena.stored(location)
    if (nowS !== undefined) this.#arena.noteAccess(location, nowS)
    return item
  }

  /**
   * Like `look`, for answers to clients. The same object is returned each time, so it is good only
   * until the next call or change.
   */
  find(key: string, nowS: number): FoundItem | null {
    this.#key.is(key)
    const location = this.#index.get(this.#key)
    if (location === 0) return null
    this.#arena.find(location, this.#found)
    this.#arena.noteAccess(location, nowS)
    return this.#found
  }

  /** Stores a copy of `item`. */
  set(key: string, item: StoredItem): void {
    this.#key.is(key)
    this.#set(item, item.value, 0, item.value.length)
  }

  /**
   * Brings what the next calls need for these keys into the processor's caches; changes nothing.
   * One after the other, each key would wait for memory twice: for its slot in the index, then for
   * its record. Loads that don't depend on each other and follow closely wait at the same time.
   */
  prefetch(places: readonly KeyPlace[], count: number): void {
    const locations = this.#locations
    for (let at = 0; at < count; at++) {
      locations[at] = this.#index.locationNear((places[at] as KeyPlace).hash)
    }
    for (let at = 0; at < count; at++) {
      locations[at] = this.#arena.prefetch(locations[at] as number)
    }
  }

  /** Does the same for one key that will be looked up soon. */
  prefetchKey(key: string): void {
    this.#key.is(key)
    const location = this.#index.locationNear(this.#key.hash)
    this.#locations[0] = this.#arena.prefetch(location) // without a use V8 would leave the read out
  }

  /** Like `set`, for a key and a value that are in a buffer. */
  setAt(place: ItemPlace, fields: StoredFields): void {
    const { bytes, keyStart, keyEnd, valueStart, valueEnd, hash } = place
    this.#key.standsIn(bytes, keyStart, keyEnd, hash)
    this.#set(fields, bytes, valueStart, valueEnd)
  }

  delete(key: string): boolean {
    this.#key.is(key)
    return this.#delete() !== null
  }

  /** @returns when the item would have expired, 0 for never; null if there was none. */
  deleteAt({ bytes, keyStart, keyEnd, hash }: KeyPlace): number | null {
    this.#key.standsIn(bytes, keyStart, keyEnd, hash)
    return this.#delete()
  }

  /** Removes all items. Their memory is used again or given back with the changes that follow. */
  clear(): void {
    this.#index.clear()
    this.#arena.releaseAll()
    this.#count = 0
    this.#expiringCount = 0
    this.#bytes = 0
  }

  /** Removes items that have expired by `timeMs` from one of the `SLICES` parts of the hashes. */
  sweep(slice: number, timeMs: number): void {
    const first = slice * SLICE_WIDTH
    let sweptBytes = 0
    this.#index.sweep(first, first + SLICE_WIDTH - 1, (location) => {
      const expiresAtMs = this.#arena.expiresAtMs(location)
      if (expiresAtMs === 0 || expiresAtMs > timeMs) return false
      sweptBytes += this.#forget(location)
      return true
    })
    this.#arena.clean(Math.min(sweptBytes, SWEEP_CLEAN_BYTES), this.#index)
  }

  /** All items, in no particular order. They are good only as long as nothing changes. */
  *[Symbol.iterator](): Generator<KeyedItem> {
    for (const location of this.#index.locations()) {
      yield [this.#arena.key(location), this.#arena.item(location)]
    }
  }

  /**
   * The next items in an order that never changes, for walks over all items that go on while others
   * write: see `ItemsPart`. They are good only as long as nothing changes.
   * @param after The key before them, which need not be there any more; null for the first items.
   * @param range Only items with such hashes. `after` has one of them as well.
   * @returns fewer than `countMax` only if no more items follow.
   */
  itemsAfter(
    after: string | null,
    countMax: number,
    range = ALL_HASHES,
  ): (readonly [key: string, StoredItem])[] {
    const locations = this.#index.locationsAfter(after, countMax, range)
    return locations.map((location) => [this.#arena.key(location), this.#arena.stored(location)])
  }

  /** Keys whose hashes are in this range, in the order of `itemsAfter`. */
  keysIn(range: HashRange, countMax: number): string[] {
    return this.#index
      .locationsAfter(null, countMax, range)
      .map((location) => this.#arena.key(location))
  }

  /**
   * All items as they are now, in no particular order. The store may go on changing meanwhile. The
   * view must be closed.
   */
  view(): ItemsView {
    const number = ++this.#viewCount
    const pages = this.#index.openView(number)
    return new ItemsView(this.#count, pages, this.#arena.openView(number), () => {
      this.#index.closeView(number)
      this.#arena.closeView(number)
    })
  }

  #set(fields: StoredFields, value: Buffer, start: number, end: number): void {
    const key = this.#key
    const size = recordBytes(key.length, end - start)
    let changedBytes = size
    const before = this.#index.get(key)
    if (before !== 0 && this.#arena.mayRewrite(before, key.length, end - start)) {
      if (this.#arena.expiresAtMs(before) !== 0) this.#expiringCount--
      this.#arena.rewrite(before, fields, value, start, end)
    } else {
      this.#index.set(key, this.#arena.append(key, fields, value, start, end))
      this.#count++
      this.#bytes += size + INDEX_BYTES
      if (before !== 0) changedBytes = Math.max(size, this.#forget(before))
    }
    if (fields.expiresAtMs !== 0) this.#expiringCount++
    this.#arena.clean(changedBytes, this.#index)
  }

  #delete(): number | null {
    const location = this.#index.delete(this.#key)
    if (location === 0) return null
    const expiresAtMs = this.#arena.expiresAtMs(location)
    this.#arena.clean(this.#forget(location), this.#index)
    return expiresAtMs
  }

  /** Stops counting an item that is no longer in the index. @returns the size of its record. */
  #forget(location: number): number {
    if (this.#arena.expiresAtMs(location) !== 0) this.#expiringCount--
    const size = this.#arena.release(location)
    this.#count--
    this.#bytes -= size + INDEX_BYTES
    return size
  }
}

/**
 * A view: all items as they were when it was opened. Until it is closed, what it may read stays in
 * memory, even if the store has changed it since.
 */
export class ItemsView implements Iterable<FoundItem> {
  readonly count: number
  #pages: readonly Page[]
  #records: Records | null
  readonly #onClose: () => void

  constructor(count: number, pages: readonly Page[], records: Records, onClose: () => void) {
    this.count = count
    this.#pages = pages
    this.#records = records
    this.#onClose = onClose
  }

  /** The same object is used for all items: each is good until the next. */
  *[Symbol.iterator](): Generator<FoundItem> {
    const found = new FoundItem()
    for (const location of locationsIn(this.#pages)) {
      this.#open().find(location, found)
      yield found
    }
    this.#open()
  }

  #open(): Records {
    if (!this.#records) throw new Error('this view of the items is closed')
    return this.#records
  }

  close(): void {
    if (!this.#records) return
    this.#records = null
    this.#pages = []
    this.#onClose()
  }
}
