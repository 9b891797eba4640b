/** Servers that are still loading their data keep empty ones from forming a second cluster. */
import { expect, test } from 'vitest'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { restartBesideEmptyServers } from './harness/faults/actions/slow-loading.ts'
import { repliesWithin } from './replies-within.ts'

test.each([
  { shards: 1, isMoved: false },
  { shards: 2, isMoved: false },
  { shards: 1, isMoved: true },
])('no second cluster forms at a new load balancer: %o', async ({ shards, isMoved }) => {
  const cluster = new SmallCluster(() => {}, {}, 1, shards)
  await cluster.settle()
  expect(await cluster.ask('set k 0 0 1\r\nx\r\n')).toBe('STORED\r\n')
  const { world, network, servers, balancers } = cluster
  restartBesideEmptyServers({ world, network, servers, balancers, isStopped: () => false })
  if (isMoved) for (const { host } of servers) host.disk = host.disk.copied(host.diskOptions, false)
  await cluster.pass(1_000)
  const replies = await repliesWithin(6_000, cluster, servers[0] as ServerProcess, 'get k\r\n')
  expect(replies).toBe('SERVER_ERROR this server is starting: it is loading its data\r\n')
  await cluster.settle()
  expect(await cluster.ask('get k\r\n')).toBe('VALUE k 0 1\r\nx\r\nEND\r\n')
})

test('a server whose start has failed does not open its data again while it stops', async () => {
  const cluster = new SmallCluster()
  await cluster.settle()
  const server = cluster.servers.find((each) => each !== cluster.leader) as ServerProcess
  const lines: string[] = []
  server.onFailure = ({ message }) => void lines.push(`failed: ${message}`)
  cluster.world.onTrace = (line) => line.includes(`${server.host.name} `) && lines.push(line)
  const loadsAtMs = cluster.world.nowMs + 900
  server.host.isLoadDelayed = () => cluster.world.nowMs < loadsAtMs
  server.kill(0)
  await cluster.pass(800)
  server.host.disk.fail('write', 1, 'EIO')
  cluster.connect(server).send('get k j\r\ndelete k\r\n') // the stop waits for these
  await cluster.world.runFor(8_000, () => lines.some((line) => line.startsWith('failed')))
  expect(lines.at(-1)).toMatch(/^failed: EIO/)
  expect(lines.filter((line) => line.includes('connected to the cluster'))).toEqual([])
})
