/** `flush_all` at a server whose knowledge of the shards is out of date. */
import { expect, test } from 'vitest'
import type { ServerProcess } from '../harness/clusters/processes.ts'
import { Keys, leaderOf, reshard } from '../harness/clusters/resharding.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'

const FLUSHES = ['flush_all', 'flush_all 30']

async function clusterOf(shards: number, serverCount: number) {
  const cluster = new SmallCluster(() => {}, {}, 1, shards, serverCount)
  await cluster.pass(7_000)
  const keys = new Keys(cluster, 20)
  await keys.store()
  return { cluster, keys }
}

function cut(
  { network }: SmallCluster,
  senders: readonly ServerProcess[],
  receivers: readonly ServerProcess[],
): void {
  for (const from of senders) {
    for (const to of receivers) network.cuts.add(`${from.host.name}>${to.host.name}`)
  }
}

/** Splits a cluster in two, and disconnects the shards when the new one owns its first keys. */
async function cutOffNewShard(cluster: SmallCluster): Promise<void> {
  const moves = () => leaderOf(cluster, 1)?.replica?.raft.config.shard?.moves
  leaderOf(cluster, 0)?.server?.admin.reshard(2)
  await cluster.world.runFor(20_000, () => Boolean(moves()?.ranges.length))
  const [first = [], second = []] = [0, 1].map((index) =>
    cluster.servers.filter(({ shard }) => shard === index),
  )
  cut(cluster, first, second)
  cut(cluster, second, first)
  await cluster.pass(100)
  expect(leaderOf(cluster, 1)?.replica?.machine.items.count).toBeGreaterThan(0)
}

async function replyTo(cluster: SmallCluster, server: ServerProcess, line: string) {
  const talk = cluster.connect(server)
  talk.send(`${line}\r\n`)
  await cluster.world.runFor(15_000, () => talk.replies.endsWith('\n'))
  return talk.replies
}

test.each(FLUSHES)('%s is not OK while a new shard with keys is cut off', async (line) => {
  const { cluster } = await clusterOf(1, 4)
  await cutOffNewShard(cluster)
  expect(await replyTo(cluster, leaderOf(cluster, 0) as ServerProcess, line)).toMatch(
    /^SERVER_ERROR outcome unknown: not all shards have confirmed the flush/,
  )
})

test.each(FLUSHES)('%s waits for a new shard that is cut off briefly', async (line) => {
  const { cluster } = await clusterOf(1, 4)
  await cutOffNewShard(cluster)
  cluster.world.after(1_200, () => cluster.network.cuts.clear())
  expect(await replyTo(cluster, leaderOf(cluster, 0) as ServerProcess, line)).toBe('OK\r\n')
  const { items, flushAtMs } = leaderOf(cluster, 1)?.replica?.machine ?? {}
  if (line === 'flush_all') expect(items?.count).toBe(0)
  else expect(flushAtMs).toBeGreaterThan(0)
})

test('flush_all is refused at a follower that does not know that there are shards', async () => {
  const { cluster, keys } = await clusterOf(1, 6)
  const leader = leaderOf(cluster, 0) as ServerProcess
  const follower = cluster.servers.find((each) => each !== leader) as ServerProcess
  // From here on its log stands still, and it receives no gossip.
  const { replica, server } = follower
  if (!replica || !server) throw new Error('the follower is down')
  const receive = replica.receive.bind(replica)
  replica.receive = (message) => {
    if (!['append', 'release'].includes(message.type)) receive(message)
  }
  const others = () => cluster.servers.filter(({ shard }) => shard === 1)
  expect(await reshard(cluster, 2, 60, () => cut(cluster, others(), [follower]))).toBe('done')
  expect(server.shards).toBe(null)
  expect(await replyTo(cluster, follower, 'flush_all')).toMatch(/^SERVER_ERROR not stored/)
  expect(await keys.count()).toBe(20)
})

test.each(FLUSHES)('%s is OK at every server while keys move', async (line) => {
  const { cluster } = await clusterOf(2, 6)
  leaderOf(cluster, 0)?.server?.admin.reshard(3)
  const talks = cluster.servers.map((server) => cluster.connect(server))
  let count = 0
  const flush = () => talks[count++ % talks.length]?.send(`${line}\r\n`)
  expect(await reshard(cluster, 3, 60, flush)).toBe('done')
  await cluster.pass(3_000)
  expect(talks.map(({ replies }) => replies).join('')).toBe('OK\r\n'.repeat(count))
})
