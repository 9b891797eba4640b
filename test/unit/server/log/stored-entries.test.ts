import { expect, test, vi } from 'vitest'
import { MIB } from '../../../../src/protocol/bytes.ts'
import { RecordWriter } from '../../../../src/server/log/record.ts'
import type { Segment } from '../../../../src/server/log/scan.ts'
import { StoredEntries } from '../../../../src/server/log/stored-entries.ts'

// Each read waits for a turn of a busy leader's event loop, in which clients may write megabytes.
test.each([
  [6, MIB, 3, 1],
  [600, 10_000, 417, 1],
  [6_000, 100, 6_000, 3], // too many to parse in one turn
])('of %i entries of %i bytes, %i take %i reads', async (count, size, entryCount, readCount) => {
  const [writer, stored] = [new RecordWriter('cluster'), new StoredEntries('cluster')]
  const file = Buffer.alloc(8 * MIB)
  const read = vi.fn(async (offset, length) => file.subarray(offset, offset + length))
  const segment = { file: { read } } as unknown as Segment
  const command = Buffer.from(`set k 0 0 ${size}\r\n${'x'.repeat(size)}\r\n`)
  for (let index = 1, offset = 0; index <= count; index++) {
    const entry = writer.createEntry({ index, term: 1 }, 0, { kind: 'command', command })
    writer.closeEntry(entry)
    stored.add(entry, segment, offset)
    offset += entry.record.copy(file, offset)
  }
  const { length } = await stored.read(1, count, 4 * MIB)
  expect([length, read.mock.calls.length]).toEqual([entryCount, readCount])
})
