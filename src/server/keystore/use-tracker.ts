/**
 * Records the use of each item in its record (item-use.ts). This is advice, and is not logged.
 * It does not depend on the eviction settings, so a change of them forgets nothing.
 */
import { HASHES, type HashRange } from '../../protocol/cluster/hash-ranges.ts'
import type { Arena } from './arena.ts'
import { HINTS_MAX } from './eviction-policy.ts'
import type { HashIndex } from './hash-index.ts'
import type { StoredFields } from './item.ts'
import {
  afterUse,
  type ItemUse,
  isReused,
  itemUse,
  mergedUse,
  restoredUse,
  useCountOf,
  usedMsOf,
} from './item-use.ts'

/** The reads of a reused item cause at most one hint in each period of this length. */
const HINT_MS = 250
/** About how many items stand for all in `idleRanks`. */
const IDLE_SAMPLE_SIZE = 256

export class UseTracker {
  /** The log time of the last applied entry. */
  nowMs = 0
  /** The log time of the snapshot that was loaded, which says nothing about use. */
  snapshotMs = 0
  /** How far log time is ahead of this machine's clock. */
  aheadS = 0
  /** The hashes of the reads that the other members should learn of; null while they need none. */
  hints: number[] | null = null
  /** How many uses were recorded, and how many of them created an item. */
  useCount = 0
  createdCount = 0
  readonly #arena: Arena
  readonly #index: HashIndex

  constructor(arena: Arena, index: HashIndex) {
    this.#arena = arena
    this.#index = index
  }

  /** @param before The use of the item that was replaced; null if there was none. */
  written(location: number, { accessedS, isFetched }: StoredFields, before: ItemUse | null): void {
    // A read can be later than the time of the next entry.
    const readMs = isFetched ? usedMsOf(before ?? 0) : 0
    const nowMs = Math.max(1_000 * accessedS, this.nowMs, readMs)
    const count = before === null ? 0 : useCountOf(afterUse(before, nowMs, 0))
    this.#arena.setUse(location, itemUse(nowMs, count))
    this.useCount++
    if (before === null) this.createdCount++
  }

  /** Records a logged command other than `set`, which every member sees. */
  touched(location: number): void {
    this.#note(location, this.nowMs)
  }

  /**
   * @param hash The item's hash if the read may become a hint; otherwise null.
   * @param wallS The time by this machine's clock.
   */
  read(location: number, hash: number | null, wallS: number): void {
    const before = hash === null ? 0 : this.#arena.useAt(location)
    const after = this.#note(location, this.#logTimeOf(wallS))
    if (hash === null || !this.hints || this.hints.length >= HINTS_MAX) return
    if (isWorthHint(before, after)) this.hints.push(hash)
  }

  readElsewhere(hash: number, wallS: number): void {
    const location = this.#index.locationOfHash(hash)
    if (location !== 0) this.#note(location, this.#logTimeOf(wallS))
  }

  /** The use of an item with this hash; 0 if there is none. */
  get(hash: number): ItemUse {
    const location = this.#index.locationOfHash(hash)
    return location === 0 ? 0 : this.#arena.useAt(location)
  }

  set(hash: number, use: ItemUse): void {
    const location = this.#index.locationOfHash(hash)
    if (location !== 0) this.#arena.setUse(location, use)
  }

  /**
   * Adds what another member has recorded.
   * @returns whether the item has thereby become reused.
   */
  merge(hash: number, other: ItemUse): boolean {
    return this.#combine(hash, other, mergedUse)
  }

  /** Adds what an earlier process of this server has saved. */
  restore(hash: number, saved: ItemUse): void {
    this.#combine(hash, saved, restoredUse)
  }

  #combine(hash: number, other: ItemUse, rule: typeof mergedUse): boolean {
    const location = this.#index.locationOfHash(hash)
    if (location === 0) return false
    const own = this.#arena.useAt(location)
    const merged = rule(own, other, this.snapshotMs)
    if (merged === own) return false
    this.#arena.setUse(location, merged)
    this.useCount++
    return isReused(merged) && !isReused(own)
  }

  /** Like `ItemStore.prefetch`, for neighbouring hashes. It overwrites them. */
  prefetch(hashes: Uint32Array, count: number): void {
    for (let at = 0; at < count; at++) hashes[at] = this.#index.locationOfHash(hashes[at] as number)
    for (let at = 0; at < count; at++) hashes[at] = this.#arena.prefetch(hashes[at] as number)
  }

  /** Appends the hash and the use of each item in the range. */
  collect(range: HashRange, pairs: number[]): void {
    const start = pairs.length
    this.#index.forEachIn(range, (location, hash) => pairs.push(hash, location))
    // In a loop of their own, the cache misses of the scattered records overlap.
    for (let at = start + 1; at < pairs.length; at += 2) {
      pairs[at] = this.#arena.useAt(pairs[at] as number)
    }
  }

  forEachIn(range: HashRange, visit: (hash: number, use: ItemUse) => void): void {
    this.#index.forEachIn(range, (location, hash) => visit(hash, this.#arena.useAt(location)))
  }

  /**
   * Returns a function that estimates the share of the items that were used later than a given one.
   * @param itemCount How many items the store has.
   */
  idleRanks(itemCount: number): (use: ItemUse) => number {
    const sample: ItemUse[] = []
    for (const range of hashSteps(itemCount, IDLE_SAMPLE_SIZE)) {
      if (sample.length >= IDLE_SAMPLE_SIZE) break
      this.forEachIn(range, (_, use) => sample.push(use))
    }
    sample.sort((a, b) => b - a)
    return (use) => {
      let [lo, hi] = [0, sample.length]
      while (lo < hi) {
        const middle = (lo + hi) >>> 1
        if ((sample[middle] as number) > use) lo = middle + 1
        else hi = middle
      }
      return lo / (sample.length || 1)
    }
  }

  /** The last entry orders a read among the writes of the same second. */
  #logTimeOf(wallS: number): number {
    return Math.max(1_000 * (wallS + this.aheadS), this.nowMs)
  }

  #note(location: number, nowMs: number): ItemUse {
    const use = afterUse(this.#arena.useAt(location), nowMs, 1)
    this.#arena.setUse(location, use)
    this.useCount++
    return use
  }
}

/** Divides the hash space into ranges of about `stepCount` items, once around from the hash `start`. */
export function* hashSteps(itemCount: number, stepCount: number, start = 0): Generator<HashRange> {
  const width = Math.ceil(HASHES * Math.min(1, stepCount / itemCount))
  for (let first = start; first < HASHES; first += width) {
    yield [first, Math.min(HASHES, first + width) - 1]
  }
  for (let first = 0; first < start; first += width)
    yield [first, Math.min(start, first + width) - 1]
}

function isWorthHint(before: ItemUse, after: ItemUse): boolean {
  if (useCountOf(before) !== useCountOf(after)) return true
  return Math.floor(usedMsOf(before) / HINT_MS) !== Math.floor(usedMsOf(after) / HINT_MS)
}
