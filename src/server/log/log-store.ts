/**
 * The write-ahead log: a directory of segments.
 *
 * Entries are appended in log order; each supersedes any stored entries at or after its index.
 * `onStable` reports them, in order, once they are durable. The next batch accumulates while a
 * write is in flight (group commit). `cutTo` compacts the log by deleting whole segments that a
 * keystore file covers.
 *
 * Invariants:
 * - An entry reported stable survives any crash. Any other entry is read back whole or discarded.
 * - Corruption before the last seal truncates the log there. The last entry that had been durable
 *   becomes the repair target. Every segment header records it, and the corrupt segments are kept,
 *   until the log reaches it again. Corruption after the last seal is a torn write and is
 *   discarded.
 * - On open, everything after the last seal is rewritten to a new segment and synced, because after
 *   a failed sync the page cache may hold data that never reached the disk. If there is no space
 *   for a new segment, the whole last one is rewritten in place instead.
 * - A failed write or sync poisons the log: `onFailure` is called and nothing more is written. Only
 *   an out-of-space write is retried: in a new segment made of the reserve file, or else
 *   (`withRoom`) with the same bytes at the same offset, so that nothing of the attempt remains.
 */

import { Durations } from '../../io/durations.ts'
import {
  asError,
  type Clock,
  type Disk,
  type DiskFile,
  type FileId,
  isOutOfSpace,
  isUnreadable,
  type Timers,
  type WithRoom,
} from '../../io/io.ts'
import { SEGMENT_BYTES } from '../../options/defaults.ts'
import { MIB } from '../../protocol/bytes.ts'
import { violated } from '../../protocol/invariant.ts'
import { isUpToDate, NO_ENTRY, TermRuns } from '../raft/term-runs.ts'
import type { Config, EntryId } from '../raft/types.ts'
import { blankFrom, Preallocation, rewriteUpTo } from './preallocation.ts'
import { coalesce, entryBytes, type LogEntry, RecordReader, RecordWriter } from './record.ts'
import { type LogCorruption, type ScannedLog, type Segment, scanLog } from './scan.ts'
import {
  encodeSegmentHeader,
  type ReadableFile,
  readSegmentHeader,
  type SegmentHeader,
  segmentName,
  segmentSequence,
} from './segment.ts'
import { adviceOnStartingOver } from './start-over.ts'
import { LogCorruptError, StoredEntries } from './stored-entries.ts'

const BATCH_BYTES_MAX = 4 * MIB
/** At startup, a run of this many segments is merged if it totals at most this share of one. */
const SHORT_COUNT_MIN = 8
const SHORT_COUNT_MAX = 64
const SHORT_SHARE = 1 / 16
/** Idle time after which the last batch is sealed. */
const IDLE_SEAL_MS = 10

/** Aborts a scrub whose segments were compacted away. */
class CompactedError extends Error {}

/** The contents of the log when it was opened. */
export interface LogSummary {
  /** The entry before the first. */
  readonly base: EntryId
  readonly termRuns: readonly EntryId[]
  readonly configs: readonly { readonly index: number; readonly config: Config }[]
  readonly lastIndex: number
  /** 0 if the log is empty. */
  readonly lastTimeMs: number
  /** The highest commit index recorded in a seal. */
  readonly commitIndex: number
  /** The last formerly durable entry that was lost to corruption; 0/0 if none. */
  readonly repairTarget: EntryId
  readonly corruption: LogCorruption | null
}

/** What the log may use when its disk is full. */
export interface LogReserve {
  /** The size of the reserve file; 0 if there is none. */
  readonly fileBytes: number
  /** Whether a new segment might not be able to grow. */
  readonly isDiskFull: boolean
  /** Renames the reserve file. @returns whether there was one. */
  moveFileTo(path: string): Promise<boolean>
}

export interface LogStoreOptions {
  /** Runs after the scan, before the log changes. @param loss The corruption, if entries are lost. */
  readonly beforeWrite?: ((loss: LogCorruption | null) => Promise<void>) | undefined
  readonly reserve?: LogReserve | undefined
  readonly disk: Disk
  readonly timers: Timers
  /** Used to time syncs. */
  readonly clock?: Clock
  /** `…/groups/<group>/log`. */
  readonly directory: string
  readonly clusterId: string
  readonly group: number
  /** Size at which a new segment is started. */
  readonly segmentBytes?: number
  /** The last entry that the keystore file covers. */
  readonly covered?: EntryId
  /** The file is a leader's snapshot: if the log lacks `covered`, it restarts after that entry. */
  readonly isCoveredBySnapshot?: boolean
  /** Modifies no file; appending is not allowed. */
  readonly readOnly?: boolean
  /** Provides the memory of the entries that `onScanned` receives. */
  readonly scanBuffer?: (length: number) => Buffer
  /** Is awaited before the scan gets each chunk. */
  readonly afterScanRead?: (() => Promise<void>) | undefined
  /** See `ReadableFile.afterRecord`. */
  readonly afterScanRecord?: ReadableFile['afterRecord']
  /** Called during open for each entry found. A later entry may supersede it. */
  readonly onScanned?: (entry: LogEntry) => void
  /** Called during open: entries up to this index can no longer be superseded. */
  readonly onCommitted?: (commitIndex: number) => void
}

export class LogStore {
  onStable: (id: EntryId) => void = () => {}
  onFailure: (error: Error) => void = () => {}
  /** Runs a write, and may retry it after an out-of-space error. */
  withRoom: WithRoom = (write) => write()
  /** Whether the disk has enough free space for preallocation. */
  mayPreallocate: () => boolean = () => true
  /** The current commit index, written into seals. */
  commitIndex = 0
  /** The size of the batch that is being written, and of the segments that are being deleted. */
  #batchBytes = 0
  #removingBytes = 0
  /** The room in the reserve file while that file is becoming a segment; otherwise null. */
  #nextRoomBytes: number | null = null
  /** Sync durations; all 0 without a clock. */
  readonly syncTimes = new Durations()

  readonly #options: LogStoreOptions
  readonly #reader: RecordReader
  readonly #writer: RecordWriter
  #segments: Segment[] = []
  /**
   * Two handles on the newest segment: a plain one, and one whose writes are durable on return.
   * Other segments are open only during reads, since their number may exceed the open file limit.
   */
  #newestFile: DiskFile | null = null
  #durableFile: DiskFile | null = null
  #preallocation: Preallocation | null = null
  /** First index of the newest segment. */
  #firstIndex = 1
  #terms = new TermRuns()
  #repairTarget: EntryId = NO_ENTRY
  readonly #entries: StoredEntries
  #size = 0
  #queue: LogEntry[] = []
  #isWriting = false
  #isPaused = false
  /** Whether the newest segment could not grow, so that the next batch needs a new one. */
  #isSegmentFull = false
  #newestId: FileId | null = null
  /** The last durable entry, and whether a seal covers it. Invariant: no write leaves a gap. */
  #last: EntryId = NO_ENTRY
  #isSealed = true
  /** An idle seal at the end of the newest segment that has not been synced yet. */
  #looseSeal: Buffer | null = null
  #isSealDue = false
  #syncCount = 0
  /** Once set, nothing more is written. */
  #failure: Error | null = null
  #isOpen = false
  #isClosed = false
  #onIdle: (() => void)[] = []
  /** Reads in flight. Compacted segments are not deleted until these finish. */
  readonly #readers = new Set<Promise<unknown>>()
  #removal: Promise<void> = Promise.resolve()

  private constructor(options: LogStoreOptions) {
    this.#options = options
    this.#reader = new RecordReader(options.clusterId)
    this.#entries = new StoredEntries(options.clusterId)
    this.#writer = new RecordWriter(options.clusterId)
  }

  /** Whether this directory contains a log. */
  static async exists(disk: Disk, directory: string): Promise<boolean> {
    return (await disk.list(directory)).some((name) => segmentSequence(name) !== null)
  }

  /**
   * Reads the existing log and starts a new segment to append to.
   * @throws LogCorruptError, leaving the log unchanged, if it does not match the keystore or
   *   cluster.
   */
  static async open(options: LogStoreOptions): Promise<{ log: LogStore; summary: LogSummary }> {
    const log = new LogStore(options)
    try {
      const summary = await log.#open()
      log.#isOpen = true
      return { log, summary }
    } catch (error) {
      await log.#closeFiles()
      throw error
    }
  }

  /** Number of syncs, including those made while opening. */
  get syncCount(): number {
    return this.#syncCount
  }

  /** The preallocated space that is left in the newest segment. */
  get roomBytes(): number {
    return this.#nextRoomBytes ?? this.#preallocation?.bytesAfter(this.#size) ?? 0
  }

  /** The paths of the segments, and the identity of the last, which is open. */
  get files(): { readonly paths: readonly string[]; readonly lastId: FileId | null } {
    return { paths: this.#segments.map(({ path }) => path), lastId: this.#newestId }
  }

  /** Queues entries to be made durable. */
  append(entries: readonly LogEntry[]): void {
    for (const entry of entries) this.#queue.push(entry)
    this.#writeIfReady()
  }

  /** Begins no further write, as after a failure of the log itself. */
  abandon(error: Error): void {
    this.#failure ??= error
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  /** While the log is paused, it begins no write of queued entries. */
  setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return
    this.#isPaused = isPaused
    this.#writeIfReady()
  }

  /**
   * Reads durable entries in the given range: about `bytesMax` in total, and at least one.
   * @throws LogCorruptError with the file, offset and index.
   */
  read(firstIndex: number, lastIndex: number, bytesMax: number): Promise<LogEntry[]> {
    return this.#reading(this.#entries.read(firstIndex, lastIndex, bytesMax))
  }

  /**
   * Rotates the newest segment, then verifies all closed segments. Stops early on compaction, so
   * that the old segments can be deleted; the remaining ones were written recently.
   * @param through Wraps each file that is read.
   * @returns the first corruption found.
   */
  async scrub(through: (file: ReadableFile) => ReadableFile): Promise<LogCorruption | null> {
    await this.endSegment()
    try {
      return await this.#reading(this.#scrub(through))
    } catch (error) {
      if (error instanceof CompactedError) return null
      throw error
    }
  }

  async #scrub(through: (file: ReadableFile) => ReadableFile): Promise<LogCorruption | null> {
    const segments = this.#segments.map((segment) => ({
      ...segment,
      file:
        segment === this.#segment ? emptied(segment) : through(this.#untilCompacted(segment.file)),
    }))
    const { index } = this.#terms.base
    const corrupt = await findCorruptHeader(segments.slice(0, -1))
    if (corrupt) return corrupt
    const visitor = { onEntry: () => {}, onCommitted: () => {} }
    return (await scanLog(segments, index, index, this.#reader, visitor)).corruption
  }

  /** Fails reads after a compaction, since the scrub would otherwise delay deleting segments. */
  #untilCompacted(file: ReadableFile): ReadableFile {
    const [oldest] = this.#segments
    return {
      size: () => file.size(),
      read: async (offset, length) => {
        if (this.#segments[0] !== oldest) throw new CompactedError()
        return file.read(offset, length)
      },
    }
  }

  /**
   * Compacts the log: deletes the segments that a durable keystore file covers entirely, unless the
   * log needs repair.
   * @returns the index of the entry before the log's new first entry.
   */
  cutTo(index: number): number {
    const covered = this.#compact(index)
    const readers = [...this.#readers]
    this.#removingBytes += sizeOf(covered)
    this.#removal = this.#removal
      .then(() => Promise.allSettled(readers))
      .then(async () => {
        await this.#remove(covered)
        this.#removingBytes -= sizeOf(covered)
      })
      .catch((error) => this.#poison(error))
    return this.#terms.base.index
  }

  /** The disk space that a snapshot of all entries would free, once the queue is written. */
  get compactableBytes(): number {
    if (this.#needsRepair) return 0
    return sizeOf(this.#segments) + this.#removingBytes + entryBytes(this.#queue)
  }

  /** The size of the entries that are queued or being written. */
  get unwrittenBytes(): number {
    return this.#batchBytes + entryBytes(this.#queue)
  }

  /** Resolves when the compacted segments have been deleted. */
  async removed(): Promise<void> {
    await this.#removal
  }

  #compact(index: number): Segment[] {
    const keptAt = this.#segments.findLastIndex(
      ({ header }) => header && header.firstIndex <= index + 1,
    )
    const kept = this.#segments[keptAt]?.header
    if (keptAt <= 0 || !kept || this.#needsRepair) return []
    this.#terms.compactTo(Math.max(this.#terms.base.index, kept.firstIndex - 1))
    const cut = this.#segments.splice(0, keptAt)
    this.#entries.cutBefore(this.#segments[0] as Segment)
    return cut
  }

  /** Durably restarts the log after a snapshot's last entry. `cutTo` deletes the old segments. */
  async reset(base: EntryId): Promise<void> {
    this.#queue = []
    await this.#beginWriting()
    this.#queue = [] // a batch that was in flight may have been queued again
    if (!this.#failure) {
      this.#restartAfter(base)
      await this.#beginSegment()
    }
    this.#becomeIdle()
    if (this.#failure) throw this.#failure
  }

  /** Resolves once the entries that are queued now are durable. @throws if the log has failed. */
  async flush(): Promise<void> {
    await this.#beginWriting()
    const last = this.#queue.at(-1)
    await this.#writeBatches(() => last !== undefined && this.#queue.includes(last))
    this.#becomeIdle()
    this.#sealSoon()
    if (this.#failure) throw this.#failure
  }

  /** Starts a new segment, unless the newest one is empty or the disk is full. */
  async endSegment(): Promise<void> {
    await this.#beginWriting()
    const isEmpty = this.#last.index < this.#firstIndex
    const isFull = this.#options.reserve?.isDiskFull
    if (!this.#failure && !this.#isClosed && !isEmpty && !isFull) await this.#beginSegment()
    this.#becomeIdle()
  }

  async #beginSegment(): Promise<void> {
    try {
      await this.#startSegment([])
    } catch (error) {
      this.#poison(error)
    }
  }

  /** Writes the queued entries and a final seal, so that the next open finds a clean end. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#beginWriting()
    if (!this.#failure) await this.#writeBatches(() => true)
    if (!this.#failure && !this.#options.readOnly) await this.#sealLast()
    await this.#removal
    await this.#closeFiles()
  }

  async #sealLast(): Promise<void> {
    // A seal asserts that all bytes before it are durable, and an idle seal is not yet.
    await this.#writeSeal(async (seal) => {
      if (this.#looseSeal) await this.#sync(this.#newest)
      this.#looseSeal = null
      await this.#writeAll([seal], (write) => write())
    })
  }

  /** A seal is not worth the reserve: without it, the next start recovers as after a crash. */
  async #writeSeal(write: (seal: Buffer) => Promise<void>): Promise<void> {
    const offset = this.#size
    try {
      await write(this.#takeSeal([]))
    } catch (error) {
      if (!isOutOfSpace(error)) throw error
      this.#size = offset
      this.#looseSeal = null
      this.#isSealed = false
    }
  }

  async #closeFiles(): Promise<void> {
    await this.#preallocation?.settled()
    await this.#durableFile?.close()
    await this.#newestFile?.close()
  }

  // ---------------------------------------------------------------- writing

  #writeIfReady(): void {
    if (this.#isWriting || this.#isPaused || this.#failure) return
    if (this.#queue.length > 0) void this.#writeQueue()
  }

  async #writeQueue(): Promise<void> {
    this.#isWriting = true
    // Yield to waiting operations after each batch.
    await this.#writeBatches(() => this.#onIdle.length === 0 && !this.#isPaused)
    this.#becomeIdle()
    this.#sealSoon()
  }

  /** Seals the log once it is idle. Resetting a timer per batch would cost more than the seal. */
  #sealSoon(): void {
    if (this.#isSealDue || this.#failure || this.#isClosed) return
    this.#isSealDue = true
    const size = this.#size
    this.#options.timers.after(IDLE_SEAL_MS, () => {
      this.#isSealDue = false
      if (this.#size === size) void this.#sealIdle()
      else this.#sealSoon()
    })
  }

  async #writeBatches(mayContinue: () => boolean): Promise<void> {
    try {
      while (this.#queue.length > 0 && !this.#failure && mayContinue()) {
        const isNew = this.#mustRotate
        const batch = this.#takeBatch(isNew ? (this.#queue[0]?.index ?? 0) : this.#firstIndex)
        this.#batchBytes = entryBytes(batch)
        if (isNew) await this.#startSegment(batch)
        if (isNew || (await this.#writeBatch(batch))) this.#reportStable(batch)
        this.#batchBytes = 0
      }
    } catch (error) {
      this.#poison(error)
    }
  }

  #becomeIdle(): void {
    this.#isWriting = false
    const next = this.#onIdle.shift()
    if (next) next()
    else this.#writeIfReady()
  }

  /** Acquires the write lock; `#becomeIdle` releases it. */
  async #beginWriting(): Promise<void> {
    while (this.#isWriting) await new Promise<void>((resolve) => this.#onIdle.push(resolve))
    this.#isWriting = true
  }

  /** Rotate if the segment is full, or if the next entry precedes the segment's first index. */
  get #mustRotate(): boolean {
    const { segmentBytes = SEGMENT_BYTES } = this.#options
    if (this.#isSegmentFull || (this.#queue[0]?.index ?? 0) < this.#firstIndex) return true
    return this.#size >= segmentBytes && !(this.roomBytes > 0 && this.#options.reserve?.isDiskFull)
  }

  /** @returns false if the batch has been queued again, for a segment made of the reserve file. */
  async #writeBatch(batch: readonly LogEntry[]): Promise<boolean> {
    const seals = this.#isSealed ? [] : [this.#takeSeal(batch)]
    this.#mark(batch, this.#size + byteCount(seals))
    const sizeBefore = this.#size
    let needsReserve = false
    await this.#writeAll([...seals, ...coalesce(batch)], (write) =>
      this.withRoom(() =>
        write().catch((error) => {
          needsReserve = isOutOfSpace(error) && this.#fitsReserve(batch)
          if (!needsReserve) throw error
        }),
      ),
    )
    if (needsReserve) {
      this.#requeue(batch)
      return false
    }
    if (this.mayPreallocate()) this.#preallocation?.keep(this.#size, this.#size - sizeBefore)
    this.#isSealed = false
    return true
  }

  /** Whether these entries and the queued ones leave a quarter of the reserve file for later. */
  #fitsReserve(entries: readonly LogEntry[]): boolean {
    const fileBytes = this.#options.reserve?.fileBytes ?? 0
    const bytes = entryBytes(entries) + entryBytes(this.#queue)
    return fileBytes > 0 && bytes <= (3 / 4) * fileBytes
  }

  /** The next segment supersedes whatever part of the batch has reached this one. */
  #requeue(batch: readonly LogEntry[]): void {
    const current: LogEntry[] = []
    for (const entry of batch) {
      while ((current.at(-1)?.index ?? 0) >= entry.index) current.pop()
      current.push(entry)
    }
    this.#truncateFrom(lowestIndex(batch))
    this.#queue = [...current, ...this.#queue]
    this.#isSegmentFull = true
  }

  /** Entries superseded by a queued entry are not reported, even if they are queued again later. */
  #reportStable(batch: readonly LogEntry[]): void {
    const queuedFrom = lowestIndex(this.#queue)
    const last = batch.findLast(({ index }) => index < queuedFrom)
    if (last && !this.#failure) this.onStable({ term: last.term, index: last.index })
  }

  /** Dequeues a batch, stopping at the first entry below `firstIndex`. */
  #takeBatch(firstIndex: number): LogEntry[] {
    let bytes = 0
    let count = 0
    for (const entry of this.#queue) {
      if (entry.index < firstIndex) break
      if (count > 0 && bytes + entry.bytes > BATCH_BYTES_MAX) break
      bytes += entry.bytes
      count++
    }
    return this.#queue.splice(0, count)
  }

  /** Creates the seal to write at the end of the file, before `batch`. */
  #takeSeal(batch: readonly LogEntry[]): Buffer {
    this.#isSealed = true
    // The commit index may refer to unwritten entries that will replace those on disk.
    const writtenTo = Math.min(lowestIndex(batch), lowestIndex(this.#queue)) - 1
    const commitIndex = Math.min(this.commitIndex, writtenTo)
    const { term, index } = this.#last
    return this.#writer.seal({ term, index, commitIndex, offset: this.#size })
  }

  /**
   * An idle seal needs no sync: losing it only makes the next open rewrite more. The next batch
   * cannot start with a new seal, which would assert that this one is durable. It rewrites this
   * seal instead, because a synchronous write covers only its own bytes.
   */
  async #sealIdle(): Promise<void> {
    if (this.#isWriting || this.#isSealed || this.#failure || this.#isClosed) return
    this.#isWriting = true
    try {
      await this.#writeSeal(async (seal) => {
        const offset = this.#size
        this.#size += seal.length
        this.#looseSeal = seal
        if (this.#preallocation?.isExtendingBefore(this.#size))
          await this.#awaitPreallocation(this.#preallocation)
        await this.#newest.write([seal], offset)
      })
    } catch (error) {
      this.#poison(error)
    }
    this.#becomeIdle()
  }

  #poison(error: unknown): void {
    if (this.#failure) return
    this.#failure = asError(error)
    this.onFailure(this.#failure)
  }

  async #writeAll(
    chunks: readonly Buffer[],
    run: (write: () => Promise<void>) => Promise<void>,
  ): Promise<void> {
    const loose = this.#looseSeal
    const offset = this.#size - (loose?.length ?? 0)
    this.#size += byteCount(chunks)
    this.#looseSeal = null
    this.#syncCount++
    if (this.#preallocation?.isExtendingBefore(this.#size))
      await this.#awaitPreallocation(this.#preallocation)
    const all = loose ? [loose, ...chunks] : chunks
    let beganMs = 0
    await run(() => {
      beganMs = this.#nowMs
      return this.#durable.write(all, offset)
    })
    this.#synced(beganMs)
  }

  #preallocationFor(file: DiskFile, end: number): Preallocation {
    const { segmentBytes = SEGMENT_BYTES } = this.#options
    const sync = () => this.#sync(file)
    return new Preallocation(file, segmentBytes, sync, (error) => this.#poison(error), end)
  }

  /** @throws if preallocation has poisoned the log. */
  async #awaitPreallocation(preallocation: Preallocation): Promise<void> {
    await preallocation.settled()
    if (this.#failure) throw this.#failure
  }

  async #sync(file: DiskFile): Promise<void> {
    this.#syncCount++
    const beganMs = this.#nowMs
    await file.datasync()
    this.#synced(beganMs)
  }

  get #nowMs(): number {
    return this.#options.clock?.monotonicMs() ?? 0
  }

  #synced(beganMs: number): void {
    this.syncTimes.add(1_000 * (this.#nowMs - beganMs))
  }

  get #durable(): DiskFile {
    if (!this.#durableFile) throw new Error('the log is not open')
    return this.#durableFile
  }

  get #newest(): DiskFile {
    if (!this.#newestFile) throw new Error('the log is not open')
    return this.#newestFile
  }

  get #segment(): Segment {
    const segment = this.#segments.at(-1)
    if (!segment) throw new Error('the log is not open')
    return segment
  }

  // ---------------------------------------------------------------- positions

  #mark(batch: readonly LogEntry[], offset: number): void {
    let position = offset
    const segment = this.#segment
    let last = this.#last
    for (const entry of batch) {
      if (entry.index > last.index + 1) {
        violated('a write leaves a gap in the log', { index: entry.index, lastIndex: last.index })
      }
      if (entry.index <= last.index) this.#truncateFrom(entry.index)
      this.#terms.add(entry)
      last = entry
      this.#entries.add(entry, segment, position)
      position += entry.bytes
    }
    segment.end = position
    this.#last = { term: last.term, index: last.index }
  }

  #truncateFrom(index: number): void {
    this.#terms.truncateFrom(index)
    if (this.#last.index >= index) this.#last = this.#entryId(index - 1)
  }

  #entryId(index: number): EntryId {
    return { term: this.#terms.termAt(index), index }
  }

  get #needsRepair(): boolean {
    return !isUpToDate(this.#last, this.#repairTarget)
  }

  // ---------------------------------------------------------------- reading

  async #remove(segments: readonly Segment[]): Promise<void> {
    if (segments.length === 0) return
    const { disk, directory } = this.#options
    for (const { path } of segments) await disk.remove(path)
    await disk.syncDirectory(directory)
  }

  async #reading<T>(read: Promise<T>): Promise<T> {
    this.#readers.add(read)
    try {
      return await read
    } finally {
      this.#readers.delete(read)
    }
  }

  // ---------------------------------------------------------------- opening

  async #open(): Promise<LogSummary> {
    await this.#findSegments()
    const {
      covered = NO_ENTRY,
      isCoveredBySnapshot,
      readOnly,
      onScanned,
      onCommitted,
    } = this.#options
    if (this.#segments.length === 0) {
      this.#restartAfter(covered)
      if (!readOnly) await this.#startSegment([])
      return this.#summary(null, [], 0, 0)
    }
    const scanned = await scanLog(
      this.#segments,
      covered.index,
      isCoveredBySnapshot ? 0 : covered.index,
      this.#reader,
      {
        onEntry: (entry, segment, offset) => {
          onScanned?.(entry)
          this.#entries.add(entry, segment, offset)
          segment.end = offset + entry.bytes
        },
        onCommitted: (commitIndex) => onCommitted?.(commitIndex),
      },
    )
    const { configs, lastTimeMs, lastIndex, corruption, terms } = scanned
    const isHeld = this.#holds(covered, scanned)
    if (isHeld) {
      this.#terms = terms
      this.#last = this.#entryId(lastIndex)
      this.commitIndex = scanned.commitIndex
    } else this.#restartAfter(covered)
    this.#repairTarget = scanned.repairTarget
    if (!this.#needsRepair) this.#repairTarget = NO_ENTRY
    if (!readOnly) await this.#options.beforeWrite?.(this.#needsRepair ? corruption : null)
    if (!readOnly) await (isHeld ? this.#resume(scanned) : this.#startSegment([]))
    return isHeld
      ? this.#summary(corruption, configs, lastTimeMs, scanned.commitIndex)
      : this.#summary(corruption, [], 0, covered.index)
  }

  /**
   * Never just appends to the last segment: after a failed sync even its last seal may be readable
   * but not durable, and a seal appended after it would assert that it is.
   */
  async #resume({ unsealedFirst, endOffset }: ScannedLog): Promise<void> {
    const { reserve, covered } = this.#options
    const tail =
      unsealedFirst === null ? [] : await this.read(unsealedFirst, this.#last.index, Infinity)
    const mayReuse = endOffset !== null && !this.#needsRepair
    // The last segment may be made of the reserve file, and have all the space that is left.
    const isLastBest = mayReuse && reserve?.isDiskFull === true && reserve.fileBytes === 0
    const isNew = !isLastBest && (await this.#tryToStartSegment(tail, mayReuse))
    if (!isNew) await this.#reuseLast(endOffset as number)
    await this.#writeSeal((seal) => this.#writeAll([seal], this.withRoom))
    if (isNew && !this.#needsRepair) {
      await this.#removeSuperseded()
      if (!reserve?.isDiskFull) await this.#mergeShort()
    }
    await this.#remove(this.#compact(covered?.index ?? 0))
  }

  /** @returns false if the segment may be skipped, found no space, and has left no file. */
  async #tryToStartSegment(entries: readonly LogEntry[], maySkip: boolean): Promise<boolean> {
    const { disk } = this.#options
    const { path } = this.#nextSegment
    try {
      await this.#startSegment(entries)
      return true
    } catch (error) {
      this.#nextRoomBytes = null
      // Once the segment has its name, it would supersede whatever is added to the previous one.
      if (!maySkip || !isOutOfSpace(error) || (await disk.fileId(path))) throw error
      if (await disk.fileId(`${path}.tmp`)) await disk.remove(`${path}.tmp`)
      return false
    }
  }

  get #nextSegment(): Pick<Segment, 'sequence' | 'path'> {
    const sequence = (this.#segments.at(-1)?.sequence ?? 0) + 1
    return { sequence, path: `${this.#options.directory}/${segmentName(sequence)}` }
  }

  /** Continues in the last segment, whose records end at `end`. */
  async #reuseLast(end: number): Promise<void> {
    const { path, header } = this.#segment
    const file = await this.#options.disk.open(path, { create: false })
    this.#newestFile = file
    await rewriteUpTo(file, end)
    const fileBytes = await blankFrom(file, end)
    await this.#sync(file)
    this.#durableFile = await this.#options.disk.open(path, { create: false, isDurable: true })
    this.#newestId = await this.#options.disk.fileId(path)
    this.#preallocation = this.#preallocationFor(file, fileBytes)
    this.#firstIndex = header?.firstIndex ?? 1
    this.#size = end
  }

  async #findSegments(): Promise<void> {
    const { disk, directory, clusterId, group, readOnly = false } = this.#options
    if (!readOnly) {
      await disk.makeDirectory(directory)
      // A visible file name may not be durable if the previous process died before syncing it.
      await disk.syncDirectory(directory)
    }
    for (const name of await disk.list(directory)) {
      const path = `${directory}/${name}`
      const sequence = segmentSequence(name)
      if (sequence === null) {
        if (name.endsWith('.tmp') && !readOnly) await disk.remove(path)
        continue
      }
      const file = this.#fileAt(path)
      const { header, end: start } = await readSegmentHeader(file, path)
      if (header && (header.clusterId !== clusterId || header.group !== group)) {
        throw new LogCorruptError(
          `${path}: belongs to cluster ${header.clusterId}, group ${header.group}`,
        )
      }
      this.#segments.push({ sequence, path, file, header, start, fileBytes: await file.size() })
    }
  }

  /**
   * Returns a handle that opens the file for each read or scan.
   *
   * Once the log is open, unreadable sectors are treated as corruption: they read as zeros, and
   * their contents are still in memory. During open they are fatal: they may be the only record of
   * how far the log reached, so acknowledged entries could be forgotten.
   */
  #fileAt(path: string): ReadableFile {
    const { disk, readOnly = false } = this.#options
    const opened = async <T>(use: (file: DiskFile) => Promise<T>): Promise<T> => {
      const file = await disk.open(path, { create: false, readOnly })
      try {
        return await use(file)
      } finally {
        await file.close()
      }
    }
    const readFrom = async (file: DiskFile, offset: number, length: number, into?: Buffer) => {
      try {
        return await file.read(offset, length, into)
      } catch (error) {
        if (!isUnreadable(error)) throw error
        if (this.#isOpen) return Buffer.alloc(Math.min(length, (await file.size()) - offset))
        throw new LogCorruptError(
          `${path}: the disk can't read it at byte ${offset} (${error}): restore the file, or ${adviceOnStartingOver("the server's directory")}`,
        )
      }
    }
    const scanned = (file: DiskFile): ReadableFile => ({
      read: async (offset, length) => {
        const bytes = await readFrom(file, offset, length, this.#options.scanBuffer?.(length))
        await this.#options.afterScanRead?.()
        return bytes
      },
      size: () => file.size(),
      afterRecord: this.#options.afterScanRecord,
    })
    return {
      forScan: (scan) => opened((file) => scan(scanned(file))),
      read: (offset, length) => opened((file) => readFrom(file, offset, length)),
      size: () => opened((file) => file.size()),
    }
  }

  /** Whether the log contains the `covered` entry. If not, it must restart after that entry. */
  #holds(covered: EntryId, { terms, lastIndex, corruption }: ScannedLog): boolean {
    const { index, term } = covered
    if (index >= terms.base.index && index <= lastIndex && terms.termAt(index) === term) return true
    if (corruption || this.#options.isCoveredBySnapshot) return false
    throw new LogCorruptError(
      `the log in ${this.#options.directory} ends at entry ${lastIndex} and does not have the keystore's, ${term}/${index}: it is not this keystore's log`,
    )
  }

  #restartAfter(base: EntryId): void {
    this.#terms = new TermRuns(base)
    this.#entries.clear(base.index + 1)
    this.#last = base
  }

  #summary(
    corruption: LogCorruption | null,
    configs: LogSummary['configs'],
    lastTimeMs: number,
    commitIndex: number,
  ): LogSummary {
    const { base, runs: termRuns } = this.#terms
    const { index: lastIndex } = this.#last
    const repairTarget = this.#needsRepair ? this.#repairTarget : NO_ENTRY
    return { base, termRuns, configs, lastIndex, lastTimeMs, commitIndex, repairTarget, corruption }
  }

  /**
   * Deletes fully superseded segments, which would accumulate with every crash. Deletes newest
   * first, each durably, and stops at the first segment that must stay: its header may continue
   * from an entry that only an earlier segment holds, so deleting that would leave a gap.
   */
  async #removeSuperseded(): Promise<void> {
    for (;;) {
      const before = this.#segments.at(-2)
      if (!before || (before.header?.firstIndex ?? 0) < this.#firstIndex) return
      this.#segments.splice(-2, 1)
      await this.#remove([before])
    }
  }

  /**
   * Every start creates a segment, however small. Merges the trailing short segments, except the
   * newest, into the first of them. Any that a crash leaves behind only duplicate entries.
   */
  async #mergeShort(): Promise<void> {
    const firstAt = await this.#findShort()
    const first = this.#segments[firstAt]
    const joinedCount = this.#segments.length - 1 - firstAt
    if (!first?.header || joinedCount < SHORT_COUNT_MIN) return
    const entries = await this.read(first.header.firstIndex, this.#firstIndex - 1, Infinity)
    const firstLine = encodeSegmentHeader(first.header)
    const { disk, directory } = this.#options
    const file = await this.#createSegment(first.path, [firstLine, ...coalesce(entries)])
    await file.close()
    await disk.rename(`${first.path}.tmp`, first.path)
    await disk.syncDirectory(directory)
    this.#entries.moved(entries, first, this.#segment, firstLine.length)
    const others = this.#segments.splice(firstAt + 1, joinedCount - 1)
    // Oldest first, each durably, so that any survivor is still followed by all its successors.
    for (const segment of others) await this.#remove([segment])
  }

  /** Position of the first of the short, contiguous segments that precede the newest one. */
  async #findShort(): Promise<number> {
    const { segmentBytes = SEGMENT_BYTES } = this.#options
    let bytes = 0
    let nextIndex = this.#firstIndex
    const newestAt = this.#segments.length - 1
    const firstAt = Math.max(0, newestAt - SHORT_COUNT_MAX)
    for (let at = newestAt - 1; at >= firstAt; at--) {
      const { header = null, file } = this.#segments[at] ?? {}
      if (!header || !file || header.firstIndex > nextIndex) return at + 1
      if (header.firstIndex <= this.#terms.base.index) return at + 1
      if (this.#terms.termAt(header.firstIndex - 1) !== header.termBefore) return at + 1
      bytes += await file.size()
      if (bytes > SHORT_SHARE * segmentBytes) return at + 1
      nextIndex = header.firstIndex
    }
    return firstAt
  }

  /** Starts a segment with `entries`, which are either new or a rewrite of the log's tail. */
  async #startSegment(entries: readonly LogEntry[]): Promise<void> {
    const { disk, directory, clusterId, group } = this.#options
    const { sequence, path } = this.#nextSegment
    const firstIndex = entries[0]?.index ?? this.#last.index + 1
    const termBefore = this.#terms.termAt(firstIndex - 1)
    const repairTarget = this.#needsRepair ? this.#repairTarget : NO_ENTRY
    const header: SegmentHeader = { clusterId, group, firstIndex, termBefore, repairTarget }
    const firstLine = encodeSegmentHeader(header)
    const chunks = [firstLine, ...coalesce(entries)]
    const { file, fileBytes } = await this.withRoom(() =>
      this.#allocateSegment(path, chunks, entries),
    )
    // Only now, so that a rotation does not wait for two syncs in sequence.
    if (this.#preallocation) await this.#awaitPreallocation(this.#preallocation)
    await this.withRoom(() => disk.rename(`${path}.tmp`, path))
    await disk.syncDirectory(directory)
    const durableFile = await disk.open(path, { create: false, isDurable: true })
    const id = await disk.fileId(path)
    const before = [this.#newestFile, this.#durableFile]
    this.#newestFile = file
    this.#durableFile = durableFile
    for (const each of before) await each?.close()
    this.#preallocation = this.#preallocationFor(file, fileBytes)
    this.#nextRoomBytes = null
    this.#newestId = id
    this.#isSegmentFull = false
    this.#segments.push({
      sequence,
      path,
      file: this.#fileAt(path),
      header,
      start: firstLine.length,
      fileBytes,
    })
    this.#firstIndex = firstIndex
    this.#size = byteCount(chunks)
    this.#looseSeal = null
    this.#mark(entries, firstLine.length)
    this.#isSealed = entries.length === 0
  }

  /** Like `createSegment`, but uses the reserve file if the disk is full. */
  async #allocateSegment(
    path: string,
    chunks: readonly Buffer[],
    entries: readonly LogEntry[],
  ): Promise<{ file: DiskFile; fileBytes: number }> {
    const { disk, reserve } = this.#options
    const removeTemporary = () => disk.remove(`${path}.tmp`).catch(() => {}) // there may be none
    // A new file could take the last free block, and leave the next batch without space.
    if (!this.#isSegmentFull || !this.#fitsReserve(entries)) {
      try {
        return { file: await this.#createSegment(path, chunks), fileBytes: 0 }
      } catch (error) {
        if (!isOutOfSpace(error) || !this.#fitsReserve(entries)) throw error
        await removeTemporary()
      }
    }
    this.#nextRoomBytes = Math.max(0, (reserve?.fileBytes ?? 0) - byteCount(chunks))
    if (!(await reserve?.moveFileTo(`${path}.tmp`))) {
      return { file: await this.#createSegment(path, chunks), fileBytes: 0 }
    }
    const file = await disk.open(`${path}.tmp`, { create: false })
    try {
      await file.write(chunks, 0)
      const fileBytes = await blankFrom(file, byteCount(chunks))
      await this.#sync(file)
      return { file, fileBytes }
    } catch (error) {
      await file.close()
      this.#nextRoomBytes = null
      await removeTemporary() // on a copy-on-write file system, that frees the space
      throw error
    }
  }

  /** Writes the segment durably under a temporary name. */
  async #createSegment(path: string, chunks: readonly Buffer[]): Promise<DiskFile> {
    const { disk } = this.#options
    const file = await disk.open(`${path}.tmp`, { create: true })
    try {
      await file.write(chunks, 0)
      await this.#sync(file)
    } catch (error) {
      await file.close()
      throw error
    }
    return file
  }
}

/** Rereads the segment headers, because `scanLog` uses the copies in memory. */
async function findCorruptHeader(segments: readonly Segment[]): Promise<LogCorruption | null> {
  for (const { path, file, header } of segments) {
    const isCorrupt = header && !(await readSegmentHeader(file, path)).header
    if (isCorrupt) return { path, offset: 0, index: header.firstIndex }
  }
  return null
}

/** A view of a segment that contains only its header. */
function emptied({ file, start }: Segment): ReadableFile {
  return {
    size: async () => start,
    read: (offset, length) => file.read(offset, Math.max(0, Math.min(length, start - offset))),
  }
}

function lowestIndex(entries: readonly LogEntry[]): number {
  return entries.reduce((lowest, { index }) => Math.min(lowest, index), Number.POSITIVE_INFINITY)
}

function byteCount(chunks: readonly Buffer[]): number {
  return chunks.reduce((sum, chunk) => sum + chunk.length, 0)
}

function sizeOf(segments: readonly Segment[]): number {
  return segments.reduce((sum, { end = 0, fileBytes = 0 }) => sum + Math.max(end, fileBytes), 0)
}
