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
  await world.runFor(100)
  const missedMs = raft.deadlineMs
  // The input that has arrived during the pause takes long, so no scheduled turn runs.
  world.soon = () => {}
  host.resume()
  await world.runFor(2)
  expect(raft.deadlineMs).toBeGreaterThan(missedMs)
})

test('a follower does not suspect its leader before it has read all input', async () => {
  const cluster = await new SmallCluster().ready(8_000)
  const follower = cluster.servers.find((server) => server !== cluster.leader)
  await burst(cluster, follower, 2_000)
  expect(follower?.replica?.raft.role).toBe('follower')
})
