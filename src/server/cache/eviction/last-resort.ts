/**
 * Makes room under `when-full evict`, once kept items crowd the memory.
 *
 * A kept item is evicted only for a write that does not fit, and only while the evictable items have
 * no more than their share. The decision counts the exact growth of the writes in flight, because an
 * upper bound would evict while there is room. No more is evicted than the writes add, so a store
 * that is above a lowered limit loses nothing in bulk.
 *
 * The eviction is logged before the write, so it is durable before any read misses the item, and it
 * stands even if the write then fails. This also applies under `evict none`, where all items are kept.
 * A lack of disk space evicts no kept item.
 */
import { parseCommand } from '../../../protocol/commands/commands.ts'
import { hashOf } from '../../../protocol/key-hash.ts'
import { mustSurvive } from '../../../protocol/programs/possible-sessions.ts'
import type { AppliedState } from '../../keystore/applied-state.ts'
import { isExpired } from '../../keystore/expiry.ts'
import { itemBytes } from '../../keystore/item-store.ts'
import { type ItemUse, isReused, sizeOfAll } from '../../keystore/item-use.ts'
import { rejectionOf } from '../../keystore/rejections.ts'
import { hashSteps } from '../../keystore/use-tracker.ts'
import type { MemoryProjection } from '../../limits/memory-projection.ts'
import type { LogEntry } from '../../log/record.ts'
import type { Raft } from '../../raft/raft.ts'
import type { UnappliedKeys } from '../../requests/unapplied.ts'
import { KeptVictims } from './kept-victims.ts'
import type { PendingWrites } from './pending-writes.ts'
import { type ChosenVictim, type Fit, type Reclaimer, victimOf } from './reclaimer.ts'

/** The share of the memory limit that kept items leave to evictable items. */
const CACHE_SHARE = 1 / 8
/** Logged evictable items may be sessions, so they leave only this share to a volatile cache. */
const VOLATILE_SHARE = CACHE_SHARE / 2
/**
 * The most that evictable items retain while sessions among them are evicted before older, abandoned
 * kept items. An idle user with such a session is still logged out sooner than by memcached.
 * An eighth is too little to pass test/compat/keep/differential.test.ts.
 */
const RETAINED_SHARE_MAX = 1 / 4
/** How many bytes of that share each new kept byte returns, as after a flush. */
const REGAIN_FACTOR = 4
/** A write that needs room waits while the writes in flight add more than this share of the limit. */
const BURST_SHARE = 1 / 4
/** About how many items a new leader examines for evictable sessions. */
const SESSION_SAMPLE_SIZE = 1_024

export interface LastResortOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly unapplied: UnappliedKeys
  readonly reclaimer: Reclaimer
  readonly pendingWrites: PendingWrites
  readonly limitBytes: () => number
}

export class LastResort {
  readonly #options: LastResortOptions
  readonly #reclaimer: Reclaimer
  readonly #limitBytes: () => number
  readonly #victims: KeptVictims
  /** The use of the oldest evictable items that may be sessions, and the share for such items. */
  #retained: { readonly use: ItemUse; share: number } | null = null
  /** The term in which `restoreRetained` has examined the items. */
  #sampledTerm = 0
  /** The size that the items may have, and the term and the limit for which it was determined. */
  #ceiling = { bytes: 0, term: 0, limitBytes: 0 }

  constructor(options: LastResortOptions) {
    this.#options = options
    const { state, unapplied, reclaimer } = options
    this.#reclaimer = reclaimer
    this.#limitBytes = options.limitBytes
    this.#victims = new KeptVictims({ state, unapplied, reclaimer })
    reclaimer.onEvicting = (victims) => this.#retainFor(victims)
  }

  get isOn(): boolean {
    return (
      this.#options.raft.config.whenFull !== undefined && this.#options.state.machine.evictsKept
    )
  }

  /** The size below which evictable items are not evicted for lack of memory. */
  get cacheFloorBytes(): number {
    return this.isOn ? Math.max(CACHE_SHARE, this.#retained?.share ?? 0) * this.#limitBytes() : 0
  }

  /** The part of that size which a volatile cache keeps, however many evictable sessions are logged. */
  get volatileFloorBytes(): number {
    return this.isOn ? VOLATILE_SHARE * this.#limitBytes() : 0
  }

  /** The memory of a volatile cache that logged items cannot take. */
  get reservedBytes(): number {
    return this.#reservedBeside(this.#reclaimer.cacheBytes)
  }

  /** @param loggedBytes The size of the evictable items in the log. */
  #reservedBeside(loggedBytes: number): number {
    const { volatileItems } = this.#options.state
    if (!volatileItems) return 0
    const leftBytes = this.cacheFloorBytes - loggedBytes
    return Math.min(volatileItems.bytes, Math.max(leftBytes, this.volatileFloorBytes))
  }

  /**
   * Call before anything is evicted. A new leader does not know the share that evictable sessions
   * had, and would evict recent sessions to learn it. So it looks for the next session in a sample.
   */
  restoreRetained(): void {
    const { raft, state } = this.#options
    if (this.#sampledTerm === raft.term || !this.#areClassesKnown) return
    this.#sampledTerm = raft.term
    const { items } = state.machine
    const [range] = hashSteps(items.indexedCount, SESSION_SAMPLE_SIZE)
    if (!range) return
    const sample: { hash: number; use: ItemUse }[] = []
    items.uses.forEachIn(range, (hash, use) => sample.push({ hash, use }))
    sample.sort((a, b) => a.use - b.use)
    this.#retainFor(
      sample.flatMap(({ hash }) => {
        const found = items.findEvictable(hash)
        return found ? [victimOf(hash, found)] : []
      }),
    )
  }

  /** Whether this many more bytes of kept items would reach into the share of the evictable items. */
  isCrowded(addedBytes: number): boolean {
    if (!this.isOn) return false
    const keptBytes = this.#options.state.machine.items.keptBytes + addedBytes
    return keptBytes > this.#limitBytes() - this.cacheFloorBytes
  }

  /** @param batch The accepted commands of the forwarded batch that this command belongs to. */
  makeRoom(command: Buffer, batch: readonly Buffer[]): Fit {
    const { raft, state } = this.#options
    const { machine } = state
    const reclaimer = this.#reclaimer
    const { projection, batchBytes } = this.#options.pendingWrites.after(batch)
    const costBytes = projection.growthOf(command)
    if (costBytes <= 0) return 'now'
    const parsed = parseCommand(command)
    const { key } = parsed
    const addedCacheBytes = machine.items.isEvictableKey(key) ? costBytes : 0
    // This write counts too, or a new session could only replace a session, and never a volatile page.
    const loggedBytes = reclaimer.cacheBytes + projection.cacheGrowthBytes + addedCacheBytes
    const reservedBytes = this.#reservedBeside(loggedBytes)
    const freeBytes = this.#freeBytesAfter(projection) - reservedBytes
    if (costBytes <= freeBytes) return 'now'
    const current = reclaimer.isChosen(hashOf(key)) ? undefined : machine.look(key)
    const isFinal =
      current && !isExpired(current.expiresAtMs, raft.logTimeMs) && !projection.hasChanged(key)
    if (isFinal && rejectionOf(parsed, current)) return 'now'
    const ownBytes = current ? itemBytes(key.length, current.value.length) : 0
    if (ownBytes + costBytes + batchBytes > this.#limitBytes()) return 'never'
    if (!this.#areClassesKnown) return 'soon'

    const isBusy = machine.appliedIndex < raft.log.lastIndex
    // Items in flight cannot be chosen, so a long burst would displace the items that are in use.
    if (isBusy && projection.growthBytes - batchBytes > BURST_SHARE * this.#limitBytes())
      return 'soon'
    this.#reviewRetained(costBytes - addedCacheBytes)
    const spareBytes = loggedBytes + reservedBytes - this.#floorBeside(reservedBytes)
    let lackingBytes = this.#lackAfterSweep(costBytes, freeBytes)
    const wantedBytes = Math.min(lackingBytes, spareBytes)
    if (wantedBytes > 0) {
      const freedBytes = reclaimer.evictCache(wantedBytes, key)
      // Evictable items that are in flight go before any kept item.
      if (freedBytes < wantedBytes && isBusy) return 'soon'
      lackingBytes -= freedBytes
    }
    const victims = this.#victims.choose(lackingBytes, key)
    lackingBytes -= sizeOfAll(victims)
    // If locks take the rest, or the item is huge, the evictable items give up their share.
    if (lackingBytes > reclaimer.cacheBytes + this.reservedBytes) return isBusy ? 'soon' : 'never'
    if (!reclaimer.evict(victims, 'kept')) return 'soon'
    if (lackingBytes > 0) reclaimer.evictCache(lackingBytes, key)
    return 'now'
  }

  /**
   * Makes room for a volatile cache that has evicted all that it should.
   * @param addedBytes By how much a write has enlarged the cache.
   * @param itemBytesMax The size of the written item, which may exceed the cache's share.
   */
  makeRoomForCache(addedBytes: number, itemBytesMax: number): void {
    if (!this.isCrowded(itemBytesMax + this.#options.raft.unappliedBytes)) return
    if (!this.#areClassesKnown) return
    const { projection } = this.#options.pendingWrites.after([])
    const loggedBytes = this.#reclaimer.cacheBytes + projection.cacheGrowthBytes
    const cacheBytes = loggedBytes + (this.#options.state.volatileItems?.bytes ?? 0)
    const entitledBytes = Math.min(cacheBytes, Math.max(this.cacheFloorBytes, itemBytesMax))
    const leftBytes = this.#freeBytesAfter(projection) + loggedBytes - entitledBytes
    if (leftBytes >= 0) return
    const lackingBytes = this.#lackAfterSweep(addedBytes, leftBytes + addedBytes)
    const victims = this.#victims.choose(lackingBytes, null)
    this.#reclaimer.evict(victims, 'kept')
  }

  /** Whether a logged item may be a session, and was used later than a kept item that is about to go. */
  isRecentSession({ key, hash }: ChosenVictim): boolean {
    if (!this.isCrowded(this.cacheFloorBytes) || !mustSurvive(key)) return false
    const keptUse = this.#victims.nextUse()
    return keptUse !== null && this.#options.state.machine.items.uses.get(hash) > keptUse
  }

  /** In cache mode, pages go before possible sessions. So the pages' reserve must not be at their expense. */
  #floorBeside(reservedBytes: number): number {
    const addedBytes = this.#options.state.persistsSessions ? reservedBytes : 0
    return Math.min(this.cacheFloorBytes + addedBytes, RETAINED_SHARE_MAX * this.#limitBytes())
  }

  get #areClassesKnown(): boolean {
    const { unapplied, state } = this.#options
    return unapplied.isSettled && !state.machine.items.evictable?.isCounting
  }

  #freeBytesAfter({ growthBytes }: MemoryProjection): number {
    const usedBytes =
      this.#options.state.machine.items.bytes + growthBytes - this.#reclaimer.pendingBytes
    return this.#ceilingBytes() - usedBytes
  }

  /** The limit, or the larger size that this leader has found. That size follows the kept items down. */
  #ceilingBytes(): number {
    const { raft, state } = this.#options
    const { term } = raft
    const { bytes, keptBytes } = state.machine.items
    const limitBytes = this.#limitBytes()
    if (!this.#areClassesKnown) return limitBytes
    if (this.#ceiling.term !== term || this.#ceiling.limitBytes !== limitBytes) {
      this.#ceiling = { bytes: Math.min(bytes, keptBytes + this.cacheFloorBytes), term, limitBytes }
    }
    // Without a margin, an item that is stored and deleted would lower the ceiling each time.
    this.#ceiling.bytes = Math.min(this.#ceiling.bytes, keptBytes + 2 * this.cacheFloorBytes)
    return Math.max(limitBytes, this.#ceiling.bytes)
  }

  /** If the items exceed the ceiling, each write removes at most its own size of that excess. */
  #lackAfterSweep(costBytes: number, freeBytes: number): number {
    const lackingBytes = costBytes - Math.max(freeBytes, -costBytes)
    return lackingBytes > 0 ? lackingBytes - this.#reclaimer.sweep(lackingBytes) : lackingBytes
  }

  /** Stops the growth of the kept items at the expense of sessions that are not kept. */
  #retainFor(victims: readonly ChosenVictim[]): void {
    const { machine, isAllCacheVolatile } = this.#options.state
    if (!this.isOn || isAllCacheVolatile) return
    const leftShare = 1 - machine.items.keptBytes / this.#limitBytes()
    const session =
      leftShare < 2 * RETAINED_SHARE_MAX && victims.find(({ key }) => mustSurvive(key))
    if (!session) return
    const share = Math.min(RETAINED_SHARE_MAX, Math.max(leftShare, this.#retained?.share ?? 0))
    this.#retained = { use: machine.items.uses.get(session.hash), share }
  }

  /** The share grows only with new kept items, so that pages alone evict no more of them. */
  #reviewRetained(addedKeptBytes: number): void {
    if (!this.#retained) return
    const share = this.#retained.share + (REGAIN_FACTOR * addedKeptBytes) / this.#limitBytes()
    this.#retained.share = Math.min(RETAINED_SHARE_MAX, share)
    const use = this.#victims.nextUse()
    if (use === null || isReused(use) || use >= this.#retained.use) this.#retained = null
  }
}
