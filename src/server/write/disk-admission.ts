/**
 * Decides what the leader logs while disk space is short, so that a cache neither goes stale nor
 * takes the space of kept items.
 *
 * The cache is limited to what the disks can hold, and its stores are refused before any others. A
 * refused write of an evictable key removes the old value instead. Once even removals are refused,
 * it removes all evictable items with one entry, for which the reserve file has room. Deletes of kept
 * keys may use that file too, because a refused logout leaves a session valid.
 */
import { parseCommand } from '../../protocol/commands/commands.ts'
import { EVICT_ALL, mayInvalidate, refusedSet } from '../../protocol/commands/refused-sets.ts'
import { specAt } from '../../protocol/commands/table.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { evictableItem } from '../cache/eviction/reclaimer.ts'
import type { StaleCache } from '../cache/stale-cache.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { expiryOf } from '../keystore/expiry.ts'
import { isDelete, makesRoom, reserveFileBytes } from '../limits/capacity-rules.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { DiskConditions } from '../members/disk-conditions.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { lackOutcome } from '../peers/refusals.ts'
import type { Raft } from '../raft/raft.ts'
import type { UnappliedKeys } from '../requests/unapplied.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'

const REFUSED = lackOutcome('disk')
const REFUSED_WITH_CACHE: WriteOutcome = { ...REFUSED, hasCache: true }

export interface DiskAdmissionOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly unapplied: UnappliedKeys
  readonly disk: DiskWatch
  readonly conditions: DiskConditions
  readonly keystore: KeystoreFiles
  readonly staleCache: StaleCache
}

export class DiskAdmission {
  readonly #options: DiskAdmissionOptions

  constructor(options: DiskAdmissionOptions) {
    this.#options = options
  }

  /** Whether writes are refused, unless they free space. */
  get isShort(): boolean {
    const { disk, conditions } = this.#options
    return disk.room !== 'enough' || conditions.isQuorumShort
  }

  /** Whether any write may be refused. */
  get isRestricted(): boolean {
    const { raft, disk, state } = this.#options
    if (this.isShort) return true
    if (state.machine.items.evictable === null) return false
    // Until the next poll, a write may be counted twice.
    return disk.isPaced ? disk.isTight : disk.isTightAfter(2 * raft.unappliedBytes)
  }

  /** Whether a paced store takes no entries for a moment, from its clients or from its leader. */
  get mustWait(): boolean {
    const { raft, disk, keystore } = this.#options
    const inFlightBytes = raft.role === 'leader' ? raft.unappliedBytes : disk.log.unwrittenBytes
    return keystore.isAwaited || disk.hasTooMuchInFlight(inFlightBytes)
  }

  /** Whether a paced follower has to compact its log, but has not applied all of it. */
  get needsCommit(): boolean {
    const { raft, disk, state } = this.#options
    return state.machine.appliedIndex < raft.log.lastIndex && disk.needsCompaction
  }

  /** Whether commands that free space, such as deletes, may use the reserve. */
  get mayMakeRoom(): boolean {
    const { disk, conditions } = this.#options
    return (disk.room === 'enough' || disk.room === 'low') && !conditions.isQuorumScarce
  }

  /**
   * Call it only while `isRestricted`.
   * @param isForwarded Whether a refusal takes space in the log too.
   * @returns null to admit the command; otherwise its refusal, or the command to log in its place.
   */
  check(command: Buffer, isForwarded: boolean): Buffer | WriteOutcome | 'wait' | null {
    const { disk, conditions, keystore, state } = this.#options
    if (makesRoom(command) && this.mayMakeRoom) return null
    const spec = specAt(command)
    const key = spec?.operands[0] === 'key' ? parseCommand(command).key : null
    const isEvictable = key !== null && state.machine.items.isEvictableKey(key)
    // With persistent sessions, removing all evictable items would log everyone out.
    const mayUseReserve = (!isEvictable || state.persistsSessions) && this.#mayDelete
    if (isDelete(command) && mayUseReserve) return this.#admitDelete()
    const isCacheStore = isEvictable && spec?.effect !== 'keeps'
    if (!this.isShort && (!isCacheStore || isPinning(command))) return null
    if (!isEvictable && !conditions.isLogFull && keystore.isFreeingCacheSpace) return 'wait'
    if (this.isShort && !this.#hasCache) return REFUSED
    const mayBeStale =
      key === null ? mayInvalidate(command) : isEvictable && this.#mayOutdate(command, key)
    if (mayBeStale && key !== null && this.mayMakeRoom) return refusedSet(key, 'no_disk')
    if (mayBeStale && key !== null && mayUseReserve)
      return this.#admitDelete() ?? refusedSet(key, 'no_disk')
    const isRunningOut = isForwarded && (disk.room === 'none' || conditions.isQuorumFull)
    if (!mayBeStale && !isRunningOut) return REFUSED_WITH_CACHE
    // A forwarded write takes its place in the log anyway.
    if (!isForwarded && this.#options.staleCache.isEmptying) return 'wait'
    this.#options.staleCache.emptying()
    return EVICT_ALL
  }

  /** Whether a quorum would store a delete in the last of its space. */
  get #mayDelete(): boolean {
    return !this.#options.conditions.isLogFull
  }

  /** A burst of deletes must not overrun the part of the reserve file that elections need. */
  #admitDelete(): 'wait' | null {
    const { raft, disk } = this.#options
    return raft.unappliedBytes > reserveFileBytes(disk.reserveBytes) / 8 ? 'wait' : null
  }

  /** Whether there may be evictable items. */
  get #hasCache(): boolean {
    const { evictable } = this.#options.state.machine.items
    if (!evictable) return false
    return evictable.bytes > 0 || evictable.isCounting || this.#options.unapplied.hasAnyStore
  }

  /** Whether the key may have a value that must not be served if the command is refused. */
  #mayOutdate(command: Buffer, key: string): boolean {
    const { raft, unapplied, state } = this.#options
    const { machine } = state
    const isChanging = unapplied.hasAny([hashOf(key)])
    if (!isChanging && evictableItem(machine.items, key) === null) return false
    if (mayInvalidate(command)) return true
    if (specAt(command)?.effect !== 'keeps') return false
    const { exptime, options } = parseCommand(command)
    const expiresAtMs = expiryOf(Number(options.get('exptime') ?? exptime), raft.logTimeMs)
    const currentMs = isChanging ? 0 : (machine.look(key)?.expiresAtMs ?? 0)
    return expiresAtMs !== 0 && (currentMs === 0 || expiresAtMs < currentMs)
  }
}

/** A lock is a kept item under any key. */
function isPinning(command: Buffer): boolean {
  return parseCommand(command).options.has('pin')
}
