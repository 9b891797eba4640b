/**
 * Tails the log files of a running server, in constant memory.
 *
 * Starting where a survey ended, it reports each new entry once, in write order, whether committed
 * or not. It also reports gaps and superseded entries. An incomplete record is left for the next
 * poll, and a segment is read only after the previous one has been read in full.
 */
import type { Disk, DiskFile } from '../../io/io.ts'
import { type LogEntry, RecordReader } from '../log/record.ts'
import { readSegmentHeader, scanSegment, segmentName, segmentSequence } from '../log/segment.ts'
import { TermRuns } from '../raft/term-runs.ts'

/** How far a log has been read. */
export interface LogPosition {
  readonly sequence: number
  /** The offset in that segment. */
  readonly offset: number
  readonly terms: TermRuns
  readonly lastIndex: number
}

export interface FollowVisitor {
  onEntry(entry: LogEntry): void
  /** Entries already passed to `onEntry` are superseded from this index on. */
  onReplaced(index: number): void
  /** Unreadable entries: delivered by snapshot, compacted before they were read, or corrupt. */
  onMissing(first: number, last: number): void
}

export class LogFollower {
  readonly #disk: Disk
  readonly #directory: string
  readonly #reader: RecordReader
  readonly #visitor: FollowVisitor
  #sequence: number
  #offset: number
  #file: DiskFile | null = null
  #terms: TermRuns
  #lastIndex: number

  constructor(
    disk: Disk,
    directory: string,
    clusterId: string,
    { sequence, offset, terms, lastIndex }: LogPosition,
    visitor: FollowVisitor,
  ) {
    this.#disk = disk
    this.#directory = directory
    this.#reader = new RecordReader(clusterId)
    this.#visitor = visitor
    this.#sequence = sequence
    this.#offset = offset
    this.#terms = terms
    this.#lastIndex = lastIndex
  }

  /** Reads everything written so far. */
  async poll(): Promise<void> {
    this.#file ??= await this.#open(this.#sequence)
    for (;;) {
      // List later segments first: once one exists, all earlier segments are complete.
      const later = await this.#laterSequences()
      if (this.#file) await this.#readNew(this.#file)
      const file = await this.#beginFirst(later)
      if (!file) return
      await this.#file?.close()
      this.#file = file
    }
  }

  async close(): Promise<void> {
    await this.#file?.close()
  }

  async #readNew(file: DiskFile): Promise<void> {
    this.#offset = await scanSegment(file, this.#offset, this.#reader, {
      onEntry: (entry) => this.#take(entry),
      onSeal() {},
    })
  }

  #path(sequence: number): string {
    return `${this.#directory}/${segmentName(sequence)}`
  }

  /** @returns null if compaction has deleted the segment. */
  #open(sequence: number): Promise<DiskFile | null> {
    return this.#disk.open(this.#path(sequence), { create: false }).catch((error) => {
      if (error.code === 'ENOENT') return null
      throw error
    })
  }

  async #laterSequences(): Promise<number[]> {
    const names = await this.#disk.list(this.#directory)
    return names.map((name) => segmentSequence(name) ?? 0).filter((each) => each > this.#sequence)
  }

  /** Switches to the first readable later segment; `#begin` reports any skipped entries. */
  async #beginFirst(sequences: readonly number[]): Promise<DiskFile | null> {
    for (const sequence of sequences) {
      const file = await this.#begin(sequence)
      if (file) return file
    }
    return null
  }

  /** @returns null if the segment was deleted or its header is corrupt or incomplete. */
  async #begin(sequence: number): Promise<DiskFile | null> {
    const file = await this.#open(sequence)
    if (!file) return null
    const { header, end } = await readSegmentHeader(file, this.#path(sequence))
    if (!header) {
      await file.close()
      return null
    }
    this.#sequence = sequence
    this.#offset = end
    const base = { term: header.termBefore, index: header.firstIndex - 1 }
    const hasGap = base.index > this.#lastIndex
    if (hasGap) this.#visitor.onMissing(this.#lastIndex + 1, base.index)
    else if (this.#terms.termAt(base.index) !== base.term) this.#visitor.onReplaced(base.index)
    else return file
    this.#terms = new TermRuns(base)
    this.#lastIndex = base.index
    return file
  }

  /** @returns false if the entry cannot follow its predecessors. */
  #take(entry: LogEntry): boolean {
    const { index, term } = entry
    if (index > this.#lastIndex + 1 || index <= this.#terms.base.index) return false
    if (index <= this.#lastIndex) {
      if (this.#terms.termAt(index) === term) return true // rewritten at startup
      this.#visitor.onReplaced(index)
      this.#terms.truncateFrom(index)
    }
    this.#terms.add(entry)
    this.#lastIndex = index
    this.#visitor.onEntry(entry)
    return true
  }
}
