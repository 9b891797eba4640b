/**
 * A log segment: a checksummed header line, followed by records and seals.
 *
 *     log 2 <cluster id> <group> <first index> <term before> <repair term> <repair index> <crc32>\n
 *
 * Segments are append-only (apart from overwriting preallocated space), so entries are replaced by
 * later writes: a segment supersedes all earlier entries from its first index on, and a record from
 * its own index on. No record has an index below its segment's first index.
 *
 * `term before` is the term of the entry before the first. The repair target is the last entry that
 * the log held before corruption truncated it (see LogStore), or `0 0`.
 *
 * Segments are small, because deleting a large file can stall the syncs of the log.
 */

import type { DiskFile } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import { checkedLine, readCheckedLine } from '../../protocol/checked-line.ts'
import type { EntryId } from '../raft/types.ts'
import {
  BODY_BYTES_MAX,
  type LogEntry,
  type RecordRead,
  type RecordReader,
  type Seal,
} from './record.ts'

export interface ReadableFile extends Pick<DiskFile, 'read' | 'size'> {
  /** Provides a faster handle for one `scanSegment`. Its reads may reuse their memory. */
  forScan?<T>(scan: (file: ReadableFile) => Promise<T>): Promise<T>
  /** Called after each record of a scan, which waits if the result is a promise. */
  readonly afterRecord?: (() => Promise<void> | undefined) | undefined
}

const FORMAT = 2
const HEADER_BYTES_MAX = 200
const SCAN_CHUNK_BYTES = MIB

export interface SegmentHeader {
  readonly clusterId: string
  readonly group: number
  readonly firstIndex: number
  /** The term of the entry before the first. */
  readonly termBefore: number
  /** The last formerly durable entry that was lost to corruption; 0/0 if none. */
  readonly repairTarget: EntryId
}

export function segmentName(sequence: number): string {
  return `${String(sequence).padStart(12, '0')}.log`
}

/** @returns the sequence number in a segment's name; null for other files. */
export function segmentSequence(name: string): number | null {
  const match = /^(\d{12})\.log$/.exec(name)
  return match ? Number(match[1]) : null
}

export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const { clusterId, group, firstIndex, termBefore, repairTarget } = header
  const fields = [
    FORMAT,
    clusterId,
    group,
    firstIndex,
    termBefore,
    repairTarget.term,
    repairTarget.index,
  ]
  return Buffer.from(checkedLine(`log ${fields.join(' ')}`))
}

/**
 * @returns the header (null if corrupt) and the offset of the first record.
 * @throws Error if the segment has an unsupported format.
 */
export async function readSegmentHeader(
  file: ReadableFile,
  path: string,
): Promise<{ header: SegmentHeader | null; end: number }> {
  const bytes = await file.read(0, HEADER_BYTES_MAX)
  const end = bytes.indexOf('\n') + 1
  const text = readCheckedLine(bytes.toString('latin1', 0, end))
  const [word, format, clusterId = '', ...rest] = text?.split(' ') ?? []
  if (word !== 'log') return { header: null, end }
  if (Number(format) !== FORMAT) {
    throw new Error(`${path} has format ${format}, but this version reads only format ${FORMAT}`)
  }
  const [group = 0, firstIndex = 0, termBefore = 0, term = 0, index = 0] = rest.map(Number)
  return {
    header: { clusterId, group, firstIndex, termBefore, repairTarget: { term, index } },
    end,
  }
}

export interface SegmentVisitor {
  /** @returns false if the entry cannot follow its predecessors; this counts as corruption. */
  onEntry(entry: LogEntry, offset: number): boolean
  onSeal(seal: Seal): void
}

/**
 * Scans the records of a segment from `offset` on. Each chunk is read while the records of the
 * previous chunk are visited.
 * @returns the end offset of the last valid record.
 */
export async function scanSegment(
  file: ReadableFile,
  offset: number,
  reader: RecordReader,
  visitor: SegmentVisitor,
): Promise<number> {
  if (file.forScan) return file.forScan((opened) => scanSegment(opened, offset, reader, visitor))
  let position = offset
  let wanted = SCAN_CHUNK_BYTES
  let reading: Promise<Buffer> | null = file.read(position, wanted)
  try {
    while (reading) {
      const bytes: Buffer = await reading
      const chunkStart = position
      const { records, end, next } = parseChunk(bytes, reader)
      reading = null
      if (next.kind === 'short' && bytes.length >= wanted) {
        wanted = Math.max(SCAN_CHUNK_BYTES, next.length + HEADER_BYTES_MAX)
        reading = file.read(chunkStart + end, wanted)
        reading.catch(() => {}) // a failure during a pause is thrown by the next iteration
      }
      for (const record of records) {
        if (record.kind === 'seal') {
          if (record.seal.offset !== position) return position
          visitor.onSeal(record.seal)
        } else if (!visitor.onEntry(record.entry, position)) return position
        position = chunkStart + record.end
        const pause = file.afterRecord?.()
        if (pause) await pause
      }
    }
    return position
  } finally {
    await reading?.catch(() => {}) // the scan has ended before these bytes
  }
}

type ValidRecord = Extract<RecordRead, { readonly end: number }>

interface ParsedChunk {
  readonly records: readonly ValidRecord[]
  /** Where the records end, and what follows them. */
  readonly end: number
  readonly next: Exclude<RecordRead, ValidRecord>
}

function parseChunk(bytes: Buffer, reader: RecordReader): ParsedChunk {
  const records: ValidRecord[] = []
  for (let end = 0; ;) {
    const next = reader.read(bytes, end)
    if (next.kind === 'bad' || next.kind === 'short') return { records, end, next }
    records.push(next)
    end = next.end
  }
}

/** Finds the first record when the header line, possibly including its newline, is corrupt. */
export async function findFirst(file: ReadableFile, reader: RecordReader): Promise<number> {
  const bytes = await file.read(0, 2 * HEADER_BYTES_MAX + BODY_BYTES_MAX)
  for (let at = 0; at < Math.min(bytes.length, HEADER_BYTES_MAX); at++) {
    const read = reader.read(bytes, at)
    if (read.kind === 'entry' || (read.kind === 'seal' && read.seal.offset === at)) return at
  }
  return 0
}

/** Finds the last seal at or after `offset`, and where it ends; null if there is none. */
export async function findLastSeal(
  file: ReadableFile,
  offset: number,
  reader: RecordReader,
): Promise<{ seal: Seal; end: number } | null> {
  const size = await file.size()
  let found: { seal: Seal; end: number } | null = null
  for (let position = offset; position < size;) {
    const bytes = await file.read(position, SCAN_CHUNK_BYTES)
    for (let at = bytes.indexOf('seal '); at !== -1; at = bytes.indexOf('seal ', at + 1)) {
      const lineStart = position + at
      const read = reader.read(await file.read(lineStart, HEADER_BYTES_MAX), 0)
      if (read.kind !== 'seal' || read.seal.offset !== lineStart) continue
      found = { seal: read.seal, end: lineStart + read.end }
    }
    // Chunks overlap, so that a seal on a boundary is complete in one of them.
    position += Math.max(1, bytes.length - HEADER_BYTES_MAX)
    if (bytes.length < SCAN_CHUNK_BYTES) break
  }
  return found
}
