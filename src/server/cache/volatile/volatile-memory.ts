/**
 * Keeps a volatile cache within what the logged items leave of the memory limit.
 *
 * The log has evictable items too after the lists have changed. They compete with the volatile items
 * by use. Their evictions are logged, and are credited at once, so that no write waits for the disk.
 */
import { hashOfCommand } from '../../../protocol/commands/command-shard.ts'
import type { AppliedState } from '../../keystore/applied-state.ts'
import { SMALL_BYTES_MAX } from '../../keystore/arena.ts'
import { BUCKETS, NO_BUCKETS } from '../../keystore/expiry-bounds.ts'
import { idleScoreOf } from '../../keystore/item-use.ts'
import type { StateMachine } from '../../keystore/state-machine.ts'
import type { FileWatch } from '../../log/file-watch.ts'
import type { DiskConditions } from '../../members/disk-conditions.ts'
import type { LastResort } from '../eviction/last-resort.ts'
import { type ChosenVictim, nextVictimIn, type Reclaimer } from '../eviction/reclaimer.ts'
import { SearchBudget } from '../eviction/search-budget.ts'

/** How much is evicted at once, beyond what a write has added. */
const STEP_BYTES = 256 * 1024
/** Bounds that credit while the disk stalls. */
const CREDIT_BYTES_MAX = 16 * 1024 * 1024

/** What the disk has space for; see write/disk-admission.ts. */
export interface DiskSpace {
  readonly isRestricted: boolean
  readonly mayMakeRoom: boolean
}

export interface VolatileMemoryOptions {
  readonly state: AppliedState
  readonly cache: StateMachine
  readonly conditions: DiskConditions
  readonly files: FileWatch
  readonly reclaimer: Reclaimer
  readonly lastResort: LastResort
  readonly diskAdmission: DiskSpace
  /** Has the memory limit for items, which may change. */
  readonly limits: { readonly memoryLimitBytes: number }
}

export class VolatileMemory {
  readonly #options: VolatileMemoryOptions
  readonly #cache: StateMachine
  #nextBucket = 0
  readonly #budget = new SearchBudget()
  readonly #spared = new Set<number>()

  constructor(options: VolatileMemoryOptions) {
    this.#options = options
    this.#cache = options.cache
  }

  /** The size of the largest item for which room can be made. */
  get itemBytesMax(): number {
    const { limits, lastResort } = this.#options
    return (
      limits.memoryLimitBytes - (lastResort.isOn ? 0 : this.#options.state.machine.items.keptBytes)
    )
  }

  /**
   * Makes room for a write that has been applied.
   * @param bytesBefore The size of the cache before that write.
   */
  written(line: Buffer, costBytes: number, bytesBefore: number): void {
    const { lastResort } = this.#options
    if (this.#excessBytes > 0) this.#evict(costBytes + STEP_BYTES, line)
    const addedBytes = this.#cache.items.bytes - bytesBefore
    if (addedBytes > 0 && lastResort.isOn && this.#mayEvictLogged) {
      lastResort.makeRoomForCache(addedBytes, costBytes)
    }
  }

  /** Takes one step towards the limit. @returns whether there is more to do. */
  trim(): boolean {
    return this.#excessBytes > 0 && this.#evict(STEP_BYTES, null)
  }

  get #excessBytes(): number {
    const { limits, reclaimer, lastResort } = this.#options
    const { bytes, smallBytes } = this.#cache.items
    const overLimit = bytes + reclaimer.remainingBytes - limits.memoryLimitBytes
    const overFloor = bytes + reclaimer.cacheBytes - lastResort.cacheFloorBytes
    return Math.max(Math.min(overLimit, overFloor), smallBytes - SMALL_BYTES_MAX)
  }

  get #mayEvictLogged(): boolean {
    const { conditions, files, diskAdmission, reclaimer } = this.#options
    if (conditions.isLogFull || files.loss !== null || !diskAdmission.mayMakeRoom) return false
    return reclaimer.pendingBytes < CREDIT_BYTES_MAX
  }

  /**
   * Frees memory until the items are within the limit, expired items first.
   * @param line The write whose item is spared.
   * @returns whether it has stopped at `bytesMax`.
   */
  #evict(bytesMax: number, line: Buffer | null): boolean {
    const { items, timeMs } = this.#cache
    const spared = this.#spared
    spared.clear()
    if (this.#budget.isLeft) this.#sweepBucket()
    const hash = line && hashOfCommand(line)
    if (hash !== null) spared.add(hash | 0)
    for (let freedBytes = 0; this.#excessBytes > 0;) {
      if (freedBytes >= bytesMax) return true
      const victim = nextVictimIn(this.#cache, spared)
      const logged = this.#evictLoggedBefore(victim)
      if (!logged && victim) items.evict(victim, timeMs)
      const evicted = logged ?? victim
      if (!evicted) return false
      freedBytes += evicted.bytes
      this.#budget.evicted(1)
    }
    return false
  }

  #sweepBucket(): void {
    const { items, timeMs } = this.#cache
    const bucket = items.expiryBounds.nextDue(this.#nextBucket, timeMs, NO_BUCKETS)
    this.#nextBucket = bucket ?? 0
    if (bucket === null) return
    const { count } = items
    items.sweepBuckets(bucket, 1, timeMs)
    this.#budget.searched(count / BUCKETS, count - items.count)
  }

  /** Evicts the next logged item, unless the volatile item `rival` has been used less. */
  #evictLoggedBefore(rival: ChosenVictim | null): ChosenVictim | null {
    const { reclaimer, lastResort } = this.#options
    const victim = reclaimer.cacheBytes > 0 && this.#mayEvictLogged ? reclaimer.nextVictim() : null
    if (!victim) return null
    const hasPages = rival && this.#cache.items.bytes > lastResort.volatileFloorBytes
    if (hasPages && lastResort.isRecentSession(victim)) return null
    const scoreIn = ({ items }: StateMachine, { hash, bytes }: ChosenVictim): number =>
      idleScoreOf(items.uses.get(hash), bytes, this.#cache.timeMs)
    if (rival && scoreIn(this.#cache, rival) > scoreIn(this.#options.state.machine, victim))
      return null
    return reclaimer.evict([victim], 'evictable') ? victim : null
  }
}
