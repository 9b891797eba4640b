/** A burst of requests fills one turn of the event loop, in which no timer fires. */
import { expect, test } from 'vitest'
import { ClientPace } from '../../src/server/requests/batch-delay.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

/** Reads a request every 5 ms. Returns by how much Raft's deadline was missed at worst. */
async function burst(
  { world }: SmallCluster,
  server: ServerProcess | null | undefined,
  ms: number,
) {
  const { batching, raft } = server?.replica ?? expect.unreachable()
  let lateMs = 0
  for (let leftMs = ms; leftMs > 0; leftMs -= 5) {
    world.nowMs += 5
    const nowMs = batching.requestArrived(new ClientPace())
    await Promise.resolve()
    lateMs = Math.max(lateMs, nowMs - raft.deadlineMs)
  }
  return lateMs
}

test('a leader sends its heartbeats during a burst of requests', async () => {
  const cluster = await new SmallCluster().ready(8_000)
  expect(await burst(cluster, cluster.leader, 300)).toBeLessThan(40)
})

test('after a pause, a leader sends its overdue heartbeat before it reads more input', async () => {
  const { world, leader } = await new SmallCluster().ready(8_000)
  const { host, replica } = leader ?? expect.unreachable()
  const { raft } = replica ?? expect.unreachable()
  host.pause()
  await world.runFor(450) // more than the simulated heartbeat interval and the time for input
  const missedMs = raft.deadlineMs
  // The input that has arrived during the pause takes long, so no scheduled turn runs.
  world.soon = () => {}
  host.resume()
  await world.runFor(2)
  expect(raft.deadlineMs).toBeGreaterThan(missedMs)
})

/**
 * Gives the leader background work of 500 steps, like that after a flush of a large cache.
 * `pass` is one pass of the event loop, with a burst of requests. It returns the number of steps.
 */
async function busyLeader(step = (_cluster: SmallCluster) => {}) {
  const cluster = await new SmallCluster().ready(8_000)
  const { world, leader } = cluster
  const { machine } = leader?.replica ?? expect.unreachable()
  const scheduled: (() => void)[] = []
  let stepCount = 0
  world.soon = (run) => void scheduled.push(run)
  machine.items.shrink = () => {
    step(cluster)
    return ++stepCount < 500
  }
  world.nowMs += 250
  return async function pass(burstMs = 30) {
    const countBefore = stepCount
    await burst(cluster, leader, burstMs)
    for (const run of scheduled.splice(0)) run()
    await new Promise(setImmediate)
    return stepCount - countBefore
  }
}

test('bursts of requests do not multiply the steps of background work', async () => {
  const pass = await busyLeader()
  const stepCounts = []
  for (let left = 8; left > 0; left--) stepCounts.push(await pass())
  expect(stepCounts).toEqual(Array(8).fill(2))
})

test('a leader reads input between slow steps of background work', async () => {
  const pass = await busyLeader(({ world, leader }) => {
    leader?.replica?.batching.requestArrived(new ClientPace())
    world.nowMs += 30
  })
  expect(await pass()).toBe(2)
})

test('a slow turn does not use up the time for input', async () => {
  const pass = await busyLeader(({ world, leader }) => {
    leader?.replica?.batching.requestArrived(new ClientPace())
    world.nowMs += 30
  })
  await pass()
  // Only the scheduled turn runs, because the burst is too short for an early turn.
  expect(await pass(5)).toBe(1)
})

test('a follower does not suspect its leader before it has read all input', async () => {
  const cluster = await new SmallCluster().ready(8_000)
  const follower = cluster.servers.find((server) => server !== cluster.leader)
  await burst(cluster, follower, 2_000)
  expect(follower?.replica?.raft.role).toBe('follower')
})
