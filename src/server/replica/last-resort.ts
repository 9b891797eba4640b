/**
 * Makes room under `when-full evict`, once kept items crowd the memory.
 *
 * A kept item is evicted only for a write that does not fit, and only while the evictable items have
 * no more than their share. The decision counts the exact growth of the writes in flight, because an
 * upper bound would evict while there is room. No more is evicted than the writes add, so a store
 * that is above a lowered limit loses nothing in bulk.
 */

import { HASHES } from '../../protocol/cluster/hash-ranges.ts'
import { parseCommand } from '../../protocol/commands/commands.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { itemBytes } from '../keystore/item-store.ts'
import { type EvictionCandidate, leastUsed } from '../keystore/item-use.ts'
import { hashSteps } from '../keystore/use-tracker.ts'
import type { MemoryProjection } from '../limits/memory-projection.ts'
import type { Parts } from './parts.ts'
import type { PendingWrites } from './pending-writes.ts'
import { type ChosenVictim, type Fit, type Reclaimer, victimOf } from './reclaimer.ts'

/** The share of the memory limit that kept items leave to evictable items. */
const CACHE_SHARE = 1 / 8
/** A write that needs room waits while the writes in flight add more than this share of the limit. */
const BURST_SHARE = 1 / 4
/** The least used sixteenth of each sample of kept items is evicted. */
const SAMPLE_SIZE = 256
const VICTIM_SHARE = 1 / 16

type LastResortParts = Pick<Parts, 'raft' | 'machine' | 'unapplied' | 'volatileItems'>

export class LastResort {
  readonly #parts: LastResortParts
  readonly #reclaimer: Reclaimer
  readonly #pendingWrites: PendingWrites
  readonly #limitBytes: () => number
  /** The next victims, and the hash at which the next sample begins. */
  #candidates: EvictionCandidate[] = []
  #nextHash = 0
  /** What the last victim has freed beyond the need of its write. It counts only above the limit. */
  #surplusBytes = 0

  constructor(
    parts: LastResortParts,
    reclaimer: Reclaimer,
    pendingWrites: PendingWrites,
    limitBytes: () => number,
  ) {
    this.#parts = parts
    this.#reclaimer = reclaimer
    this.#pendingWrites = pendingWrites
    this.#limitBytes = limitBytes
  }

  get isOn(): boolean {
    return this.#parts.raft.config.whenFull !== undefined && this.#parts.machine.evictsKept
  }

  /** The size below which evictable items are not evicted for lack of memory. */
  get cacheFloorBytes(): number {
    return this.isOn ? CACHE_SHARE * this.#limitBytes() : 0
  }

  /** The memory of a volatile cache that logged items cannot take. */
  get reservedBytes(): number {
    const { volatileItems } = this.#parts
    return volatileItems ? Math.min(volatileItems.bytes, this.cacheFloorBytes) : 0
  }

  /** Whether this many more bytes of kept items would reach into the share of the evictable items. */
  isCrowded(addedBytes: number): boolean {
    if (!this.isOn) return false
    const keptBytes = this.#parts.machine.items.keptBytes + addedBytes
    return keptBytes > this.#limitBytes() - this.cacheFloorBytes
  }

  /** @param batch The accepted commands of the forwarded batch that this command belongs to. */
  makeRoom(command: Buffer, batch: readonly Buffer[]): Fit {
    const { machine, raft } = this.#parts
    const reclaimer = this.#reclaimer
    const { projection, batchBytes } = this.#pendingWrites.after(batch)
    const costBytes = projection.growthOf(command)
    const freeBytes = this.#freeBytesAfter(projection) - this.reservedBytes
    if (costBytes <= Math.max(0, freeBytes)) return 'now'
    const { key } = parseCommand(command)
    const current = machine.find(key)
    const ownBytes = current ? itemBytes(key.length, current.valueBytes) : 0
    if (ownBytes + costBytes + batchBytes > this.#limitBytes()) return 'never'
    if (!this.#areClassesKnown) return 'soon'

    const isBusy = machine.appliedIndex < raft.log.lastIndex
    // Items in flight cannot be chosen, so a long burst would displace the items that are in use.
    if (isBusy && projection.growthBytes - batchBytes > BURST_SHARE * this.#limitBytes())
      return 'soon'
    const cacheBytes = reclaimer.cacheBytes + projection.cacheGrowthBytes + this.reservedBytes
    const addedCacheBytes = machine.items.isEvictableKey(key) ? costBytes : 0
    const spareBytes = cacheBytes + addedCacheBytes - this.cacheFloorBytes
    let lackingBytes = this.#lackAfterSweep(costBytes, freeBytes)
    const wantedBytes = Math.min(lackingBytes, spareBytes)
    if (wantedBytes > 0) {
      const freedBytes = reclaimer.evictCache(wantedBytes, key)
      // Evictable items that are in flight go before any kept item.
      if (freedBytes < wantedBytes && isBusy) return 'soon'
      lackingBytes -= freedBytes
    }
    const victims = this.#choose(lackingBytes, key)
    lackingBytes -= sizeOfAll(victims)
    // If locks take the rest, or the item is huge, the evictable items give up their share.
    if (lackingBytes > reclaimer.cacheBytes + this.reservedBytes) return isBusy ? 'soon' : 'never'
    if (!reclaimer.evict(victims, 'kept')) return 'soon'
    if (lackingBytes > 0) lackingBytes -= reclaimer.evictCache(lackingBytes, key)
    this.#surplusBytes = Math.max(0, -lackingBytes)
    return 'now'
  }

  /**
   * Makes room for a volatile cache that has evicted all that it should.
   * @param addedBytes By how much a write has enlarged the cache.
   * @param itemBytesMax The size of the written item, which may exceed the cache's share.
   */
  makeRoomForCache(addedBytes: number, itemBytesMax: number): void {
    if (!this.isCrowded(itemBytesMax + this.#parts.raft.unappliedBytes)) return
    if (!this.#areClassesKnown) return
    const { projection } = this.#pendingWrites.after([])
    const loggedBytes = this.#reclaimer.cacheBytes + projection.cacheGrowthBytes
    const cacheBytes = loggedBytes + (this.#parts.volatileItems?.bytes ?? 0)
    const entitledBytes = Math.min(cacheBytes, Math.max(this.cacheFloorBytes, itemBytesMax))
    const leftBytes = this.#freeBytesAfter(projection) + loggedBytes - entitledBytes
    if (leftBytes >= 0) return
    const lackingBytes = this.#lackAfterSweep(addedBytes, leftBytes + addedBytes)
    const victims = this.#choose(lackingBytes, null)
    if (!this.#reclaimer.evict(victims, 'kept')) return
    this.#surplusBytes = Math.max(0, sizeOfAll(victims) - lackingBytes)
  }

  get #areClassesKnown(): boolean {
    const { machine, unapplied } = this.#parts
    return unapplied.isSettled && !machine.items.evictable?.isCounting
  }

  #freeBytesAfter({ growthBytes }: MemoryProjection): number {
    const usedBytes = this.#parts.machine.items.bytes + growthBytes - this.#reclaimer.pendingBytes
    return this.#limitBytes() - usedBytes
  }

  #lackAfterSweep(costBytes: number, freeBytes: number): number {
    const lackingBytes = costBytes - (freeBytes >= 0 ? freeBytes : this.#surplusBytes)
    return lackingBytes > 0 ? lackingBytes - this.#reclaimer.sweep(lackingBytes) : lackingBytes
  }

  /** The least used kept items that together have `wantedBytes`, or all that can be evicted. */
  #choose(wantedBytes: number, sparedKey: string | null): ChosenVictim[] {
    if (wantedBytes <= 0) return []
    const { machine, unapplied } = this.#parts
    const victims: ChosenVictim[] = []
    const taken = new Set(sparedKey === null ? [] : [hashOf(sparedKey)])
    const isEligible = ({ hash }: EvictionCandidate): boolean =>
      !taken.has(hash) && !this.#reclaimer.isChosen(hash)
    for (let bytes = 0; bytes < wantedBytes; ) {
      if (this.#candidates.length === 0) this.#candidates = this.#sample(isEligible)
      const candidate = this.#candidates.shift()
      if (!candidate) break
      const isIdle = isEligible(candidate) && !unapplied.hasAny([candidate.hash])
      const found = isIdle ? machine.items.findKept(candidate) : null
      if (found || !isIdle) taken.add(candidate.hash)
      if (!found) continue
      const victim = victimOf(candidate.hash, found)
      victims.push(victim)
      bytes += victim.bytes
    }
    return victims
  }

  #sample(isEligible: (candidate: EvictionCandidate) => boolean): EvictionCandidate[] {
    const { items } = this.#parts.machine
    const sample: EvictionCandidate[] = []
    for (const range of hashSteps(items.count, SAMPLE_SIZE, this.#nextHash)) {
      for (const candidate of items.keptIn(range)) if (isEligible(candidate)) sample.push(candidate)
      this.#nextHash = (range[1] + 1) % HASHES
      if (sample.length >= SAMPLE_SIZE) break
    }
    return leastUsed(sample, Math.ceil(VICTIM_SHARE * sample.length))
  }
}

function sizeOfAll(victims: readonly ChosenVictim[]): number {
  return victims.reduce((sum, { bytes }) => sum + bytes, 0)
}
