/**
 * Schedules and writes this server's keystore file (its local snapshot), then compacts the log.
 *
 * Each file is written in the background and replaces the previous one. The next file is due when
 * the log has grown by a random share of the last file's size, or of a minimum for small stores.
 * Files are also written on request and to repair corruption.
 *
 * Items that are replaced before the file has them stay in memory. If writes outrun the file, the log
 * pauses until the file has caught up, which slows the writes down as a slow disk would.
 *
 * Only one view of the items can be open, so files and the scans of kept-backup.ts take turns.
 *
 * A stop waits only for a file that shortens the restart (restart-cost.ts), or that the data needs.
 */

import { type Io, isOutOfSpace, sleep } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { ReplacingDisk } from '../../io/replace-file.ts'
import { replaceFile } from '../../io/replace-file.ts'
import { MIB } from '../../protocol/bytes.ts'
import { APART_MS } from '../../protocol/commands/absolute-times.ts'
import { BLOCK_SUMS, BlockSums } from '../keystore/block-sums.ts'
import { NO_CACHE_STATE } from '../keystore/cache-state.ts'
import type { ItemsView } from '../keystore/items-view.ts'
import { encodeKeystore, type KeystoreHeader, writeKeystore } from '../keystore/keystore-file.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import type { LogStore } from '../log/log-store.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import { backupFilterOf, keptBackup } from './kept-backup.ts'
import { type Backup, memoryBackup } from './memory-backup.ts'
import { removeBlockSums } from './only-copy.ts'
import { stopWaitMs } from './restart-cost.ts'
import { KEYSTORE, type Restored } from './restore.ts'

const LOW_DISK_SPACE = 'this server is running out of disk space'
const NO_ROOM_FOR_BACKUP =
  'this server has no disk space for a temporary copy of the kept keys: free some, or run raftcached backup --with-cache'

/**
 * The minimum log growth between files is one segment per KiB of the average item, within these
 * limits. Replay time depends mostly on the number of commands, and a small store of large values
 * would otherwise write more to its files than to its log.
 */
const GROWTH_SEGMENTS = { min: 1, max: 8 } as const

/** The memory that a file may retain: a share of the items, but at least a constant. */
const RETAINED_SHARE = 1 / 8
const RETAINED_BYTES = 4 * MIB

const LOG_POLL_MS = 10
/** How long a file waits for the stored entries to be committed; there may be no leader. */
const APPLY_WAIT_MS = 500

export interface KeystoreFilesOptions {
  readonly io: Io
  readonly logger: Logger
  /** The group directory. */
  readonly directory: string
  readonly group: number
  readonly clusterId: string
  readonly segmentBytes: number
  readonly raft: Raft<LogEntry>
  readonly store: LogStore
  readonly disk: DiskWatch
  /** The current state machine; installing a snapshot replaces it. */
  readonly machine: () => StateMachine
  /** The reason that a write must not start now, or null. */
  readonly whyNot: () => string | null
  /** How far log time is ahead of wall-clock time. */
  readonly aheadMs: () => number
  /** Other servers still need the entries after this index, even if the file covers them. */
  readonly keptFromIndex: () => number
  /** Whether the server is stopping, in which case the log is no longer compacted. */
  readonly isStopped: () => boolean
  readonly onFailure: (error: unknown) => void
}

export class KeystoreFiles {
  readonly #options: KeystoreFilesOptions
  /** Log growth since the last file, and the size of that file. */
  grownBytes: number
  bytes: number
  /** Share of the full growth at which the next file is due; random, to stagger the servers. */
  #share: number
  /** The last entry that the newest file covers. */
  #index: number
  /** How many files this process has written. */
  #count = 0
  /** The size of the log that the file in flight will replace. */
  #coveredBytes = 0
  #abandoned = new AbortController()
  /** Aborts only the file in flight. */
  #cancelled = new AbortController()
  /** Whether a stop has waited for a file in vain. */
  #isTooSlow = false
  /** Whether clients wait for the stop, but will not wait for the next start's load. */
  skipsLastFile = false
  /** How many repairs wait for the file in flight. */
  #repairCount = 0
  /** The file that is being written, or the scan for a backup. */
  #inFlight: Promise<void> | null = null
  #isScanning = false
  /** How many backups wait for their turn to scan. */
  #waitingScanCount = 0
  /** The view that is being written, and the size of its items. */
  #open: { readonly view: ItemsView; readonly itemBytes: number } | null = null
  /** Whether the log retains entries only for other servers. */
  #isLogRetained = false
  #isBackingUp = false

  constructor(
    options: KeystoreFilesOptions,
    { grownBytes, keystoreBytes, keystoreIndex }: Restored,
  ) {
    this.#options = options
    this.grownBytes = grownBytes
    this.bytes = keystoreBytes
    this.#index = keystoreIndex
    this.#share = drawShare(options.io)
  }

  get path(): string {
    return `${this.#options.directory}/${KEYSTORE}`
  }

  get index(): number {
    return this.#index
  }

  /** The size of the log since the newest complete file. */
  get logBytes(): number {
    return this.#coveredBytes + this.grownBytes
  }

  /** See `itemLimitOf`. */
  get itemLimitBytes(): number {
    const { disk, machine } = this.#options
    return disk.itemLimitBytes(this.bytes, this.logBytes, machine().items.keptBytes)
  }

  /** Whether a cache is short of disk space that eviction and the next file will free. */
  get isFreeingCacheSpace(): boolean {
    const { disk, machine } = this.#options
    const { evictable, bytes } = machine().items
    if (!evictable || !(disk.isTight || disk.room !== 'enough')) return false
    const { itemLimitBytes } = this
    const deadBytes = this.logBytes + Math.max(0, this.bytes - (5 / 4) * bytes)
    return itemLimitBytes > 0 && (bytes > itemLimitBytes || deadBytes > disk.reserveBytes / 8)
  }

  /** Whether writes have to wait for a file that is in flight or due; see `needsCompaction`. */
  get isAwaited(): boolean {
    const { disk, whyNot } = this.#options
    if (!disk.needsCompaction) return false
    return this.#inFlight !== null || (this.grownBytes > 0 && whyNot() === null)
  }

  /** Whether a file is being written from memory. */
  get isViewOpen(): boolean {
    return this.#open !== null
  }

  /** Pauses or resumes the log. Call after applying entries. */
  paceLog(): void {
    const { store, machine, segmentBytes } = this.#options
    if (!this.#open) return store.setPaused(false)
    const { view, itemBytes } = this.#open
    // Items that were removed and not replaced have not made the process grow.
    const grownBytes = view.retainedBytes - Math.max(0, itemBytes - machine().items.bytes)
    // With the short segments of tests, small stores pause too.
    const baseBytes = Math.min(RETAINED_BYTES, segmentBytes / 4)
    // The pause begins early, because the batch that is being written can add as much again.
    store.setPaused(grownBytes > Math.max(RETAINED_SHARE * itemBytes - baseBytes, baseBytes))
  }

  /** Retries compaction if entries were retained for other servers. */
  compactIfRetained(): void {
    if (this.#isLogRetained) this.compactLog()
  }

  /**
   * Compacts the log up to the newest file. A later call may delete more, once the segment that was
   * active when the file was written has been rotated.
   */
  compactLog(): void {
    const { raft, store, disk, keptFromIndex, isStopped } = this.#options
    if (isStopped() || this.#abandoned.signal.aborted) return
    const index = disk.needsCompaction ? this.#index : Math.min(this.#index, keptFromIndex())
    this.#isLogRetained = index < this.#index
    raft.compact(store.cutTo(index))
  }

  beginIfDue(): void {
    const { disk } = this.#options
    const { grownBytes } = this
    const isGrown = grownBytes > disk.growthUntilFile(this.#fullBytes)
    // A log that refuses writes stops growing, so waiting for growth would never free space.
    const isStalled = grownBytes > 0 && (disk.needsCompaction || disk.isShortBy(grownBytes))
    if (disk.isSnapshotPending || isGrown || isStalled) this.begin()
  }

  /** Log growth that triggers the next file when disk space is sufficient. */
  get #fullBytes(): number {
    const { segmentBytes, machine } = this.#options
    const { bytes, count } = machine().items
    const { min, max } = GROWTH_SEGMENTS
    const segmentCount = Math.min(max, Math.max(min, bytes / (count || 1) / 1024))
    return Math.max(segmentCount * segmentBytes, this.bytes) * this.#share
  }

  /** Starts a background write, unless one is in flight or `whyNot` forbids it. */
  begin(): void {
    if (this.#inFlight || this.#options.whyNot() !== null) return
    const before = this.#count
    this.#inFlight = this.#write()
      .catch(this.#options.onFailure)
      .finally(() => {
        this.#inFlight = null
        // If disk space is low, the next file may already be due.
        if (this.#count > before && this.#waitingScanCount === 0) this.beginIfDue()
      })
  }

  /**
   * Call when a quorum that excludes this server has stored the log up to `heldIndex`.
   *
   * A log that occupies the space needed for the next keystore file could never be compacted. So
   * the replicated prefix is deleted first, and the file is then written from memory. After a crash
   * in between, the server must fetch that prefix again, as after corruption.
   */
  compactEarly(heldIndex: number): void {
    const { logger, raft, store, disk, whyNot } = this.#options
    const machine = this.#options.machine()
    const index = Math.min(heldIndex, machine.appliedIndex, raft.log.stableIndex)
    if (this.#inFlight || whyNot() !== null || index <= this.#index) return
    if (!disk.lacksOnly(machine.items.bytes, this.grownBytes)) return
    logger.warn(
      { index },
      'no disk space for a keystore file: first deleting log entries that other servers have stored',
    )
    disk.isSnapshotPending = true
    raft.compact(store.cutTo(index))
  }

  /** Aborts the current write and all later ones, because the data is being discarded. */
  abandon(): void {
    this.#abandoned.abort()
    this.#cancelled.abort()
  }

  /** Whether a file or a backup is being encoded. */
  get isBusy(): boolean {
    return this.#isBackingUp || this.#inFlight !== null
  }

  /** Ends the effect of `abandon`. It must not be busy. */
  resume(): void {
    this.#abandoned = new AbortController()
  }

  /** Resolves once no file is being written. */
  async settled(): Promise<void> {
    await this.#inFlight
  }

  /** Call it when a stop begins. Cancels the file in flight, unless that is worth the wait. */
  beginStop(): void {
    if (!this.#inFlight || !this.#open || this.#isNeeded) return
    const { itemBytes } = this.#open
    const unwrittenBytes = itemBytes - this.#options.disk.writtenFileBytes
    const replacedBytes = this.bytes + this.#coveredBytes
    const waitMs = stopWaitMs({ replacedBytes, itemBytes, unwrittenBytes })
    if (waitMs === 0 || this.skipsLastFile) this.#cancelled.abort()
    else void this.#limitWait(this.#inFlight, waitMs)
  }

  /** Writes a final file at shutdown if the next start saves more time than that takes. */
  async writeLast(): Promise<void> {
    const { machine, raft, disk } = this.#options
    if (machine().appliedIndex > raft.log.stableIndex || this.#abandoned.signal.aborted) return
    if (disk.isSnapshotPending) return this.#write()
    const itemBytes = machine().items.bytes
    const replacedBytes = this.bytes + this.grownBytes
    const waitMs = stopWaitMs({ replacedBytes, itemBytes, unwrittenBytes: itemBytes })
    if (this.grownBytes === 0 || waitMs === 0 || this.#isTooSlow) return
    if (this.skipsLastFile && !this.#isNeeded) return
    await (this.#isNeeded ? this.#write() : this.#limitWait(this.#write(), waitMs))
  }

  /** Whether the next file replaces corrupt or deleted entries, or might not fit after a restart. */
  get #isNeeded(): boolean {
    const { disk } = this.#options
    return this.#repairCount > 0 || disk.isSnapshotPending || !disk.hasRoomToSpare
  }

  async #limitWait(writing: Promise<void>, waitMs: number): Promise<void> {
    const timer = this.#options.io.timers.after(waitMs, () => {
      this.#isTooSlow = true
      this.#cancelled.abort()
    })
    await writing.finally(() => timer.cancel())
  }

  /**
   * Ensures that the keystore file covers every entry applied so far.
   * @returns the file's path.
   */
  async writeNow(): Promise<string> {
    const index = this.#options.machine().appliedIndex
    while (this.#index < index) {
      if (this.#options.disk.room !== 'enough') throw new Error(LOW_DISK_SPACE)
      const before = this.#count
      const isNew = this.#inFlight === null // an earlier file may have been counted already
      this.begin()
      if (!this.#inFlight) throw new Error(this.#options.whyNot() ?? LOW_DISK_SPACE)
      await this.#inFlight
      // The items may have grown since the free space was checked.
      if (isNew && this.#count === before) throw new Error(this.#options.whyNot() ?? LOW_DISK_SPACE)
    }
    return this.path
  }

  /** Opens a snapshot that contains every entry applied so far. */
  async openBackup(): Promise<Backup> {
    const { io } = this.#options
    if (this.#abandoned.signal.aborted) return this.#backupFromMemory()
    try {
      await this.writeNow()
    } catch (error) {
      // This very write may have revealed that the disk has failed.
      if (this.#abandoned.signal.aborted) return this.#backupFromMemory()
      throw error
    }
    const file = await io.disk.open(this.path, { create: false, readOnly: true })
    try {
      return { file, bytes: await file.size(), close: () => file.close() }
    } catch (error) {
      await file.close()
      throw error
    }
  }

  /** Like `openBackup`, but leaves out the cache if the store has one, and its disk works. */
  async openKeptBackup(): Promise<Backup> {
    if (!backupFilterOf(this.#options.machine())) return this.openBackup()
    this.#waitingScanCount++
    while (this.#inFlight) await this.#inFlight
    this.#waitingScanCount--
    const scan = this.#scan()
    const onEnd = (): void => {
      this.#inFlight = null
      this.#isScanning = false
      this.beginIfDue()
    }
    this.#isScanning = true
    this.#inFlight = scan.then(onEnd, onEnd)
    try {
      return (await scan) ?? (await this.openBackup())
    } catch (error) {
      if (this.#abandoned.signal.aborted) return this.#backupFromMemory()
      throw error
    }
  }

  /** @returns null if the settings have changed, so that the store is backed up whole. */
  async #scan(): Promise<Backup | null> {
    const { io, directory, disk, whyNot } = this.#options
    const assertWanted = (): void => {
      this.#abandoned.signal.throwIfAborted()
      const why = whyNot()
      if (why !== null) throw new Error(why)
    }
    // The file outlives the scan, so it must leave the space that is reserved for a snapshot.
    const claimSpace = (bytes: number): void => {
      if (disk.reserveBytes > 0 && disk.freeBytes - bytes < disk.keptBytes)
        throw new Error(NO_ROOM_FOR_BACKUP)
      disk.wrote(bytes)
    }
    await this.#awaitReclaimed()
    assertWanted()
    const machine = this.#options.machine()
    const filter = backupFilterOf(machine)
    if (!filter) return null
    const header = this.#headerOf(machine)
    const path = `${directory}/backup.tmp`
    const items = this.#openView(machine)
    try {
      return await keptBackup({ io, path, header, items, filter, assertWanted, claimSpace })
    } finally {
      this.#closeView()
    }
  }

  async #backupFromMemory(): Promise<Backup> {
    await this.#inFlight
    if (this.#isBackingUp) throw new Error('busy: another backup is in progress')
    this.#isBackingUp = true
    await this.#awaitReclaimed()
    const machine = this.#options.machine()
    const header = this.#headerOf(machine)
    const backup = await memoryBackup(() => {
      const view = machine.items.view()
      return {
        chunks: encodeKeystore(header, view, machine.sessions.encoded()),
        close: () => view.close(),
      }
    }).catch((error) => {
      this.#isBackingUp = false
      throw error
    })
    const close = async (): Promise<void> => {
      await backup.close()
      this.#isBackingUp = false
    }
    return { ...backup, close }
  }

  /**
   * Repairs on-disk corruption by writing a new keystore file from memory, which makes the corrupt
   * data obsolete.
   * @returns whether the file was written.
   */
  async repair(what: string): Promise<boolean> {
    const { logger, store } = this.#options
    logger.warn({}, `${what}; writing a new keystore file to replace it`)
    this.#repairCount++
    await store.endSegment() // keep later entries out of the corrupt segment
    await this.#inFlight // a file in flight may not cover the corrupt entries
    while (this.#isScanning) await this.#inFlight
    const before = this.#count
    this.begin()
    await this.#inFlight
    this.#repairCount--
    if (this.#count > before) return true
    logger.warn({}, 'could not write a keystore file: the next scrub will retry')
    return false
  }

  /** Call after a snapshot has replaced the keystore file and the log has been reset. */
  replaced(index: number, bytes: number): void {
    this.#index = index
    this.bytes = bytes
    this.grownBytes = 0
    this.#isLogRetained = false
    this.#options.disk.isSnapshotPending = false
  }

  async #write(): Promise<void> {
    const { io, logger, disk, isStopped } = this.#options
    const { appliedIndex, items } = this.#options.machine()
    // The log may have been compacted since the last disk check, and checks end at shutdown.
    const mayHaveRoom = disk.isSnapshotPending && isStopped()
    // Skipping the file is safe: the next start only replays more of the log.
    if (appliedIndex === 0 || !(mayHaveRoom || disk.hasRoomFor(items.bytes))) return
    const { grownBytes } = this
    if (!this.#abandoned.signal.aborted) this.#cancelled = new AbortController()
    const { signal } = this.#cancelled
    try {
      await disk.writingFile((to) => this.#writeTo(to, signal))
    } catch (error) {
      if (this.#abandoned.signal.aborted) return
      const isCancelled = error === signal.reason
      if (!isCancelled && !isOutOfSpace(error)) throw error
      // The previous file and the log are intact.
      await io.disk.remove(`${this.path}.tmp`).catch(() => {}) // there may be none
      this.grownBytes += grownBytes
      if (isCancelled) return
      // Something else has filled the disk.
      await disk.lacked(items.bytes)
      logger.warn({}, 'no disk space left for the keystore file: the log is not compacted')
    } finally {
      this.#coveredBytes = 0
    }
  }

  #headerOf(machine: StateMachine): KeystoreHeader {
    const { clusterId, group, raft } = this.#options
    const { appliedIndex: index, config } = machine
    return {
      clusterId,
      group,
      index,
      term: raft.log.termAt(index),
      timeMs: machine.timeMs,
      wallMs: wallMsOf(machine.timeMs, this.#options.aheadMs()),
      flushAtMs: machine.flushAtMs,
      flushes: machine.flushes.done + machine.flushes.next > 0 ? machine.flushes : undefined,
      cache: machine.cache === NO_CACHE_STATE ? undefined : machine.cache,
      history: machine.history.isEmpty ? undefined : machine.history.summary,
      config,
    }
  }

  /** A leader may have applied entries before storing them. Its file must not be ahead of its log. */
  async #awaitLog(index: number): Promise<void> {
    const { io, raft, store, isStopped } = this.#options
    while (raft.log.stableIndex < index) {
      await store.flush()
      if (raft.log.stableIndex >= index) return
      // The entry is not queued yet, or its batch ends with an entry that has been replaced.
      if (isStopped()) this.abandon()
      this.#abandoned.signal.throwIfAborted()
      await sleep(io.timers, LOG_POLL_MS)
    }
  }

  /** A file that lacks a single entry of a segment frees none of that segment's space. */
  async #awaitApplied(index: number): Promise<void> {
    const { io, machine, isStopped } = this.#options
    for (let waitedMs = 0; waitedMs < APPLY_WAIT_MS; waitedMs += LOG_POLL_MS) {
      if (machine().appliedIndex >= index || isStopped()) return
      await sleep(io.timers, LOG_POLL_MS)
    }
  }

  /** Opening a view would otherwise reclaim all flushed items in one step. */
  async #awaitReclaimed(signal?: AbortSignal): Promise<void> {
    const { io, machine } = this.#options
    while (machine().items.reclaim()) {
      signal?.throwIfAborted()
      await new Promise<void>((resolve) => io.timers.soon(resolve))
    }
  }

  #openView({ items }: StateMachine): ItemsView {
    const view = items.view()
    view.onProgress = () => this.paceLog()
    this.#open = { view, itemBytes: items.bytes }
    return view
  }

  #closeView(): void {
    const view = this.#open?.view
    this.#open = null
    view?.close()
  }

  async #writeTo(to: ReplacingDisk, signal: AbortSignal): Promise<void> {
    const { io, directory, disk, store } = this.#options
    const { segmentBytes, isStopped } = this.#options
    // Compaction deletes whole segments, so when space is low, rotate the newest one too.
    const isTight =
      disk.room !== 'enough' ||
      disk.needsCompaction ||
      disk.growthUntilFile(segmentBytes) < segmentBytes
    if (isTight && !isStopped()) await store.endSegment()
    if (isTight && disk.isPaced) await this.#awaitApplied(this.#options.raft.log.stableIndex)
    await this.#awaitReclaimed(signal)
    const machine = this.#options.machine()
    const header = this.#headerOf(machine)
    const sessions = machine.sessions.encoded()
    const view = this.#openView(machine)
    this.#coveredBytes = this.grownBytes
    this.grownBytes = 0
    this.#share = drawShare(io)
    const closeView = (): void => this.#closeView()
    const rename: ReplacingDisk['rename'] = async (...paths) => {
      closeView()
      await this.#awaitLog(header.index)
      await removeBlockSums(io.disk, directory)
      await to.rename(...paths)
    }
    const files = { ...to, rename }
    const sums = this.#options.raft.isSingleCopy && !isTight ? new BlockSums() : undefined
    this.bytes = await writeKeystore(
      files,
      directory,
      header,
      view,
      sessions,
      signal,
      sums,
    ).finally(closeView)
    this.#index = header.index
    this.#count++
    disk.isSnapshotPending = false
    this.compactLog()
    await store.removed()
    // Only a recovery needs them.
    if (sums) await replaceFile(io.disk, directory, BLOCK_SUMS, [sums.file]).catch(() => {})
  }
}

/** @returns the wall-clock time at this log time; undefined if the two agree. */
function wallMsOf(timeMs: number, aheadMs: number): number | undefined {
  return Math.abs(aheadMs) > APART_MS ? Math.floor(timeMs - aheadMs) : undefined
}

function drawShare({ random }: Io): number {
  return 1 - random.float() / 2
}
