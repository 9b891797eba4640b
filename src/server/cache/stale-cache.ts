/**
 * Keeps old values of evictable keys from being served while their invalidations wait for disk space.
 *
 * A log that is out of space, even with its reserve, holds entries that may replace any evictable
 * item. Until they are applied, the leader refuses reads of such keys. A crash would lose the
 * entries, so the directory is marked meanwhile (stale-mark.ts). A server that
 * finds the mark at startup evicts all items if it is elected before it has caught up.
 * If a majority cannot log at all, a follower that has space may still serve the old values.
 *
 * After a failure of the disk, the refusals last until the restart, and disk-return.ts sets the mark.
 */
import type { Io } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { FileWatch } from '../log/file-watch.ts'
import type { LogEntry } from '../log/record.ts'
import { DISK_MARK, markStale } from '../log/stale-mark.ts'
import type { Raft } from '../raft/raft.ts'

const EMPTYING =
  'emptying the cache, because the disk is too full to record its changes, or has failed before; kept keys stay'

export interface StaleCacheOptions {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly disk: DiskWatch
  readonly files: FileWatch
}

export class StaleCache {
  readonly #options: StaleCacheOptions
  /** The entries up to this index may invalidate any evictable item. */
  #untilIndex = 0
  /** Whether the entry that is being proposed evicts all items. */
  #isEmptying = false
  /** The last entry that does so, until it is applied. */
  #emptiedIndex = 0
  /** Whether the file exists that a rename turns into the mark, or creating it has failed. */
  #isPrepared = false
  /** While the mark of an earlier process applies: the last index of that process's log. */
  #lostAfterIndex: number | null
  #isMarked: boolean
  #marking: Promise<void> | null = null

  constructor(options: StaleCacheOptions, isMarked: boolean) {
    this.#options = options
    this.#isMarked = isMarked
    this.#lostAfterIndex = isMarked ? options.raft.log.lastIndex : null
  }

  /** Whether this server leads, and must not serve evictable items. */
  get isSuspected(): boolean {
    if (this.#options.files.failure) return true
    return this.#isAnyPending && this.#options.raft.role === 'leader'
  }

  get #isAnyPending(): boolean {
    const { disk, raft, state } = this.#options
    const { machine } = state
    if (disk.isBlocked || this.#isEmptying) this.#untilIndex = raft.log.lastIndex
    if (this.#isEmptying) this.#emptiedIndex = raft.log.lastIndex
    this.#isEmptying = false
    if (this.#untilIndex === 0) return this.#lostAfterIndex !== null
    if (machine.appliedIndex >= Math.min(this.#untilIndex, raft.log.lastIndex)) this.#untilIndex = 0
    return (
      machine.items.evictable !== null && (this.#untilIndex > 0 || this.#lostAfterIndex !== null)
    )
  }

  /** Whether the last entry, which is not applied yet, evicts all items. */
  get isEmptying(): boolean {
    const { raft, state } = this.#options
    const { lastIndex } = raft.log
    return (
      this.isSuspected && this.#emptiedIndex === lastIndex && lastIndex > state.machine.appliedIndex
    )
  }

  /** Call it just before proposing `EVICT_ALL`. */
  emptying(): void {
    const { logger, state } = this.#options
    const { appliedIndex, items } = state.machine
    const isRepeated = this.#isEmptying || this.#emptiedIndex > appliedIndex
    if (!isRepeated && items.evictable?.bytes) logger.warn({}, EMPTYING)
    this.#isEmptying = true
  }

  /** Call it in each turn. @param evictAll Returns whether the entry was proposed. */
  update(evictAll: () => boolean): void {
    const { raft, disk, files, state } = this.#options
    const { machine } = state
    if (files.failure) return
    if (this.#lostAfterIndex !== null) {
      const isLeader = raft.role === 'leader'
      const isSettled = isLeader
        ? !machine.items.evictable || evictAll()
        : machine.appliedIndex > this.#lostAfterIndex
      if (isSettled) this.#lostAfterIndex = null
    }
    const isWanted = this.#isAnyPending && (disk.isBlocked || this.#isMarked)
    const needsFile = !this.#isPrepared && machine.items.evictable !== null
    if ((isWanted === this.#isMarked && !needsFile) || this.#marking) return
    this.#isPrepared = true
    this.#marking = this.#mark(isWanted)
      .catch(() => {}) // the next turn tries again
      .finally(() => {
        this.#marking = null
      })
  }

  async settled(): Promise<void> {
    await this.#marking
  }

  async #mark(isWanted: boolean): Promise<void> {
    const { io, directory } = this.#options
    await markStale(io.disk, directory, DISK_MARK, isWanted)
    this.#isMarked = isWanted
  }
}
