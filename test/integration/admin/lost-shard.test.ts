/** `raftcached recover --lost` needs only the surviving servers, whatever the load balancer knows. */

import { expect, test } from 'vitest'
import type { ClusterAccess } from '../../../src/admin/cluster.ts'
import { findLostShard } from '../../../src/admin/lost-shard.ts'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import { recoverLost } from '../../../src/server/offline/recover-lost.ts'
import { configure, keys } from '../../simulation/harness/clusters/cache-mode.ts'
import {
  BALANCER_CLIENT_PORT,
  CLIENT_PORT,
  DATA,
  type ServerProcess,
} from '../../simulation/harness/clusters/processes.ts'
import { SmallCluster } from '../../simulation/harness/clusters/small-cluster.ts'
import { Host } from '../../simulation/harness/environment/host.ts'
import { repliesWithin } from '../../simulation/replies-within.ts'

const NEVER_MS = 3_600_000
const ADDRESS = { cip: '127.0.0.1', cport: 1, sip: '127.0.0.1', sport: 2 }

async function twoShards(seed = 1): Promise<SmallCluster> {
  const cluster = new SmallCluster(() => {}, {}, seed, 2, 4)
  await cluster.pass(4_000)
  return cluster
}

/** Lets simulated time pass until the promise has settled. */
async function outcomeOf<T>({ world }: SmallCluster, promise: Promise<T>): Promise<T> {
  let isSettled = false
  const settle = () => {
    isSettled = true
  }
  promise.then(settle, settle)
  await world.runUntil(world.nowMs + 10_000, () => isSettled)
  return promise
}

function find(cluster: SmallCluster, shard: number, server?: ServerProcess) {
  const io = new Host(cluster.world, cluster.network, `operator${cluster.world.nowMs}`).boot()
  const asked: Pick<ClusterAccess, 'asked' | 'whom'> = server
    ? { asked: [{ host: server.host.name, port: CLIENT_PORT }], whom: 'server' }
    : { asked: [{ host: 'lb', port: BALANCER_CLIENT_PORT }], whom: 'load balancer' }
  return outcomeOf(cluster, findLostShard({ ...asked, io, servers: io }, `${shard}`))
}

/** Loses the disks of a shard and of the load balancer, and recovers the shard. */
async function loseAndRecover(
  cluster: SmallCluster,
  shard: number,
  uptimeMs = 7_000,
): Promise<void> {
  const [first, second] = cluster.shards[shard] as [ServerProcess, ServerProcess]
  const { group } = first
  first.swapDisk(NEVER_MS)
  second.swapDisk(100)
  cluster.balancer.kill(100)
  cluster.balancer.forgetDisk()
  await cluster.pass(2_000)
  const lost = await find(cluster, shard)
  expect(lost).toMatchObject({ group, count: 2, isSingle: false })
  const io = first.host.boot()
  await outcomeOf(cluster, recoverLost(io, lost, { directory: DATA, address: ADDRESS }))
  first.kill(100)
  await cluster.pass(uptimeMs)
}

test.each([0, 1])(
  'shard %i is recovered twice, each time at a new load balancer',
  async (shard) => {
    const cluster = await twoShards()
    const key = [...'abcdefgh'].find((each) => shardOfKey(each, 2) === shard)
    for (let round = 0; round < 2; round++) {
      await loseAndRecover(cluster, shard)
      const survivor = cluster.shards[1 - shard]?.[0]
      expect(await cluster.ask(`add ${key} 0 0 1\r\nx\r\n`, survivor)).toBe('STORED\r\n')
    }
  },
)

test.each([3, 4, 6])(
  'a recovered server reads from the other shard at once (seed %i)',
  async (seed) => {
    const cluster = await twoShards(seed)
    const [recovered] = cluster.shards[1] as [ServerProcess]
    const key = keys('session:', 20).find((each) => shardOfKey(each, 2) === 0)
    await loseAndRecover(cluster, 1, 0)
    const hasTwoVoters = () => recovered.replica?.raft.config.members[1]?.voter === true
    await cluster.world.runFor(10_000, hasTwoVoters)
    expect(await repliesWithin(500, cluster, recovered, `mg ${key}\r\n`)).toBe('EN\r\n')
  },
)

test('a recovered shard 0 has the settings of the others, so a flush spares kept keys', async () => {
  const cluster = await twoShards()
  const key = keys('session:', 20).find((each) => shardOfKey(each, 2) === 1)
  await configure(cluster, 'eviction keep session:')
  await configure(cluster, 'eviction evict all')
  await cluster.pass(2_000)
  for (const shard of [0, 1]) {
    await configure(cluster, 'cache-mode on', shard)
    await configure(cluster, 'item-size-max 2048', shard)
  }
  await cluster.ask(`set ${key} 0 0 1\r\nx\r\n`)
  await loseAndRecover(cluster, 0)
  const settings = { cacheMode: 'on', itemSizeMax: 2_048, eviction: { keep: ['session:'] } }
  expect(cluster.leaderOf(0)?.replica?.raft.config).toMatchObject(settings)
  expect(await cluster.ask('flush_all\r\n')).toBe('OK\r\n')
  expect(await cluster.ask(`mg ${key}\r\n`)).toBe('HD\r\n')
})

test('a surviving server can be asked instead of a load balancer', async () => {
  const cluster = await twoShards()
  const [kept = [], lost = []] = cluster.shards
  const group = lost[0]?.group
  cluster.balancer.retire()
  await expect(find(cluster, 1, kept[0])).rejects.toThrow(/ of shard 1 is still running: /)
  for (const server of lost) server.retire()
  await cluster.pass(5_000)
  expect(await find(cluster, 1, kept[0])).toMatchObject({ group, count: 2, isSingle: false })
})

test('a shard is not given up while one of its servers is loading its data', async () => {
  const cluster = await twoShards()
  const [kept = [], [loading, gone] = []] = cluster.shards
  if (!loading || !gone) throw new Error('shard 1 has fewer than two servers')
  const refusal = `server ${loading.id} of shard 1 is still running: `
  gone.retire()
  loading.host.isLoadDelayed = () => true
  loading.kill(100)
  await cluster.pass(5_000)
  await expect(find(cluster, 1)).rejects.toThrow(refusal)
  await expect(find(cluster, 1, kept[0])).rejects.toThrow(refusal)
})
