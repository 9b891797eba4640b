/** Which files `raftcached backup --to` deletes, and when `--every` runs. */
import { expect, test } from 'vitest'
import type { ClusterAccess } from '../../../../src/admin/cluster.ts'
import { recordBackup } from '../../../../src/admin/record-backup.ts'
import type { KeystoreHeader } from '../../../../src/server/keystore/keystore-file.ts'
import { BackupDirectory } from '../../../../src/transfer/backup/directory.ts'
import { oldestFirst, ownBackups } from '../../../../src/transfer/backup/retention.ts'
import { runSchedule } from '../../../../src/transfer/backup/schedule.ts'
import { backupFile } from '../../../support/bin/backup-file.ts'
import { member, status } from '../../../support/bin/sightings.ts'
import { FakeCluster, watch } from '../../../support/client/fake-cluster.ts'
import { testDirectory } from '../../../support/directories.ts'
import { emptyDisk } from '../../../support/io/memory-disk.ts'
import { io as realIo } from '../../../support/processes.ts'

const FILE = backupFile([['k', 'v']])
const nameAt = (time: string, id = 'c1'): string => `raftcached-${id}-${time}Z.keystore`
const [OLDEST, OLDER] = [nameAt('2020-01-01T000000'), nameAt('2021-01-01T000000')]
/** The fake clock's time. */
const NOW = nameAt('2023-11-14T221320')

async function play(files: Readonly<Record<string, Buffer>>, sent = FILE) {
  const fake = new FakeCluster()
  const source = { sent }
  const disk = await emptyDisk('to')
  for (const [name, bytes] of Object.entries(files)) disk.put(`to/${name}`, bytes)
  const statusReply = `${JSON.stringify(status({ members: [member(1)] }))}\r\nend\r\n`
  fake.node(5002, () => statusReply)
  const server = fake.node(7001, (request) => {
    if (request === 'status') return statusReply
    if (request === 'get-servers') return '10.0.0.1:7001\r\nend\r\n'
    if (request !== 'backup') return 'ERROR\r\n'
    return `BACKUP ${source.sent.length}\r\n${source.sent.toString('latin1')}\r\nEND\r\n`
  })
  const io = { ...fake.io, disk }
  const asked = [{ host: '10.0.0.9', port: 5002 }]
  const cluster: ClusterAccess = { io, servers: io, whom: 'load balancer', asked }
  const directory = await fake.run(BackupDirectory.open(cluster, 'to'))
  const names = async () => (await disk.list('to')).filter((name) => !name.startsWith('.'))
  const add = (keep: number) => fake.run(directory.add(keep))
  return { fake, source, disk, server, cluster, directory, names, add }
}

test('only the oldest own backups and own unfinished files are deleted', async () => {
  const foreign = {
    'notes.txt': FILE,
    [`${OLDEST}.gz`]: FILE,
    [`${OLDEST}.mine.tmp`]: FILE,
    [`keep-${OLDEST}`]: FILE,
    [nameAt('2019-01-01T000000')]: Buffer.from('not a backup'),
    [nameAt('2019-01-02T000000')]: backupFile([], { clusterId: 'c2' }),
    [nameAt('2019-01-03T000000', 'c2')]: backupFile([], { clusterId: 'c2' }),
    [`${nameAt('2019-01-04T000000', 'c2')}.tmp`]: FILE,
  }
  const unfinished = ['', '.joined', '.shard-1.0'].map((part) => [`${OLDER}${part}.tmp`, FILE])
  const own = { [OLDEST]: FILE, [OLDER]: FILE, ...Object.fromEntries(unfinished) }
  const { add, names, directory } = await play({ ...foreign, ...own })
  expect(await directory.newestMs()).toBe(Date.UTC(2021, 0, 1))
  expect(await add(2)).toMatchObject({ path: `to/${NOW}`, deleted: [`to/${OLDEST}`] })
  expect(await names()).toEqual([...Object.keys(foreign), OLDER, NOW].sort())
})

test('nothing is deleted if the new backup is corrupt or does not fit', async () => {
  const corrupt = await play({ [OLDEST]: FILE }, FILE.subarray(0, -1))
  await expect(corrupt.add(1)).rejects.toThrow('corrupt')
  expect(await corrupt.names()).toEqual([OLDEST])
  const full = await play({ [OLDEST]: FILE })
  full.disk.fail('datasync', 1, 'ENOSPC')
  await expect(full.add(1)).rejects.toThrow("can't be written (ENOSPC)")
  expect(await full.names()).toEqual([OLDEST])
  await full.add(1)
  expect(await full.names()).toEqual([NOW])
})

test('the new backup stays if the clock went back, and replaces none of the same second', async () => {
  const { add, names } = await play({ [nameAt('2030-01-01T000000')]: FILE })
  await add(1)
  await add(2)
  expect(await names()).toEqual([NOW, nameAt('2023-11-14T221321')])
})

const YEAR_MS = 365 * 86_400_000

test.each([
  ['was ahead', [1, 1, 0, 0, 0], [1, 2, 3, 4, 5]],
  ['is behind', [0, 0, -1, -1, -1], [1, 2, 3, 4, 5]],
  ['was wrong and the log stood still', [1, 0, -1, 2, -2], [1, 1, 1, 1, 1]],
  ['is right and the log was rolled back', [0, 0, 0, 0, 0], [10, 20, 30, 15, 40]],
])('the most recent backups are kept if the clock %s', async (_, years, indexes) => {
  const { fake, source, add, names } = await play({})
  const startMs = fake.wallMs
  const paths: string[] = []
  for (const [at, year] of years.entries()) {
    fake.wallMs = startMs + year * YEAR_MS + at * 60_000
    source.sent = backupFile([], { index: indexes[at] as number })
    paths.push((await add(3)).path)
    expect((await names()).map((name) => `to/${name}`)).toEqual(paths.slice(-3).sort())
  }
})

test('the backups of an earlier release are ordered by their log positions', async () => {
  const ahead = nameAt('2030-01-01T000000')
  const { add, names, directory } = await play({
    [ahead]: backupFile([], { index: 1 }),
    [OLDER]: backupFile([], { index: 2 }),
    [OLDEST]: backupFile([], { index: 3 }),
  })
  expect(await directory.newestMs()).toBe(Date.UTC(2020, 0, 1))
  await add(2)
  expect(await names()).toEqual([OLDEST, NOW])
})

test('a recovered cluster continues the rotation, unless its predecessor still runs', () => {
  const stored = (name: string, clusterId: string, index: number) => {
    return { name, header: { clusterId, index, timeMs: 0, config: {} } as KeystoreHeader }
  }
  const ownOf = (clusterId: string, listed: readonly string[]): string[] =>
    ownBackups(oldestFirst(all, listed), clusterId).map(({ name }) => name)
  const all = [stored('a', 'c1.1-s', 3), stored('b', 'c1', 9), stored('c', 'c1.1-t', 4)]
  expect(ownOf('c1.1-s', [])).toEqual(['b', 'a'])
  expect(ownOf('c1.1-s', ['a', 'b'])).toEqual(['a'])
  expect(ownOf('c1', [])).toEqual(['b'])
  expect(ownOf('c2', [])).toEqual([])
})

test('the locks of two clusters in one directory are independent', async () => {
  const directory = testDirectory()
  const locks = []
  for (const id of ['c1', 'c2', 'c1']) {
    locks.push(await realIo.disk.lock(`${directory}/.raftcached-${id}.lock`))
  }
  for (const lock of locks) await lock?.release()
  expect(locks.map((lock) => lock !== null)).toEqual([true, true, false])
})

test('a schedule does not wait for a backup that is dated in the future', async () => {
  const fake = new FakeCluster()
  let count = 0
  void runSchedule(fake.io, {
    everyMs: 60_000,
    newestMs: async () => fake.wallMs + YEAR_MS,
    backUp: async () => ++count > 0,
    onWait: () => {},
  })
  await fake.settle()
  expect(count).toBe(1)
})

test('a second backup leaves the files of a running one alone', async () => {
  const { fake, directory, names, disk } = await play({ [`${OLDEST}.tmp`]: FILE })
  await disk.lock('to/.raftcached-c1.lock')
  const added = watch(directory.add(1))
  await fake.advance(10_000)
  expect(String(added.error)).toContain('another backup of this cluster is being written to to')
  expect(await names()).toEqual([`${OLDEST}.tmp`])
})

test('a leader that refuses to record a backup is asked once, and is no failure', async () => {
  const { fake, cluster, server } = await play({})
  await fake.run(recordBackup(cluster, fake.nowMs, { everyMs: 0, failure: '' }))
  expect(server.calls).toEqual(['record-backup', 'get-servers'])
})

test('a schedule resumes after a restart, and retries with a growing delay', async () => {
  const fake = new FakeCluster()
  const results = [true, false, false, false, false, true, false, true]
  const waitsS: number[] = []
  void runSchedule(fake.io, {
    everyMs: 60_000,
    newestMs: async () => fake.wallMs - 45_000,
    backUp: async () => results.shift() ?? new Promise(() => {}),
    onWait: (waitMs) => waitsS.push(waitMs / 1_000),
  })
  await fake.advance(600_000)
  expect(waitsS).toEqual([15, 60, 10, 20, 40, 60, 60, 10, 60])
})
