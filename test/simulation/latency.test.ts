/**
 * How long clients wait, in simulated time and with the default timing. The tests in test/e2e run
 * the same scenarios with real processes, where a limit on time would measure the machine.
 */
import { describe, expect, test } from 'vitest'
import { DEFAULT_COORDINATOR_TIMING } from '../../src/lb/coordinator.ts'
import { MIB } from '../../src/protocol/bytes.ts'
import { DEFAULT_TIMING } from '../../src/server/raft/raft.ts'
import { Load } from './harness/clients/load.ts'
import type { ServerProcess, Settings } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { keyOf } from './harness/clusters/two-shards.ts'
import { set, TimedClient } from './harness/clusters/with-proxy.ts'
import { Host } from './harness/environment/host.ts'

const SEEDS = [1, 2, 3]
const STORED = 'STORED\r\n'
const SHORT_TIMEOUT_MS = 500
/** The limit for a request that waits for nothing but the network and the disks. */
const PROMPT_MS = 200

function useDefaultTiming({ servers, balancer }: SmallCluster): void {
  for (const server of servers) server.overrides = { timing: DEFAULT_TIMING }
  balancer.timing = DEFAULT_COORDINATOR_TIMING
}

async function start(serverCount: number, settings: Partial<Settings> = {}, seed = 1, shards = 1) {
  const cluster = new SmallCluster(useDefaultTiming, settings, seed, shards, serverCount)
  await cluster.pass(8_000)
  const io = new Host(cluster.world, cluster.network, 'apps').boot()
  const leader = cluster.leaderOf(0) as ServerProcess
  return {
    cluster,
    leader,
    followers: cluster.servers.filter((server) => server !== leader),
    connect: (server = leader) => new TimedClient(cluster, io, server),
  }
}

describe.each(SEEDS)('failover, seed %d', (seed) => {
  /** @returns the longest time between two acknowledged writes at a follower. */
  async function longestGapMs(fail: (leader: ServerProcess, cluster: SmallCluster) => void) {
    const { cluster, leader, followers, connect } = await start(3, {}, seed)
    const { world, network, servers } = cluster
    const client = connect(followers[0])
    const load = new Load(world, network, 'load', servers, 100)
    await cluster.pass(100)
    load.isStopped = true
    fail(leader, cluster)
    const endMs = world.nowMs + 6_000
    let storedMs = world.nowMs
    let gapMs = 0
    while (world.nowMs < endMs) {
      const reply = await client.ask(set('k', 'v'))
      gapMs = Math.max(gapMs, world.nowMs - storedMs)
      if (reply === STORED) storedMs = world.nowMs
      await cluster.pass(10)
    }
    expect(cluster.leader).not.toBe(leader)
    return gapMs
  }

  test('writes resume within a second after the leader is killed', async () => {
    expect(await longestGapMs((leader) => leader.retire())).toBeLessThan(1_000)
  })

  test('writes resume within a second after the leader is stopped', async () => {
    expect(await longestGapMs((leader) => leader.stopCleanly(60_000))).toBeLessThan(1_000)
  })

  test('writes resume within five seconds without a load balancer', async () => {
    const gapMs = await longestGapMs((leader, { balancer }) => {
      balancer.retire()
      leader.retire()
    })
    expect(gapMs).toBeLessThan(5_000)
  })
})

describe('without a quorum, requests fail within the request timeout', () => {
  const settings = { requestTimeoutMs: SHORT_TIMEOUT_MS }

  async function expectFailure(client: TimedClient, request: string): Promise<void> {
    expect(await client.ask(request)).toMatch(/^SERVER_ERROR \S/)
    expect(client.tookMs).toBeLessThan(SHORT_TIMEOUT_MS + PROMPT_MS)
  }

  test('at a server that has no cluster yet', async () => {
    const { cluster, connect } = await start(1, settings)
    await expectFailure(connect(cluster.servers[0]), set('k', 'v'))
  })

  test.each([2, 3])('at the last follower of %d servers', async (serverCount) => {
    const { leader, followers, connect } = await start(serverCount, settings)
    const client = connect(followers[0])
    expect(await client.ask(set('k', 'v'))).toBe(STORED)
    for (const server of [leader, ...followers.slice(1)]) server.retire()
    await expectFailure(client, set('first', 'v'))
    await expectFailure(client, set('second', 'v'))
    await expectFailure(client, 'get k\r\n')
  })

  test('at the leader, where a get does not wait for a set', async () => {
    const { followers, connect } = await start(5, settings)
    for (const server of followers.slice(0, 3)) server.retire()
    const writer = connect()
    writer.send(set('k', 'v'))
    await expectFailure(connect(), 'get k\r\n')
    expect(await writer.reply()).toMatch(/^SERVER_ERROR \S/)
    expect(writer.tookMs).toBeLessThan(SHORT_TIMEOUT_MS + PROMPT_MS)
  })
})

test('two dead followers of five servers delay no request', async () => {
  const { leader, followers, connect } = await start(5)
  expect(await connect().ask(set('k', 'v'))).toBe(STORED)
  for (const server of followers.slice(0, 2)) server.retire()
  const value = 'VALUE k 0 1\r\nv\r\nEND\r\n'
  for (const server of [leader, ...followers.slice(2)]) {
    const [writer, reader] = [connect(server), connect(server)]
    writer.send(`${set('other', 'x')}get k\r\n`)
    expect(await reader.ask('get k\r\n', 'END\r\n')).toBe(value)
    expect(await writer.reply('END\r\n')).toBe(STORED + value)
    expect(Math.max(writer.tookMs, reader.tookMs)).toBeLessThan(PROMPT_MS)
  }
})

test('large writes for a shard without a quorum do not delay those for another', async () => {
  const { cluster, connect } = await start(6, { requestTimeoutMs: 10_000 }, 1, 2)
  const [healthy = [], failed = []] = cluster.shards
  for (const server of failed.slice(0, 2)) server.retire()
  const running = [...healthy, ...failed.slice(2)]
  expect(running).toHaveLength(4)
  const large = 'x'.repeat(1_000_000)
  for (const [at, server] of running.entries()) {
    const sets = Array.from({ length: 8 }, (_, nth) => set(keyOf(1, `${at}-${nth}-`), large))
    connect(server).send(sets.join(''))
  }
  await cluster.pass(500)
  const key = keyOf(0, 'k')
  for (const server of running) {
    const client = connect(server)
    const replies = await client.ask(`${set(key, 'v').repeat(50)}get ${key}\r\n`, 'END\r\n')
    expect(replies).toBe(`${STORED.repeat(50)}VALUE ${key} 0 1\r\nv\r\nEND\r\n`)
    expect(client.tookMs).toBeLessThan(1_000)
  }
})

describe('other clients are served within a second', () => {
  const keys = Array.from({ length: 100 }, (_, at) => `v${at}`)

  test.each([
    ['an unread backup', 1, 'backup\r\n'],
    ['unread gets', 50, `get ${keys.join(' ')}\r\n`],
    ['unread local gets', 50, `get-local ${keys.join(' ')}\r\n`],
    ['unread gats', 50, `gat 0 ${keys.join(' ')}\r\n`],
    ['unread meta gets', 50, keys.map((key) => `mg ${key} v\r\n`).join('')],
    ['incomplete sets', 50, `set stopped 0 0 ${MIB}\r\n${'x'.repeat(MIB + 1)}`],
    ['unterminated lines', 50, `get ${'key '.repeat(250_000)}`],
  ])('despite %s', async (_, clientCount, request) => {
    const { cluster, leader, connect } = await start(3, { clientMemoryBytes: 16 * MIB })
    const client = connect()
    for (const key of keys) expect(await client.ask(set(key, 'x'.repeat(60_000)))).toBe(STORED)
    for (let count = 0; count < clientCount; count++) {
      const stalled = connect()
      stalled.stream.pause()
      stalled.send(request)
    }
    for (let round = 0; round < 30; round++) {
      const replies = await client.ask(`${set('k', 'v')}get k\r\n`, 'END\r\n')
      expect(replies).toBe(`${STORED}VALUE k 0 1\r\nv\r\nEND\r\n`)
      expect(client.tookMs).toBeLessThan(1_000)
      await cluster.pass(50)
    }
    expect(cluster.leader).toBe(leader)
  })
})
