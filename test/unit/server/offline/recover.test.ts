/** Recovery without a quorum, on a disk that may fail at any moment. */

import { expect, test } from 'vitest'
import type { Logger } from '../../../../src/io/logger.ts'
import { OLDEST_PEER_PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { INDEX_GAP } from '../../../../src/protocol/index-gap.ts'
import { verify } from '../../../../src/server/inspect/verify.ts'
import { markRemoved } from '../../../../src/server/log/directory-marks.ts'
import { groupDirectory } from '../../../../src/server/log/group-directory.ts'
import { loadIdentity, saveIdentity } from '../../../../src/server/log/identity.ts'
import { LogStore } from '../../../../src/server/log/log-store.ts'
import { RecordWriter } from '../../../../src/server/log/record.ts'
import { VoteFile } from '../../../../src/server/log/vote-file.ts'
import { recover } from '../../../../src/server/offline/recover.ts'
import type { Config, Payload } from '../../../../src/server/raft/types.ts'
import { restore } from '../../../../src/server/snapshots/restore.ts'
import { emptyDisk, type MemoryDisk } from '../../../support/io/memory-disk.ts'
import { offlineIo } from '../../../support/io/offline-io.ts'

const DATA = 'data'
/** The first entry after a recovery of four, with a clock that was never set. */
const NEXT = 5 + INDEX_GAP
const QUIET: Logger = { info: () => {}, warn: () => {}, error: () => {} }

const MEMBER = { cip: 'a', cport: 7001, sip: 'a', sport: 6001 }
const CONFIG: Config = {
  members: ['a', 'b', 'c'].map((id) => ({ ...MEMBER, id, voter: true })),
  floor: 3,
}
const SET: Payload = { kind: 'command', command: Buffer.from('set k 0 0 1\r\nv\r\n') }
const PAYLOADS: readonly Payload[] = [
  { kind: 'config', config: CONFIG },
  { kind: 'noop' },
  SET,
  SET,
]

async function openLog(disk: MemoryDisk, clusterId: string) {
  const { timers } = offlineIo(disk)
  const directory = `${groupDirectory(DATA, 0, clusterId)}/log`
  return LogStore.open({ disk, timers, directory, clusterId, group: 0 })
}

/** The data of server a, whose log has four entries. */
async function survivor(): Promise<MemoryDisk> {
  const disk = await emptyDisk(DATA)
  await VoteFile.create(disk, DATA, 'a')
  await saveIdentity(disk, DATA, { serverId: 'a', clusterId: 'old' })
  const { log } = await openLog(disk, 'old')
  const writer = new RecordWriter('old')
  log.append(
    PAYLOADS.map((payload, at) => writer.createEntry({ index: at + 1, term: 2 }, 1_000, payload)),
  )
  await log.close()
  return disk
}

async function clusterOf(disk: MemoryDisk): Promise<string | null> {
  return (await loadIdentity(disk, DATA, offlineIo(disk).random)).clusterId
}

function startRecovered(disk: MemoryDisk) {
  const io = offlineIo(disk)
  return restore({ io, logger: QUIET, directory: DATA, group: 0, clusterId: 'old.1-a' })
}

async function expectRecovered(disk: MemoryDisk): Promise<void> {
  expect(await clusterOf(disk)).toBe('old.1-a')
  const restored = await startRecovered(disk)
  expect(restored.machine.get('k')).toMatchObject({ value: Buffer.from('v'), casUnique: 4 })
  expect(restored.summary).toMatchObject({
    base: { term: 2, index: 4 + INDEX_GAP },
    lastIndex: NEXT,
  })
  const [entry] = await restored.store.read(NEXT, NEXT, 1)
  expect(entry).toMatchObject({
    index: NEXT,
    term: 3,
    config: { members: [{ id: 'a', voter: true }], floor: 2 },
  })
  await restored.store.close()
}

test('without force, nothing changes and the current state is reported', async () => {
  const disk = await survivor()
  const { mutationCount } = disk
  expect(await recover(offlineIo(disk), QUIET, DATA, false)).toMatchObject({
    serverId: 'a',
    clusterId: 'old',
    newClusterId: 'old.1-a',
    lastTerm: 2,
    lastIndex: 4,
  })
  expect(disk.mutationCount).toBe(mutationCount)
  expect(await clusterOf(disk)).toBe('old')
})

test('with force, the log continues in the next epoch with only this server', async () => {
  const disk = await survivor()
  await recover(offlineIo(disk), QUIET, DATA, true)
  await expectRecovered(disk)
})

test('a power loss leaves the recovery unstarted or complete, and it can be repeated', async () => {
  for (let at = 1; ; at++) {
    const disk = await survivor()
    disk.haltAt = disk.mutationCount + at
    const isDone = await Promise.race([
      recover(offlineIo(disk), QUIET, DATA, true).then(() => true),
      disk.halted.then(() => false),
    ])
    if (isDone) return expect(at).toBeGreaterThan(10)
    const next = disk.crash({ contents: 'lose', names: 'lose' })
    if ((await clusterOf(next)) === 'old') await recover(offlineIo(next), QUIET, DATA, true)
    await expectRecovered(next)
  }
})

test('the result is intact, even if the vote file was corrupt', async () => {
  for (const isDamaged of [false, true]) {
    const disk = await survivor()
    if (isDamaged) for (const offset of [0, 4096]) disk.flipBit(`${DATA}/vote`, offset)
    await recover(offlineIo(disk), QUIET, DATA, true)
    const lines: unknown[] = []
    expect(await verify(disk, DATA, (line) => lines.push(line))).toMatchObject({
      corruptionCount: 0,
    })
  }
})

test('a server that has left its cluster is recovered only if its outdated data is accepted', async () => {
  const disk = await survivor()
  await markRemoved(disk, DATA)
  const { mutationCount } = disk
  await expect(recover(offlineIo(disk), QUIET, DATA, true)).rejects.toThrow(
    `raftcached recover --data ${DATA} --accept-outdated --force`,
  )
  expect(disk.mutationCount).toBe(mutationCount)
  await recover(offlineIo(disk), QUIET, DATA, true, true)
  await expectRecovered(disk)
})

test('CAS uniques of lost writes that a client has read are not reused', async () => {
  const disk = await survivor()
  // What the others have, and the survivor has not, up to the end of a long day.
  const lostUniques = [5, 6, 100_000_000]
  await recover(offlineIo(disk), QUIET, DATA, true)
  const { machine, store } = await startRecovered(disk)
  const writer = new RecordWriter('old.1-a')
  const apply = (text: string) => {
    const payload = { kind: 'command', command: Buffer.from(text) } as const
    const index = machine.appliedIndex + 1
    return machine.apply(writer.createEntry({ index, term: 3 }, 6_000, payload)).line
  }
  for (const unique of lostUniques) {
    expect(apply('set k 0 0 5\r\nother\r\n')).toBe('STORED')
    expect(apply(`cas k 0 0 4 ${unique}\r\nmine\r\n`)).toBe('EXISTS')
  }
  await store.close()
})

test('limits and modes keep their last values, even if this server is no longer a member', async () => {
  const disk = await survivor()
  const { log } = await openLog(disk, 'old')
  const members = CONFIG.members.filter(({ id }) => id !== 'a')
  const config = { ...CONFIG, members, itemSizeMax: 4_096 }
  const writer = new RecordWriter('old')
  log.append([writer.createEntry({ index: 5, term: 2 }, 1_000, { kind: 'config', config })])
  await log.close()
  await recover(offlineIo(disk), QUIET, DATA, true)
  const { raftLog, store } = await startRecovered(disk)
  const alone = { members: [{ ...MEMBER, id: 'a', voter: true }], floor: 2, itemSizeMax: 4_096 }
  expect(raftLog.configs.at(-1)?.config).toEqual({ ...alone, protocol: OLDEST_PEER_PROTOCOL })
  await store.close()
})

test('a missing vote file is re-created', async () => {
  const disk = await survivor()
  await disk.remove(`${DATA}/vote`)
  await recover(offlineIo(disk), QUIET, DATA, true)
  const { file, hardState } = await VoteFile.open(disk, DATA, 'a')
  expect(hardState).toEqual({ term: 3, vote: '' })
  await file.close()
})

test('a directory without member data is refused', async () => {
  const disk = await emptyDisk(DATA)
  await expect(recover(offlineIo(disk), QUIET, DATA, true)).rejects.toThrow("is no server's data")
  await saveIdentity(disk, DATA, { serverId: 'a', clusterId: null })
  await expect(recover(offlineIo(disk), QUIET, DATA, true)).rejects.toThrow(
    'has joined no cluster yet',
  )
})
