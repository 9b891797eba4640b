/**
 * Reads a whole log offline, and reports which entries are in effect, where they are, and every
 * problem. Unlike the startup scan (../log/scan.ts), which begins after the keystore file and stops
 * at corruption, it begins with the oldest segment and continues past corruption.
 *
 * A segment header gives the term of the preceding entry. If that entry is missing or has another
 * term, the log restarts at this segment, after a keystore file or snapshot, and earlier segments
 * are no longer in effect. They stay in effect if the entry is missing because of corruption. A
 * segment may also continue from a non-adjacent one; the segments in between are then ignored.
 *
 * Memory use is a few numbers per segment, term and run, so a log of any size can be read in index
 * order. A run is a sequence of consecutive entries in one segment; each superseding entry starts a
 * new run.
 */
import type { Disk, DiskFile } from '../../io/io.ts'
import { isPreallocatedFrom } from '../log/preallocation.ts'
import { type LogEntry, RecordReader, type Seal } from '../log/record.ts'
import type { Segment } from '../log/scan.ts'
import {
  findLastSeal,
  readSegmentHeader,
  type SegmentHeader,
  type SegmentVisitor,
  scanSegment,
  segmentSequence,
} from '../log/segment.ts'
import { furthest, isUpToDate, NO_ENTRY, TermRuns } from '../raft/term-runs.ts'
import type { EntryId } from '../raft/types.ts'
import type { Finding } from './finding.ts'
import type { LogPosition } from './log-follower.ts'

export interface SurveyOptions {
  readonly disk: Disk
  readonly directory: string
  /** null to use the cluster ID of the first segment. */
  readonly clusterId: string | null
  readonly group: number | null
  /** The last entry that the keystore file covers; null if the file was not examined. */
  readonly coveredIndex?: number | null
  /** @returns a problem with an entry whose checksum is valid; null if there is none. */
  readonly checkEntry?: (entry: LogEntry) => string | null
  /** Called after each segment. */
  readonly onSegment?: (report: SegmentReport, findings: readonly Finding[]) => void
}

export interface SegmentReport {
  readonly path: string
  readonly bytes: number
  readonly entryCount: number
  readonly sealCount: number
  /** Index range of the segment; 0 if it has no entries. */
  readonly lowestIndex: number
  readonly highestIndex: number
}

/** The start of a log whose earlier entries were compacted or replaced by a snapshot. */
export interface Beginning {
  /** The first segment in effect. */
  readonly path: string
  /** The entry before that segment. A keystore file must cover it. */
  readonly base: EntryId
  /** The last entry of the earlier, superseded segments; 0/0 if none. */
  readonly before: EntryId
}

/** Consecutive entries from `firstIndex` to `endIndex` (exclusive), starting at `offset`. */
interface Run {
  readonly segment: Segment
  readonly offset: number
  readonly firstIndex: number
  endIndex: number
}

export class LogSurvey {
  readonly findings: Finding[] = []
  /** null if the log starts at index 1. */
  beginning: Beginning | null = null
  clusterId: string | null
  group: number | null
  /** The newest entry; 0 for none. */
  lastIndex = 0
  /** The highest commit index recorded in a seal. */
  commitIndex = 0
  /** The last formerly durable entry that was lost to corruption; 0/0 if none. */
  repairTarget: EntryId = NO_ENTRY

  readonly #options: SurveyOptions
  readonly #segments: (Segment & { readonly file: DiskFile })[] = []
  #runs: Run[] = []
  #terms = new TermRuns()
  #isAppending = false
  #isAfterCorruption = false
  /** End of the readable part of the last segment in effect. */
  #end = { sequence: 0, offset: 0 }
  /** Entries up to this index cannot be superseded within the current segment. */
  #committedIndex = 0

  private constructor(options: SurveyOptions) {
    this.#options = options
    this.clusterId = options.clusterId
    this.group = options.group
  }

  /** Reads the whole log once. */
  static async run(options: SurveyOptions): Promise<LogSurvey> {
    const survey = new LogSurvey(options)
    try {
      await survey.#open()
      await survey.#walk()
    } catch (error) {
      await survey.close()
      throw error
    }
    return survey
  }

  /** The oldest entry in effect; 0 for none. */
  get firstIndex(): number {
    return this.#runs[0]?.firstIndex ?? 0
  }

  get entryCount(): number {
    return this.#runs.reduce((sum, run) => sum + run.endIndex - run.firstIndex, 0)
  }

  get lastTerm(): number {
    return this.#terms.lastTerm
  }

  /** The position from which a `LogFollower` can continue. */
  get position(): LogPosition {
    const terms = new TermRuns(this.#terms.base, this.#terms.runs)
    return { ...this.#end, terms, lastIndex: this.lastIndex }
  }

  get segmentCount(): number {
    return this.#segments.length
  }

  /** The term of an entry in effect, or of the one before the first; null for all others. */
  termAt(index: number): number | null {
    const isHere = this.#runs.some((run) => run.firstIndex <= index && index < run.endIndex)
    const isKnown = isHere || (index > 0 && index === this.#terms.base.index)
    return isKnown ? this.#terms.termAt(index) : null
  }

  /** Reads every entry in effect, in index order. */
  async read(onEntry: (entry: LogEntry) => void): Promise<void> {
    const reader = new RecordReader(this.clusterId ?? '')
    for (const { segment, offset, firstIndex, endIndex } of this.#runs) {
      let next = firstIndex
      await scanSegment(segment.file, offset, reader, {
        onEntry(entry) {
          if (next === endIndex || entry.index !== next) return false
          next++
          onEntry(entry)
          return true
        },
        onSeal() {},
      })
      if (next < endIndex) throw new Error(`${segment.path}: changed while it was read`)
    }
  }

  async close(): Promise<void> {
    for (const { file } of this.#segments) await file.close()
  }

  // ---------------------------------------------------------------- the walk

  /** Opens all segments first, so that they stay readable if a running server compacts its log. */
  async #open(): Promise<void> {
    const { disk, directory } = this.#options
    for (const name of await disk.list(directory)) {
      const sequence = segmentSequence(name)
      if (sequence === null) continue
      const path = `${directory}/${name}`
      const file = await disk.open(path, { create: false }).catch((error) => {
        if (error.code !== 'ENOENT') throw error
      })
      if (!file) continue
      const { header, end: start } = await readSegmentHeader(file, path).catch(async (error) => {
        await file.close()
        throw error
      })
      this.#segments.push({ sequence, path, file, header, start })
    }
  }

  async #walk(): Promise<void> {
    let repairTarget = NO_ENTRY
    let next = Math.max(0, this.#nextAfter(-1))
    for (const [at, segment] of this.#segments.entries()) {
      if (segment.header) repairTarget = furthest(repairTarget, segment.header.repairTarget)
      const knownCount = this.findings.length
      const isSuperseded = at < next
      const report = await (isSuperseded
        ? this.#readSuperseded(segment)
        : this.#walkSegment(segment, at))
      if (!isSuperseded) next = Math.max(at + 1, this.#nextAfter(at))
      this.#options.onSegment?.(report, this.findings.slice(knownCount))
    }
    if (!isUpToDate({ term: this.lastTerm, index: this.lastIndex }, repairTarget))
      this.repairTarget = repairTarget
  }

  /** The next segment that continues the entries now in effect; -1 if there is none. */
  #nextAfter(at: number): number {
    return this.#segments.findIndex(
      ({ header }, after) => after > at && header && this.#isFollowedBy(header),
    )
  }

  /** Reads a segment that a later segment supersedes entirely. */
  async #readSuperseded({ path, file, header, start }: Segment): Promise<SegmentReport> {
    const bytes = await file.size()
    const report = emptyReport(path, bytes)
    const reader = new RecordReader(header?.clusterId ?? '')
    const end = await scanSegment(file, header ? start : 0, reader, {
      onEntry: ({ index }) => {
        count(report, index)
        return true
      },
      onSeal: () => report.sealCount++,
    })
    if (!(await isPreallocatedFrom(file, end))) {
      const what = `invalid ${header ? 'record' : 'header'}; ${REPLACED}`
      this.findings.push({ kind: 'note', path, offset: header ? end : 0, what })
    }
    return report
  }

  async #walkSegment(segment: Segment, at: number): Promise<SegmentReport> {
    const { path, file, header, start } = segment
    const bytes = await file.size()
    const report = emptyReport(path, bytes)
    if (!header) {
      const what = `the segment header is corrupt${this.#remedy(at)}`
      this.#reportUnreadable({ path, offset: 0, index: this.lastIndex + 1, what })
      return report
    }
    if (!this.#belongs(path, header)) return report
    this.#begin(path, header)

    const reader = new RecordReader(header.clusterId)
    const scan = { rejection: null as string | null, isAllRight: true }
    /** Reports corruption that does not stop the scan, at most once per segment. */
    const reportOnce = (offset: number, index: number, what: string | null) => {
      if (what !== null && scan.isAllRight) {
        scan.isAllRight = false
        this.findings.push({ kind: 'damage', path, offset, index, what })
      }
    }
    const visitor: SegmentVisitor = {
      onEntry: (entry, offset) => {
        scan.rejection = this.#rejectionOf(entry)
        if (scan.rejection !== null) return false
        this.#add(entry, segment, offset)
        count(report, entry.index)
        reportOnce(offset, entry.index, this.#options.checkEntry?.(entry) ?? null)
        return true
      },
      onSeal: (seal) => {
        report.sealCount++
        reportOnce(seal.offset, seal.index, this.#seal(seal))
      },
    }
    let end = await scanSegment(file, start, reader, visitor)
    if (!(await isPreallocatedFrom(file, end))) {
      const lastSeal = await findLastSeal(file, end, reader)
      // A running server may have written there meanwhile. Once a seal is visible, everything
      // before it is complete.
      if (scan.rejection === null) end = await scanSegment(file, end, reader, visitor)
      const isAllRead = lastSeal ? end >= lastSeal.end : await isPreallocatedFrom(file, end)
      if (scan.rejection !== null || !isAllRead) {
        await this.#classifyTail(at, end, lastSeal?.seal ?? null, scan.rejection)
      }
    }
    this.#end = { sequence: segment.sequence, offset: end }
    return report
  }

  #belongs(path: string, { clusterId, group }: SegmentHeader): boolean {
    this.clusterId ??= clusterId
    this.group ??= group
    if (clusterId === this.clusterId && group === this.group) return true
    const what = `it belongs to cluster ${clusterId}, group ${group}, not to cluster ${this.clusterId}, group ${this.group}`
    this.#reportUnreadable({ path, offset: 0, what })
    return false
  }

  /** Enters a segment, which supersedes all entries from its first index on. */
  #begin(path: string, header: SegmentHeader): void {
    const base = { term: header.termBefore, index: header.firstIndex - 1 }
    if (this.#isFollowedBy(header)) this.#truncateFrom(header.firstIndex)
    else if (this.#isAfterCorruption && base.index > this.lastIndex && base.term >= this.lastTerm) {
      this.#terms.add(base)
    } else this.#restartAfter(path, base)
    this.#isAppending = false
    this.#isAfterCorruption = false
    this.lastIndex = base.index
    this.#committedIndex = Math.min(this.commitIndex, this.lastIndex)
  }

  #restartAfter(path: string, base: EntryId): void {
    const before = { term: this.lastTerm, index: this.lastIndex }
    this.beginning = base.index === 0 ? null : { path, base, before }
    this.#terms = new TermRuns(base)
    this.#runs = []
  }

  /** Whether this segment continues the entries now in effect. */
  #isFollowedBy({ clusterId, firstIndex, termBefore }: SegmentHeader): boolean {
    if (this.clusterId !== null && clusterId !== this.clusterId) return false
    const before = firstIndex - 1
    if (before > this.lastIndex || before < this.#terms.base.index) return false
    return this.#terms.termAt(before) === termBefore
  }

  #rejectionOf({ index, term }: EntryId): string | null {
    const id = `${term}/${index}`
    if (index > this.lastIndex + 1)
      return `entry ${id} follows entry ${this.lastIndex}, leaving a gap`
    if (index <= this.#terms.base.index) {
      return `entry ${id} is in a log that starts after entry ${this.#terms.base.index}`
    }
    if (index <= this.#committedIndex) {
      return `entry ${id} follows a seal with commit index ${this.#committedIndex}`
    }
    const termBefore = this.#terms.termAt(index - 1)
    return term < termBefore ? `entry ${id} follows an entry of term ${termBefore}` : null
  }

  /** @returns a problem with the seal; null if there is none. */
  #seal({ index, term, commitIndex }: Seal): string | null {
    if (index > this.lastIndex || this.#terms.termAt(index) !== term) {
      return 'the seal refers to an entry that does not precede it'
    }
    this.#committedIndex = Math.max(this.#committedIndex, Math.min(commitIndex, index))
    this.commitIndex = Math.max(this.commitIndex, this.#committedIndex)
    return null
  }

  #add(entry: LogEntry, segment: Segment, offset: number): void {
    const { index } = entry
    if (index <= this.lastIndex) this.#truncateFrom(index)
    const run = this.#runs.at(-1)
    if (this.#isAppending && run) run.endIndex = index + 1
    else this.#runs.push({ segment, offset, firstIndex: index, endIndex: index + 1 })
    this.#isAppending = true
    this.#terms.add(entry)
    this.lastIndex = index
  }

  #truncateFrom(index: number): void {
    this.#isAppending = false
    while ((this.#runs.at(-1)?.firstIndex ?? 0) >= index) this.#runs.pop()
    const last = this.#runs.at(-1)
    if (last) last.endIndex = Math.min(last.endIndex, index)
    this.#terms.truncateFrom(index)
    this.lastIndex = Math.min(this.lastIndex, index - 1)
  }

  /**
   * Classifies a segment's unreadable tail as a torn write, corruption, or superseded data.
   * @param lastSeal A seal found after `end`.
   */
  async #classifyTail(
    at: number,
    end: number,
    lastSeal: Seal | null,
    rejection: string | null,
  ): Promise<void> {
    const { path = '', file } = this.#segments[at] ?? {}
    const isLast = at + 1 === this.#segments.length
    const position = { path, offset: end, index: this.lastIndex + 1 }
    const isReplaced = this.#nextAfter(at) !== -1
    const remedy = this.#remedy(at, lastSeal?.index)
    if (rejection !== null) {
      this.#reportUnreadable({ ...position, what: rejection + remedy })
    } else if (isReplaced && lastSeal) {
      const what = `invalid record in a range that a later seal marks as durable; ${REPLACED}`
      this.findings.push({ kind: 'note', ...position, what })
    } else if (lastSeal) {
      const what = 'invalid record in a range that a later seal marks as durable'
      this.#reportUnreadable({ ...position, what: what + remedy })
    } else if (isReplaced || isLast) {
      const bytes = ((await file?.size()) ?? end) - end
      const what = `the ${bytes} bytes from here on are not a complete record and are not sealed: a torn write from a crash or from copying a running server; the next start discards them`
      this.findings.push({ kind: 'note', ...position, what })
    } else {
      const what = 'invalid record, and no later segment continues from it'
      this.#reportUnreadable({ ...position, what: what + remedy })
    }
  }

  /**
   * Describes how a segment's lost entries can be recovered.
   * @param reach The highest index known to be lost.
   */
  #remedy(at: number, reach = Infinity): string {
    const { coveredIndex = null } = this.#options
    if (coveredIndex === null) return ''
    const later = this.#segments.slice(at + 1)
    const isPassed = later.some(({ header }) => header && header.firstIndex <= coveredIndex + 1)
    return isPassed || (later.length === 0 && reach <= coveredIndex)
      ? '; the keystore file covers the lost entries'
      : '; the lost entries must be replicated from another server'
  }

  /** Reports corruption that makes the rest of a segment unreadable. */
  #reportUnreadable(finding: Omit<Finding, 'kind'>): void {
    this.#isAfterCorruption = true
    this.findings.push({ kind: 'damage', ...finding })
  }
}

const REPLACED = 'a later segment supersedes it'

function emptyReport(path: string, bytes: number): Mutable<SegmentReport> {
  return { path, bytes, entryCount: 0, sealCount: 0, lowestIndex: 0, highestIndex: 0 }
}

function count(report: Mutable<SegmentReport>, index: number): void {
  report.lowestIndex = report.entryCount === 0 ? index : Math.min(report.lowestIndex, index)
  report.highestIndex = Math.max(report.highestIndex, index)
  report.entryCount++
}

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] }
