/** Finds every record of a log that passes its checksum, also behind damage. It changes nothing. */
import type { Disk } from '../../io/io.ts'
import { LF, NO_BYTES } from '../../protocol/bytes.ts'
import { furthest, NO_ENTRY } from '../raft/term-runs.ts'
import type { EntryId } from '../raft/types.ts'
import { type LogEntry, RecordReader } from './record.ts'
import { readSegmentHeader, segmentSequence } from './segment.ts'

export interface IntactLog {
  /** In order, without those that were superseded. There may be gaps. */
  readonly entries: readonly LogEntry[]
  /** The bytes outside the records, each with the index of the entry before them. */
  readonly damage: readonly { readonly afterIndex: number; readonly bytes: Buffer }[]
  /** The furthest entry that a record, a seal or a header names. */
  readonly last: EntryId
}

export async function findIntactEntries(
  disk: Disk,
  directory: string,
  clusterId: string,
): Promise<IntactLog> {
  const reader = new RecordReader(clusterId)
  const entries: LogEntry[] = []
  const damage: IntactLog['damage'][number][] = []
  const noteDamage = (bytes: Buffer): void => {
    if (bytes.length > 0) damage.push({ afterIndex: entries.at(-1)?.index ?? 0, bytes })
  }
  let last = NO_ENTRY
  const names = (await disk.list(directory)).filter((name) => segmentSequence(name) !== null)
  for (const path of names.sort().map((name) => `${directory}/${name}`)) {
    const bytes = (await disk.readFile(path)) ?? NO_BYTES
    const file = {
      size: async () => bytes.length,
      read: async (at: number, length: number) => bytes.subarray(at, at + length),
    }
    const { header, end } = await readSegmentHeader(file, path)
    if (header) last = furthest(last, { term: header.termBefore, index: header.firstIndex - 1 })
    let intactEnd = header ? end : 0
    for (let at = intactEnd; at < bytes.length;) {
      const read = bytes[at] === LF ? null : reader.read(bytes, at)
      if (read?.kind !== 'entry' && !(read?.kind === 'seal' && read.seal.offset === at)) {
        at++
        continue
      }
      noteDamage(bytes.subarray(intactEnd, at))
      at = intactEnd = read.end
      const { term, index } = read.kind === 'seal' ? read.seal : read.entry
      last = furthest(last, { term, index })
      if (read.kind === 'seal') continue
      while ((entries.at(-1)?.index ?? 0) >= index) entries.pop()
      entries.push(read.entry)
    }
    noteDamage(bytes.subarray(intactEnd))
  }
  return { entries, damage, last }
}
