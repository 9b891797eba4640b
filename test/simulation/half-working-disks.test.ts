/** Disks that are full or too small for the cache, and data directories that disappear. */
import { expect, test } from 'vitest'
import { MIB } from '../../src/protocol/bytes.ts'
import { ItemStore } from '../../src/server/keystore/item-store.ts'
import { loadKeystore } from '../../src/server/snapshots/restore.ts'
import { STANDALONE_TIMING } from '../../src/server/standalone.ts'
import { CRASH_POLICIES, emptyDisk } from '../support/io/memory-disk.ts'
import { Operator } from './harness/checks/diagnosis.ts'
import { configure, keys } from './harness/clusters/cache-mode.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { set } from './harness/clusters/with-proxy.ts'
import type { Host } from './harness/environment/host.ts'
import { repliesWithin } from './replies-within.ts'

const NO_DISK = 'SERVER_ERROR out of disk space\r\n'
const MISS = 'END\r\n'
const SESSION = 'VALUE session:1 0 5\r\nalice\r\nEND\r\n'
/** The reserve is 2 MiB, and its file 64 KiB. */
const LIMITS = { memoryBytes: 64 * MIB, diskReserveBytes: null }

/**
 * A server or a cluster with a page and a session, whose reserve files have been written.
 * Cache mode is off, so that only the rules for disks remove cached items.
 */
async function started(serverCount: 1 | 3, diskBytes = Number.POSITIVE_INFINITY) {
  const logs: string[] = []
  const prepare = ({ servers, world }: SmallCluster) => {
    world.onTrace = (line) => /^\S+ s\d +(write|datasync) /.test(line.trim()) || logs.push(line)
    for (const server of servers) {
      server.host.disk.diskBytes = diskBytes
      const standalone = { evicts: true, keep: ['session:'], isCacheMode: false }
      if (serverCount === 1)
        server.overrides = { standalone, balancers: [], timing: STANDALONE_TIMING }
    }
  }
  const cluster = new SmallCluster(prepare, { limits: LIMITS }, 1, 1, serverCount)
  if (serverCount === 3) {
    await cluster.settle()
    await configure(cluster, 'eviction keep session:')
    await configure(cluster, 'eviction evict all')
    await configure(cluster, 'cache-mode off')
  }
  await cluster.pass(6_000)
  /** Asks a follower, if there is one. */
  const ask = async (request: string, end = '\r\n', to?: ServerProcess) => {
    const { servers, leader } = cluster
    const talk = cluster.connect(
      to ?? servers.find((each) => each !== leader) ?? (servers[0] as ServerProcess),
    )
    talk.send(request)
    const isDone = () => talk.replies.endsWith(end) || /^SERVER_ERROR [^\n]*\n$/.test(talk.replies)
    await cluster.world.runFor(10_000, () =>
      end === 'MN\r\n' ? talk.replies.endsWith(end) : isDone(),
    )
    return talk.replies
  }
  const get = (key: string) => ask(`get ${key}\r\n`, MISS)
  const fill = async (isFull = true) => {
    for (const { disk } of cluster.hosts) disk.isTakenByOthers = isFull
    await cluster.pass(isFull ? 1_500 : 7_000)
  }
  const crash = async (turn = 0) => {
    const policy = CRASH_POLICIES[turn % CRASH_POLICIES.length] ?? expect.unreachable()
    for (const server of cluster.servers) server.losePower(policy, 10)
    await cluster.pass(3_000)
  }
  await ask(`${set('page', '1')}${set('other', '1')}${set('session:1', 'alice')}mn\r\n`, 'MN\r\n')
  return { cluster, logs, ask, get, fill, crash }
}

const INVALIDATIONS = [
  'delete page\r\n',
  set('page', '2'),
  'incr page 1\r\n',
  'touch page -1\r\n',
  'touch page 1000000000\r\n',
  'touch page 5\r\n',
  'md page I\r\n',
  'flush_all\r\n',
]

test.each([1, 3] as const)(
  'no invalidation leaves the old value on full disks (%d)',
  async (count) => {
    for (const [turn, request] of INVALIDATIONS.entries()) {
      const { ask, get, fill, crash } = await started(count)
      await fill()
      expect(await ask(set('absent', '1'))).toBe(NO_DISK)
      expect(await ask(set('session:1', 'bob'))).toBe(NO_DISK)
      expect(await get('page')).toContain('VALUE')
      expect(await ask(request)).toBe(NO_DISK)
      expect(await get('page')).toBe(MISS)
      await crash(turn)
      expect([await get('page'), await get('session:1')]).toEqual([MISS, SESSION])
    }
  },
)

test.each([1, 3] as const)(
  'while deletes are accepted, only the outdated page goes (%d)',
  async (count) => {
    const { cluster, ask, get } = await started(count)
    for (const { disk } of cluster.hosts) disk.roomBytes = 1.5 * MIB
    await cluster.pass(1_500)
    expect(await ask(set('page', '2'))).toBe(NO_DISK)
    expect([await get('page'), await get('other')]).toEqual([
      MISS,
      'VALUE other 0 1\r\n1\r\nEND\r\n',
    ])
  },
)

test.each([1, 3] as const)(
  'servers restart on full disks, and resume writes (%d)',
  async (count) => {
    const { cluster, ask, get, fill, crash } = await started(count)
    await fill()
    for (let turn = 0; turn < CRASH_POLICIES.length; turn++) {
      await crash(turn)
      expect(await get('session:1')).toBe(SESSION)
      for (const server of cluster.servers) server.stopCleanly(10)
      await cluster.pass(5_000)
      expect(await get('session:1')).toBe(SESSION)
    }
    expect(await ask('delete page\r\n')).toBe(NO_DISK)
    await fill(false)
    expect(await ask(set('session:2', 'bob'))).toBe('STORED\r\n')
    await crash()
    expect(await get('session:2')).toContain('bob')
    expect(await get('page')).toBe(MISS)
  },
)

test('writes in flight complete in the reserve file, which no other program can take', async () => {
  const { cluster, ask, get, crash } = await started(1)
  for (const { disk } of cluster.hosts) disk.isTakenByOthers = true
  const value = 'x'.repeat(30_000)
  expect(await ask(set('session:2', value))).toBe('STORED\r\n')
  await crash()
  expect(await get('session:2')).toContain(value)
})

test.each(['crash', 'crash without inodes', 'space'])(
  'a page whose new value cannot be logged is not served, after: %s',
  async (how) => {
    const { cluster, ask, get, fill, crash } = await started(1)
    for (const { disk } of cluster.hosts) disk.isTakenByOthers = true
    for (const { disk } of cluster.hosts) disk.hasNoInodes = how.endsWith('inodes')
    const value = 'x'.repeat(200_000)
    expect(await ask(set('page', value))).toMatch(/^SERVER_ERROR outcome unknown/)
    expect(await get('page')).toMatch(/^SERVER_ERROR out of disk space/)
    expect(await get('session:1')).toBe(SESSION)
    if (how !== 'space') await crash()
    for (const { disk } of cluster.hosts) disk.hasNoInodes = false
    await fill(false)
    expect(await get('page')).toEqual(how !== 'space' ? MISS : expect.stringContaining(value))
    expect(await ask(set('other', '2'))).toBe('STORED\r\n')
    await crash()
    expect(await get('other')).toContain('\r\n2\r\n')
  },
)

test.each([1, 3] as const)(
  'a cache stays within a small disk, and sessions are stored (%d)',
  async (count) => {
    const { cluster, logs, ask, get } = await started(count, 12 * MIB)
    expect(logs.join()).toContain('is too small for the memory limit of 64 MiB')
    const value = 'x'.repeat(20_000)
    let storedCount = 0
    for (let batch = 0; batch < 100; batch++) {
      const pages = keys(`page:${batch}:`, 10).map((key) => set(key, value))
      const replies = await ask(`${pages.join('')}${set('session:1', 'alice')}mn\r\n`, 'MN\r\n')
      expect(replies).toMatch(/STORED\r\nMN\r\n$/)
      storedCount += replies.split('STORED').length - 2
    }
    expect(storedCount).toBeGreaterThan(900)
    const items = () => cluster.leader?.replica?.machine.items.bytes
    expect(items()).toBeGreaterThan(2 * MIB)
    // Another program leaves less space than the reserve.
    for (const { disk } of cluster.hosts) disk.diskBytes = disk.usedBytes + 400_000
    await cluster.pass(3_000)
    expect(await ask(set('session:2', 'bob'))).toBe('STORED\r\n')
    expect(await get('session:1')).toBe(SESSION)
  },
)

test('a leader whose disk alone is too small gives way, and the cache stays', async () => {
  const { cluster, ask, get } = await started(3)
  const pages = keys('page:', 50).map((key) => set(key, 'x'.repeat(4_000)))
  await ask(`${pages.join('')}mn\r\n`, 'MN\r\n')
  const leader = cluster.leader as ServerProcess
  await cluster.pass(2_000) // by then the log has preallocated its next space
  leader.host.disk.roomBytes = 2.4 * MIB
  await cluster.pass(4_000)
  expect(cluster.leader).not.toBe(leader)
  expect(cluster.leader?.replica?.machine.items.count).toBe(53)
  expect(await get('page')).toContain('VALUE')
})

test('a disk with little more than its reserve holds a small cache', async () => {
  const { cluster, logs, ask, get } = await started(1)
  for (const { disk } of cluster.hosts) disk.roomBytes = 2.9 * MIB
  await cluster.pass(1_500)
  expect(await get('page')).toContain('VALUE')
  for (const key of keys('page:', 20)) await ask(set(key, 'x'.repeat(10_000)))
  expect(logs.join()).toContain('free disk space limits the items to')
})

test('a follower forwards sessions after a page was refused', async () => {
  const { cluster, ask } = await started(3)
  await ask('delete page\r\ndelete other\r\nmn\r\n', 'MN\r\n')
  for (const { disk } of cluster.hosts) disk.roomBytes = 2.3 * MIB
  await cluster.pass(2_000)
  expect(await ask(set('page', '2'))).toBe(NO_DISK)
  expect(await ask(set('session:2', 'bob'))).toBe('STORED\r\n')
})

test('a burst of invalidations on a full disk logs one of them', async () => {
  const { cluster, ask, fill } = await started(1)
  const pages = keys('page:', 2_000)
  await ask(`${pages.map((key) => set(key, 'x')).join('')}mn\r\n`, 'MN\r\n')
  await fill()
  const keystore = cluster.leader?.replica?.keystore ?? expect.unreachable()
  const { logBytes } = keystore
  await ask(`${pages.map((key) => `delete ${key}\r\n`).join('')}mn\r\n`, 'MN\r\n')
  expect(cluster.leader?.replica?.machine.items.count).toBe(1)
  expect(keystore.logBytes - logBytes).toBeLessThan(500)
})

test('a page is not served after its expiry while the log cannot record the time', async () => {
  const { cluster, ask, get } = await started(1)
  const expiring = keys('session:short:', 20).map((key, at) => `set ${key} 0 ${at + 1} 1\r\nx\r\n`)
  await ask(`${expiring.join('')}set page 0 25 1\r\nx\r\nmn\r\n`, 'MN\r\n')
  for (const { disk } of cluster.hosts) disk.isTakenByOthers = true
  expect(await ask(set('session:2', 'x'.repeat(48_500)))).toBe('STORED\r\n') // uses the reserve
  await cluster.pass(28_000)
  expect(await get('other')).toBe(MISS)
  expect([await get('page'), await get('session:1')]).toEqual([MISS, SESSION])
})

const DISK_FAULTS: Readonly<Record<string, (host: Host) => void>> = {
  full: ({ disk }) => {
    disk.isTakenByOthers = true
  },
  stalled: (host) => {
    host.syncDelayMs = [600_000, 600_000]
  },
}

test.each(
  ([1, 3] as const).flatMap((count) =>
    Object.keys(DISK_FAULTS).map((fault) => [count, fault] as const),
  ),
)('an expired session is not served by %i servers whose disks are %s', async (count, fault) => {
  const { cluster, ask, get } = await started(count)
  const expiring = keys('session:short:', 30).map((key, at) => `set ${key} 0 ${at + 1} 1\r\nx\r\n`)
  await ask(`${expiring.join('')}set session:idle 0 35 5\r\nalice\r\nmn\r\n`, 'MN\r\n')
  for (const host of cluster.hosts) DISK_FAULTS[fault]?.(host)
  await ask(set('session:2', 'x'.repeat(48_500))) // uses the reserve
  expect(await get('session:idle')).toContain('alice')
  await cluster.pass(38_000)
  const reads = [
    'get session:idle',
    'gat 0 session:idle',
    'mg session:idle v',
    'mg session:idle v T0',
  ]
  for (const server of cluster.servers) {
    for (const read of reads)
      expect(await ask(`${read}\r\n`, '\r\n', server)).toMatch(/^SERVER_ERROR /)
  }
  expect(await get('session:1')).toBe(SESSION)
})

test('the servers of another shard do not serve a page whose new value cannot be logged', async () => {
  const cluster = new SmallCluster(() => {}, { limits: LIMITS }, 1, 2, 6)
  await cluster.settle()
  await configure(cluster, 'eviction evict all')
  await cluster.pass(6_000)
  const leader = cluster.leaderOf(0) as ServerProcess
  const writer = cluster.connect(leader)
  writer.send(
    keys('page:', 8)
      .map((key) => set(key, 'old'))
      .join(''),
  )
  await cluster.pass(500)
  const key = keys('page:', 8).find((each) => leader.replica?.machine.get(each)) as string
  for (const { host } of cluster.shards[0] ?? []) host.disk.isTakenByOthers = true
  writer.send(set(key, 'x'.repeat(200_000)))
  await cluster.pass(3_000)
  const replies = await repliesWithin(
    3_000,
    cluster,
    cluster.shards[1]?.[0] as ServerProcess,
    `get ${key}\r\n`,
  )
  expect(replies).toMatch(/^SERVER_ERROR /)
})

test('missing inodes are named, and do not prevent a start', async () => {
  const { cluster, logs, get, crash } = await started(3)
  for (const { disk } of cluster.hosts) disk.hasNoInodes = true
  await crash()
  expect(await get('session:1')).toBe(SESSION)
  expect(logs.join()).toContain('the disk has no inodes left')
  const problems = await new Operator(cluster.world, cluster.network, cluster.balancers).problems()
  expect(problems.map(({ text }) => text).join()).toContain('no inodes left')
})

test.each([false, true])(
  'a member stops when its directory is gone (a copy: %s)',
  async (isCopied) => {
    const { cluster, ask } = await started(3)
    const leader = cluster.leader as ServerProcess
    const failures: string[] = []
    leader.onFailure = ({ message }) => {
      failures.push(message)
      leader.retire()
    }
    leader.host.disk.detachFiles(isCopied)
    await cluster.pass(600)
    expect(failures).toEqual([expect.stringContaining('deleted, replaced or unmounted')])
    await cluster.pass(1_000)
    expect(await ask(set('session:2', 'bob'), '\r\n', cluster.leader ?? undefined)).toBe(
      'STORED\r\n',
    )
  },
)

test.each(['idle', 'rotating its log', 'replaced', 'without its identity'])(
  'a standalone server whose files are gone serves reads and backups: %s',
  async (how) => {
    const { cluster, ask, get } = await started(1)
    const [server] = cluster.servers as [ServerProcess]
    await ask('set soon 0 1 1\r\nx\r\n')
    if (how === 'rotating its log') await ask(set('long', 'x'.repeat(1_000_000)))
    if (how === 'without its identity') void server.host.disk.remove('data/identity')
    else server.host.disk.detachFiles(how === 'replaced')
    if (how === 'rotating its log') await ask(set('next', 'x'))
    await cluster.pass(600)
    expect(await ask(set('session:2', 'bob'))).toMatch(
      /^SERVER_ERROR not stored: the data directory/,
    )
    await cluster.pass(5_000)
    expect(await get('session:1')).toBe(SESSION)
    expect(server.server?.reports.status().conditions).toContainEqual(
      expect.objectContaining({ code: 'filesLost' }),
    )
    const [, bytes, file = ''] =
      /^BACKUP (\d+)\r\n(.*)\r\nEND\r\n$/s.exec(await ask('backup\r\n', '\r\nEND\r\n')) ?? []
    expect(file.length).toBe(Number(bytes))
    const disk = await emptyDisk('saved')
    disk.put('saved/keystore', Buffer.from(file, 'latin1'))
    const { machine } = await loadKeystore(disk, 'saved/keystore', null, new ItemStore())
    expect(machine.get('session:1')?.value.toString()).toBe('alice')
  },
)

test('a standalone server without its directory serves nothing outdated, and resumes when it is back', async () => {
  const { cluster, ask, get } = await started(1)
  const [server] = cluster.servers as [ServerProcess]
  for (const request of ['set session:2 0 3 1\r\nx\r\n', set('a', 'old'), set('b', 'old')])
    await ask(request)
  const putBack = server.host.disk.detachFiles(false)
  await cluster.pass(5_000)
  for (const key of ['a', 'session:1'])
    expect(await ask(`delete ${key}\r\n`)).toContain('not stored')
  const expectItems = async () => {
    expect([await get('a'), await get('session:2'), await get('session:1')]).toEqual([
      MISS,
      MISS,
      SESSION,
    ])
    expect(await get('b')).toContain('old')
  }
  await expectItems()
  putBack()
  await cluster.pass(1_000)
  expect(await ask(set('session:3', 'new'))).toBe('STORED\r\n')
  server.kill(10)
  await cluster.pass(2_000)
  await expectItems()
  expect(await get('session:3')).toContain('new')
})
