/** Which servers `raftcached backup` queries and which data it accepts, against mock servers. */
import { describe, expect, test } from 'vitest'
import { withLogin } from '../../../../src/client/login.ts'
import type { ShardPosition } from '../../../../src/protocol/cluster/shard-state.ts'
import type { ClusterStatus } from '../../../../src/protocol/cluster/status.ts'
import { readKeystoreHeader } from '../../../../src/server/keystore/keystore-file.ts'
import { type SavedBackup, takeBackup } from '../../../../src/transfer/backup/take.ts'
import { backupFile } from '../../../support/bin/backup-file.ts'
import { member, status } from '../../../support/bin/sightings.ts'
import { FakeCluster, type FakeNode, watch } from '../../../support/client/fake-cluster.ts'
import { emptyDisk } from '../../../support/io/memory-disk.ts'

const LB = { host: '10.0.0.9', port: 5002 }
const PATH = 'backups/monday'

/** A server's keystore file, without items. */
function fileOf(clusterId: string, shard?: ShardPosition): Buffer {
  const config = { members: [], floor: 2, protocol: 3, ...(shard ? { shard } : {}) }
  return backupFile([], { clusterId, config })
}

function reply(file: Buffer): string {
  return `BACKUP ${file.length}\r\n${file.toString('latin1')}\r\nEND\r\n`
}

/** A load balancer that says this, and who takes a backup by it. */
async function play(said: ClusterStatus, later = said) {
  const cluster = new FakeCluster()
  const disk = await emptyDisk('backups')
  const answers = [said]
  cluster.node(LB.port, () => `${JSON.stringify(answers.shift() ?? later)}\r\nend\r\n`)
  const io = { ...cluster.io, disk }
  const servers = withLogin(io, null)
  const start = (purpose?: 'export'): Promise<SavedBackup> =>
    takeBackup({ io, servers, whom: 'load balancer', asked: [LB] }, PATH, purpose && { purpose })
  const take = (purpose?: 'export'): Promise<SavedBackup> => cluster.run(start(purpose))
  const server = (at: number, file: Buffer): FakeNode => cluster.node(7000 + at, () => reply(file))
  return { cluster, disk, start, take, server }
}

test('an export tells the server its purpose', async () => {
  const { server, take } = await play(status({ members: [member(1)] }))
  const only = server(1, fileOf('c1'))
  await take('export')
  expect(only.requests).toEqual(['backup export'])
})

describe('a silent server', () => {
  /** Server 2 is asked first, and sends only `part`. The others reply as the test decides. */
  async function playSilent(part: string | null, isFrozen: boolean) {
    const { cluster, disk, start, server } = await play(status())
    const file = fileOf('c1')
    const silent = cluster.node(7002, () => part)
    const [next, leader] = [server(3, file), server(1, file)]
    const taken = watch(start())
    await cluster.settle()
    if (isFrozen) silent.greeting = ''
    return { cluster, disk, file, silent, request: silent.connection, next, leader, taken }
  }

  test.each([
    ['freezes while it prepares', null, true, 5_000],
    ['answers probes but sends nothing', null, false, 15_000],
    ['stalls in the first line', 'BACK', true, 5_000],
    ['stalls in the file', `BACKUP 9999\r\n${'x'.repeat(5_000)}`, false, 5_000],
    ['stalls before the end marker', 'BACKUP 1\r\nx', false, 5_000],
  ])('that %s is replaced by the next', async (_, part, isFrozen, waitMs) => {
    const { cluster, disk, file, next, leader, taken } = await playSilent(part, isFrozen)
    await cluster.advance(waitMs - 1)
    expect(next.requests).toEqual([])
    await cluster.advance(1)
    expect(taken.value).toMatchObject({ parts: [{ from: { port: 7003 } }] })
    expect(disk.bytes(PATH)).toEqual(file)
    expect([leader.connectCount, cluster.openCount, cluster.timerCount]).toEqual([0, 0, 0])
  })

  test('that is only slow supplies the backup if no other server is faster', async () => {
    const { cluster, disk, file, request, next, leader, taken } = await playSilent(null, false)
    next.answer = () => null
    leader.answer = () => 'SERVER_ERROR no backup: busy\r\n'
    await cluster.advance(300_000)
    const text = reply(file)
    for (let at = 0; at < text.length; at += 50) {
      request.send(text.slice(at, at + 50))
      await cluster.advance(20_000)
    }
    expect(taken.value).toMatchObject({ parts: [{ from: { port: 7002 } }] })
    expect(disk.bytes(PATH)).toEqual(file)
    expect([cluster.openCount, cluster.timerCount]).toEqual([0, 0])
  })

  test('is asked again, but not for ever, if the other servers stall too', async () => {
    const part = 'BACKUP 9\r\nx'
    const { cluster, disk, silent, next, leader, taken } = await playSilent(part, false)
    for (const node of [next, leader]) node.answer = () => part
    await cluster.advance(60_000)
    expect(String(taken.error)).toContain('no data received for 30 s')
    expect([silent, next, leader].map(({ requests }) => requests.length)).toEqual([2, 2, 2])
    expect(await disk.list('backups')).toEqual([])
  })
})

describe('corrupt data from a server', () => {
  async function rotted(): Promise<Buffer> {
    const file = fileOf('c1')
    file.writeUInt8(file.readUInt8(file.length - 4) ^ 1, file.length - 4)
    return file
  }

  test('makes the backup try the next server', async () => {
    const { server, take, disk } = await play(status())
    const bad = server(2, await rotted())
    server(3, fileOf('c1'))
    const leader = server(1, fileOf('c1'))
    expect(await take()).toMatchObject({ parts: [{ from: { port: 7003 } }], header: { index: 5 } })
    expect([bad.requests, leader.requests]).toEqual([['backup'], []])
    expect(disk.bytes(PATH)).toEqual(fileOf('c1'))
  })

  test('on all servers: each is named, and no file is left', async () => {
    const { server, take, disk } = await play(status({ members: [member(1), member(2)] }))
    server(1, await rotted())
    server(2, Buffer.from('none'))
    await expect(take()).rejects.toThrow(
      /^server 10.0.0.1:7002: the received snapshot is corrupt: .* byte 4; server 10.0.0.1:7001: the received snapshot is corrupt: .* byte \d+$/,
    )
    expect(await disk.list('backups')).toEqual([])
  })

  test('a local disk failure does not make the backup try another server', async () => {
    const { server, take, disk } = await play(status())
    for (const at of [1, 2, 3]) server(at, fileOf('c1'))
    disk.fail('datasync')
    await expect(take()).rejects.toThrow("can't be written (EIO)")
    expect(await disk.list('backups')).toEqual([])
  })
})

describe('a backup comes from the cluster of the load balancer', () => {
  const stranger = member(3, { cluster: 'c2' })

  test('a server of another cluster, which knows this load balancer too, is not asked', async () => {
    const members = [member(1), member(2, { alive: false }), stranger]
    const { server, take } = await play(status({ members }))
    server(1, fileOf('c1'))
    const other = server(3, fileOf('c2'))
    const { parts, header } = await take()
    expect([parts[0]?.from.port, header.clusterId]).toEqual([7001, 'c1'])
    expect(other.connectCount).toBe(0)
  })

  test('no server is asked if all belong to other clusters', async () => {
    const { server, take, disk } = await play(
      status({ members: [stranger], leader: null, whyNoLeader: 'none for 9 ms' }),
    )
    server(3, fileOf('c2'))
    await expect(take()).rejects.toThrow('no server is known: none for 9 ms')
    expect(await disk.list('backups')).toEqual([])
  })

  test('a server of another cluster at a known address is detected by its file', async () => {
    const { server, take, disk } = await play(status({ members: [member(1)] }))
    server(1, fileOf('c2'))
    await expect(take()).rejects.toThrow(
      'server 10.0.0.1:7001: the received snapshot is from cluster c2, not c1',
    )
    expect(await disk.list('backups')).toEqual([])
  })
})

describe('with several shards', () => {
  /** Servers 1 and 2 have the first shard, 3 and 4 the second. */
  const members = [1, 2, 3, 4].map((at) => {
    const isLeader = at === 1 || at === 3
    return member(at, { cluster: at < 3 ? 'c1' : 'c1-1', role: isLeader ? 'leader' : 'follower' })
  })
  const idsOf = (...ats: number[]) => ats.map((at) => `0000000${at}`)
  const about = { whyNoLeader: null, membership: null }
  const shards = [
    { shard: 0, group: 'c1', leader: '00000001', ...about, members: idsOf(1, 2) },
    { shard: 1, group: 'c1-1', leader: '00000003', ...about, members: idsOf(3, 4) },
  ]
  const second = () => fileOf('c1-1', { index: 1, count: 2 })
  const first = () => fileOf('c1', { index: 0, count: 2 })

  test('a follower of each shard is asked, and the result is one unsharded file', async () => {
    const { server, take, disk } = await play(status({ members, shards }))
    server(2, await first())
    server(4, await second())
    const { parts, header } = await take()
    expect(parts.map(({ from }) => from.port)).toEqual([7002, 7004])
    expect(header.config.shard).toBeUndefined()
    expect(await disk.list('backups')).toEqual(['monday'])
    expect(await readKeystoreHeader(disk, PATH)).toEqual(header)
  })

  test('a shard that cannot provide a backup is named, and no file is left', async () => {
    const { server, take, disk } = await play(status({ members, shards }))
    server(1, await first())
    server(2, await first())
    server(3, Buffer.from('none'))
    server(4, await first())
    await expect(take()).rejects.toThrow(
      /^shard 1: server 10.0.0.1:7004: the received snapshot is from cluster c1, not c1-1; server 10.0.0.1:7003: the received snapshot is corrupt: /,
    )
    expect(await disk.list('backups')).toEqual([])
  })

  test('if a shard ends during the backup, the remaining one supplies all keys', async () => {
    const joined = members.map((each) => ({ ...each, cluster: 'c1' }))
    const { server, take, disk } = await play(
      status({ members, shards }),
      status({ members: joined }),
    )
    for (const at of [1, 2, 3, 4]) server(at, fileOf('c1', { index: 0, count: 1 }))
    const { parts } = await take()
    expect(parts.map(({ header }) => header.clusterId)).toEqual(['c1'])
    expect(await disk.list('backups')).toEqual(['monday'])
  })

  test('if one shard fails while another is in progress, only the failed one is named', async () => {
    const { server, take } = await play(status({ members: members.slice(1), shards }))
    for (const at of [2, 3, 4]) server(at, Buffer.from('none'))
    await expect(take()).rejects.toThrow(/^shard 0: server /)
  })

  test('if a shard has no live server, no server is asked', async () => {
    const [a, b, ...others] = members
    const dead = others.map((each) => ({ ...each, alive: false }))
    const all = [a, b, ...dead].filter((each) => each !== undefined)
    const { server, take } = await play(status({ members: all, shards }))
    const asked = server(2, await first())
    await expect(take()).rejects.toThrow('shard 1: no server is known: none answers')
    expect(asked.connectCount).toBe(0)
  })

  test('one shard is not accepted as a backup if the load balancer does not know the others', async () => {
    const { server, take, disk } = await play(status({ members: [member(1)] }))
    server(1, await first())
    await expect(take()).rejects.toThrow('has shard 0 of 2, and did not name the others')
    expect(await disk.list('backups')).toEqual([])
  })
})
