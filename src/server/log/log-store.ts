/**
 * The durable log: a directory of segments.
 *
 * In: entries in log order, each possibly superseding ones at its index and
 * after. Out: `onStable` once they are durable, in order. While one write and
 * its sync run the next batch gathers (group commit). What a keystore file
 * covers is cut off, by whole segments (`cutTo`).
 *
 * Promises: an entry reported stable is read back after any crash; what was
 * never durable is either read back whole or cut. Damage before the last seal
 * ends the log there, and the log then says what it owes: the entry up to which
 * it was durable before (`owed`, written into every segment until that is reached
 * again). Segments that hold the damaged range stay until then. Damage after the
 * last seal is the torn tail of a crash, and cut. Everything past the last seal
 * is written again to a new segment and
 * synced at open, because after a failed sync the page cache may show what the
 * disk never got; a segment is appended to only by the process that began it.
 * After any failed write or sync the log is poisoned: `onFailure`, and nothing
 * more is written. Only for lack of space may a write be made again (`withRoom`): the same bytes in
 * the same place, before anything else, so that nothing of the first attempt is left.
 */
import { Durations } from '../../io/durations.ts'
import {
  asError,
  type Clock,
  type Disk,
  type DiskFile,
  isOutOfSpace,
  isUnreadable,
  type Timers,
  type WithRoom,
} from '../../io/io.ts'
import { isUpToDate, NO_ENTRY, TermRuns } from '../raft/term-runs.ts'
import type { Config, EntryId } from '../raft/types.ts'
import { Preallocation } from './preallocation.ts'
import { coalesce, type LogEntry, RecordReader, RecordWriter } from './record.ts'
import { type LogDamage, type ScannedLog, type Segment, scanLog } from './scan.ts'
import {
  encodeSegmentHeader,
  type ReadableFile,
  readSegmentHeader,
  segmentName,
  segmentSequence,
} from './segment.ts'
import { LogDamagedError, StoredEntries } from './stored-entries.ts'

const BATCH_BYTES_MAX = 4 * 1024 * 1024
/** So many segments in a row that hold so little of one together become one at a start. */
const SHORT_COUNT_MIN = 8
const SHORT_COUNT_MAX = 64
const SHORT_SHARE = 1 / 16
/** How long the newest batch stays without a seal while nothing follows it. */
const IDLE_SEAL_MS = 10

/** What was to be scrubbed goes: nobody needs it any more. */
class CutError extends Error {}

/** What the log held when it was opened. */
export interface LogSummary {
  /** The entry before the first. */
  readonly base: EntryId
  readonly termRuns: readonly EntryId[]
  readonly configs: readonly { readonly index: number; readonly config: Config }[]
  readonly lastIndex: number
  /** 0 where the log holds no entries. */
  readonly lastTimeMs: number
  /** The newest commit index that a seal names. */
  readonly commitIndex: number
  /** What the log once had durably and now lacks; 0/0 where it has it all. */
  readonly owed: EntryId
  readonly damage: LogDamage | null
}

export interface LogStoreOptions {
  readonly disk: Disk
  readonly timers: Timers
  /** Measures syncs. */
  readonly clock?: Clock
  /** `…/groups/<group>/log`. */
  readonly directory: string
  readonly clusterId: string
  readonly group: number
  /** A segment as long as this is followed by the next. */
  readonly segmentBytes?: number
  /** The entry as of which a keystore file holds everything. */
  readonly covered?: EntryId
  /** That file came from a leader: where the log does not have its entry, it starts behind it. */
  readonly isCoverNews?: boolean
  /** Nothing is changed; then nothing can be appended. */
  readonly readOnly?: boolean
  /** Called at the start for each entry found; it may be superseded by one that comes later. */
  readonly onScanned?: (entry: LogEntry) => void
  /** Called at the start, in between: entries found up to here are not. */
  readonly onCommitted?: (commitIndex: number) => void
}

export const SEGMENT_BYTES = 16 * 1024 * 1024

export class LogStore {
  onStable: (id: EntryId) => void = () => {}
  onFailure: (error: Error) => void = () => {}
  /** Does what writes; may do it again, where there was no space for it. */
  withRoom: WithRoom = (write) => write()
  /** Whether the disk has enough room that some of it may be taken ahead. */
  hasRoomAhead: () => boolean = () => true
  /** The newest commit index, written into seals. */
  commitIndex = 0
  /** How long syncs took; all 0 without a clock. */
  readonly syncTimes = new Durations()

  readonly #options: LogStoreOptions
  readonly #reader: RecordReader
  readonly #writer: RecordWriter
  #segments: Segment[] = []
  /**
   * The newest segment's file, and once more: what is written through that is durable at once. All
   * others are open only while something is read from them, as there may be more than a process may open.
   */
  #newestFile: DiskFile | null = null
  #durableFile: DiskFile | null = null
  /** Behind what it holds. */
  #preallocation: Preallocation | null = null
  /** Of the newest segment. */
  #firstIndex = 1
  #terms = new TermRuns()
  #owed: EntryId = NO_ENTRY
  readonly #entries: StoredEntries
  #size = 0
  #queue: LogEntry[] = []
  #isWriting = false
  /** The newest durable entry, and whether a seal names it. */
  #last: EntryId = NO_ENTRY
  #isSealed = true
  /** The last bytes of the newest segment, where nothing has made them durable: a seal of its own. */
  #looseSeal: Buffer | null = null
  #isSealDue = false
  #syncCount = 0
  /** After it nothing is written any more. */
  #failure: Error | null = null
  #isOpen = false
  #isClosed = false
  #onIdle: (() => void)[] = []
  /** What is cut while these read stays until they have ended. */
  readonly #readers = new Set<Promise<unknown>>()
  #removal: Promise<void> = Promise.resolve()

  private constructor(options: LogStoreOptions) {
    this.#options = options
    this.#reader = new RecordReader(options.clusterId)
    this.#entries = new StoredEntries(options.clusterId)
    this.#writer = new RecordWriter(options.clusterId)
  }

  /** Whether a log was begun in this directory. */
  static async exists(disk: Disk, directory: string): Promise<boolean> {
    return (await disk.list(directory)).some((name) => segmentSequence(name) !== null)
  }

  /**
   * Reads what is there, and makes a new segment to go on with.
   * @throws LogDamagedError where this is not the log of the keystore or of the cluster;
   * nothing has changed then.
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

  /** How often the log's files were synced since it was opened, the open included. */
  get syncCount(): number {
    return this.#syncCount
  }

  /** Queues entries to be made durable. */
  append(entries: readonly LogEntry[]): void {
    for (const entry of entries) this.#queue.push(entry)
    if (!this.#isWriting && !this.#failure) void this.#writeQueue()
  }

  /**
   * Durable entries from `firstIndex` to `lastIndex`, of about `bytesMax` together, at least one.
   * @throws LogDamagedError naming file, offset and index.
   */
  read(firstIndex: number, lastIndex: number, bytesMax: number): Promise<LogEntry[]> {
    return this.#reading(this.#entries.read(firstIndex, lastIndex, bytesMax))
  }

  /**
   * Reads all but what is being written once more; the newest segment is ended for it. It is
   * over once something is cut: that can be closed then, and what stays was written lately.
   * @param through What the files are read through.
   * @returns the first damage.
   */
  async scrub(through: (file: ReadableFile) => ReadableFile): Promise<LogDamage | null> {
    await this.endSegment()
    try {
      return await this.#reading(this.#scrub(through))
    } catch (error) {
      if (error instanceof CutError) return null
      throw error
    }
  }

  async #scrub(through: (file: ReadableFile) => ReadableFile): Promise<LogDamage | null> {
    const segments = this.#segments.map((segment) => ({
      ...segment,
      file: segment === this.#segment ? emptied(segment) : through(this.#untilCut(segment.file)),
    }))
    const { index } = this.#terms.base
    const rotted = await findRottedHeader(segments.slice(0, -1))
    if (rotted) return rotted
    const visitor = { onEntry: () => {}, onCommitted: () => {} }
    return (await scanLog(segments, index, index, this.#reader, visitor)).damage
  }

  /** What was cut stays until whoever reads has found out. */
  #untilCut(file: ReadableFile): ReadableFile {
    const [oldest] = this.#segments
    return {
      size: () => file.size(),
      read: async (offset, length) => {
        if (this.#segments[0] !== oldest) throw new CutError()
        return file.read(offset, length)
      },
    }
  }

  /**
   * A durable keystore file holds everything up to `index`: segments that hold nothing
   * else go, unless the log owes something.
   * @returns the index behind which the log starts from now on.
   */
  cutTo(index: number): number {
    const covered = this.#cut(index)
    const readers = [...this.#readers]
    this.#removal = this.#removal
      .then(() => Promise.allSettled(readers))
      .then(() => this.#remove(covered))
      .catch((error) => this.#poison(error))
    return this.#terms.base.index
  }

  /** Resolves when the segments that were cut are gone. */
  async removed(): Promise<void> {
    await this.#removal
  }

  #cut(index: number): Segment[] {
    const keptAt = this.#segments.findLastIndex(
      ({ header }) => header && header.firstIndex <= index + 1,
    )
    const kept = this.#segments[keptAt]?.header
    if (keptAt <= 0 || !kept || this.#isOwing) return []
    this.#terms.cutTo(Math.max(this.#terms.base.index, kept.firstIndex - 1))
    const cut = this.#segments.splice(0, keptAt)
    this.#entries.cutBefore(this.#segments[0] as Segment)
    return cut
  }

  /** The log starts anew, durably, behind an entry that a snapshot holds; `cutTo` then removes the old. */
  async reset(base: EntryId): Promise<void> {
    this.#queue = []
    await this.#beginWriting()
    if (!this.#failure) {
      this.#startAnew(base)
      await this.#beginSegment()
    }
    this.#becomeIdle()
    if (this.#failure) throw this.#failure
  }

  /** Where the newest segment holds anything, another one follows. */
  async endSegment(): Promise<void> {
    await this.#beginWriting()
    const isEmpty = this.#last.index < this.#firstIndex
    if (!this.#failure && !this.#isClosed && !isEmpty) await this.#beginSegment()
    this.#becomeIdle()
  }

  async #beginSegment(): Promise<void> {
    try {
      await this.#startSegment([])
    } catch (error) {
      this.#poison(error)
    }
  }

  /** Writes what is queued and a last seal, so that the next open finds a clean end. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#beginWriting()
    if (!this.#failure) await this.#writeBatches(() => true)
    if (!this.#failure && !this.#options.readOnly) {
      await this.#sealLast().catch((error) => {
        // Without it the next start finds what a crash leaves.
        if (!isOutOfSpace(error)) throw error
      })
    }
    await this.#removal
    await this.#closeFiles()
  }

  async #sealLast(): Promise<void> {
    // A seal says that all before it is durable; one written while idle is not yet.
    if (this.#looseSeal) await this.#sync(this.#newest)
    this.#looseSeal = null
    await this.#writeAll([this.#takeSeal([])])
  }

  async #closeFiles(): Promise<void> {
    await this.#preallocation?.settled()
    await this.#durableFile?.close()
    await this.#newestFile?.close()
  }

  // ---------------------------------------------------------------- writing

  async #writeQueue(): Promise<void> {
    this.#isWriting = true
    // Whoever waits for the log has its turn after a batch.
    await this.#writeBatches(() => this.#onIdle.length === 0)
    this.#becomeIdle()
    this.#sealSoon()
  }

  /** Seals once nothing was written for a while. A timer for each batch costs more than its seal. */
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

  async #writeBatches(mayGoOn: () => boolean): Promise<void> {
    try {
      while (this.#queue.length > 0 && !this.#failure && mayGoOn()) {
        const isNew = this.#mustRotate
        const batch = this.#takeBatch(isNew ? (this.#queue[0]?.index ?? 0) : this.#firstIndex)
        if (isNew) await this.#startSegment(batch)
        else await this.#writeBatch(batch)
        this.#reportStable(batch)
      }
    } catch (error) {
      this.#poison(error)
    }
  }

  #becomeIdle(): void {
    this.#isWriting = false
    const next = this.#onIdle.shift()
    if (next) next()
    else if (this.#queue.length > 0 && !this.#failure) void this.#writeQueue()
  }

  /** Waits for the write that is under way, and keeps others from beginning one until `#becomeIdle`. */
  async #beginWriting(): Promise<void> {
    while (this.#isWriting) await new Promise<void>((resolve) => this.#onIdle.push(resolve))
    this.#isWriting = true
  }

  /** What goes back behind the first index of its segment begins one, and so does what comes late. */
  get #mustRotate(): boolean {
    const { segmentBytes = SEGMENT_BYTES } = this.#options
    return (this.#queue[0]?.index ?? 0) < this.#firstIndex || this.#size >= segmentBytes
  }

  async #writeBatch(batch: readonly LogEntry[]): Promise<void> {
    const seals = this.#isSealed ? [] : [this.#takeSeal(batch)]
    this.#mark(batch, this.#size + byteCount(seals))
    const sizeBefore = this.#size
    await this.#writeAll([...seals, ...coalesce(batch)])
    if (this.hasRoomAhead()) this.#preallocation?.keep(this.#size, this.#size - sizeBefore)
    this.#isSealed = false
  }

  /**
   * An entry that a queued one supersedes is not durable in its place, even if
   * the same entry is queued again behind that.
   */
  #reportStable(batch: readonly LogEntry[]): void {
    const queuedFrom = lowestIndex(this.#queue)
    const last = batch.findLast(({ index }) => index < queuedFrom)
    if (last) this.onStable({ term: last.term, index: last.index })
  }

  /** The next entries, up to one that belongs before `firstIndex`. */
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

  /** A seal for the end of the file, in front of `batch`. */
  #takeSeal(batch: readonly LogEntry[]): Buffer {
    this.#isSealed = true
    // What is committed may be entries still to be written, in the place of those that stand here.
    const writtenTo = Math.min(lowestIndex(batch), lowestIndex(this.#queue)) - 1
    const commitIndex = Math.min(this.commitIndex, writtenTo)
    const { term, index } = this.#last
    return this.#writer.seal({ term, index, commitIndex, offset: this.#size })
  }

  /**
   * A seal on its own needs no sync: lost, it only makes the next open write
   * more again. The batch after it starts without another one, because that would
   * claim that these bytes are durable, but with this one once more: a durable write
   * is about its own bytes only.
   */
  async #sealIdle(): Promise<void> {
    if (this.#isWriting || this.#isSealed || this.#failure || this.#isClosed) return
    this.#isWriting = true
    try {
      const seal = this.#takeSeal([])
      const offset = this.#size
      this.#size += seal.length
      this.#looseSeal = seal
      if (this.#preallocation?.isMadeBefore(this.#size))
        await this.#untilRoomIsMade(this.#preallocation)
      await this.withRoom(() => this.#newest.write([seal], offset))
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

  async #writeAll(chunks: readonly Buffer[]): Promise<void> {
    const loose = this.#looseSeal
    const offset = this.#size - (loose?.length ?? 0)
    this.#size += byteCount(chunks)
    this.#looseSeal = null
    this.#syncCount++
    if (this.#preallocation?.isMadeBefore(this.#size))
      await this.#untilRoomIsMade(this.#preallocation)
    const all = loose ? [loose, ...chunks] : chunks
    let beganMs = 0
    await this.withRoom(() => {
      beganMs = this.#nowMs
      return this.#durable.write(all, offset)
    })
    this.#synced(beganMs)
  }

  #roomIn(file: DiskFile): Preallocation {
    const { segmentBytes = SEGMENT_BYTES } = this.#options
    const sync = () => this.#sync(file)
    return new Preallocation(file, segmentBytes, sync, (error) => this.#poison(error))
  }

  /** @throws where that has failed: nothing is written any more. */
  async #untilRoomIsMade(room: Preallocation): Promise<void> {
    await room.settled()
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
      if (entry.index <= last.index) this.#truncateFrom(entry.index)
      this.#terms.add(entry)
      last = entry
      this.#entries.add(entry, segment, position)
      position += entry.bytes
    }
    this.#last = { term: last.term, index: last.index }
  }

  #truncateFrom(index: number): void {
    this.#terms.truncateFrom(index)
    if (this.#last.index >= index) this.#last = this.#entryId(index - 1)
  }

  #entryId(index: number): EntryId {
    return { term: this.#terms.termAt(index), index }
  }

  get #isOwing(): boolean {
    return !isUpToDate(this.#last, this.#owed)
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
    const { covered = NO_ENTRY, isCoverNews, readOnly, onScanned, onCommitted } = this.#options
    if (this.#segments.length === 0) {
      this.#startAnew(covered)
      if (!readOnly) await this.#startSegment([])
      return this.#summary(null, [], 0, 0)
    }
    const scanned = await scanLog(
      this.#segments,
      covered.index,
      isCoverNews ? 0 : covered.index,
      this.#reader,
      {
        onEntry: (entry, segment, offset) => {
          onScanned?.(entry)
          this.#entries.add(entry, segment, offset)
        },
        onCommitted: (commitIndex) => onCommitted?.(commitIndex),
      },
    )
    const { configs, lastTimeMs, lastIndex, unsealedFirst, damage, terms } = scanned
    const isHeld = this.#holds(covered, scanned)
    if (isHeld) {
      this.#terms = terms
      this.#last = this.#entryId(lastIndex)
      this.commitIndex = scanned.commitIndex
    } else this.#startAnew(covered)
    this.#owed = scanned.owed
    if (!this.#isOwing) this.#owed = NO_ENTRY
    if (!readOnly) await (isHeld ? this.#goOn(unsealedFirst) : this.#startSegment([]))
    return isHeld
      ? this.#summary(damage, configs, lastTimeMs, scanned.commitIndex)
      : this.#summary(damage, [], 0, covered.index)
  }

  /**
   * Always in a new file: after a failed sync even the last seal may be readable and not durable,
   * and what is appended behind it would vouch for it.
   */
  async #goOn(unsealedFirst: number | null): Promise<void> {
    const tail =
      unsealedFirst === null ? [] : await this.read(unsealedFirst, this.#last.index, Infinity)
    await this.#startSegment(tail)
    await this.#writeAll([this.#takeSeal([])])
    if (!this.#isOwing) {
      await this.#removeSuperseded()
      await this.#joinShort()
    }
    await this.#remove(this.#cut(this.#options.covered?.index ?? 0))
  }

  async #findSegments(): Promise<void> {
    const { disk, directory, clusterId, group, readOnly = false } = this.#options
    if (!readOnly) {
      await disk.makeDirectory(directory)
      // A name that is readable may not be durable, if the process before died in between.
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
        throw new LogDamagedError(
          `${path}: belongs to cluster ${header.clusterId}, group ${header.group}`,
        )
      }
      this.#segments.push({ sequence, path, file, header, start })
    }
  }

  /**
   * Open only while it is read.
   *
   * What the device can't read any more is damage like any other once the log is open: no record
   * verifies there, and what it held is in memory. Not before: it might have said how far the log
   * had come, and what was acknowledged would be forgotten.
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
    const readFrom = async (file: DiskFile, offset: number, length: number) => {
      try {
        return await file.read(offset, length)
      } catch (error) {
        if (!isUnreadable(error)) throw error
        if (this.#isOpen) return Buffer.alloc(Math.min(length, (await file.size()) - offset))
        throw new LogDamagedError(
          `${path}: the disk can't read it at byte ${offset} (${error}): restore the file, or move the server's directory away and start again as a new server`,
        )
      }
    }
    return {
      read: (offset, length) => opened((file) => readFrom(file, offset, length)),
      size: () => opened((file) => file.size()),
    }
  }

  /** Whether the log goes on from what is covered; else it has to start anew behind that. */
  #holds(covered: EntryId, { terms, lastIndex, damage }: ScannedLog): boolean {
    const { index, term } = covered
    if (index >= terms.base.index && index <= lastIndex && terms.termAt(index) === term) return true
    if (damage || this.#options.isCoverNews) return false
    throw new LogDamagedError(
      `the log in ${this.#options.directory} ends at entry ${lastIndex} and does not have the keystore's, ${term}/${index}: it is not this keystore's log`,
    )
  }

  #startAnew(base: EntryId): void {
    this.#terms = new TermRuns(base)
    this.#entries.clear(base.index + 1)
    this.#last = base
  }

  #summary(
    damage: LogDamage | null,
    configs: LogSummary['configs'],
    lastTimeMs: number,
    commitIndex: number,
  ): LogSummary {
    const { base, runs: termRuns } = this.#terms
    const { index: lastIndex } = this.#last
    const owed = this.#isOwing ? this.#owed : NO_ENTRY
    return { base, termRuns, configs, lastIndex, lastTimeMs, commitIndex, owed, damage }
  }

  /**
   * Segments that hold nothing any more would pile up with every crash. They go newest first, each
   * for good before the next, and none in front of one that stays: that one may begin, in its first
   * line, right behind what only the other still holds, and would then stand behind a gap.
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
   * Each start leaves a segment, however little it holds. The first of those behind the last long one
   * takes in the others, but for what is in the newest. A crash may leave any of these: they say the same once more.
   */
  async #joinShort(): Promise<void> {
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
    // Oldest first, each for good: one that stays is followed by all that came behind it.
    for (const segment of others) await this.#remove([segment])
  }

  /** Where the segments begin that hold little together, each going on from the one before; the newest is none of them. */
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

  /** Begins a segment with these entries: new ones, or the newest once more. */
  async #startSegment(entries: readonly LogEntry[]): Promise<void> {
    if (this.#preallocation) await this.#untilRoomIsMade(this.#preallocation)
    const { disk, directory, clusterId, group } = this.#options
    const sequence = (this.#segments.at(-1)?.sequence ?? 0) + 1
    const path = `${directory}/${segmentName(sequence)}`
    const firstIndex = entries[0]?.index ?? this.#last.index + 1
    const termBefore = this.#terms.termAt(firstIndex - 1)
    const owed = this.#isOwing ? this.#owed : NO_ENTRY
    const header = { clusterId, group, firstIndex, termBefore, owed }
    const firstLine = encodeSegmentHeader(header)
    const chunks = [firstLine, ...coalesce(entries)]
    const file = await this.withRoom(() => this.#createSegment(path, chunks))
    await this.withRoom(() => disk.rename(`${path}.tmp`, path))
    await disk.syncDirectory(directory)
    const durableFile = await disk.open(path, { create: false, isDurable: true })
    const before = [this.#newestFile, this.#durableFile]
    this.#newestFile = file
    this.#durableFile = durableFile
    for (const each of before) await each?.close()
    this.#preallocation = this.#roomIn(file)
    this.#segments.push({
      sequence,
      path,
      file: this.#fileAt(path),
      header,
      start: firstLine.length,
    })
    this.#firstIndex = firstIndex
    this.#size = byteCount(chunks)
    this.#looseSeal = null
    this.#mark(entries, firstLine.length)
    this.#isSealed = entries.length === 0
  }

  /** Under a temporary name, durably. */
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

/** The walk over the segments goes by their first lines as they are in memory. */
async function findRottedHeader(segments: readonly Segment[]): Promise<LogDamage | null> {
  for (const { path, file, header } of segments) {
    const isRotted = header && !(await readSegmentHeader(file, path)).header
    if (isRotted) return { path, offset: 0, index: header.firstIndex }
  }
  return null
}

/** A segment's file as it was before any record. */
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
