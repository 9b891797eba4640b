/** A member serves its clients while it replays its log, however long a chunk of the log takes. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { LogStore } from '../../../../src/server/log/log-store.ts'
import { RecordWriter } from '../../../../src/server/log/record.ts'
import { restore } from '../../../../src/server/snapshots/restore.ts'
import { ManualTimers, settle } from '../../../support/io/manual-timers.ts'
import { emptyDisk, type MemoryDisk } from '../../../support/io/memory-disk.ts'
import { offlineIo } from '../../../support/io/offline-io.ts'

const GROUP = { clusterId: 'cluster-1', group: 0 }
const ENTRY_COUNT = 200
const ENTRY_MS = 10
/** The entries fill four chunks. */
const VALUE = 'v'.repeat(20_000)

/** Each batch commits the previous batch. */
async function diskWithLog(batchSize = 1) {
  const disk = await emptyDisk('data/groups/0')
  const directory = 'data/groups/0/log'
  const { log } = await LogStore.open({ ...GROUP, disk, directory, timers: new ManualTimers() })
  const writer = new RecordWriter(GROUP.clusterId)
  const entryAt = (index: number) => {
    const command = Buffer.from(`set k${index} 0 0 ${VALUE.length}\r\n${VALUE}\r\n`)
    return writer.createEntry({ term: 1, index }, index, { kind: 'command', command })
  }
  for (let first = 1; first <= ENTRY_COUNT; first += batchSize) {
    log.commitIndex = first - 1
    log.append(Array.from({ length: batchSize }, (_, at) => entryAt(first + at)))
    await settle()
  }
  await log.close()
  return disk
}

/** Restores with entries that are slow to apply, and with turns that last an event loop's iteration. */
async function restoreSlowly(disk: MemoryDisk) {
  const io = offlineIo(disk)
  let nowMs = 0
  let turnMs = 0
  let longestStepMs = 0
  let isInTurn = false
  let overlaps = 0
  const yieldToClients = async () => {
    if (isInTurn) overlaps++
    isInTurn = true
    longestStepMs = Math.max(longestStepMs, nowMs - turnMs)
    turnMs = nowMs
    await settle()
    isInTurn = false
  }
  const apply = StateMachine.prototype.apply
  const spy = vi.spyOn(StateMachine.prototype, 'apply').mockImplementation(function (
    this: StateMachine,
    ...args
  ) {
    if (isInTurn) overlaps++
    nowMs += ENTRY_MS
    return apply.apply(this, args)
  })
  onTestFinished(() => spy.mockRestore())

  const { machine } = await restore({
    ...GROUP,
    io: { ...io, clock: { ...io.clock, monotonicMs: () => nowMs } },
    logger: { info: () => {}, warn: () => {}, error: () => {} },
    directory: 'data',
    yieldToClients,
  })
  await yieldToClients()
  return { appliedIndex: machine.appliedIndex, longestStepMs, overlaps }
}

test.each([1, 100])('clients get turns within a chunk with batches of %i', async (batchSize) => {
  const { appliedIndex, longestStepMs } = await restoreSlowly(await diskWithLog(batchSize))

  expect(appliedIndex).toBe(ENTRY_COUNT - batchSize)
  expect(longestStepMs).toBeGreaterThan(0)
  expect(longestStepMs).toBeLessThanOrEqual(100)
})

test('a chunk that is read ahead does not interrupt the turn of the clients', async () => {
  expect((await restoreSlowly(await diskWithLog())).overlaps).toBe(0)
})

test('a read that fails during a turn fails the restore, and not the process', async () => {
  const disk = await diskWithLog()
  const open = disk.open.bind(disk)
  vi.spyOn(disk, 'open').mockImplementation(async (...args) => {
    const file = await open(...args)
    const read = file.read.bind(file)
    file.read = async (offset, ...rest) => {
      if (offset > 500_000) throw Object.assign(new Error('EIO: i/o error'), { code: 'EIO' })
      return read(offset, ...rest)
    }
    return file
  })
  const onUnhandled = vi.fn()
  process.on('unhandledRejection', onUnhandled)
  onTestFinished(() => void process.off('unhandledRejection', onUnhandled))

  await expect(restoreSlowly(disk)).rejects.toThrow("the disk can't read it")
  expect(onUnhandled).not.toHaveBeenCalled()
})
