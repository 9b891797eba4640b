/** The log's reserve file and its start on a full disk, and the watch over its files. */

import { expect, test } from 'vitest'
import type { Io } from '../../../../src/io/io.ts'
import { FileWatch } from '../../../../src/server/log/file-watch.ts'
import { LogStore } from '../../../../src/server/log/log-store.ts'
import { RecordWriter } from '../../../../src/server/log/record.ts'
import { ManualTimers, settle } from '../../../support/io/manual-timers.ts'
import { MemoryDisk } from '../../../support/io/memory-disk.ts'

const writer = new RecordWriter('c')
const entry = (index: number, term = 1) =>
  writer.createEntry({ term, index }, 1e12, {
    kind: 'command',
    command: Buffer.from('delete k\r\n'),
  })

function open(disk: MemoryDisk, options = {}) {
  const timers = new ManualTimers()
  return LogStore.open({ disk, timers, directory: 'log', clusterId: 'c', group: 0, ...options })
}

test('a start does not return to the last segment once the next one has its name', async () => {
  const disk = new MemoryDisk()
  const { log } = await open(disk)
  log.append([entry(1), entry(2)])
  await log.close()
  disk.fail('syncDirectory', 2, 'ENOSPC')
  await expect(open(disk)).rejects.toMatchObject({ code: 'ENOSPC' })
  expect((await open(disk)).summary.lastIndex).toBe(2)
})

test('a batch that finds no space is dropped if a snapshot replaces the log', async () => {
  const disk = new MemoryDisk()
  const reserve = { fileBytes: 8_192, isDiskFull: false, moveFileTo: async () => false }
  const { log } = await open(disk, { reserve })
  const reports: unknown[] = []
  log.onStable = (id) => reports.push(id)
  log.onFailure = (error) => reports.push(error)
  disk.fail('write', 1, 'ENOSPC')
  log.append([entry(1), entry(2)])
  await log.reset({ term: 2, index: 50 })
  await settle()
  log.append([entry(51, 2)])
  await settle()
  expect(reports).toEqual([{ term: 2, index: 51 }])
})

test.each([
  ['7.200', null],
  ['8.100', 'vote has been replaced by another file'],
])('an open file is known by its inode, whatever its creation time: %s', async (file, loss) => {
  const io = { disk: { fileId: async () => ({ file, device: '1' }) } } as unknown as Io
  const files = () => [{ path: 'vote', id: { file: '7.100', device: '1' } }]
  const watch = new FileWatch({ onBack: () => true, io, files, onLost: () => {} })
  await watch.check()
  expect(watch.loss).toBe(loss)
})
