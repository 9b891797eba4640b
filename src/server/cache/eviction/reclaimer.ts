/**
 * Frees memory on the leader: it logs the removal of expired items, and then of evictable ones.
 * last-resort.ts decides when kept items follow.
 *
 * The removals precede the write that needs the space in the log, so that write is proposed at once
 * and their size is credited until they are applied. If a write in flight changes a victim, the
 * victim stays, and the items exceed the limit until the next eviction.
 */
import { evictLine, sweepLine, type Victim } from '../../../protocol/commands/removal-lines.ts'
import { hashOf } from '../../../protocol/key-hash.ts'
import { mustSurvive } from '../../../protocol/programs/possible-sessions.ts'
import type { AppliedState } from '../../keystore/applied-state.ts'
import { isExpired } from '../../keystore/expiry.ts'
import { BUCKETS, bucketOf } from '../../keystore/expiry-bounds.ts'
import type { FoundItem } from '../../keystore/item.ts'
import { type ItemStore, itemBytes, SMALL_BYTES_MAX } from '../../keystore/item-store.ts'
import type { StateMachine } from '../../keystore/state-machine.ts'
import type { LogEntry } from '../../log/record.ts'
import type { Raft } from '../../raft/raft.ts'
import type { EntryId } from '../../raft/types.ts'
import { SearchBudget } from './search-budget.ts'

/** Whether a write fits: now, once the entries in flight have been applied, or not at all. */
export type Fit = 'now' | 'soon' | 'never'

/** Extra memory that is freed, so that one log line serves many writes: a share, up to a limit. */
const AHEAD_SHARE = 1 / 256
const AHEAD_BYTES_MAX = 64 * 1024
/** How much is freed at once while the items exceed the limit, for example after it was lowered. */
const STEP_BYTES = 256 * 1024
/** The most victims in one log line. */
const LINE_VICTIMS_MAX = 128
/** The most items that searches for expired items examine in one turn, however many writes wait. */
const EXAMINED_MAX = 32_768
/** How many other victims are tried in place of a possible session that LRU would still hold. */
const SESSION_CHANCES = 8

/** An item to evict, and the memory that this frees. */
export interface ChosenVictim extends Victim {
  readonly hash: number
  readonly bytes: number
}

/** A removal that is proposed and not yet applied. */
interface Pending {
  readonly id: EntryId
  readonly bytes: number
  /** The part of `bytes` that its items have. The rest offsets the cost of its own log lines. */
  readonly freedBytes: number
  /** The size of its evictable victims. */
  readonly cacheBytes: number
  /** The hashes of its victims or the buckets that it sweeps, and the set that holds them. */
  readonly members: readonly number[]
  readonly set: Set<number>
}

export interface ReclaimerOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  /** Proposes one command; returns null if Raft refuses it. */
  readonly propose: (line: Buffer) => EntryId | null
}

export class Reclaimer {
  /** Called with the evictable items whose eviction is proposed. */
  onEvicting: (victims: readonly ChosenVictim[]) => void = () => {}
  readonly #options: ReclaimerOptions
  readonly #pending: Pending[] = []
  #pendingBytes = 0
  #pendingFreedBytes = 0
  #pendingCacheBytes = 0
  readonly #chosen = new Set<number>()
  readonly #sweeping = new Set<number>()
  #nextBucket = 0
  readonly #budget = new SearchBudget()
  /** How many items were examined at this log time, which stands still during a turn. */
  #examined = { timeMs: 0, count: 0 }

  constructor(options: ReclaimerOptions) {
    this.#options = options
  }

  /** The memory that the removals in flight will free. */
  get pendingBytes(): number {
    const { raft, state } = this.#options
    for (let first = this.#pending[0]; first; first = this.#pending[0]) {
      if (first.id.term === raft.term && first.id.index > state.machine.appliedIndex) break
      this.#pending.shift()
      this.#pendingBytes -= first.bytes
      this.#pendingFreedBytes -= first.freedBytes
      this.#pendingCacheBytes -= first.cacheBytes
      for (const member of first.members) first.set.delete(member)
    }
    return this.#pendingBytes
  }

  /** The size of all items that those removals leave. */
  get remainingBytes(): number {
    const { bytes } = this.#options.state.machine.items
    return this.pendingBytes > 0 ? bytes - this.#pendingFreedBytes : bytes
  }

  /** The size of the evictable items that those removals leave. */
  get cacheBytes(): number {
    const bytes = this.#options.state.machine.items.evictable?.bytes ?? 0
    return this.pendingBytes > 0 ? bytes - this.#pendingCacheBytes : bytes
  }

  /** Whether the eviction of an item with this hash is in flight. */
  isChosen(hash: number): boolean {
    return this.#chosen.has(hash | 0)
  }

  /** Proposes to remove expired items, unless there are few. @returns the memory that this frees. */
  sweep(wantedBytes: number): number {
    const before = this.pendingBytes
    this.#sweep(before + wantedBytes, true)
    return this.#pendingBytes - before
  }

  /** Proposes to evict evictable items other than that of `key`. @returns the memory that this frees. */
  evictCache(wantedBytes: number, key: string): number {
    const { items } = this.#options.state.machine
    const before = this.cacheBytes
    const hash = evictableItem(items, key)?.hash ?? null
    this.#evictExcept(hash, this.pendingBytes + wantedBytes)
    return before - this.cacheBytes
  }

  /** The evictable item that would go next; null if there is none. */
  nextVictim(): ChosenVictim | null {
    return this.#areListsChanging ? null : nextVictimIn(this.#options.state.machine, this.#chosen)
  }

  /** Proposes to evict these items. @returns false if Raft refuses that. */
  evict(all: readonly ChosenVictim[], kind: 'kept' | 'evictable'): boolean {
    if (kind === 'evictable') this.onEvicting(all)
    this.#budget.evicted(all.length)
    for (let at = 0; at < all.length; at += LINE_VICTIMS_MAX) {
      const victims = all.slice(at, at + LINE_VICTIMS_MAX)
      const hashes = victims.map(({ hash }) => hash | 0)
      const bytes = victims.reduce((sum, victim) => sum + this.#creditFor(victim), 0)
      for (const hash of hashes) this.#chosen.add(hash)
      const cacheBytes = kind === 'kept' ? 0 : bytes
      if (!this.#log([evictLine(victims)], bytes, hashes, this.#chosen, cacheBytes)) return false
    }
    return true
  }

  /** A sweep in flight has been credited with the expired items of its buckets. */
  #creditFor({ expiresAtMs, hash, bytes }: ChosenVictim): number {
    const isSwept =
      isExpired(expiresAtMs, this.#options.raft.logTimeMs) && this.#sweeping.has(bucketOf(hash))
    return isSwept ? 0 : bytes
  }

  /** Under `when-full evict`, applying an eviction would not spare a victim that has become kept. */
  get #areListsChanging(): boolean {
    const { whenFull, eviction } = this.#options.raft.config
    return (
      whenFull !== undefined &&
      (eviction?.version ?? 0) !== this.#options.state.machine.evictionVersion
    )
  }

  /**
   * Frees memory for a write. Nothing is evicted for a write that could never fit.
   * @param freeBytes The free memory, including `pendingBytes`; less than `costBytes`.
   * @param key The item that the write changes, if `costBytes` is only its growth. It is not evicted.
   */
  makeRoom(costBytes: number, freeBytes: number, limitBytes: number, key?: string): Fit {
    const { items } = this.#options.state.machine
    const { evictable } = items
    const lacking = costBytes - freeBytes
    const wanted =
      Math.min(lacking, costBytes + STEP_BYTES) +
      Math.min(AHEAD_SHARE * limitBytes, AHEAD_BYTES_MAX)
    const before = this.#pendingBytes
    const spared = key === undefined ? null : evictableItem(items, key)
    const neededBytes = costBytes + (spared?.bytes ?? 0)
    const isSwept = this.#sweep(before + wanted, this.#mayFit(items, neededBytes, limitBytes))
    if (this.#pendingBytes - before >= lacking) return 'now'
    if (!evictable || !this.#mayFit(items, neededBytes, limitBytes)) {
      return isSwept ? 'never' : 'soon'
    }
    this.#evictExcept(spared?.hash ?? null, before + wanted)
    // Above the limit, a write that adds no more than was freed for it need not wait.
    const isFreed = this.#pendingBytes - before >= Math.min(lacking, costBytes)
    return isFreed && items.smallBytes <= SMALL_BYTES_MAX ? 'now' : 'soon'
  }

  /** Evicts one step of the memory by which the items exceed the limit. */
  trim(excessBytes: number): void {
    const { evictable } = this.#options.state.machine.items
    if (!evictable || this.pendingBytes > 0) return
    const goal = Math.min(excessBytes, STEP_BYTES)
    this.#sweep(goal, true)
    this.#evict(goal)
  }

  /** Whether the write could fit once everything evictable is gone. */
  #mayFit({ evictable, bytes }: ItemStore, costBytes: number, limitBytes: number): boolean {
    if (!evictable) return false
    // Kept items that are being swept still count, so the answer is not final until they are gone.
    const sweptBytes = this.#sweeping.size > 0 ? this.#pendingBytes : 0
    return evictable.isCounting || bytes - evictable.bytes - sweptBytes + costBytes <= limitBytes
  }

  /**
   * Proposes to remove expired items until `pendingBytes` reaches the goal.
   * @param mayEvict Whether to give up if there are few.
   * @returns whether none are left.
   */
  #sweep(goalBytes: number, mayEvict: boolean): boolean {
    const { raft, state } = this.#options
    const { items } = state.machine
    const timeMs = raft.logTimeMs
    const buckets: number[] = []
    if (this.#examined.timeMs !== timeMs) this.#examined = { timeMs, count: 0 }
    const examined = this.#examined
    let bytes = 0
    let isSwept = false
    while (this.#pendingBytes + bytes < goalBytes && examined.count < EXAMINED_MAX) {
      if (mayEvict && !this.#budget.isLeft) break
      const bucket = items.expiryBounds.nextDue(this.#nextBucket, timeMs, this.#sweeping)
      isSwept = bucket === null
      if (bucket === null) break
      this.#nextBucket = (bucket + 1) % BUCKETS
      let expiredCount = 0
      const count = items.findExpired(bucket, timeMs, (_found, size) => {
        bytes += size
        expiredCount++
      })
      examined.count += count
      if (mayEvict) this.#budget.searched(count, expiredCount)
      if (expiredCount === 0) continue
      buckets.push(bucket)
      this.#sweeping.add(bucket)
    }
    if (buckets.length === 0) return isSwept
    return this.#log([sweepLine(buckets)], bytes, buckets, this.#sweeping) && isSwept
  }

  #evictExcept(hash: number | null, goalBytes: number): void {
    if (hash === null || this.#chosen.has(hash | 0)) return this.#evict(goalBytes)
    this.#chosen.add(hash | 0)
    this.#evict(goalBytes)
    this.#chosen.delete(hash | 0)
  }

  /** Proposes to evict items until `pendingBytes` reaches the goal or none are left. */
  #evict(goalBytes: number): void {
    for (let isAnyLeft = true; isAnyLeft && this.#pendingBytes < goalBytes;) {
      const victims: ChosenVictim[] = []
      let bytes = 0
      while (victims.length < LINE_VICTIMS_MAX && this.#pendingBytes + bytes < goalBytes) {
        const victim = this.nextVictim()
        isAnyLeft = victim !== null
        if (!victim) break
        this.#chosen.add(victim.hash | 0)
        victims.push(victim)
        bytes += this.#creditFor(victim)
      }
      if (!this.evict(victims, 'evictable')) return
    }
  }

  /** @returns false if Raft refused a line; the members are then released. */
  #log(
    lines: readonly Buffer[],
    freedBytes: number,
    members: number[],
    set: Set<number>,
    cacheBytes = 0,
  ): boolean {
    let id: EntryId | null = null
    let bytes = freedBytes
    for (const line of lines) {
      id = this.#options.propose(line)
      if (!id) break
      bytes += itemBytes(line.length, 0) // the proposer counts every command as a new item
    }
    if (id) {
      this.#pending.push({ id, bytes, freedBytes, cacheBytes, members, set })
      this.#pendingFreedBytes += freedBytes
      this.#pendingCacheBytes += cacheBytes
      this.#pendingBytes += bytes
    } else for (const member of members) set.delete(member)
    return id !== null
  }
}

/**
 * The ranking evicts an unread item early, but the session of a new user has not been read yet. So
 * under `when-full evict`, a possible session stays for a turnover, as it would in memcached.
 * @param spared Signed hashes to skip.
 */
export function nextVictimIn(
  { items, evictsKept }: StateMachine,
  spared: ReadonlySet<number>,
): ChosenVictim | null {
  if (!evictsKept) return lowestRankedIn(items, spared)
  let oldest: ChosenVictim | null = null
  let longestIdle = -1
  for (let chance = 0; chance <= SESSION_CHANCES; chance++) {
    const victim = lowestRankedIn(items, spared)
    if (!victim) break
    const idle = items.evictable?.policy.idleTurnovers(victim.hash) ?? 0
    if (idle >= 1 || !mustSurvive(victim.key)) return victim
    if (idle > longestIdle) oldest = victim
    longestIdle = Math.max(longestIdle, idle)
  }
  return oldest
}

function lowestRankedIn(items: ItemStore, spared: ReadonlySet<number>): ChosenVictim | null {
  const hash = items.evictable?.policy.chooseVictim(spared) ?? null
  const found = hash === null ? null : items.findEvictable(hash)
  return hash === null || !found ? null : victimOf(hash, found)
}

export function victimOf(hash: number, found: FoundItem): ChosenVictim {
  const { key, casUnique, expiresAtMs, valueBytes } = found
  return { key, casUnique, expiresAtMs, hash, bytes: itemBytes(key.length, valueBytes) }
}

/** The hash and size of the key's item; null if it is absent or not evictable. */
export function evictableItem(
  items: ItemStore,
  key: string,
): { hash: number; bytes: number } | null {
  const hash = hashOf(key)
  const found = items.evictable && items.findEvictable(hash)
  return found?.key === key ? { hash, bytes: itemBytes(key.length, found.valueBytes) } : null
}
