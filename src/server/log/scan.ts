/**
 * Read-only scan of the log at startup. Finds the terms, configurations and positions of the
 * entries that the keystore file does not cover, and any corruption.
 *
 * The scan starts at the last segment that begins at or before the first uncovered entry. No
 * segment has records below its first index, so earlier segments are irrelevant. Each later header
 * gives the term of the entry before its first. If the scan found the same term there, then by
 * Raft's Log Matching property all earlier entries are those the log held when that segment was
 * created. Anything else before it is a torn write, superseded, or corruption already handled.
 *
 * Invalid bytes at the end of the last segment are a torn write, unless a seal follows them or the
 * keystore file is ahead of the log. In those cases they are corruption.
 *
 * Corruption ends the scan. The remainder is searched only for the furthest entry the log had
 * reached (the repair target), because entries up to it may have been acknowledged.
 */
import { furthest, isUpToDate, NO_ENTRY, TermRuns } from '../raft/term-runs.ts'
import type { Config, EntryId } from '../raft/types.ts'
import { isPreallocatedFrom } from './preallocation.ts'
import type { LogEntry, RecordReader } from './record.ts'
import {
  findFirst,
  findLastSeal,
  type ReadableFile,
  type SegmentHeader,
  scanSegment,
} from './segment.ts'

export interface Segment {
  /** The offset after the last entry; absent if none has been read or written. */
  end?: number
  /** The file's size when it was found or made of the reserve file, which may far exceed `end`. */
  readonly fileBytes?: number
  readonly sequence: number
  readonly path: string
  readonly file: ReadableFile
  /** null if the header line is corrupt. */
  readonly header: SegmentHeader | null
  /** Offset of the first record. */
  readonly start: number
}

export interface LogCorruption {
  readonly path: string
  readonly offset: number
  /** The first unreadable entry. */
  readonly index: number
}

export interface ScannedLog {
  readonly terms: TermRuns
  readonly configs: readonly { readonly index: number; readonly config: Config }[]
  readonly lastIndex: number
  readonly lastTimeMs: number
  /** The highest commit index recorded in a seal. */
  readonly commitIndex: number
  /** The lowest index written after the last seal; null if none. */
  readonly unsealedFirst: number | null
  /** The last formerly durable entry that was lost to corruption; 0/0 if none. */
  readonly repairTarget: EntryId
  readonly corruption: LogCorruption | null
  /** Where the valid records of the last segment end; null if the log is corrupt. */
  readonly endOffset: number | null
}

export interface ScanVisitor {
  /** Called for each valid entry. A later call with the same or a lower index supersedes it. */
  onEntry(entry: LogEntry, segment: Segment, offset: number): void
  /** Entries up to `commitIndex` can no longer be superseded. */
  onCommitted(commitIndex: number): void
}

/** @param hadIndex Known to have been durable: a log that ends earlier is corrupt, not torn. */
export async function scanLog(
  segments: readonly Segment[],
  coveredIndex: number,
  hadIndex: number,
  reader: RecordReader,
  visitor: ScanVisitor,
): Promise<ScannedLog> {
  let repairTarget = NO_ENTRY
  for (const { header } of segments)
    if (header) repairTarget = furthest(repairTarget, header.repairTarget)
  const from = segments.findLastIndex(
    ({ header }) => header && header.firstIndex <= coveredIndex + 1,
  )
  const walk = new Walk(segments[from]?.header ?? null)
  let corruption: LogCorruption | null = null
  let endOffset: number | null = null
  const isTorn = async ({ file }: Segment, end: number) =>
    walk.lastIndex >= hadIndex && !(await findLastSeal(file, end, reader))
  if (from === -1) {
    const path = segments[0]?.path ?? ''
    corruption = { path, offset: 0, index: coveredIndex + 1 }
    repairTarget = furthest(repairTarget, await reachOf(segments, 0, 0, reader))
  }
  for (let at = from, next = from; at !== -1 && at < segments.length; at = next) {
    const segment = segments[at]
    if (!segment?.header) break
    walk.begin(segment.header)
    const end = await scanSegment(segment.file, segment.start, reader, {
      onEntry: (entry, offset) => {
        if (!walk.add(entry)) return false
        visitor.onEntry(entry, segment, offset)
        return true
      },
      onSeal: (seal) => {
        walk.seal(seal.index, seal.commitIndex)
        visitor.onCommitted(walk.commitIndex)
      },
    })
    // If a later segment continues from a scanned entry, skip everything in between.
    next = segments.findIndex(
      ({ header }, after) => after > at && header && walk.isFollowedBy(header),
    )
    if (next !== -1) continue
    const isIntact = await isPreallocatedFrom(segment.file, end)
    const isLast = at + 1 === segments.length
    if (isLast && (isIntact || (await isTorn(segment, end)))) {
      endOffset = end
      break
    }
    const [bad, offset] = isIntact ? [segments[at + 1] ?? segment, 0] : [segment, end]
    corruption = { path: bad.path, offset, index: walk.lastIndex + 1 }
    repairTarget = furthest(
      repairTarget,
      await reachOf(segments, segments.indexOf(bad), offset, reader),
    )
    break
  }
  const { terms, configs, lastIndex, lastTimeMs, unsealedFirst } = walk
  const commitIndex = Math.min(walk.commitIndex, lastIndex)
  const last = { term: lastIndex === 0 ? 0 : terms.termAt(lastIndex), index: lastIndex }
  if (isUpToDate(last, repairTarget)) repairTarget = NO_ENTRY
  return {
    terms,
    configs,
    lastIndex,
    lastTimeMs,
    commitIndex,
    unsealedFirst,
    repairTarget,
    corruption,
    endOffset,
  }
}

/** The furthest entry mentioned by any header, record or seal from this position on. */
async function reachOf(
  segments: readonly Segment[],
  first: number,
  offset: number,
  reader: RecordReader,
): Promise<EntryId> {
  let reach = NO_ENTRY
  const reached = (id: EntryId) => {
    reach = furthest(reach, { term: id.term, index: id.index })
  }
  for (const [at, { file, header, start }] of segments.entries()) {
    if (at < first) continue
    const isAll = at > first || offset === 0
    if (header && isAll) reached({ term: header.termBefore, index: header.firstIndex - 1 })
    const from = header ? Math.max(isAll ? 0 : offset, start) : await findFirst(file, reader)
    const last = await findLastSeal(file, from, reader)
    if (last) reached(last.seal)
    // Records after the last seal may also be durable and acknowledged.
    await scanSegment(file, last?.end ?? from, reader, {
      onEntry: (entry) => {
        reached(entry)
        return true
      },
      onSeal: reached,
    })
  }
  return reach
}

/** The state of a scan in progress. */
class Walk {
  readonly terms: TermRuns
  configs: { index: number; config: Config }[] = []
  lastIndex: number
  lastTimeMs = 0
  commitIndex = 0
  unsealedFirst: number | null = null
  /** The terms before the current segment superseded committed entries; null unless it did. */
  #superseded: TermRuns | null = null

  constructor(first: SegmentHeader | null) {
    const index = (first?.firstIndex ?? 1) - 1
    this.terms = new TermRuns({ term: first?.termBefore ?? 0, index })
    this.lastIndex = index
  }

  /** Whether a segment with this header continues the log scanned so far. */
  isFollowedBy({ firstIndex, termBefore }: SegmentHeader): boolean {
    const before = firstIndex - 1
    if (before > this.lastIndex || before < this.terms.base.index) return false
    return this.terms.termAt(before) === termBefore
  }

  /** A new segment supersedes all entries from its first index on, even if it has no records. */
  begin(header: SegmentHeader): void {
    const { base, runs } = this.terms
    this.#superseded = header.firstIndex <= this.commitIndex ? new TermRuns(base, runs) : null
    this.#truncateFrom(header.firstIndex)
    this.unsealedFirst = null
  }

  /** @returns false if the entry leaves a gap, lowers the term, or replaces a committed entry. */
  add(entry: LogEntry): boolean {
    if (entry.index > this.lastIndex + 1) return false
    // A start rewrites the entries before a damaged seal, which a good copy of that segment has.
    const isRewritten =
      this.#superseded?.termAt(entry.index) === entry.term && entry.index > this.lastIndex
    if (entry.index <= this.commitIndex && !isRewritten) return false
    if (entry.index <= this.terms.base.index) return false
    if (entry.index <= this.lastIndex) this.#truncateFrom(entry.index)
    if (entry.term < this.terms.lastTerm) return false
    this.terms.add(entry)
    if (entry.config) this.configs.push({ index: entry.index, config: entry.config })
    this.lastIndex = entry.index
    this.lastTimeMs = entry.timeMs
    this.unsealedFirst = Math.min(this.unsealedFirst ?? entry.index, entry.index)
    return true
  }

  seal(index: number, commitIndex: number): void {
    this.unsealedFirst = null
    this.commitIndex = Math.max(this.commitIndex, Math.min(commitIndex, index))
  }

  #truncateFrom(index: number): void {
    this.terms.truncateFrom(index)
    while ((this.configs.at(-1)?.index ?? 0) >= index) this.configs.pop()
    this.lastIndex = Math.min(this.lastIndex, index - 1)
  }
}
