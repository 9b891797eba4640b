/** The number of shards is changed while load balancers are down. */
import { expect, test } from 'vitest'
import { BalancerProcess, ServerProcess } from '../harness/clusters/processes.ts'
import { Keys, leaderOf, reshard } from '../harness/clusters/resharding.ts'
import { SETTINGS, SmallCluster } from '../harness/clusters/small-cluster.ts'

test('the second load balancer bootstraps a shard while the first is down', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 0)
  const { world, network } = cluster
  const fail = (_: unknown, error: Error) => {
    throw error
  }
  const servers = Array.from({ length: 6 }, (_, at) => {
    return new ServerProcess(world, network, `s${at}`, ['lb', 'lb2'], SETTINGS, fail)
  })
  Object.assign(cluster, { servers })
  for (const each of [new BalancerProcess(world, network, 'lb2'), ...servers]) each.startAfter(0)
  await cluster.pass(8_000)
  const keys = new Keys(cluster, 100)
  await keys.store()
  cluster.balancer.kill(25_000)
  expect(await reshard(cluster, 2, 20)).toBe('done')
  await cluster.pass(25_000)
  expect(servers.map(({ replica, shard }) => replica && shard).sort()).toEqual([0, 0, 0, 1, 1, 1])
  expect(await keys.count()).toBe(100)
})

test.each(['before', 'after'])(
  'no server leaves its shard when the load balancer has died %s the plan was requested',
  async (when) => {
    const cluster = new SmallCluster(() => {}, {}, 1, 1, 6)
    await cluster.pass(8_000)
    cluster.balancer.kill(15_000)
    await cluster.pass(when === 'before' ? 5_000 : 0)
    const why = await reshard(cluster, 2, 8)
    expect(leaderOf(cluster, 0)?.replica?.raft.config.members.length).toBe(6)
    expect(why).toContain('load balancer')
    expect(await reshard(cluster, 2)).toBe('done')
  },
)

test('the shard count is reduced before the last shard of a new cluster is bootstrapped', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 3, 6, { balancerCount: 2 })
  const { cuts } = cluster.network
  // The servers of shard 2 register, and hear no answer.
  for (const name of ['s3', 's6']) cuts.add(`lb>${name}`)
  await cluster.pass(6_000)
  expect(cluster.shards.map(({ length }) => length)).toEqual([2, 2, 0])
  cluster.balancer.kill(10_000)
  cuts.clear()
  const why = await reshard(cluster, 2, 8)
  expect(await reshard(cluster, 2, 30)).toBe('done')
  expect(why).toContain('shard 2 has not reported yet')
})
