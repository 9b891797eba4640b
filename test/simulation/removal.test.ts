/** The leader tells a removed server to stop, without waiting for a repeated request. */
import { expect, test } from 'vitest'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

async function start(count: number) {
  const told: ServerProcess[] = []
  const prepare = ({ servers }: SmallCluster) => {
    for (const server of servers) server.overrides = { onLeave: () => void told.push(server) }
  }
  const cluster = new SmallCluster(prepare, {}, 1, 1, count)
  await cluster.pass(8_000)
  const leader = cluster.leader as ServerProcess
  const [follower, ...others] = cluster.servers.filter((server) => server !== leader)
  const remove = () => leader.replica?.admin.remove(follower?.id ?? '')
  return { cluster, leader, follower, others, remove, told }
}

test('a removed server is told once, while it still knows the leader', async () => {
  const { cluster, leader, follower, remove, told } = await start(5)
  expect(remove()?.isOut).toBe(false)
  await cluster.world.runFor(1_000, () => told.length > 0)
  expect(follower?.replica?.raft.leaderId).toBe(leader.id)
  await cluster.pass(1_000)
  expect(told).toEqual([follower])
})

test('a server is not told while its removal is uncommitted', async () => {
  const { cluster, others, remove, told } = await start(5)
  for (const { host } of others) host.pause()
  remove()
  await cluster.pass(2_000)
  expect(told).toEqual([])
})

test('an abandoned request does not stop a server that is then reassigned', async () => {
  const { cluster, leader, follower, remove, told } = await start(3)
  expect(remove()?.why).toContain('would leave 2 voters')
  await cluster.pass(500)
  const reassign = () => leader.replica?.admin.removeForReassignment(follower?.id ?? '') === true
  expect(reassign()).toBe(false)
  await cluster.pass(1_000)
  expect(reassign()).toBe(true)
  await cluster.pass(100)
  expect(told).toEqual([])
})

test('an expired request does not stop a server that later leaves for another reason', async () => {
  const { cluster, leader, follower, remove, told } = await start(3)
  expect(remove()?.why).toContain('would leave 2 voters')
  await cluster.pass(3_000)
  const { members } = leader.replica ?? expect.unreachable()
  members.remove(follower?.id ?? '', true)
  await cluster.pass(1_000)
  expect(members.isOut(follower?.id ?? '')).toBe(true)
  expect(told).toEqual([])
})
