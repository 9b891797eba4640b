/**
 * Decides when the applied state may answer a read. Every way to read asks this policy; see
 * docs/internals/design/reads.md. Pure: the clocks are read by the owner of the facts.
 *
 * A read needs two things:
 *
 * 1. **Confirmation** that the applied state includes everything committed before the read began.
 *    That is the same for all keys, except under a follower's lease, or a lease for cached hits.
 * 2. **No obstacle** for its key. An obstacle is a change that a client may already expect, but that
 *    is not applied yet: a pending fill, an expiry, an invalidation that waits for disk space, or
 *    the eviction of a stranded item.
 *
 * Items expire only when an entry with a later time is applied. Hiding them by an estimate of the
 * time would let them reappear after a failover, so their reads wait for such an entry instead.
 */
import type { AppliedState } from '../keystore/applied-state.ts'
import { isExpired } from '../keystore/expiry.ts'
import { PINNED } from '../keystore/item.ts'
import type { Raft } from '../raft/raft.ts'
import type { Entry, PendingKeys } from '../raft/types.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import type { UnappliedKeys } from '../requests/unapplied.ts'
import type { Items } from './read-view.ts'

/** An expired item may be served until the applied log time is this far behind the estimate. */
const AGE_MAX_MS = 2_000

export const WHY_STALE = 'out of disk space: the cached value may be outdated'
const WHY_UNWRITABLE = 'the disk has failed or is read-only: the cached value may be outdated'
export const WHY_EXPIRED =
  'the item has expired, but the disks cannot record that: check their space'
export const WHY_STALLED =
  'the read has to wait for the log, which has stalled: check the disks of the servers'

/** What a confirmed read may do: go now, ask again once an index is applied, or fail. */
export type Verdict = 'now' | { readonly afterIndex: number } | { readonly refusal: string }

/** Who has confirmed a read without a round of messages; null if it needs such a round. */
export type ConfirmedBy = 'server' | 'client' | null

/** A moment in the life of a read. Later fills and expiries do not delay the read further. */
export interface Horizon {
  readonly fillIndex: number
  readonly timeMs: number
}

/** The fills that are acknowledged and not applied yet. */
export interface PendingFills {
  /** The last entry with any of them; 0 if there are none. */
  readonly lastIndex: number
  /** Whether this server still leads in their term. */
  readonly isLeading: boolean
  /** null if there are none, or too many to name. */
  readonly keys: PendingKeys | null
  /** The entry with this key's fill; 0 if there is none. */
  indexOf(key: string): number
  /** Whether the sender of this key's fill sends the fill again if the reply is lost. */
  mayBeResent(key: string): boolean
  /** The key's item as its entry will store it. null if it is stored, or only shares a fill's hash. */
  itemsFor(key: string): Items | null
}

export interface ReadFacts {
  readonly raft: Pick<Raft<Entry>, 'role' | 'knowsCommitIndex' | 'logTimeMs'> & {
    readonly log: Pick<Raft<Entry>['log'], 'commitIndex' | 'lastIndex' | 'lastTimeMs'>
  }
  readonly fills: PendingFills
  /** See stranded-items.ts. */
  readonly stranded: { readonly mayHide: boolean; hides(key: string): boolean }
  readonly state: AppliedState
  readonly unapplied: Pick<UnappliedKeys, 'hasAppliedTerm' | 'mayChange'>
  /** null unless the key belongs to a volatile cache, whose items have no obstacles. */
  volatileItemsFor(key: string): Items | null
  /** The items on their way from a volatile cache to the log; null if there are none. */
  itemsInTransit(): Items | null
  /** Whether a delayed flush is due, and the entry that removes the logged evictable items is not applied. */
  isCacheFlushPending(): boolean
  /** Whether no later leader can exist, because this leader is the only voter or holds a lease. */
  isOnlyLeader(): boolean
  /** Whether a lease guarantees that no later leader exists, for the reads within its scope. */
  holdsLeaderLease(): boolean
  /** Whether a lease guarantees that this follower's log has every committed entry. */
  holdsFollowerLease(): boolean
  /** Whether this client confirms the leader's term itself. */
  isDelegatedTo(client: ClientPace): boolean
  /** Whether this follower applies committed entries promptly. */
  keepsUp(): boolean
  /** Whether the leader cannot log even the time, so that no wait for an expiry would end. */
  isTimeStopped(): boolean
  /** Whether invalidations of evictable keys wait for disk space; see stale-cache.ts. */
  isCacheSuspected(): boolean
  /** Whether this process will apply no further entry. The cache is then suspected too. */
  hasDiskFailed(): boolean
}

export class ReadPolicy {
  readonly #facts: ReadFacts
  /** The applied index at which a read has timed out waiting for an entry. */
  #stalledIndex = -1

  constructor(facts: ReadFacts) {
    this.#facts = facts
  }

  // ---------------------------------------------------------------- confirmation

  /** Who confirms a read at the present commit index. */
  confirmerFor(client?: ClientPace): ConfirmedBy {
    const facts = this.#facts
    if (!facts.raft.knowsCommitIndex) return null
    if (client && facts.isDelegatedTo(client)) return 'client'
    return facts.isOnlyLeader() ? 'server' : null
  }

  /** Who confirms a read of the applied state as it is now. */
  confirmerNow(client?: ClientPace): ConfirmedBy {
    const facts = this.#facts
    const isApplied = facts.state.machine.appliedIndex >= facts.raft.log.commitIndex
    return isApplied ? this.confirmerFor(client) : null
  }

  /** Whether the commit of a write can confirm reads, because it will be applied here soon. */
  get mayPin(): boolean {
    return this.#facts.raft.role === 'leader' || this.#facts.keepsUp()
  }

  /** Whether each key has an evictable item, so that its read may rely on clocks under `cache-lease`. */
  areCachedHits(keys: readonly string[]): boolean {
    const { machine } = this.#facts.state
    return keys.every((key) => {
      const found = machine.items.isEvictableKey(key) ? machine.find(key) : null
      return found !== null && (found.marks & PINNED) === 0
    })
  }

  /** Whether this server's lease lets the applied state answer these keys now, and no others. */
  isLeased(keys: readonly string[]): boolean {
    const facts = this.#facts
    if (facts.raft.role === 'leader') {
      const isApplied = facts.state.machine.appliedIndex >= facts.raft.log.commitIndex
      return isApplied && facts.holdsLeaderLease() && keys.every((key) => this.itemsFor(key))
    }
    if (!facts.holdsFollowerLease() || !facts.keepsUp()) return false
    if (!facts.unapplied.hasAppliedTerm) return false
    return keys.every((key) => this.#isCurrent(key) && this.itemsFor(key) !== null)
  }

  /** Whether the key would read the same after the whole log, and after the leader's pending fills. */
  #isCurrent(key: string): boolean {
    const { raft, state, unapplied } = this.#facts
    const { machine } = state
    const { lastIndex, lastTimeMs } = raft.log
    const found = machine.find(key)
    if (!found && machine.isCacheMode && machine.items.isEvictableKey(key)) return false
    if (machine.appliedIndex === lastIndex) return true
    // Once the item has expired at the leader, a fill may replace it without a commit.
    if (found && isExpired(found.expiresAtMs, lastTimeMs)) return false
    return !machine.isFlushDueFor(key, lastTimeMs) && !unapplied.mayChange(key)
  }

  // ---------------------------------------------------------------- one key

  /** Whether no key has an obstacle. Cheap, and may be false although none has. */
  get isClear(): boolean {
    const facts = this.#facts
    if (facts.fills.lastIndex > 0 || facts.isCacheSuspected() || facts.itemsInTransit())
      return false
    if (facts.stranded.mayHide || facts.state.machine.cache.emptiesFrom !== undefined) return false
    return !facts.isCacheFlushPending() && !this.#mayBeOverdue(facts.raft.logTimeMs)
  }

  /**
   * Where a confirmed read finds this key; null if the key has an obstacle.
   * @param isLocal Whether the read is unconfirmed, and accepts an item that has expired.
   */
  itemsFor(key: string, isLocal = false): Items | null {
    const volatile = this.#facts.volatileItemsFor(key)
    if (volatile) return volatile
    if (this.isClear) return this.#facts.state.machine
    if (this.#isSuspected(key)) return null
    if (this.#facts.stranded.hides(key)) return null
    const items = this.#inTransit(key) ?? this.#withFill(key, isLocal)
    if (isLocal || !items) return items
    return this.#isOverdueIn(items, key) ? null : items
  }

  forKey(key: string): Verdict {
    if (this.itemsFor(key)) return 'now'
    if (this.#isSuspected(key))
      return { refusal: this.#facts.hasDiskFailed() ? WHY_UNWRITABLE : WHY_STALE }
    // A miss could be contradicted by a later leader, whose time may be earlier.
    if (this.#facts.isTimeStopped() && !this.mayPinKey(key)) return { refusal: WHY_EXPIRED }
    const { appliedIndex } = this.#facts.state.machine
    // On a shared connection, each further wait would also delay the reads of other keys.
    if (this.#stalledIndex === appliedIndex) return { refusal: WHY_STALLED }
    return { afterIndex: appliedIndex + 1 }
  }

  /** Why a read of this key fails; null if it succeeds or waits. */
  refusalOf(key: string): string | null {
    const verdict = this.forKey(key)
    return verdict !== 'now' && 'refusal' in verdict ? verdict.refusal : null
  }

  /** Keys that are refused delay no other key. */
  forKeys(keys: readonly string[]): Verdict {
    let refused: Verdict = 'now'
    let refusedCount = 0
    for (const key of keys) {
      const verdict = this.forKey(key)
      if (verdict === 'now') continue
      if ('afterIndex' in verdict) return verdict
      refused = verdict
      refusedCount++
    }
    return refusedCount === keys.length ? refused : 'now'
  }

  /** A read has timed out waiting for an entry. Until one is applied, others are refused at once. */
  noteStall(): void {
    this.#stalledIndex = this.#facts.state.machine.appliedIndex
  }

  /**
   * Whether a read of this key may be executed at the log position of a write. Fills and
   * invalidations before that position are applied by then, but the write's own time is not.
   */
  mayPinKey(key: string): boolean {
    return !this.#isOverdueIn(this.#facts.state.machine, key)
  }

  #inTransit(key: string): Items | null {
    const items = this.#facts.itemsInTransit()
    return items?.find(key) ? items : null
  }

  #isSuspected(key: string): boolean {
    return this.#facts.isCacheSuspected() && this.#facts.state.machine.items.isEvictableKey(key)
  }

  /**
   * Only their leader knows that the pending fills are still in the log. A fill that is read,
   * lost and resent would take effect twice, so a fill that may be resent must be applied first.
   */
  #withFill(key: string, isLocal: boolean): Items | null {
    const { fills } = this.#facts
    const { machine } = this.#facts.state
    if (fills.indexOf(key) === 0 || (isLocal && !fills.isLeading)) return machine
    if (!fills.isLeading || fills.mayBeResent(key)) return null
    return fills.itemsFor(key) ?? machine
  }

  #isOverdueIn(items: Items, key: string): boolean {
    const { machine } = this.#facts.state
    const timeMs = this.#facts.raft.logTimeMs
    if (this.#facts.isCacheFlushPending() && machine.items.isEvictableKey(key)) return true
    if (machine.awaitsEmptying(key)) return true
    if (items === machine && !this.#mayBeOverdue(timeMs)) return false
    const found = items.find(key)
    if (!found) return false
    return isExpired(found.expiresAtMs, timeMs) || machine.isFlushDueFor(key, timeMs)
  }

  #mayBeOverdue(timeMs: number): boolean {
    const { machine } = this.#facts.state
    if (machine.isFlushDue(timeMs)) return true
    return timeMs - machine.timeMs > AGE_MAX_MS && machine.mayBeDue(timeMs)
  }

  // ---------------------------------------------------------------- the whole shard

  get horizon(): Horizon {
    const { fills, raft } = this.#facts
    return { fillIndex: fills.lastIndex, timeMs: raft.logTimeMs }
  }

  /** For a read that names no keys, such as a listing. */
  forShard({ fillIndex, timeMs }: Horizon): Verdict {
    if (this.#facts.hasDiskFailed()) return 'now'
    const { appliedIndex } = this.#facts.state.machine
    const awaitsFills = fillIndex > appliedIndex && this.#facts.fills.lastIndex > 0
    return awaitsFills || this.#isAnyOverdue(timeMs) ? { afterIndex: appliedIndex + 1 } : 'now'
  }

  #isAnyOverdue(sinceMs: number): boolean {
    if (this.#facts.isTimeStopped()) return false // backups must work on a full disk
    const timeMs = Math.min(sinceMs, this.#facts.raft.logTimeMs) // the estimate may be corrected
    return this.#mayBeOverdue(timeMs) && this.#facts.state.machine.isAnyDue(timeMs)
  }

  /**
   * Whether an unconfirmed read should first wait like a confirmed one. A follower's never does,
   * because local reads must work without a leader.
   * @param keys null for the whole shard.
   */
  delaysLocal(keys: readonly string[] | null): boolean {
    if (this.#facts.raft.role !== 'leader' || this.isClear) return false
    if (keys === null) return this.forShard(this.horizon) !== 'now'
    return keys.some((key) => !this.mayPinKey(key))
  }

  /** The fills that a follower's read index can name, instead of waiting for their commit; or null. */
  get pendingKeys(): PendingKeys | null {
    const { fills } = this.#facts
    return fills.isLeading ? fills.keys : null
  }

  /**
   * Whether the leader may give a follower a read index without `pendingKeys`. The follower treats
   * the index as committed, so the pending fills must be.
   */
  admitsFollower({ fillIndex }: Horizon): boolean {
    const { raft, fills } = this.#facts
    if (raft.role !== 'leader' || !fills.isLeading) return true
    return fills.lastIndex === 0 || fillIndex <= raft.log.commitIndex
  }
}
