/** Clusters beside servers of the previous release, and beside servers that are older still. */
import { expect, test } from 'vitest'
import { decodeToServer, encodeDatagram } from '../../src/protocol/cluster/balancer.ts'
import { parseObject } from '../../src/protocol/cluster/shape.ts'
import {
  OLDEST_PEER_PROTOCOL,
  PROTOCOL,
  UPGRADE_ADVICE,
} from '../../src/protocol/cluster/versions.ts'
import { Operator } from './harness/checks/diagnosis.ts'
import { configure, hits, keys, started, store } from './harness/clusters/cache-mode.ts'
import type { ServerProcess } from './harness/clusters/processes.ts'
import { leaderOf, reshard } from './harness/clusters/resharding.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { Scenario } from './harness/clusters/with-proxy.ts'

const FOREVER_MS = 1e9
const SET = 'set k 0 0 1\r\nv\r\n'
const TOO_OLD = { code: 'versionTooOld', text: expect.stringContaining(UPGRADE_ADVICE) }

async function restart(cluster: SmallCluster, server: ServerProcess, protocol: number) {
  server.overrides = { protocol }
  server.kill(100)
  await cluster.pass(3_000)
}

test('a member that is too old gets no entries, and is reported until it is upgraded', async () => {
  const cluster = await new SmallCluster(() => {}, { oldRatio: 1 }).ready(1_000)
  const leader = cluster.leader as ServerProcess
  const old = cluster.servers.find((server) => server !== leader) as ServerProcess
  const operator = new Operator(cluster.world, cluster.network, cluster.balancers)
  await restart(cluster, old, OLDEST_PEER_PROTOCOL - 1)
  expect(await cluster.ask(SET, leader)).toBe('STORED\r\n')
  await cluster.pass(2_000)
  expect(old.replica?.raft.log.lastIndex).toBeLessThan(leader.replica?.raft.log.lastIndex ?? 0)
  expect(leader.server?.reports.status().conditions).toContainEqual(TOO_OLD)
  expect(await operator.problems()).toContainEqual(expect.objectContaining({ code: TOO_OLD.code }))

  await restart(cluster, old, PROTOCOL)
  await cluster.pass(3_000)
  expect(old.replica?.machine.get('k')).toBeDefined()
  expect(await operator.problems()).toEqual([])
})

test('servers ignore a load balancer that is too old, and report it until it is upgraded', async () => {
  const cluster = await new SmallCluster(() => {}, {}, 1, 1, 4).ready(1_000)
  const { host } = cluster.balancer
  const boot = host.boot.bind(host)
  host.boot = () => {
    const io = boot()
    const bindDatagrams: typeof io.network.bindDatagrams = async (...given) => {
      const socket = await io.network.bindDatagrams(...given)
      const send = socket.send.bind(socket)
      socket.send = (bytes, to) => {
        const message = decodeToServer(parseObject(bytes.toString()))
        const protocol = OLDEST_PEER_PROTOCOL - 1
        send(message?.type === 'registered' ? encodeDatagram({ ...message, protocol }) : bytes, to)
      }
      return socket
    }
    return { ...io, network: { ...io.network, bindDatagrams } }
  }
  cluster.balancer.kill(100)
  const leader = cluster.leader as ServerProcess
  const emptied = cluster.servers.find((server) => server !== leader) as ServerProcess
  emptied.swapDisk(500)
  await cluster.pass(6_000)
  expect(emptied.group).toBe(null)
  expect(leader.server?.reports.status().conditions).toContainEqual(TOO_OLD)

  host.boot = boot
  cluster.balancer.kill(100)
  await cluster.pass(6_000)
  expect(emptied.group).toBe(leader.group)
  expect(leader.server?.reports.status().conditions ?? []).not.toContainEqual(TOO_OLD)
})

test.each(['refuse', 'evict'])(
  'a reshard moves the keys under when-full %s, without cache mode',
  async (word) => {
    const scenario = await started(1, 6)
    const { cluster } = scenario
    expect(await configure(cluster, 'cache-mode off')).toBe('done off')
    expect(await configure(cluster, `when-full ${word}`)).toBe(`done ${word}`)
    const pages = keys('page:', 200)
    await store(scenario, pages)
    expect(await reshard(cluster, 2)).toBe('done')
    expect(leaderOf(cluster, 1)?.replica?.machine.items.count).toBeGreaterThan(0)
    expect(await hits(scenario, pages)).toBe(pages.length)
  },
)

test('a new shard with an older server gets no keys that only a new form keeps', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 6)
  const scenario = await new Scenario(cluster).ready()
  await configure(cluster, 'eviction evict all')
  const outdated = leaderOf(cluster, 0)?.replica?.machine.config.eviction
  expect(await configure(cluster, 'eviction keep-id s:{digits:1-3}')).toMatch(/^done/)
  const sessions = keys('s:', 200)
  await store(scenario, sessions)
  const older = cluster.servers.filter((server) => !server.isLeader).slice(0, 2)
  for (const server of older) {
    server.overrides = { protocol: OLDEST_PEER_PROTOCOL }
    server.swapDisk(FOREVER_MS)
  }
  await cluster.pass(60_000)
  // They start just in time to be assigned to the new shard.
  await reshard(cluster, 2, 0.2)
  for (const server of older) server.startAfter(0)

  const expectNoneEvictable = () => {
    const replica = leaderOf(cluster, 1)?.replica
    // A server that lags may spread earlier lists.
    replica?.admin.adoptEviction(outdated)
    const items = replica?.machine.items
    expect(sessions.filter((key) => items?.get(key) && items.isEvictableKey(key))).toEqual([])
  }
  const outcome = await reshard(cluster, 2, 20, expectNoneEvictable)
  expectNoneEvictable()
  expect(outcome).not.toBe('done')
  expect(leaderOf(cluster, 1)?.replica?.raft.config.protocol).toBe(OLDEST_PEER_PROTOCOL)
  expect(leaderOf(cluster, 0)?.replica?.raft.config.shard?.moves?.gift).toBeFalsy()
  expect(await hits(scenario, sessions)).toBe(sessions.length)

  for (const server of older) await restart(cluster, server, PROTOCOL)
  expect(await reshard(cluster, 2, 60, expectNoneEvictable)).toBe('done')
  expect(await hits(scenario, sessions)).toBe(sessions.length)
})
