/**
 * Tracks free disk space. It polls the file system and subtracts the bytes appended since, so it
 * never lags behind this server's own writes. The thresholds are in `capacity-rules.ts`.
 *
 * A write can fail despite reported free space, because of quotas or allocation units. The log then
 * continues in the reserve file if it can. Otherwise the write is retried until it succeeds
 * (`withRoom`), as if the disk had stalled. From then on, and also when the disk reports no free
 * space, the space of the reserve file counts as the only free space, until there is more.
 */

import { codeOf, type Disk, type Io, isOutOfSpace, type Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { ReplacingDisk } from '../../io/replace-file.ts'
import type { LogReserve, LogStore } from '../log/log-store.ts'
import type { LogEntry } from '../log/record.ts'
import {
  acceptsEntries,
  defaultReserveBytes,
  FILE_SHARES,
  growthUntilFile,
  hasRoomToSpare,
  hasTooMuchInFlight,
  isTight,
  itemLimitOf,
  keptBytes,
  largestReserveBytes,
  leavesFileRoom,
  needsCompaction,
  PACED_BYTES_MAX,
  type Room,
  reserveFileBytes,
  roomOf,
  type Space,
  spareBytes,
} from './capacity-rules.ts'
import { ReserveFile } from './reserve-file.ts'

/** Polling interval; short, because another process may fill the disk quickly. */
const INTERVAL_MS = 250
/** The interval while nothing is written and this much space is spare. */
const IDLE = { intervalMs: 2_000, spareBytes: 2 ** 30 } as const
/** Delay before writing the reserve file, after startup or the previous attempt. */
const ALLOCATE_MS = 5_000
/** Another program could fill this much during that delay, so a start does not wait with less. */
const SOON_FULL_BYTES = 5 * 2 ** 30
/** How long snapshots are suspended after a snapshot ran out of space. */
const SNAPSHOT_BACKOFF_MS = 10_000

export interface DiskFacts {
  /** null if the disk is not monitored because there is no reserve. */
  readonly freeBytes: number | null
  /** Reserved space: writes are refused before free space drops below this. */
  readonly keptBytes: number
  /** The status warns if the free space and the log together are below this. */
  readonly warningBytes: number
  /** The size of the log entries that the snapshot does not cover. */
  readonly logBytes: number
  readonly keystoreBytes: number
}

export interface DiskWatchOptions {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  /** null for the default. */
  readonly reserveBytes: number | null
  /** The size of the items. */
  readonly dataBytes: () => number
}

export class DiskWatch implements LogReserve {
  /** Called when `room` has changed. */
  onChange: () => void = () => {}
  /** The log was compacted ahead of its snapshot: `room` is at most `low` until that is written. */
  isSnapshotPending = false
  /** Set once the log is open. */
  log: Pick<LogStore, 'roomBytes' | 'compactableBytes' | 'unwrittenBytes'> = {
    roomBytes: 0,
    compactableBytes: 0,
    unwrittenBytes: 0,
  }
  /** Whether the disk has space for no file, because it has no inode left. */
  isOutOfInodes = false
  #room: Room = 'enough'
  readonly #options: DiskWatchOptions
  /** The explicit reserve, or the largest default on this disk. */
  readonly #largestBytes: number
  readonly #file: ReserveFile
  #polledBytes = Number.MAX_SAFE_INTEGER
  /** Paced stores: the most that the log took of the free space at the last poll. */
  #polledLogBytes = 0
  /** Bytes appended since startup, and their number when the next poll was scheduled. */
  #appendedBytes = 0
  #scheduledAtBytes = 0
  /** Bytes appended since the last poll, and earlier bytes that it may have missed. */
  #newBytes = 0
  #recentBytes = 0
  /** Whether a snapshot is being written, its current size, and its size at the last poll. */
  #isFileUnderWay = false
  #fileBytes = 0
  #polledFileBytes = 0
  /** Bytes appended since `takesWrites` became false. */
  #scarceBytes = 0
  /** What remains of the space that the reserve file has released; null in normal operation. */
  #leftBytes: number | null = null
  /** Whether a write has failed, so that only a new reserve file shows that there is space. */
  #hasWriteFailed = false
  /** How many writes are waiting for space, and the functions that wake them. */
  #blockedCount = 0
  readonly #waits = new Set<() => void>()
  /** When the reserve file is written next, if it is missing. */
  #allocateAtMs: number
  /** The size of a snapshot that ran out of space, and until when no snapshot is started. */
  #lackedBytes = 0
  #lacksUntilMs = 0
  #timer: Timer | null = null
  /** Whether the timer runs with the idle interval. */
  #isIdle = false
  #isStopped = false

  private constructor(options: DiskWatchOptions, largestBytes: number) {
    const { io, directory } = options
    this.#options = options
    this.#largestBytes = largestBytes
    this.#file = new ReserveFile(io.disk, directory, reserveFileBytes(largestBytes))
    this.#allocateAtMs = this.#nowMs + ALLOCATE_MS
  }

  static async open(options: DiskWatchOptions): Promise<DiskWatch> {
    const { io, directory, reserveBytes } = options
    const largestBytes = reserveBytes ?? largestReserveBytes(await io.disk.sizeBytes(directory))
    const watch = new DiskWatch(options, largestBytes)
    await watch.#file.adopt()
    await watch.poll()
    if (reserveBytes === null && watch.freeBytes < SOON_FULL_BYTES)
      watch.#allocateAtMs = watch.#nowMs
    return watch
  }

  get room(): Room {
    return this.#room
  }

  get reserveBytes(): number {
    return this.reserveBytesFor(this.#options.dataBytes())
  }

  /** The reserve that items of this size would have. */
  reserveBytesFor(dataBytes: number): number {
    return this.#options.reserveBytes ?? defaultReserveBytes(dataBytes, this.#largestBytes)
  }

  /** See `PACED_BYTES_MAX`. */
  get isPaced(): boolean {
    const { reserveBytes, dataBytes } = this.#options
    return reserveBytes === null && !this.isDiskFull && dataBytes() <= PACED_BYTES_MAX
  }

  /** See `needsCompaction`. */
  get needsCompaction(): boolean {
    return this.isPaced && this.#room === 'enough' && needsCompaction(this.#space)
  }

  /** See `hasTooMuchInFlight`. */
  hasTooMuchInFlight(bytes: number): boolean {
    return this.isPaced && this.#room === 'enough' && hasTooMuchInFlight(this.#space, bytes)
  }

  /** Whether a write is waiting for space. */
  get isBlocked(): boolean {
    return this.#blockedCount > 0
  }

  get isDiskFull(): boolean {
    return this.#leftBytes !== null
  }

  get fileBytes(): number {
    return this.#file.isAllocated ? this.#file.bytes : 0
  }

  /** See `isTight`. */
  get isTight(): boolean {
    return this.isTightAfter(0)
  }

  /** @param bytes What the log is about to write. */
  isTightAfter(bytes: number): boolean {
    if (this.reserveBytes === 0) return false
    const space = this.#space
    return isTight(bytes === 0 ? space : { ...space, freeBytes: space.freeBytes - bytes })
  }

  /** See `itemLimitOf`. */
  itemLimitBytes(snapshotBytes: number, logBytes: number, keptItemBytes: number): number {
    if (this.isDiskFull) return 0
    const space = this.#space
    return itemLimitOf(space, snapshotBytes + (space.pacedLogBytes ?? logBytes), keptItemBytes)
  }

  /** The free space, without that of the reserve file. */
  get freeBytes(): number {
    const freeBytes = Math.min(this.#reportedBytes, this.#leftBytes ?? Number.POSITIVE_INFINITY)
    return this.#isLacking ? Math.min(freeBytes, this.#lackedBytes) : freeBytes
  }

  /** Reserved space: the reserve plus space for the part of the next snapshot not yet written. */
  get keptBytes(): number {
    return this.#keptBytesWith(this.reserveBytes)
  }

  /** Other programs fill a disk no slower if the store is small, so the largest reserve counts. */
  get warningBytes(): number {
    return 2 * this.#keptBytesWith(this.#largestBytes)
  }

  #keptBytesWith(reserveBytes: number): number {
    const { dataBytes, fileBytes } = this.#space
    const unwrittenBytes = Math.max(0, dataBytes - fileBytes)
    return keptBytes({ dataBytes: unwrittenBytes, reserveBytes })
  }

  start(): void {
    if (this.#isStopped || this.reserveBytes === 0) return
    const isUnused = this.#appendedBytes === this.#scheduledAtBytes && this.#file.isAllocated
    this.#scheduledAtBytes = this.#appendedBytes
    this.#isIdle = isUnused && this.#room === 'enough' && spareBytes(this.#space) > IDLE.spareBytes
    this.#pollAfter(this.#isIdle ? IDLE.intervalMs : INTERVAL_MS)
  }

  #pollAfter(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#options.io.timers.after(delayMs, () => {
      this.#isIdle = false
      void this.poll().then(() => this.start())
      this.#maybeAllocateFile()
    })
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    this.#file.stop()
    for (const end of this.#waits) end()
  }

  /** Ends the effect of `stop`. */
  resume(): void {
    this.#isStopped = false
    this.start()
  }

  wrote(bytes: number): void {
    if (this.#isIdle && !this.#isStopped) this.#pollAfter(0)
    this.#isIdle = false
    if (!this.acceptsWrites) this.#scarceBytes += bytes
    this.#appendedBytes += bytes
    this.#newBytes += bytes
    if (this.#leftBytes !== null) this.#leftBytes = Math.max(0, this.#leftBytes - bytes)
    else if (this.#isReportedFull) this.#leftBytes = 0
    this.#updateRoom()
  }

  /** Whether to accept these entries from the leader. */
  accepts(entries: readonly LogEntry[]): boolean {
    return acceptsEntries(this.#room, this.#space, this.#scarceBytes, entries)
  }

  /** Whether writes from the leader are accepted without restriction. */
  get acceptsWrites(): boolean {
    return (this.#room === 'enough' || this.#room === 'low') && leavesFileRoom(this.#space)
  }

  /** How much the log may grow before a snapshot is due; at most `fullBytes`. */
  growthUntilFile(fullBytes: number): number {
    return growthUntilFile(this.#space, fullBytes)
  }

  /**
   * Runs `write`, which writes a snapshot to the given disk and then compacts the log. The snapshot
   * is charged to the space reserved for it, so it does not reduce the space available to the log.
   */
  async writingFile<T>(write: (disk: ReplacingDisk) => Promise<T>): Promise<T> {
    const { disk } = this.#options.io
    const open: Disk['open'] = async (path, options) => {
      const file = await disk.open(path, options)
      return {
        write: async (chunks, offset) => {
          await file.write(chunks, offset)
          for (const { length } of chunks) this.#fileBytes += length
        },
        read: (offset, length) => file.read(offset, length),
        datasync: () => file.datasync(),
        size: () => file.size(),
        close: () => file.close(),
      }
    }
    const rename: Disk['rename'] = (from, to) => disk.rename(from, to)
    this.#isFileUnderWay = true
    try {
      return await write({ open, rename, syncDirectory: (path) => disk.syncDirectory(path) })
    } finally {
      this.#fileBytes = 0
      await this.poll()
      this.#isFileUnderWay = false // applies at the next poll: another snapshot may be due by now
    }
  }

  /** How much of the file of `writingFile` has been written. */
  get writtenFileBytes(): number {
    return this.#fileBytes
  }

  /** Whether a file of this size fits, with a margin. */
  hasRoomFor(bytes: number): boolean {
    if (this.#leftBytes !== null || this.#isLacking) return false
    return this.reserveBytes === 0 || this.freeBytes - bytes >= this.reserveBytes / 16
  }

  /** Whether a file of this size fits only if `logBytes` of the log are deleted. */
  lacksOnly(bytes: number, logBytes: number): boolean {
    const leastBytes = bytes + this.reserveBytes / 16
    return this.#reportedBytes < leastBytes && this.#reportedBytes + logBytes >= leastBytes
  }

  /** Whether space is short, and deleting `logBytes` of the log, or a paced store's log, would help. */
  isShortBy(logBytes: number): boolean {
    if (this.#room === 'enough' || this.#room === 'none') return false
    const space = this.#space
    // A used reserve file takes far more space than its entries.
    if (needsCompaction(space)) return true
    if (this.#room !== 'low') return false
    return roomOf({ ...space, freeBytes: space.freeBytes + logBytes }, 'low') === 'enough'
  }

  /** Whether the log can retain more than this server needs without causing refused writes. */
  get hasRoomToSpare(): boolean {
    if (this.reserveBytes === 0) return true
    return this.#room === 'enough' && hasRoomToSpare(this.#space)
  }

  /**
   * Runs the write `work`, restarting it until there is space. To the caller the disk seems
   * stalled.
   * @param mayUseReserve Whether to delete the reserve file for it.
   * @throws any other error, and the out-of-space error once this server stops.
   */
  async withRoom<T>(work: () => Promise<T>, mayUseReserve = true): Promise<T> {
    for (let failureCount = 0; ; failureCount++) {
      try {
        const done = await work()
        if (failureCount > 0) this.#onUnblocked()
        return done
      } catch (error) {
        if (failureCount === 0 && isOutOfSpace(error)) this.#blockedCount++
        if (!isOutOfSpace(error) || this.#isStopped) throw error
        await this.#makeRoom(error, failureCount > 0, mayUseReserve)
        if (this.#isStopped) throw error
      }
    }
  }

  async moveFileTo(path: string): Promise<boolean> {
    if (this.fileBytes === 0) return false
    this.#noteFailure('the disk is full or its quota is exceeded')
    this.#allocateAtMs = this.#nowMs + ALLOCATE_MS
    this.#leftBytes = this.#file.bytes
    const isMoved = this.#file.moveTo(path)
    this.#updateRoom()
    return isMoved
  }

  /** Call when a snapshot of this size ran out of space: compacting the log needs that much. */
  async lacked(bytes: number): Promise<void> {
    await this.poll()
    // Nothing to do if the reported free space is already too low.
    if (this.#isStopped || !this.hasRoomFor(bytes)) return
    this.#lackedBytes = bytes
    this.#lacksUntilMs = this.#nowMs + SNAPSHOT_BACKOFF_MS
    this.#updateRoom()
  }

  #onUnblocked(): void {
    this.#blockedCount--
    if (this.#file.bytes === 0) this.#leftBytes = null
    this.#updateRoom()
  }

  #noteFailure(what: string): void {
    this.#hasWriteFailed = true
    if (this.#leftBytes !== null) return
    this.#options.logger.warn(
      { directory: this.#options.directory, saidBytes: this.#polledBytes },
      `${what}, regardless of reported free space: writes wait or are refused until space is freed`,
    )
  }

  async #makeRoom(error: unknown, isAgain: boolean, mayUseReserve: boolean): Promise<void> {
    const isFull = codeOf(error) === 'ENOSPC'
    this.#noteFailure(isFull ? 'the disk is full' : 'the disk quota is exceeded')
    if (mayUseReserve && (await this.#releaseFile())) return
    if (isAgain) this.#leftBytes = 0
    else this.#leftBytes ??= 0
    this.#updateRoom()
    await this.#wait()
  }

  /** Deletes the reserve file. @returns whether that freed any space. */
  async #releaseFile(): Promise<boolean> {
    this.#allocateAtMs = this.#nowMs + ALLOCATE_MS
    const freedBytes = await this.#file.release()
    if (freedBytes === 0) return false
    this.#leftBytes = freedBytes
    this.#updateRoom()
    return true
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel()
        this.#waits.delete(end)
        resolve()
      }
      const timer = this.#options.io.timers.after(INTERVAL_MS, end)
      this.#waits.add(end)
    })
  }

  /** Recreates a missing reserve file. On success, the reported free space is trusted again. */
  #maybeAllocateFile(): void {
    if (this.#file.isWanted || this.#blockedCount > 0 || this.#nowMs < this.#allocateAtMs) return
    if (!this.#fitsFile) {
      // A disk that is large enough for writes, but not for the file, can never give that proof.
      if (this.#reportedBytes >= this.keptBytes) this.#hasWriteFailed = false
      return
    }
    this.#allocateAtMs = this.#nowMs + ALLOCATE_MS
    void this.#file.allocate().then((foundBytes) => {
      if (this.#isStopped) return
      if (foundBytes === null) return
      this.#hasWriteFailed = !this.#file.isAllocated
      this.#leftBytes = this.#hasWriteFailed ? (this.#leftBytes ?? foundBytes) : null
      this.#updateRoom()
    })
  }

  /**
   * A new reserve file must not be what makes space scarce, unless writes wait only for that file,
   * and a snapshot can then free the used file, which is still a segment of the log.
   */
  get #fitsFile(): boolean {
    const { reserveBytes } = this
    if (this.#reportedBytes - this.#file.bytes >= reserveBytes / 2) return true
    if (!this.#hasWriteFailed || this.log.compactableBytes < this.#file.bytes) return false
    return this.#reportedBytes >= this.keptBytes + reserveBytes / 4
  }

  get #nowMs(): number {
    return this.#options.io.clock.monotonicMs()
  }

  get #reportedBytes(): number {
    return Math.max(0, this.#polledBytes - this.#newBytes - this.#recentBytes)
  }

  get #isReportedFull(): boolean {
    return this.#file.bytes > 0 && this.#reportedBytes < this.reserveBytes / 16
  }

  get #isLacking(): boolean {
    return this.#nowMs < this.#lacksUntilMs
  }

  get #certainBytes(): number {
    if (this.#leftBytes === null || this.isBlocked) return 0
    return Math.min(this.#file.bytes, this.fileBytes + this.log.roomBytes)
  }

  get #space(): Space {
    const certainBytes = this.#certainBytes
    const leftBytes = this.#leftBytes ?? Number.POSITIVE_INFINITY
    return {
      freeBytes: Math.max(certainBytes, Math.min(this.#reportedBytes, leftBytes)),
      certainBytes,
      reserveBytes: this.#leftBytes === null ? this.reserveBytes : FILE_SHARES * this.#file.bytes,
      dataBytes: this.#options.dataBytes(),
      fileBytes: this.#polledFileBytes,
      isFileUnderWay: this.#isFileUnderWay,
      pacedLogBytes: this.isPaced ? this.#polledLogBytes + this.#newBytes : undefined,
    }
  }

  /** Polls the free disk space. */
  async poll(): Promise<void> {
    const { compactableBytes, unwrittenBytes } = this.log
    // A paced store may write more in one interval than its disk holds.
    const recentBytes = this.isPaced ? unwrittenBytes : this.#newBytes
    const appendedBytes = this.#appendedBytes
    const fileBytes = this.#fileBytes
    const { io, directory } = this.#options
    // On error, keep the previous value. The log detects a failed disk.
    const freeBytes = await io.disk.freeBytes(directory).catch(() => null)
    const isOutOfInodes =
      freeBytes === 0 && (await io.disk.isOutOfInodes(directory).catch(() => false))
    if (freeBytes === null || this.#isStopped) return
    const didFitFile = this.#fitsFile
    this.isOutOfInodes = isOutOfInodes
    this.#polledBytes = freeBytes
    this.#polledFileBytes = fileBytes
    this.#recentBytes = recentBytes
    this.#newBytes = this.#appendedBytes - appendedBytes
    // Whatever was written during the poll is subtracted from the free space a second time.
    this.#polledLogBytes = compactableBytes + recentBytes + this.#newBytes
    // Space has been freed, and writes may be waiting only for a new reserve file.
    if (!didFitFile && this.#fitsFile) this.#allocateAtMs = this.#nowMs
    if (this.#isReportedFull) this.#leftBytes ??= 0
    else if ((this.#file.isAllocated || !this.#hasWriteFailed) && !this.isBlocked)
      this.#leftBytes = null
    this.#updateRoom()
  }

  #updateRoom(): void {
    const room = this.#roomNow
    const isNew = room !== this.#room
    this.#room = room
    if (this.acceptsWrites) this.#scarceBytes = 0
    if (isNew) this.onChange()
  }

  get #roomNow(): Room {
    if (this.#leftBytes === 0 && this.#certainBytes === 0) return 'none'
    const room = roomOf(this.#space, this.#room)
    const isShort = this.#isLacking || this.isSnapshotPending
    return room === 'enough' && isShort && this.reserveBytes > 0 ? 'low' : room
  }
}
