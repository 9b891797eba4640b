/** A follower comes back while a client writes as fast as it is answered. */
import { expect, test } from 'vitest'
import { ClientState, waiterOf } from '../../src/server/requests/writes.ts'
import { Load } from './harness/clients/load.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

test('a follower that needs a snapshot catches up while writes continue', async () => {
  const cluster = new SmallCluster(() => {}, { segmentBytes: 4_000, snapshotChunkBytes: 100 })
  await cluster.settle()
  const load = new Load(cluster.world, cluster.network, 'load', cluster.servers, 200)
  await cluster.pass(1_000)
  const follower = cluster.servers.find((server) => server !== cluster.leader)
  follower?.kill(2_000)
  await cluster.pass(1_990)
  const lag = () => {
    const leader = cluster.leader?.replica?.raft.log.commitIndex ?? Number.POSITIVE_INFINITY
    return leader - (follower?.replica?.machine.appliedIndex ?? 0)
  }
  expect(lag()).toBeGreaterThan(300)
  const startMs = cluster.world.nowMs
  await cluster.world.runUntil(startMs + 30_000, () => lag() < 20)
  expect(lag()).toBeLessThan(20)
  load.isStopped = true
})

test('a follower on a slow link catches up, where that takes three times the written volume', async () => {
  const cluster = new SmallCluster(() => {}, { segmentBytes: 100_000_000 })
  await cluster.settle()
  const follower = cluster.servers.find((server) => server !== cluster.leader)
  if (!follower) throw new Error('three expected')
  const lane = new ClientState()
  const set = Buffer.from(`set k 0 0 20000\r\n${'x'.repeat(20_000)}\r\n`)
  const write = () =>
    cluster.leader?.replica?.write(
      set,
      waiterOf(lane, () => {}),
    )
  follower.kill(1_000)
  for (let count = 0; count < 100; count++) {
    write()
    await cluster.pass(10)
  }
  cluster.network.thinTo.set(follower.host.name, 100)
  // 33 bytes a millisecond, for a minute and a half: two thirds of that are needed.
  for (let count = 0; count < 150; count++) {
    write()
    await cluster.pass(600)
  }
  const leaderIndex = cluster.leader?.replica?.raft.log.lastIndex ?? 0
  expect(leaderIndex - (follower.replica?.raft.log.lastIndex ?? 0)).toBeLessThan(5)
})

test('large writes are throttled for a returning follower, but none times out', async () => {
  const cluster = new SmallCluster(() => {}, { segmentBytes: 1e9 })
  await cluster.settle()
  const [follower, other] = cluster.servers.filter((server) => server !== cluster.leader)
  if (!follower || !other) throw new Error('three expected')
  const set = Buffer.from(`set k 0 0 500000\r\n${'x'.repeat(500_000)}\r\n`)
  const outcomes: string[] = []
  const write = (server = cluster.leader) =>
    server?.replica?.write(
      set,
      waiterOf(new ClientState(), ({ kind }) => outcomes.push(kind)),
    )
  follower.kill(10_000)
  for (let count = 0; count < 50; count++) {
    write()
    await cluster.pass(200)
  }
  cluster.network.thinTo.set(follower.host.name, 1_000)
  await cluster.pass(3_000)
  for (let round = 0; round < 2; round++) {
    for (let count = 0; count < 8; count++) write(count % 2 === 0 ? other : cluster.leader)
    await cluster.pass(150)
  }
  expect(outcomes.length).toBeLessThan(66)
  await cluster.pass(3_000)
  expect(outcomes).toEqual(Array(66).fill('applied'))
})

test('a new server that lacks a few large entries is not promoted yet', async () => {
  const cluster = new SmallCluster(() => {}, { segmentBytes: 1e9, evictAfterMs: 4_000 })
  await cluster.settle()
  const follower = cluster.servers.find((server) => server !== cluster.leader)
  const node = cluster.leader?.replica
  if (!follower || !node) throw new Error('three expected')
  const set = Buffer.from(`set k 0 0 1000000\r\n${'x'.repeat(1_000_000)}\r\n`)
  for (let count = 0; count < 40; count++) {
    node.write(
      set,
      waiterOf(new ClientState(), () => {}),
    )
    await cluster.pass(50)
  }
  const oldId = follower.id
  follower.swapDisk(100)
  cluster.network.thinTo.set(follower.host.name, 2_000)
  const hasVote = () =>
    node.raft.config.members.some(({ id, voter }) => voter && id === follower.id && id !== oldId)
  await cluster.world.runFor(40_000, hasVote)
  expect(hasVote()).toBe(true)
  expect(node.raft.log.lastIndex - (follower.replica?.raft.log.lastIndex ?? 0)).toBeLessThan(20)
})
