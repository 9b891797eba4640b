/** The diagnosis reports servers that were lost, and servers that cannot join. */
import { expect, test } from 'vitest'
import { diagnoseSelf } from '../../src/admin/monitor.ts'
import { ClusterKeys } from '../../src/auth/cluster-keys.ts'
import { Operator } from './harness/checks/diagnosis.ts'
import { ServerProcess, type Settings } from './harness/clusters/processes.ts'
import { SETTINGS, SmallCluster } from './harness/clusters/small-cluster.ts'

const FOREVER_MS = 1e9
const EVICT_MS = 4_000
/** Long enough for an election and a removal. */
const REMOVED_MS = EVICT_MS + 4_000

async function start(count: number, shards = 1, settings: Partial<Settings> = {}) {
  const all = { ...SETTINGS, evictAfterMs: EVICT_MS, ...settings }
  const cluster = new SmallCluster(() => {}, all, 1, shards, count)
  await cluster.pass(8_000)
  const { world, network, balancers } = cluster
  const operator = new Operator(world, network, balancers)
  const leader = cluster.leaderOf(shards - 1) as ServerProcess
  const follower = cluster.shards.at(-1)?.find((server) => server !== leader) as ServerProcess
  const problems = async () => (await operator.problems()).map((p) => `${p.code} ${p.server}`)
  const add = (own: Partial<Settings> = {}): ServerProcess => {
    const server = new ServerProcess(
      world,
      network,
      'new',
      ['lb'],
      { ...all, ...own },
      (_, error) => {
        throw error
      },
    )
    server.startAfter(0)
    return server
  }
  expect(await problems()).toEqual([])
  return { cluster, leader, follower, problems, add }
}

test('a server that died is reported across leaders and load balancers, until confirmed', async () => {
  const { cluster, leader, follower, problems } = await start(4)
  const lost = [`serverLost ${follower.id}`]
  follower.kill(FOREVER_MS)
  await cluster.pass(REMOVED_MS)
  expect(await problems()).toEqual(lost)
  leader.stopCleanly(1_000)
  cluster.balancer.kill(1_000)
  await cluster.pass(8_000)
  expect(cluster.leader).not.toBe(leader)
  expect(await problems()).toEqual(lost)
  const { reports, admin } = cluster.leader?.server ?? {}
  const remove = () => admin?.run({ kind: 'remove', server: follower.id ?? '' })
  expect(reports && diagnoseSelf(reports)).toMatchObject([{ code: 'serverLost' }])
  expect(remove()).toMatch(/^waiting/)
  await cluster.pass(500)
  expect(remove()).toMatch(/^removed/)
  expect(await problems()).toEqual([])
})

test.each([
  { count: 4, who: 'follower' },
  { count: 4, who: 'leader' },
  { count: 6, who: 'leader' },
] as const)('the $who of $count servers is not lost after a graceful stop', async (row) => {
  const started = await start(row.count)
  started[row.who].stopCleanly(FOREVER_MS)
  await started.cluster.pass(REMOVED_MS)
  expect(started.cluster.leader?.replica?.raft.config.members).toHaveLength(row.count - 1)
  expect(await started.problems()).toEqual([])
})

test('a graceful stop does not excuse a later crash, and a return clears the problem', async () => {
  const { cluster, leader, problems } = await start(4)
  leader.stopCleanly(500)
  await cluster.pass(3_000)
  leader.kill(REMOVED_MS + 1_000)
  await cluster.pass(REMOVED_MS)
  expect(await problems()).toEqual([`serverLost ${leader.id}`])
  await cluster.pass(5_000)
  expect(await problems()).toEqual([])
})

test.each([3, 4])(
  'one of %i servers is not lost if it is replaced before its removal',
  async (count) => {
    const { cluster, follower, problems, add } = await start(count)
    follower.kill(FOREVER_MS)
    add()
    await cluster.pass(REMOVED_MS)
    expect(await problems()).toEqual([])
  },
)

test('a lost server is replaced by a new server in any shard', async () => {
  const { cluster, problems, add } = await start(7, 2)
  const larger = cluster.shards.find((servers) => servers.length === 4) ?? []
  const victim = larger[0] as ServerProcess
  victim.kill(FOREVER_MS)
  await cluster.pass(REMOVED_MS)
  expect(await problems()).toEqual([`serverLost ${victim.id}`])
  add()
  await cluster.pass(4_000)
  expect(await problems()).toEqual([])
})

test('a server with the wrong cluster key is reported while it runs', async () => {
  const { cluster, problems, add } = await start(3)
  const server = add()
  server.overrides = { keys: new ClusterKeys(['another key']) }
  await cluster.pass(8_000)
  expect(await problems()).toEqual(['serverNotJoined null'])
  server.kill(FOREVER_MS)
  await cluster.pass(4_000)
  expect(await problems()).toEqual([])
})

test.each([1, 2])(
  'a server that is too old for %i shards is reported until upgraded',
  async (shards) => {
    const { cluster, problems, add } = await start(3 * shards, shards)
    const old = add({ oldRatio: 1 })
    await cluster.pass(8_000)
    expect(await problems()).toEqual([`serverNotJoined ${old.id}`])
    old.upgrade()
    await cluster.pass(6_000)
    expect(await problems()).toEqual([])
  },
)
