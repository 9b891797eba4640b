/** A member serves its clients while it replays its log, however long a chunk of the log takes. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { LogStore } from '../../../../src/server/log/log-store.ts'
import { RecordWriter } from '../../../../src/server/log/record.ts'
import { restore } from '../../../../src/server/snapshots/restore.ts'
import { ManualTimers, settle } from '../../../support/io/manual-timers.ts'
import { emptyDisk } from '../../../support/io/memory-disk.ts'
import { offlineIo } from '../../../support/io/offline-io.ts'

const GROUP = { clusterId: 'cluster-1', group: 0 }
const ENTRY_COUNT = 200
const ENTRY_MS = 10

async function diskWithLog() {
  const disk = await emptyDisk('data/groups/0')
  const directory = 'data/groups/0/log'
  const { log } = await LogStore.open({ ...GROUP, disk, directory, timers: new ManualTimers() })
  const writer = new RecordWriter(GROUP.clusterId)
  for (let index = 1; index <= ENTRY_COUNT; index++) {
    const command = Buffer.from(`set k${index} 0 0 1\r\nv\r\n`)
    log.commitIndex = index - 1
    log.append([writer.createEntry({ term: 1, index }, index, { kind: 'command', command })])
    await settle()
  }
  await log.close()
  return disk
}

test('clients get a turn within a chunk whose entries are slow to apply', async () => {
  const io = offlineIo(await diskWithLog())
  let nowMs = 0
  let turnMs = 0
  let longestMs = 0
  const yieldToClients = async () => {
    longestMs = Math.max(longestMs, nowMs - turnMs)
    turnMs = nowMs
  }
  const apply = StateMachine.prototype.apply
  const spy = vi.spyOn(StateMachine.prototype, 'apply').mockImplementation(function (
    this: StateMachine,
    ...args
  ) {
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

  expect(machine.appliedIndex).toBe(ENTRY_COUNT - 1)
  expect(longestMs).toBeGreaterThan(0)
  expect(longestMs).toBeLessThanOrEqual(100)
})
