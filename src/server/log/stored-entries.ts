/** Reads entries from the segments, using a sparse index with one mark about every 64 KiB. */
import { basename } from 'node:path'
import { type LogEntry, RecordReader } from './record.ts'
import type { Segment } from './scan.ts'

const MARK_BYTES = 64 * 1024
const READ_CHUNK_BYTES = 256 * 1024

export class LogCorruptError extends Error {}

/** Consecutive entries, beginning with `index`, start at `offset` in `segment`. */
interface Mark {
  readonly index: number
  readonly segment: Segment
  readonly offset: number
}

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
    for (const [at, mark] of marks.entries()) {
      const stopIndex = Math.min(marks[at + 1]?.index ?? Infinity, lastIndex + 1)
      for await (const entry of this.#entriesFrom(mark, stopIndex)) {
        if (entry.index < firstIndex) continue
        bytes += entry.bytes
        if (entries.length > 0 && bytes > bytesMax) return entries
        entries.push(entry)
      }
      if (stopIndex > lastIndex) break
    }
    return entries
  }

  /** Yields the entries of one run, up to but excluding `stopIndex`. */
  async *#entriesFrom(mark: Mark, stopIndex: number): AsyncGenerator<LogEntry> {
    let position = mark.offset
    let wanted = READ_CHUNK_BYTES
    for (let next = mark.index; next < stopIndex; ) {
      const bytes = await mark.segment.file.read(position, wanted)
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

function corruptionAt(segment: Segment, offset: number, index: number): LogCorruptError {
  return new LogCorruptError(
    `${basename(segment.path)}: damaged at byte ${offset}, entry ${index} (${segment.path})`,
  )
}
