/** Rebalancing moves servers to the shards that need them, without endangering their own shard. */
import { expect, test } from 'vitest'
import { layoutOf } from '../../../src/protocol/cluster/layout.ts'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import { planned } from '../../../src/server/shards/migration/planner.ts'
import { longTest } from '../../support/long.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { Keys, leaderOf, reshard, sizesOf, untilFair } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { repliesWithin } from '../replies-within.ts'

const KEY_OF_FIRST = [...'abcdefgh'].find((key) => shardOfKey(key, 2) === 0)

async function clusterOf(shards: number, serverCount: number): Promise<SmallCluster> {
  const cluster = new SmallCluster(() => {}, {}, 1, shards, serverCount)
  await untilFair(cluster, shards)
  await cluster.pass(2_000)
  return cluster
}

function followersOf(cluster: SmallCluster, shard: number): [ServerProcess, ...ServerProcess[]] {
  const leader = leaderOf(cluster, shard)
  const followers = cluster.servers.filter((each) => each.shard === shard && each !== leader)
  return followers as [ServerProcess, ...ServerProcess[]]
}

function move(cluster: SmallCluster, { id, shard }: ServerProcess, to: number): string {
  return (
    leaderOf(cluster, shard)?.server?.admin.run({
      kind: 'moveServer',
      server: id ?? '',
      shard: to,
    }) ?? ''
  )
}

longTest('a spare replaces a dead voter of another shard', async () => {
  const cluster = await clusterOf(2, 7)
  expect(sizesOf(cluster, 2)).toEqual([4, 3])
  followersOf(cluster, 1)[0].retire()
  await cluster.pass(35_000)
  expect(sizesOf(cluster, 2)).toEqual([3, 3])
  const { members = [] } = leaderOf(cluster, 1)?.replica?.raft.config ?? {}
  expect(members.map(({ voter }) => voter)).toEqual([true, true, true])
})

longTest('a server that restarts causes no move', async () => {
  const cluster = await clusterOf(2, 7)
  const ids = cluster.servers.map(({ id }) => id)
  followersOf(cluster, 1)[0].kill(8_000)
  await cluster.pass(16_000)
  expect(cluster.servers.map(({ id }) => id)).toEqual(ids)
})

test('a server stays in a shard that adds it while it is preparing to leave', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 2, 7)
  const late = cluster.servers[6] as ServerProcess
  late.startAfter(60_000)
  await cluster.settle()
  const { world, network } = cluster
  for (const { host } of cluster.shards[0] ?? []) network.cuts.add(`${host.name}>s7`)
  late.startAfter(0)
  await cluster.pass(9_000)
  const { id, shard } = late
  expect(shard).toBe(0)
  // An unanswered request to the other shard delays the departure.
  const key = [...'abcdefgh'].find((each) => shardOfKey(each, 2) === 1)
  for (const { host } of cluster.shards[1] ?? []) network.cuts.add(`s7>${host.name}`)
  const isHolding = () => late.server?.gateway.isHolding === true
  for (let sent = 0; sent < 50 && !isHolding(); sent++) {
    cluster.connect(late).send(`set ${key} 0 0 1\r\nv\r\n`)
    await world.runFor(200, isHolding)
  }
  expect(isHolding()).toBe(true)
  for (const { host } of cluster.shards[0] ?? []) network.cuts.delete(`${host.name}>s7`)
  await cluster.pass(5_000)
  expect(late.id).toBe(id)
})

test('eight servers become shards of 3, 3 and 2, and only five move', async () => {
  const cluster = await clusterOf(1, 8)
  const ids = cluster.servers.map(({ id }) => id)
  expect(await reshard(cluster, 3)).toBe('done')
  await cluster.pass(2_000)
  expect(sizesOf(cluster, 3).sort()).toEqual([2, 3, 3])
  expect(cluster.servers.filter(({ id }) => !ids.includes(id))).toHaveLength(5)
  expect(leaderOf(cluster, 0)?.replica?.raft.config.shard?.placement).toBe(undefined)
})

/** Two shards, after the removal of shard 1 was cancelled before any key had moved. */
async function cancelledShrink(serverCount: number): Promise<SmallCluster> {
  const cluster = await clusterOf(2, serverCount)
  const leader = leaderOf(cluster, 0)
  const { raft, admin } = leader?.replica ?? {}
  if (!raft?.config.shard) throw new Error('shard 0 has no leader')
  const group = leader?.server?.group ?? ''
  const shrink = planned(raft.config.shard, layoutOf(1, 2), group, 0)
  admin?.changeConfig({ ...raft.config, shard: planned(shrink, null, group, 0) })
  await cluster.pass(500)
  return cluster
}

test('a shard whose removal was cancelled gets a new server', async () => {
  const cluster = await cancelledShrink(6)
  followersOf(cluster, 1)[0].swapDisk(3_200)
  await cluster.pass(4_500)
  expect(sizesOf(cluster, 2)).toEqual([3, 3])
})

longTest('a shard whose removal was cancelled gets a spare', async () => {
  const cluster = await cancelledShrink(7)
  followersOf(cluster, 1)[0].retire()
  await cluster.pass(17_000)
  expect(sizesOf(cluster, 2)).toEqual([3, 3])
})

test('no server is sent to a shard without a leader, not even a new one', async () => {
  const cluster = await clusterOf(2, 7)
  for (const server of followersOf(cluster, 1)) server.retire()
  await cluster.pass(5_000)
  const [spare, other] = followersOf(cluster, 0)
  expect(move(cluster, spare, 1)).toMatch(/^waiting shard 1 has no leader/)
  other?.swapDisk(0)
  await cluster.pass(12_000)
  expect(sizesOf(cluster, 2)[0]).toBe(4)
})

test('a server returns if its new shard loses its quorum during the move', async () => {
  const cluster = await clusterOf(2, 6)
  const [spare] = followersOf(cluster, 0)
  for (let tries = 0; tries < 1_000 && spare.replica; tries++) {
    move(cluster, spare, 1)
    await cluster.pass(1)
  }
  expect(spare.replica).toBe(null)
  for (const server of cluster.servers) if (server.shard === 1) server.retire()
  expect(await repliesWithin(5_000, cluster, spare, `get ${KEY_OF_FIRST}\r\n`)).toBe('END\r\n')
  await cluster.pass(8_000)
  expect(sizesOf(cluster, 2)[0]).toBe(3)
})

test.each([
  ['all servers', 8, 0],
  ['a voter that the quorum needs', 10, 2],
])('a logged move of %s leaves a shard able to write', async (_, serverCount, deadCount) => {
  const cluster = await clusterOf(2, serverCount)
  const keys = new Keys(cluster, 20)
  await keys.store()
  const source = cluster.servers.filter(({ shard }) => shard === 1)
  for (const server of followersOf(cluster, 1).slice(0, deadCount)) server.retire()
  // The target is small enough for a move to be an improvement.
  for (const server of followersOf(cluster, 0).slice(1)) {
    while (!leaderOf(cluster, 0)?.replica?.admin.removeForReassignment(server.id ?? '')) {
      await cluster.pass(10)
    }
    server.retire()
  }
  const { raft, admin } = leaderOf(cluster, 0)?.replica ?? {}
  if (!raft?.config.shard) throw new Error('shard 0 has no leader')
  const placement = { moves: Object.fromEntries(source.map(({ id }) => [id, 0])), serverCount }
  expect(admin?.changeConfig({ ...raft.config, shard: { ...raft.config.shard, placement } })).toBe(
    true,
  )
  await cluster.pass(5_000)
  expect(sizesOf(cluster, 2)[1]).toBe(3)
  await keys.store(5)
})

test('shards of an older version and of this one work together, and are then upgraded', async () => {
  const cluster = new SmallCluster(() => {}, { oldRatio: 1 }, 1, 2, 6)
  await untilFair(cluster, 2)
  const keys = new Keys(cluster, 20)
  for (const server of cluster.servers) {
    server.upgrade()
    await cluster.pass(3_000)
    await keys.store()
    expect(await cluster.ask('flush_all\r\n', server)).toBe('OK\r\n')
    expect(await keys.count()).toBe(0)
  }
  expect(await reshard(cluster, 3)).toBe('done')
  expect(cluster.network.invalidMessage).toBe(null)
})

test('a new shard admits older servers, even if an upgraded server bootstraps it', async () => {
  const cluster = new SmallCluster(() => {}, { oldRatio: 1 }, 1, 1, 4)
  await untilFair(cluster, 1)
  expect(await reshard(cluster, 2, 0.1)).toContain('plan')
  for (let ms = 0; ms < 10_000 && !cluster.servers.some(({ shard }) => shard === 1); ms++) {
    await cluster.pass(1)
  }
  cluster.servers.find(({ shard }) => shard === 1)?.upgrade()
  expect(await reshard(cluster, 2, 30)).toBe('done')
  expect(sizesOf(cluster, 2)).toEqual([2, 2])
})

test('an older server does not move to a shard that is already upgraded', async () => {
  const cluster = new SmallCluster(() => {}, { oldRatio: 1 }, 1, 2, 6)
  await untilFair(cluster, 2)
  for (const server of cluster.servers) if (server.shard === 1) server.upgrade()
  await cluster.pass(5_000)
  const [follower] = followersOf(cluster, 0)
  for (let tries = 0; tries < 20 && follower.shard === 0; tries++) {
    move(cluster, follower, 1)
    await cluster.pass(100)
  }
  expect(sizesOf(cluster, 2)).toEqual([3, 3])
  expect(move(cluster, follower, 1)).toContain('upgrade')
})
