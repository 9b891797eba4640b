/** Reads entries from the segments, using a sparse index with one mark about every 64 KiB. */
import { basename } from 'node:path'
import { MIB, NO_BYTES } from '../../protocol/bytes.ts'
import { type LogEntry, RecordReader } from './record.ts'
import type { Segment } from './scan.ts'

const MARK_BYTES = 64 * 1024
const READ_CHUNK_BYTES = 256 * 1024
/** Limits for reading ahead, because those entries are parsed without a pause. */
const READ_AHEAD_MAX = { bytes: 4 * MIB, entries: 2_048 } as const

export class LogCorruptError extends Error {}

/** Consecutive entries, beginning with `index`, start at `offset` in `segment`. */
interface Mark {
  readonly index: number
  readonly segment: Segment
  readonly offset: number
}

type ReadAt = (offset: number, length: number) => Promise<Buffer>

export class StoredEntries {
  readonly #reader: RecordReader
  #marks: Mark[] = []
  /** The index after the newest entry. Any other index starts a new run of marks. */
  #nextIndex = 1

  constructor(clusterId: string) {
    this.#reader = new RecordReader(clusterId)
  }

  clear(nextIndex: number): void {
    this.#marks = []
    this.#nextIndex = nextIndex
  }

  /** Records an entry's position. The entry supersedes all entries from its index on. */
  add(entry: LogEntry, segment: Segment, offset: number): void {
    const isNewRun = entry.index !== this.#nextIndex
    while ((this.#marks.at(-1)?.index ?? 0) >= entry.index) this.#marks.pop()
    const last = this.#marks.at(-1)
    const isFar = !last || last.segment !== segment || offset - last.offset >= MARK_BYTES
    if (isNewRun || isFar) this.#marks.push({ index: entry.index, segment, offset })
    this.#nextIndex = entry.index + 1
  }

  /** Drops the marks of all earlier segments. */
  cutBefore(segment: Segment): void {
    this.#marks = this.#marks.slice(this.#firstMarkOf(segment))
  }

  /** Updates the marks after the segments before `newest` were merged into `first`. */
  moved(entries: readonly LogEntry[], first: Segment, newest: Segment, offset: number): void {
    const newestMarks = this.#marks.slice(this.#firstMarkOf(newest))
    const nextIndex = this.#nextIndex
    this.#marks.length = this.#firstMarkOf(first)
    let position = offset
    for (const entry of entries) {
      this.add(entry, first, position)
      position += entry.bytes
    }
    for (const mark of newestMarks) this.#marks.push(mark)
    this.#nextIndex = nextIndex
  }

  /**
   * Reads about `bytesMax` bytes of entries, and at least one entry.
   * @throws LogCorruptError with the file, offset and index.
   */
  async read(firstIndex: number, lastIndex: number, bytesMax: number): Promise<LogEntry[]> {
    const entries: LogEntry[] = []
    let bytes = 0
    // Copy the marks: segments compacted meanwhile stay readable until this read finishes.
    const marks = this.#marks.slice(this.#markAt(firstIndex), this.#markAt(lastIndex) + 2)
    const readAhead = new ReadAhead(marks)
    for (const [at, mark] of marks.entries()) {
      const stopIndex = Math.min(marks[at + 1]?.index ?? Infinity, lastIndex + 1)
      const readAt: ReadAt = (offset, length) =>
        readAhead.read(at, offset, length, bytesMax - bytes)
      for await (const entry of this.#entriesFrom(mark, stopIndex, readAt)) {
        if (entry.index < firstIndex) continue
        bytes += entry.bytes
        if (entries.length > 0 && bytes > bytesMax) return entries
        entries.push(entry)
        // The next entry is probably as large, and would be read only to find that it does not fit.
        if (entry.bytes > READ_CHUNK_BYTES && bytes + entry.bytes > bytesMax) return entries
      }
      if (stopIndex > lastIndex) break
    }
    return entries
  }

  /** Yields the entries of one run, up to but excluding `stopIndex`. */
  async *#entriesFrom(mark: Mark, stopIndex: number, readAt: ReadAt): AsyncGenerator<LogEntry> {
    let position = mark.offset
    let wanted = READ_CHUNK_BYTES
    for (let next = mark.index; next < stopIndex;) {
      const bytes = await readAt(position, wanted)
      let at = 0
      /** Full size of a partially read record. */
      let length = 0
      while (next < stopIndex) {
        const read = this.#reader.read(bytes, at)
        if (read.kind === 'short') {
          length = read.length
          break
        }
        if (read.kind === 'bad' || (read.kind === 'entry' && read.entry.index !== next)) {
          throw corruptionAt(mark.segment, position + at, next)
        }
        at = read.end
        if (read.kind === 'seal') continue
        yield read.entry
        next++
      }
      if (next >= stopIndex) return
      // The entry must exist, so a record that extends past the end has a corrupt length.
      if (bytes.length < wanted && at === 0) throw corruptionAt(mark.segment, position, next)
      wanted = Math.max(length, at === 0 && length === 0 ? 2 * wanted : READ_CHUNK_BYTES)
      position += at
    }
  }

  /** Position of the mark from which to search for entry `index`. */
  #markAt(index: number): number {
    return Math.max(0, this.#countMarks((mark) => mark.index <= index) - 1)
  }

  /** Relies on marks being ordered by segment as well as by index. */
  #firstMarkOf({ sequence }: Segment): number {
    return this.#countMarks(({ segment }) => segment.sequence < sequence)
  }

  /** Binary search: the number of leading marks that satisfy `isBefore`. */
  #countMarks(isBefore: (mark: Mark) => boolean): number {
    let low = 0
    let high = this.#marks.length
    while (low < high) {
      const middle = (low + high) >> 1
      const mark = this.#marks[middle]
      if (mark && isBefore(mark)) low = middle + 1
      else high = middle
    }
    return low
  }
}

/**
 * Serves the reads for consecutive marks from few reads of the file. Each of those waits for a turn of
 * the event loop, in which a busy leader may log megabytes. With a read for every mark, a follower
 * would get old entries more slowly than clients add new entries.
 */
class ReadAhead {
  readonly #marks: readonly Mark[]
  #segment: Segment | null = null
  #offset = 0
  /** The end of the last read. `#bytes` ends earlier only if the file does. */
  #end = 0
  #bytes: Buffer = NO_BYTES

  constructor(marks: readonly Mark[]) {
    this.#marks = marks
  }

  /** Reads from the segment of mark `at`. @param leftBytes How much more the caller will need. */
  async read(at: number, offset: number, length: number, leftBytes: number): Promise<Buffer> {
    const { segment } = this.#marks[at] as Mark
    if (segment !== this.#segment || offset < this.#offset || offset + length > this.#end) {
      this.#segment = segment
      this.#offset = offset
      this.#end = Math.max(offset + length, this.#lastMark(at, leftBytes).offset + READ_CHUNK_BYTES)
      this.#bytes = await segment.file.read(offset, this.#end - offset)
    }
    const start = offset - this.#offset
    return this.#bytes.subarray(start, start + length)
  }

  /** The first mark after `at` that is beyond a limit, or else the last mark of that segment. */
  #lastMark(at: number, leftBytes: number): Mark {
    const first = this.#marks[at] as Mark
    const bytesMax = Math.min(leftBytes, READ_AHEAD_MAX.bytes)
    let last = first
    for (let next = at + 1; this.#marks[next]?.segment === first.segment; next++) {
      last = this.#marks[next] as Mark
      if (last.offset - first.offset > bytesMax) break
      if (last.index - first.index > READ_AHEAD_MAX.entries) break
    }
    return last
  }
}

function corruptionAt(segment: Segment, offset: number, index: number): LogCorruptError {
  return new LogCorruptError(
    `${basename(segment.path)}: damaged at byte ${offset}, entry ${index} (${segment.path})`,
  )
}
