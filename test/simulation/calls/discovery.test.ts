/** Which servers a client uses when replies are slow. */
import { expect, test } from 'vitest'
import { changeAllShards } from '../../../src/admin/ask-leader.ts'
import { connect } from '../../../src/client/client.ts'
import type { Io } from '../../../src/io/io.ts'
import { STANDALONE_TIMING } from '../../../src/server/standalone.ts'
import { startSecondCluster } from '../harness/clients/noisy-neighbours.ts'
import { BALANCER_CLIENT_PORT, type ServerProcess } from '../harness/clusters/processes.ts'
import { SmallCluster } from '../harness/clusters/small-cluster.ts'
import { within } from '../harness/clusters/with-library.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { ProgramIo } from '../harness/runs/library-run.ts'

/** A program for which the addresses of the cluster's servers lead to another cluster. */
async function behindTunnel() {
  const cluster = new SmallCluster()
  await cluster.settle()
  const others = startSecondCluster(cluster)
  await cluster.pass(5_000)
  const [other] = others as [ServerProcess]
  await cluster.ask(set('local', 'v'), other)
  const { io: direct } = new ProgramIo(cluster.world, cluster, 'program')
  const named = (text: string) => text.replaceAll('"x1"', '"s1"').replaceAll('"x2"', '"s2"')
  const tunnel: Io['network']['connect'] = ({ host, port }, handler) => {
    const onData = (chunk: Buffer) => handler.onData(Buffer.from(named(String(chunk))))
    return direct.network.connect({ host: host.replace(/^s/, 'x'), port }, { ...handler, onData })
  }
  cluster.network.splitRatio = 0
  cluster.network.slowLinks.set('lb>program', 400)
  const io = { ...direct, network: { ...direct.network, connect: tunnel } }
  return { cluster, other, io }
}

test.each(['slow', 'gone'])(
  'a client whose load balancer is %s uses no other cluster',
  async (how) => {
    const { cluster, other, io } = await behindTunnel()
    const client = await within(cluster, 5_000, connect('lb:5002', { io }))
    if (how === 'gone') cluster.balancer.kill(1e8)
    for (const call of [
      () => client.get('local'),
      () => client.keys().next(),
      () => client.flushAll(),
    ]) {
      await expect(within<unknown>(cluster, 20_000, call())).rejects.toThrow()
    }
    expect(await cluster.ask('mg local\r\n', other)).toBe('HD\r\n')
  },
)

test('an administrative command changes no other cluster', async () => {
  const { cluster, other, io } = await behindTunnel()
  await cluster.world.runFor(20_000, () => {
    if (cluster.leader?.host.name !== 's3') return cluster.leader !== null
    cluster.leader.kill(5_000)
    return false
  })
  await cluster.pass(1_000)
  const asked = [{ host: 'lb', port: BALANCER_CLIENT_PORT }]
  const access = { asked, whom: 'load balancer', io, servers: io } as const
  const changing = changeAllShards(access, 'item-size-max 2048', 3_000, () => {})
  await expect(within(cluster, 10_000, changing)).rejects.toThrow(/belongs to cluster/)
  expect(other.replica?.raft.config.itemSizeMax).toBeUndefined()
})

test('a client of a slow standalone server learns of its growth, and fails over', async () => {
  const cluster = new SmallCluster(({ servers }) => {
    for (const server of servers) server.overrides = { balancers: [] }
    const standalone = { standalone: { evicts: false }, timing: STANDALONE_TIMING }
    Object.assign(servers[0]?.overrides ?? {}, standalone)
  })
  const [first, ...others] = cluster.servers as [ServerProcess, ServerProcess]
  await cluster.pass(1_000)
  const { io } = new ProgramIo(cluster.world, cluster, 'program')
  const client = await within(cluster, 5_000, connect({ servers: ['s1:7001'] }, { io }))
  await cluster.ask('growth on\r\n', first, 'end\r\n')
  await cluster.pass(200)
  first.overrides = { isOnlyAddress: true }
  first.kill(10)
  await cluster.pass(2_000)
  const writeFor = async (ms: number) => {
    for (const endMs = cluster.world.nowMs + ms; cluster.world.nowMs < endMs;) {
      await within(cluster, 6_000, client.set('k', 'v'))
    }
  }
  cluster.network.slowLinks.set('s1>program', 120)
  await writeFor(2_000)
  for (const server of others) {
    server.overrides = {}
    server.kill(10)
  }
  await writeFor(25_000)
  first.kill(1e8)
  await writeFor(1_000)
  expect(String(await within(cluster, 5_000, client.get('k')))).toBe('v')
})
