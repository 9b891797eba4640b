/** A start reads the log ahead into reused buffers, which must not overwrite unapplied entries. */
import { expect, test } from 'vitest'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { RecordReader, RecordWriter } from '../../../../src/server/log/record.ts'
import { scanSegment } from '../../../../src/server/log/segment.ts'
import { Replay } from '../../../../src/server/snapshots/replay.ts'

const ENTRY_COUNT = 120
/** One value is longer than a chunk of the scan. */
const valueAt = (index: number): string => `${index},`.repeat(index === 50 ? 500_000 : 30_000)

test.each([0, 1, 25])('the commit index lags by %i entries', async (lag) => {
  const writer = new RecordWriter('cluster')
  const indexes = Array.from({ length: ENTRY_COUNT }, (_, at) => at + 1)
  const log = Buffer.concat(
    indexes.map((index) => {
      const value = valueAt(index)
      const command = Buffer.from(`set key${index} 0 0 ${value.length}\r\n${value}\r\n`)
      return writer.createEntry({ term: 1, index }, 0, { kind: 'command', command }).record
    }),
  )
  const machine = new StateMachine()
  const replay = new Replay(machine)
  const buffers: ArrayBufferLike[] = []
  const read = async (offset: number, length: number): Promise<Buffer> => {
    const into = replay.nextBuffer(length)
    buffers.push(into.buffer)
    return into.subarray(0, log.copy(into, 0, offset))
  }
  const file = { read, size: async () => log.length }
  const end = await scanSegment(file, 0, new RecordReader('cluster'), {
    onEntry: (entry) => {
      replay.add(entry)
      replay.applyTo(entry.index - lag)
      return true
    },
    onSeal: () => {},
  })
  replay.applyTo(ENTRY_COUNT)
  expect(end).toBe(log.length)
  expect(indexes.filter((at) => `${machine.get(`key${at}`)?.value}` !== valueAt(at))).toEqual([])
  expect(new Set(buffers).size).toBeLessThan(0.6 * buffers.length)
})
