/** Faults of a known kind: the diagnosis must name each one, and nothing after it is repaired. */
import { expect, test } from 'vitest'
import { diagnoseSelf } from '../../src/admin/monitor.ts'
import { FailureWatch, Operator } from './harness/checks/diagnosis.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { repliesWithin } from './replies-within.ts'

const SET = `set key 0 0 100\r\n${'x'.repeat(100)}\r\n`

async function started(settings = {}) {
  const cluster = await new SmallCluster(() => {}, settings).ready(2_000)
  const { world, network, balancers, servers } = cluster
  const operator = new Operator(world, network, balancers)
  const leader = cluster.leader as ServerProcess
  const followers = servers.filter((server) => server !== leader) as [ServerProcess, ServerProcess]
  const codes = async () => (await operator.problems()).map(({ code }) => code)
  expect(await codes()).toEqual([])
  return { cluster, operator, leader, followers, codes }
}

type Started = Awaited<ReturnType<typeof started>>

function limitMemory({ cluster }: Started, bytes: number): void {
  for (const { server } of cluster.servers) server?.admin.setMemoryLimit(bytes)
}

function cutServers({ cluster: { hosts, network } }: Started): void {
  for (const from of hosts) for (const to of hosts) network.cuts.add(`${from.name}>${to.name}`)
}

function killFollowers({ followers }: Started): void {
  for (const follower of followers) follower.kill(30_000)
}

test.each([
  ['memoryFull', (all: Started) => limitMemory(all, 100)],
  ['noLeader', cutServers],
  ['noQuorum', killFollowers],
])('writes keep failing: %s, and no problem after the repair', async (code, breakIt) => {
  const all = await started()
  const { cluster, operator, leader, codes } = all
  breakIt(all)
  await cluster.pass(4_000)
  const talk = cluster.connect(leader)
  talk.send(SET)
  await cluster.world.runFor(10_000, () => talk.replies !== '')
  expect(talk.replies).toMatch(/^SERVER_ERROR/)
  expect((await operator.problems())[0]).toMatchObject({ code, severity: 'critical' })
  const own = leader.server ? diagnoseSelf(leader.server.reports) : []
  expect(own[0]?.severity).toBe('critical')

  limitMemory(all, Number.POSITIVE_INFINITY)
  cluster.network.cuts.clear()
  await operator.checkHealed(cluster.servers)
  expect(await codes()).toEqual([])
  expect(await cluster.ask(SET)).toBe('STORED\r\n')
  for (const { server } of cluster.servers)
    expect(server && diagnoseSelf(server.reports)).toEqual([])
})

test('after a failover, the dead leader is the only problem', async () => {
  const { cluster, leader, operator } = await started()
  const { id } = leader
  leader.kill(30_000)
  await cluster.pass(10_000)
  expect(await operator.problems()).toMatchObject([{ code: 'serverUnreachable', server: id }])
})

test('a follower that lacks a few large entries is reported with their size', async () => {
  const { cluster, leader, followers, operator } = await started()
  const [{ host, id }] = followers
  for (const { name } of cluster.hosts) cluster.network.cuts.add(`${name}>${host.name}`)
  for (let at = 0; at < 4; at++) {
    await cluster.ask(`set key 0 0 100000\r\n${'x'.repeat(100_000)}\r\n`, leader)
  }
  await cluster.pass(4_000)
  const members = leader.server?.reports.status().members ?? []
  expect(members.map((each) => Math.round((each.lagBytes ?? -1e5) / 1e5))).toEqual(
    members.map((each) => (each.id === id ? 4 : 0)),
  )
  expect((await operator.problems())[0]).toMatchObject({ code: 'cutOff', server: id })
})

test('a server with a new disk is not mistaken for the member that had its address', async () => {
  const { cluster, followers, operator } = await started()
  const [victim] = followers
  const { id } = victim
  victim.swapDisk(0)
  await cluster.world.runFor(5_000, () => {
    return victim.server !== null && victim.id !== id && victim.group !== null
  })
  expect(await operator.problems()).toContainEqual(
    expect.objectContaining({ code: 'serverUnreachable', server: id }),
  )
})

test('a server reports the requests that it refused while it was loading its data', async () => {
  const { cluster, followers } = await started()
  const [server] = followers
  const untilMs = cluster.world.nowMs + 4_000
  server.host.isLoadDelayed = () => cluster.world.nowMs < untilMs
  server.kill(50)
  await cluster.pass(1_000)
  expect(await repliesWithin(4_500, cluster, server, SET)).toContain('this server is starting')
  const codes = server.server && diagnoseSelf(server.server.reports).map(({ code }) => code)
  expect(codes).toEqual(['requestsFailed'])
})

test('the checks fail if the diagnosis is wrong', async () => {
  const all = await started()
  const { cluster, operator } = all
  const watch = new FailureWatch()
  const refuseAt = (second: number) => {
    const stats = { operationCount: 0, storedCount: 0, unknownCount: 0, surprises: [] }
    watch.check(1_000 * second, { ...stats, refusedCount: second }, cluster.servers)
  }
  for (const second of [1, 2]) refuseAt(second)
  expect(() => refuseAt(3)).toThrow('requests that keep failing have a diagnosis')
  cutServers(all)
  await cluster.pass(4_000)
  await expect(operator.checkHealed(cluster.servers)).rejects.toThrow('a healed cluster has no')
})
