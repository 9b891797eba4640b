/** Scripted scenarios for the resharding bugs that random.test.ts has found. */
import { expect, test } from 'vitest'
import { shardOfKey } from '../../../src/protocol/cluster/shard-map.ts'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { clusterOf, Keys, leaderOf, reshard } from '../harness/clusters/resharding.ts'
import type { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { clientOf, within } from '../harness/clusters/with-library.ts'

/** Asks for so many shards, and does not wait for them. */
function plan(cluster: SmallCluster, count: number): void {
  leaderOf(cluster, 0)?.server?.admin.reshard(count)
}

function until({ world }: SmallCluster, isDone: () => boolean): Promise<void> {
  return world.runFor(20_000, isDone)
}

/** Asks these servers again and again. @returns a function that ends it, and tells the errors that were heard. */
function keepAsking(cluster: SmallCluster, servers: readonly ServerProcess[], ms: number) {
  const talks = servers.map((server) => cluster.connect(server))
  let [turn, isOver] = [0, false]
  const ask = () => {
    if (isOver) return
    for (const talk of talks) talk.send(`set key${turn++ % 50} 0 0 1\r\nv\r\n`)
    cluster.world.after(ms, ask)
  }
  ask()
  return async () => {
    isOver = true
    await cluster.pass(3_000)
    return [...new Set(talks.flatMap(({ replies }) => replies.match(/SERVER_ERROR.*/g) ?? []))]
  }
}

test('a server that bootstraps a shard in vain, after a flush_all, rejoins', async () => {
  const cluster = await clusterOf(1, 4)
  plan(cluster, 2)
  await cluster.pass(100)
  cluster.connect(leaderOf(cluster, 0) as ServerProcess).send('flush_all\r\n')
  await until(cluster, () => cluster.servers.some(({ shard }) => shard === 1))
  expect(await reshard(cluster, 1)).toBe('done')
  await cluster.pass(10_000)
  expect(cluster.servers.map(({ shard }) => shard)).toEqual([0, 0, 0, 0])
})

test('a server dies while bootstrapping a shard that is no longer wanted when it returns', async () => {
  const cluster = await clusterOf(1, 4)
  const founder = () => cluster.servers.find(({ shard }) => shard === 1)
  plan(cluster, 2)
  await until(cluster, () => founder() !== undefined)
  founder()?.kill(2_000)
  expect(await reshard(cluster, 1)).toBe('done')
  await cluster.pass(20_000)
  expect(cluster.servers.map(({ shard }) => shard)).toEqual([0, 0, 0, 0])
})

test('requests that wait for a shard when it is retired go to the new owner of their keys', async () => {
  const cluster = await clusterOf(2, 4)
  const [staying = [], ending = []] = cluster.shards
  const follower = staying.find((each) => each !== leaderOf(cluster, 0)) as ServerProcess
  for (const { host } of ending) cluster.network.cuts.add(`${follower.host.name}>${host.name}`)
  const key = ['a', 'b', 'c', 'd'].find((each) => shardOfKey(each, 2) === 1)
  const talks = [`touch ${key} 0\r\n`, `get ${key}\r\n`].map((request) => {
    const talk = cluster.connect(follower)
    talk.send(request)
    return talk
  })
  expect(await reshard(cluster, 1)).toBe('done')
  await cluster.pass(3_000)
  expect(talks.map(({ replies }) => replies)).toEqual(['NOT_FOUND\r\n', 'END\r\n'])
})

test('a get that waits for a migration batch is answered, although its server is reassigned', async () => {
  const cluster = await clusterOf(2, 4)
  const [takers = [], givers = []] = cluster.shards
  const leader = leaderOf(cluster, 1) as ServerProcess
  const follower = givers.find((each) => each !== leader) as ServerProcess
  plan(cluster, 1)
  await until(cluster, () => Boolean(leader.replica?.raft.config.shard?.moves?.gift))
  for (const { host } of takers) host.pause()
  await cluster.pass(100)
  const keys = [1, 0].map((shard) =>
    ['a', 'b', 'c', 'd'].find((key) => shardOfKey(key, 2) === shard),
  )
  const talk = cluster.connect(follower)
  talk.send(`get ${keys.join(' ')}\r\n`)
  await cluster.pass(100)
  const route = { from: leader.id ?? '', to: follower.id ?? '' }
  follower.replica?.receive({ type: 'release', ...route, step: 'done' })
  await cluster.pass(15_000)
  expect(talk.replies).toMatch(/^(END|SERVER_ERROR)/)
})

test('resharding to two shards, to one and to two again causes no client error', async () => {
  const cluster = await clusterOf(1, 4)
  const stop = keepAsking(cluster, cluster.servers, 500)
  plan(cluster, 2)
  await until(cluster, () => cluster.servers.some(({ replica }) => !replica))
  expect(await reshard(cluster, 1)).toBe('done')
  await cluster.pass(2_000)
  expect(await reshard(cluster, 2)).toBe('done')
  expect(await stop()).toEqual([])
})

test('writes in flight to a shard with slow disks are answered when it is retired', async () => {
  const cluster = await clusterOf(2, 4)
  const [staying = [], ending = []] = cluster.shards
  for (const { host } of ending) host.syncDelayMs = [100, 200]
  const stop = keepAsking(cluster, staying, 20)
  await cluster.pass(500)
  expect(await reshard(cluster, 1)).toBe('done')
  expect(await stop()).toEqual([])
})

test('no server leaves its shard while no load balancer can assign it another', async () => {
  const cluster = await clusterOf(1, 4)
  plan(cluster, 2)
  cluster.balancer.kill(20_000)
  const stop = keepAsking(cluster, cluster.servers, 500)
  expect(await reshard(cluster, 2)).toBe('done')
  expect(await stop()).toEqual([])
})

test('the servers of a retired shard keep answering until a load balancer is available', async () => {
  const cluster = await clusterOf(2, 4)
  plan(cluster, 1)
  cluster.balancer.kill(20_000)
  const stop = keepAsking(cluster, cluster.servers, 500)
  expect(await reshard(cluster, 1)).toBe('done')
  await cluster.pass(20_000)
  expect(await stop()).toEqual([])
  expect(cluster.servers.map(({ shard }) => shard)).toEqual([0, 0, 0, 0])
})

test('the first write of a client after resharding has a sequence number', async () => {
  const cluster = await clusterOf(1, 4)
  await new Keys(cluster, 1).store()
  const client = await clientOf(cluster, 'program')
  expect(await reshard(cluster, 2)).toBe('done')
  // Without a number it could not be sent again.
  cluster.network.onSent = (bytes, _, stream) => {
    if (stream?.host.name !== 'program' || !Buffer.from(bytes).includes('touch')) return
    cluster.network.onSent = null
    cluster.world.after(1, () => cluster.network.breakStream(stream))
  }
  expect(await within(cluster, 5_000, client.touch('key0', 0))).toBe(true)
})

test('load balancers do not follow a plan that was never committed', async () => {
  const cluster = await clusterOf(1, 4)
  const leader = leaderOf(cluster, 0) as ServerProcess
  for (const { host } of cluster.servers)
    cluster.network.cuts.add(`${leader.host.name}>${host.name}`)
  plan(cluster, 2)
  expect(leader.replica?.raft.config.shard?.count).toBe(2)
  await cluster.pass(2_000)
  cluster.network.cuts.clear()
  leader.swapDisk(100)
  await cluster.pass(10_000)
  expect(cluster.servers.map(({ replica, shard }) => replica && shard)).toEqual([0, 0, 0, 0])
})

test('a flush_all does not wait for a shard that is no longer planned', async () => {
  const cluster = await clusterOf(2, 6)
  plan(cluster, 3)
  await cluster.pass(50)
  const talk = cluster.connect(leaderOf(cluster, 0) as ServerProcess)
  talk.send('flush_all\r\n')
  await cluster.pass(50)
  expect(await reshard(cluster, 2)).toBe('done')
  await cluster.pass(2_000)
  expect(talk.replies).toBe('OK\r\n')
})

test('a server dies while bootstrapping a shard, and the load balancer forgets the assignment', async () => {
  const cluster = await clusterOf(1, 4)
  const founder = () => cluster.servers.find(({ shard }) => shard === 1)
  plan(cluster, 2)
  await until(cluster, () => founder() !== undefined)
  founder()?.kill(500)
  cluster.balancer.kill(500)
  cluster.balancer.forgetDisk()
  expect(await reshard(cluster, 2)).toBe('done')
})
