/** Restoring a backup into a data directory is atomic. */
import { describe, expect, test } from 'vitest'
import type { Io } from '../../../../src/io/io.ts'
import { shardOfKey } from '../../../../src/protocol/cluster/shard-map.ts'
import { OLDEST_PEER_PROTOCOL } from '../../../../src/protocol/cluster/versions.ts'
import { clockIndex } from '../../../../src/protocol/index-gap.ts'
import { verify } from '../../../../src/server/inspect/verify.ts'
import type { KeystoreItem } from '../../../../src/server/keystore/item-store.ts'
import { readKeystore, writeKeystore } from '../../../../src/server/keystore/keystore-file.ts'
import { StateMachine } from '../../../../src/server/keystore/state-machine.ts'
import { logTimeAt, readClock, readingOf } from '../../../../src/server/log/clock-file.ts'
import { loadIdentity } from '../../../../src/server/log/identity.ts'
import { restoreBackup } from '../../../../src/server/offline/restore-backup.ts'
import { readShardFile } from '../../../../src/server/shards/topology/shard-file.ts'
import { restore } from '../../../../src/server/snapshots/restore.ts'
import { emptyDisk, MemoryDisk } from '../../../support/io/memory-disk.ts'
import { offlineIo } from '../../../support/io/offline-io.ts'
import { seededRandom } from '../../../support/random.ts'
import { ITEMS, makeData } from '../../../support/server/inspect/data.ts'

const FILE = 'backups/monday'
const DATA = 'new'
const NOW_MS = Date.UTC(2026, 5, 1)
/** The first entry behind those of the backup. */
const NEXT = clockIndex(NOW_MS) + 1
const FLUSH_MS = 1_800_000_000_000
const ADDRESS = { cip: 'h', cport: 7001, sip: 'h', sport: 6001 }
const SERVERS = [{ directory: DATA, address: ADDRESS }]
const QUIET = { info: () => {}, warn: () => {}, error: () => {} }

function ioOf(disk: MemoryDisk): Io {
  const random = seededRandom(disk.mutationCount)
  const hex = (byteCount: number) =>
    Array.from({ length: 2 * byteCount }, () => Math.floor(random() * 16).toString(16)).join('')
  return { ...offlineIo(disk, NOW_MS), random: { float: random, hex } }
}

/** A disk with a backup as of entry 2/4. */
async function withBackup(): Promise<MemoryDisk> {
  const made = new MemoryDisk()
  await makeData(made, 'old', { keystore: { index: 4, term: 2, flushAtMs: FLUSH_MS } })
  const disk = await emptyDisk('backups')
  disk.put(FILE, made.bytes('old/groups/0/keystore'))
  return disk
}

async function contentsOf(disk: MemoryDisk, path: string) {
  const items: [string, KeystoreItem][] = []
  const header = await readKeystore(disk, path, (key, item) => items.push([key, item]))
  return { flushAtMs: header?.flushAtMs, items }
}

async function expectRestored(disk: MemoryDisk): Promise<void> {
  const findings: unknown[] = []
  const verdict = await verify(disk, DATA, (line) => 'kind' in line && findings.push(line))
  expect(findings).toEqual([])
  expect(verdict).toEqual({ corruptionCount: 0, lastIndex: NEXT, commitIndex: NEXT })
  const contents = await contentsOf(disk, `${DATA}/groups/0/keystore`)
  // A flush that was pending is not: who restores wants the items.
  expect(contents).toEqual({ flushAtMs: 0, items: ITEMS })
  const { random } = ioOf(disk)
  const { serverId, clusterId } = await loadIdentity(disk, DATA, random)
  expect(clusterId).not.toBe('c1')
  const restored = await restore({
    io: ioOf(disk),
    logger: QUIET,
    directory: DATA,
    group: 0,
    clusterId: clusterId ?? '',
  })
  expect(restored.summary).toMatchObject({
    base: { term: 2, index: NEXT - 1 },
    lastIndex: NEXT,
  })
  expect(restored.raftLog.configs.at(-1)?.config).toEqual({
    members: [{ ...ADDRESS, id: serverId, voter: true }],
    floor: 2,
    protocol: OLDEST_PEER_PROTOCOL,
    backup: { good: { atMs: expect.any(Number), everyMs: 0 } },
  })
  expect(restored.machine.get('greeting')).toMatchObject({ casUnique: 3 })
  // Its time has come meanwhile.
  expect(restored.machine.get('soon')).toBeUndefined()
  await restored.store.close()
}

test('a backup starts a new cluster with one server', async () => {
  const disk = await withBackup()
  const restored = await restoreBackup(ioOf(disk), FILE, SERVERS)
  expect(restored).toMatchObject({ from: 'c1', index: 4, servers: [{ itemCount: 2 }] })
  expect(await disk.list(DATA)).toEqual(['clock', 'identity', 'vote'])
  await expectRestored(disk)
})

test('a power loss leaves the restore unstarted, marked unfinished, or complete', async () => {
  const found = { unfinished: 0, done: 0 }
  for (let at = 1; ; at++) {
    const disk = await withBackup()
    disk.haltAt = disk.mutationCount + at
    const isThrough = await Promise.race([
      restoreBackup(ioOf(disk), FILE, SERVERS).then(() => true),
      disk.halted.then(() => false),
    ])
    if (isThrough) break
    for (const policy of [
      { contents: 'lose', names: 'lose' },
      { contents: 'keep', names: 'keep' },
    ] as const) {
      const next = disk.crash(policy)
      next.put(FILE, disk.bytes(FILE))
      const isDone = (await next.readFile(`${DATA}/identity`)) !== null
      if (isDone) found.done++
      else {
        found.unfinished++
        const isBegun = (await next.list(DATA)).some(
          (name) => name === 'restoring' || name === 'groups',
        )
        // No server takes it for its own.
        if (isBegun)
          await expect(loadIdentity(next, DATA, ioOf(next).random)).rejects.toThrow(
            'raftcached restore',
          )
        await restoreBackup(ioOf(next), FILE, SERVERS)
      }
      await expectRestored(next)
      expect(await next.list(DATA)).toEqual(['clock', 'identity', 'vote'])
    }
  }
  expect(found.unfinished).toBeGreaterThan(20)
  expect(found.done).toBeGreaterThan(0)
})

describe('restoring a backup into several shards', () => {
  const SHARDS = [0, 1].map((at) => {
    return { directory: `${DATA}${at}`, address: { ...ADDRESS, cport: 7001 + at } }
  })
  const CAS = 77

  /** One that knows nothing of shards, with many items. */
  async function withManyItems(): Promise<MemoryDisk> {
    const disk = await emptyDisk('backups')
    const { items } = new StateMachine()
    const rest = { flags: 0, marks: 0, isFetched: false, accessedS: 0, expiresAtMs: 0 }
    for (const key of KEYS) items.set(key, { ...rest, casUnique: CAS, value: Buffer.from(key) })
    const header = { clusterId: 'c1', group: 0, index: 4, term: 2 } as const
    const config = { members: [], floor: 2, protocol: 3, itemSizeMax: 2_000 }
    const times = { timeMs: 1_000, flushAtMs: 0 }
    await writeKeystore(disk, 'backups', { ...header, ...times, config }, items.view())
    await disk.rename('backups/keystore', FILE)
    return disk
  }
  const KEYS = Array.from({ length: 50 }, (_, at) => `key${at}`)

  async function expectShards(disk: MemoryDisk): Promise<void> {
    const found: string[] = []
    const groups: string[] = []
    for (const [index, { directory, address }] of SHARDS.entries()) {
      const io = ioOf(disk)
      const { serverId, clusterId } = await loadIdentity(disk, directory, io.random)
      const options = { io, logger: QUIET, directory, group: 0, clusterId: clusterId ?? '' }
      const { machine, raftLog, store } = await restore(options)
      const position = { index, count: 2 }
      expect(raftLog.configs.at(-1)?.config).toEqual({
        members: [{ ...address, id: serverId, voter: true }],
        floor: 2,
        protocol: OLDEST_PEER_PROTOCOL,
        itemSizeMax: 2_000,
        shard: position,
        backup: index === 0 ? { good: { atMs: expect.any(Number), everyMs: 0 } } : undefined,
      })
      expect(await readShardFile(io, directory, clusterId ?? '')).toEqual({ position, views: [] })
      const keys = KEYS.filter((key) => machine.get(key)?.casUnique === CAS)
      expect(keys.filter((key) => shardOfKey(key, 2) !== index)).toEqual([])
      found.push(...keys)
      groups.push(clusterId ?? '')
      await store.close()
    }
    expect(found.sort()).toEqual([...KEYS].sort())
    expect(groups[1]).toBe(`${groups[0]}-1`)
  }

  test('gives each shard its part of the keys', async () => {
    const disk = await withManyItems()
    const { servers } = await restoreBackup(ioOf(disk), FILE, SHARDS)
    const counts = servers.map(({ itemCount }) => itemCount)
    expect(counts.reduce((sum, count) => sum + count)).toBe(KEYS.length)
    await expectShards(disk)
  })

  test('leaves nothing that a server would use after a power loss, until all shards are complete', async () => {
    let unfinished = 0
    for (let at = 1; ; at += 3) {
      const disk = await withManyItems()
      disk.haltAt = disk.mutationCount + at
      const isThrough = await Promise.race([
        restoreBackup(ioOf(disk), FILE, SHARDS).then(() => true),
        disk.halted.then(() => false),
      ])
      if (isThrough) break
      const next = disk.crash({ contents: 'keep', names: 'keep' })
      if ((await next.readFile(`${DATA}0/identity`)) !== null) continue
      unfinished++
      await restoreBackup(ioOf(next), FILE, SHARDS)
      await expectShards(next)
    }
    expect(unfinished).toBeGreaterThan(10)
  })

  test('changes nothing if any directory is in use', async () => {
    const disk = await withManyItems()
    await disk.makeDirectory(`${DATA}1`)
    disk.put(`${DATA}1/notes`, Buffer.from('x'))
    await expect(restoreBackup(ioOf(disk), FILE, SHARDS)).rejects.toThrow('new1 is not empty')
    expect(await disk.list(`${DATA}0`)).toEqual([])
  })
})

test('a freshly mounted volume counts as an empty directory', async () => {
  const disk = await withBackup()
  await disk.makeDirectory(DATA)
  for (const name of ['.Trash-1000', 'aquota.user', 'lost+found']) {
    disk.put(`${DATA}/${name}`, Buffer.alloc(0))
  }
  await restoreBackup(ioOf(disk), FILE, SERVERS)
  await expectRestored(disk)
})

test('existing data is never overwritten', async () => {
  const disk = await withBackup()
  await restoreBackup(ioOf(disk), FILE, SERVERS)
  await disk.makeDirectory('other')
  disk.put('other/notes', Buffer.from('x'))
  const before = disk.mutationCount
  await expect(
    restoreBackup(ioOf(disk), FILE, [{ directory: 'other', address: ADDRESS }]),
  ).rejects.toThrow('not empty')
  await expect(restoreBackup(ioOf(disk), FILE, SERVERS)).rejects.toThrow('new is not empty')
  expect(disk.mutationCount).toBe(before)
})

test('data of a concurrent restore that finished first is not overwritten', async () => {
  const disk = await withBackup()
  const open = disk.open.bind(disk)
  let first = ''
  disk.open = async (path, options) => {
    disk.open = open
    const { servers } = await restoreBackup(ioOf(disk), FILE, SERVERS)
    first = servers[0]?.serverId ?? ''
    return open(path, options)
  }
  await expect(restoreBackup(ioOf(disk), FILE, SERVERS)).rejects.toThrow('new is not empty')
  expect(await loadIdentity(disk, DATA, ioOf(disk).random)).toMatchObject({ serverId: first })
  await expectRestored(disk)
  // It is nobody's by now.
  expect(await disk.lock(`${DATA}/lock`)).not.toBeNull()
})

test('a corrupt or missing backup is refused with file and offset, and nothing is created', async () => {
  const disk = await withBackup()
  const whole = disk.bytes(FILE)
  const refused = () =>
    expect(restoreBackup(ioOf(disk), FILE, SERVERS)).rejects.toThrow(/^backups\/monday: .*byte \d+/)
  for (let offset = 0; offset < whole.length; offset++) {
    disk.flipBit(FILE, offset)
    await refused()
    disk.flipBit(FILE, offset)
  }
  disk.put(FILE, whole.subarray(0, -3))
  await refused()
  expect(await disk.list(DATA)).toEqual([])
  await expect(restoreBackup(ioOf(disk), 'backups/x', SERVERS)).rejects.toThrow(
    'backups/x: there is no such file',
  )
})

test('remaining TTLs are preserved, even if log time differed from the wall clock', async () => {
  const HOUR_MS = 3_600_000
  const io = ioOf(new MemoryDisk())
  const { disk } = io
  await disk.makeDirectory('backups')
  const nowMs = io.clock.wallMs()
  // Half an hour ago, by clocks that were right; log time was two hours ahead of them.
  const wallMs = nowMs - HOUR_MS / 2
  const timeMs = wallMs + 2 * HOUR_MS
  const { items } = new StateMachine()
  const rest = { flags: 0, casUnique: 1, marks: 0, value: Buffer.from('x') }
  for (const [key, hours] of Object.entries({ soon: 0.25, later: 0.75 })) {
    const expiresAtMs = timeMs + hours * HOUR_MS
    items.set(key, { ...rest, expiresAtMs, isFetched: false, accessedS: 0 })
  }
  const header = { clusterId: 'c1', group: 0, index: 4, term: 2, flushAtMs: 0 } as const
  const config = { members: [], floor: 2, protocol: 6 }
  await writeKeystore(disk, 'backups', { ...header, timeMs, wallMs, config }, items.view())
  const { clusterId, timeMs: asOfMs } = await restoreBackup(io, 'backups/keystore', SERVERS)
  expect(asOfMs).toBe(wallMs)
  const restored = await restore({ io, logger: QUIET, directory: DATA, group: 0, clusterId })
  expect(restored.machine.get('soon')).toBeUndefined()
  expect(restored.machine.get('later')).toBeDefined()
  const logTimeMs = logTimeAt(await readClock(disk, DATA), readingOf(io))
  expect(logTimeMs - nowMs).toBe(2 * HOUR_MS)
  await restored.store.close()
})

test('the restored backup is the last good backup, without the old schedule and failure', async () => {
  const disk = await withBackup()
  const io = ioOf(disk)
  const timeMs = NOW_MS - 60_000
  const header = { clusterId: 'c1', group: 0, index: 4, term: 2, flushAtMs: 0 } as const
  const backup = { good: { atMs: 1, everyMs: 1_000 }, failed: { atMs: 2, why: 'full' } }
  const config = { members: [], floor: 2, protocol: 11, backup }
  await writeKeystore(
    disk,
    'backups',
    { ...header, timeMs, config },
    new StateMachine().items.view(),
  )
  const { clusterId } = await restoreBackup(io, 'backups/keystore', SERVERS)
  const { raftLog, store } = await restore({
    io,
    logger: QUIET,
    directory: DATA,
    group: 0,
    clusterId,
  })
  expect(raftLog.configs.at(-1)?.config.backup).toEqual({ good: { atMs: timeMs, everyMs: 0 } })
  await store.close()
})
