/** Eviction and expiry in a simulated cluster with little memory. */
import { expect, test, vi } from 'vitest'
import type { Replica } from '../../src/server/replica/replica.ts'
import { Gossip } from '../../src/server/shards/topology/gossip.ts'
import { STANDALONE_TIMING } from '../../src/server/standalone.ts'
import { Operator } from './harness/checks/diagnosis.ts'
import { digestOf } from './harness/checks/invariants.ts'
import { keys } from './harness/clusters/cache-mode.ts'
import type { ServerProcess, Settings } from './harness/clusters/processes.ts'
import { leaderOf, reshard } from './harness/clusters/resharding.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

const LIMIT = 200_000
const VALUE = 'x'.repeat(940)
/** About as many items as fit. */
const CAPACITY = 200
const FULL = 'SERVER_ERROR out of memory storing object'

async function start(settings: Partial<Settings> = {}, shards = 1, servers = 3 * shards) {
  const limits = { memoryBytes: LIMIT, diskReserveBytes: 0 }
  const cluster = new SmallCluster(() => {}, { limits, ...settings }, 1, shards, servers)
  await cluster.world.runUntil(20_000, () =>
    cluster.servers.every(({ replica, id }) =>
      replica?.machine.config.members.some((member) => member.id === id && member.voter),
    ),
  )
  await cluster.pass(500)
  return cluster
}

/** One server as under `raftcached serve`. `restart` gives it another limit and other settings. */
async function startStandalone(memoryBytes: number, evicts: boolean) {
  const limits = { memoryBytes, diskReserveBytes: 0 }
  const standalone = {
    evicts,
    ownLimitBytes: memoryBytes as number | undefined,
    keep: [] as string[],
  }
  const cluster = SmallCluster.standalone(standalone, { limits })
  const server = cluster.servers[0] as ServerProcess
  const started = () => cluster.world.runFor(5_000, () => !!server.server)
  await started()
  const restart = async (memoryBytes: number, settings: Partial<typeof standalone>) => {
    Object.assign(limits, { memoryBytes })
    Object.assign(standalone, { ownLimitBytes: memoryBytes }, settings)
    server.kill(10)
    await started()
  }
  return { cluster, server, restart }
}

/** Repeats an `eviction` request until the shard's leader has finished or refused it. */
async function configure(cluster: SmallCluster, words: string, shard = 0): Promise<string> {
  for (let tries = 0; tries < 50; tries++) {
    const reply = await cluster.ask(`eviction ${words}\r\n`, leaderOf(cluster, shard), 'end\r\n')
    if (!reply.startsWith('waiting')) return reply.split('\r\n')[0] ?? ''
    await cluster.pass(20)
  }
  throw new Error(`eviction ${words} is still pending`)
}

/** Pipelines sets, `depth` at a time. @returns the distinct replies. */
async function store(
  cluster: SmallCluster,
  server: ServerProcess | null | undefined,
  names: readonly string[],
  { ttl = 0, depth = 20 } = {},
): Promise<string[]> {
  const talk = cluster.connect(server as ServerProcess)
  for (let at = 0; at < names.length; at += depth) {
    const some = names.slice(at, at + depth)
    talk.send(some.map((key) => `set ${key} 0 ${ttl} ${VALUE.length}\r\n${VALUE}\r\n`).join(''))
    const isAnswered = () => talk.replies.split('\n').length > at + some.length
    await cluster.world.runFor(10_000, isAnswered)
  }
  const replies = talk.replies.split('\r\n').slice(0, -1)
  expect(replies).toHaveLength(names.length)
  return [...new Set(replies)]
}

async function hits(
  cluster: SmallCluster,
  server: ServerProcess | undefined,
  names: readonly string[],
): Promise<number> {
  const reply = await cluster.ask(`get ${names.join(' ')}\r\n`, server, 'END\r\n')
  return reply.match(/^VALUE /gm)?.length ?? 0
}

function followers({ servers, leader }: SmallCluster): ServerProcess[] {
  return servers.filter((server) => server !== leader)
}

test('a full cache accepts writes at every server, and keeps the kept keys', async () => {
  const cluster = await start()
  await configure(cluster, 'keep session:')
  await configure(cluster, 'evict all')
  const sessions = keys('session:', 50)
  expect(await store(cluster, cluster.leader, sessions)).toEqual(['STORED'])
  for (const server of cluster.servers) {
    // More is in flight than the limit allows, so some writes have to wait.
    const pages = keys(`page:${server.host.name}:`, 2 * CAPACITY)
    expect(await store(cluster, server, pages, { depth: pages.length })).toEqual(['STORED'])
    expect(cluster.leader?.replica?.machine.items.bytes).toBeLessThanOrEqual(LIMIT)
  }
  await cluster.pass(300)
  expect(await hits(cluster, cluster.servers[0], sessions)).toBe(sessions.length)
  const machines = cluster.servers.flatMap(({ replica }) => replica?.machine ?? [])
  expect(new Set(machines.map(digestOf)).size).toBe(1)
  for (const { items } of machines) {
    expect(items.removals.evicted + items.count).toBe(sessions.length + 6 * CAPACITY)
  }
  const operator = new Operator(cluster.world, cluster.network, cluster.balancers)
  expect(await operator.problems()).toEqual([])

  const refused = `${FULL}: the remaining items cannot be evicted`
  const [follower] = followers(cluster)
  const more = keys('session:more', CAPACITY)
  expect(await store(cluster, follower, more, { depth: 5 })).toEqual(['STORED', refused])
  const { items } = cluster.leader?.replica?.machine ?? {}
  expect(items?.keptBytes).toBeGreaterThan(LIMIT - 2 * VALUE.length)
  expect(await operator.problems()).toContainEqual(
    expect.objectContaining({ code: 'memoryFull', text: expect.stringContaining(' kept') }),
  )
})

test('keys that are read at one follower outlast other writes, also under a new leader', async () => {
  const cluster = await start()
  await configure(cluster, 'evict all')
  const first = cluster.leader as ServerProcess
  const [reader, successor] = followers(cluster) as [ServerProcess, ServerProcess]
  const hot = keys('hot', CAPACITY / 4)
  await store(cluster, first, hot)
  for (let round = 0; round < 4; round++) {
    expect(await hits(cluster, reader, hot)).toBe(hot.length)
    await store(cluster, first, keys(`cold${round}:`, CAPACITY / 2))
  }
  // The next leader has served none of the reads.
  reader.kill(3_000)
  await cluster.pass(200)
  first.replica?.admin.transferLeadershipFrom(first.id ?? '')
  await cluster.pass(500)
  expect(cluster.leader).toBe(successor)
  expect(await store(cluster, successor, keys('late', 2 * CAPACITY))).toEqual(['STORED'])
  expect(await hits(cluster, successor, hot)).toBe(hot.length)
})

test('a lower memory limit evicts without further writes', async () => {
  const cluster = await start()
  await store(cluster, cluster.leader, keys('page', CAPACITY / 2))
  await configure(cluster, 'evict page')
  cluster.leader?.server?.admin.setMemoryLimit(LIMIT / 10)
  await cluster.pass(500)
  for (const { replica } of cluster.servers) expect(replica?.machine.items.count).toBe(20)
})

test.each([
  ['--keep', { keep: ['session:'] }],
  ['-M', { evicts: false }],
])('a restart with less memory and %s evicts nothing under the old settings', async (_, next) => {
  const { cluster, server, restart } = await startStandalone(LIMIT, true)
  const sessions = keys('session:', 100)
  await store(cluster, server, sessions)
  await cluster.pass(1_000)
  await restart(LIMIT / 10, next)
  await cluster.pass(1_000)
  expect(await hits(cluster, server, sessions)).toBe(sessions.length)
})

test.each([
  ['too little memory', LIMIT / 10, true, []],
  ['the default limit', LIMIT, false, []],
  ['a limit that holds the items', LIMIT, true, ['all']],
])('a restart without -M and with %s deletes nothing', async (_, limit, hasOwnLimit, evict) => {
  const { cluster, server, restart } = await startStandalone(LIMIT, false)
  const orders = keys('order:', 100)
  await store(cluster, server, orders)
  await restart(limit, { evicts: true, ownLimitBytes: hasOwnLimit ? limit : undefined })
  await cluster.pass(1_000)
  expect(await hits(cluster, server, orders)).toBe(orders.length)
  expect(server.replica?.machine.config.eviction?.evict ?? []).toEqual(evict)
})

test('an idle server evicts down to a much lower limit without waiting for heartbeats', async () => {
  const { cluster, server, restart } = await startStandalone(20 * LIMIT, true)
  await store(cluster, server, keys('page', 15 * CAPACITY), { depth: 500 })
  await restart(LIMIT, {})
  await cluster.pass(STANDALONE_TIMING.heartbeatMs + 200)
  expect(server.replica?.machine.items.bytes).toBeLessThanOrEqual(LIMIT)
})

test('a large, full store searches for expired items in bounded steps', async () => {
  const { cluster, server } = await startStandalone(Number.POSITIVE_INFINITY, false)
  const { machine, raft, proposer } = server.replica as Replica
  const item = { flags: 0, casUnique: 1, marks: 0, value: Buffer.alloc(0) }
  for (let at = 0; at < 120_000; at++) {
    machine.restoreItem(`${at}`, { ...item, expiresAtMs: at % 20 === 0 ? raft.logTimeMs : 0 })
  }
  server.server?.admin.setMemoryLimit(machine.items.bytes)
  const search = vi.spyOn(machine.items, 'findExpired')
  // Imports do not wait, so the part of the search that is left must not count as free memory.
  const fits = Array.from({ length: 10 }, () => proposer.hasRoomFor(Buffer.alloc(500_000), 1))
  expect(search.mock.results.reduce((sum, { value }) => sum + value, 0)).toBeLessThan(40_000)
  expect(fits).not.toContain(true)
  search.mockRestore()
  expect(await store(cluster, server, keys('new', 300), { depth: 300 })).toEqual(['STORED'])
})

test('expired items cause no refusal', async () => {
  const cluster = await start()
  const [follower] = followers(cluster)
  expect(await store(cluster, follower, keys('old', CAPACITY + 20), { ttl: 1 })).toContain(FULL)
  await cluster.pass(1_001)
  const live = keys('new', 0.85 * CAPACITY)
  expect(await store(cluster, follower, live)).toEqual(['STORED'])
  expect(await hits(cluster, follower, live)).toBe(live.length)
})

test('expired items go before live ones, and leave the counts within seconds', async () => {
  const cluster = await start()
  await configure(cluster, 'evict all')
  await store(cluster, cluster.leader, keys('live', 50))
  await store(cluster, cluster.leader, keys('old', 130), { ttl: 1 })
  await cluster.pass(1_001)
  await store(cluster, cluster.leader, keys('new', 100), { ttl: 1 })
  await cluster.pass(7_000)
  for (const { replica } of cluster.servers) {
    expect(replica?.machine.items).toMatchObject({ count: 50, removals: { expired: 230 } })
  }
})

test('a new form is refused until every member supports it', async () => {
  const cluster = await start({ oldRatio: 1 })
  const [first, second, last] = cluster.servers
  for (const server of [first, second]) {
    server?.upgrade()
    await cluster.pass(3_000)
  }
  expect(await configure(cluster, 'keep-id {hex:32}')).toMatch(/^done \d+$/)
  expect(await configure(cluster, 'keep-id {uuid}')).toMatch(/^refused .* older version/)
  last?.upgrade()
  await cluster.pass(3_000)
  expect(await configure(cluster, 'keep-id {uuid}')).toMatch(/^done \d+$/)
})

test('the settings reach a new shard, and a full cache can be resharded both ways', async () => {
  const cluster = await start({}, 1, 4)
  await configure(cluster, 'keep session:')
  await configure(cluster, 'evict all')
  const sessions = keys('session:', 100)
  await store(cluster, cluster.leader, [...sessions, ...keys('page', 2 * CAPACITY)])
  // Without the settings in gossip, the new shard has to get them with the items.
  const { receive } = Gossip.prototype
  const spy = vi.spyOn(Gossip.prototype, 'receive').mockImplementation(function (
    this: Gossip,
    message,
  ) {
    receive.call(this, { ...message, eviction: undefined })
  })
  expect(await reshard(cluster, 2, 30).finally(() => spy.mockRestore())).toBe('done')
  expect(leaderOf(cluster, 1)?.replica?.machine.config.eviction?.keep).toEqual(['session:'])
  expect(await store(cluster, cluster.leader, keys('more', 3 * CAPACITY))).toEqual(['STORED'])

  expect(await configure(cluster, 'keep none', 1)).toMatch(/^refused only shard 0/)
  const version = (await configure(cluster, 'keep session: lock:')).slice('done '.length)
  expect(await configure(cluster, `version ${version}`, 1)).toBe(`done ${version}`)
  expect(leaderOf(cluster, 1)?.replica?.machine.config.eviction?.keep).toContain('lock:')

  expect(await reshard(cluster, 1, 30)).toBe('done')
  expect(await hits(cluster, leaderOf(cluster, 0), sessions)).toBe(sessions.length)
})
