/** Networks on which datagrams pass but streams do not, or the reverse, and outages of DNS. */

import { expect, test } from 'vitest'
import { CRASH_POLICIES, type CrashPolicy } from '../support/io/memory-disk.ts'
import { Operator } from './harness/checks/diagnosis.ts'
import {
  CLIENT_PORT,
  PEER_PORT,
  type ServerProcess,
  type Settings,
} from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { startVolatile } from './harness/clusters/volatile-server.ts'
import { clientOf, within } from './harness/clusters/with-library.ts'
import { Scenario } from './harness/clusters/with-proxy.ts'
import { PORT_FAULTS, type PortFault } from './harness/environment/network.ts'
import { repliesWithin } from './replies-within.ts'

const SET = 'set k 0 0 1\r\nx\r\n'

async function started(seed = 1, shards = 1, settings: Partial<Settings> = {}) {
  const cluster = await new SmallCluster(() => {}, settings, seed, shards).ready(5_000)
  const leader = cluster.leader as ServerProcess
  const followers = cluster.servers.filter((server) => server !== leader)
  return { cluster, leader, followers: followers as [ServerProcess, ServerProcess] }
}

function block(
  { network }: SmallCluster,
  from: ServerProcess,
  to: ServerProcess,
  fault: PortFault,
) {
  network.portFaults.set(`${from.host.name}>${to.host.name}:${PEER_PORT}`, fault)
}

/** Sends a write to each server every 100 ms. @returns when all have stored one. */
async function msUntilStored(cluster: SmallCluster, servers: readonly ServerProcess[]) {
  const startMs = cluster.world.nowMs
  const talks = servers.map((): { replies: string }[] => [])
  const isStored = () => talks.every((own) => own.some(({ replies }) => replies === 'STORED\r\n'))
  while (!isStored() && cluster.world.nowMs < startMs + 20_000) {
    for (const [at, server] of servers.entries()) {
      const talk = cluster.connect(server)
      talk.send(SET)
      talks[at]?.push(talk)
    }
    await cluster.world.runFor(100, isStored)
  }
  return cluster.world.nowMs - startMs
}

function termOf({ servers }: SmallCluster): number {
  return Math.max(...servers.map(({ replica }) => replica?.raft.term ?? 0))
}

function peerStreams({ network }: SmallCluster) {
  return [...network.streams].filter(({ remote }) => remote.port === PEER_PORT)
}

async function linkProblems({ world, network, balancers }: SmallCluster): Promise<string[]> {
  const problems = await new Operator(world, network, balancers).problems()
  return problems.filter(({ code }) => code === 'linkFailed').map(({ text }) => text)
}

test.each([1, 2])('forgotten streams are replaced within 5 s, with %d shards', async (shards) => {
  const { cluster } = await started(1, shards)
  await msUntilStored(cluster, cluster.servers)
  for (const stream of peerStreams(cluster)) stream.forget()
  expect(await msUntilStored(cluster, cluster.servers)).toBeLessThan(5_000)
})

test('forgotten streams of an idle cluster are replaced without an election', async () => {
  const { cluster } = await started()
  const term = termOf(cluster)
  for (const stream of peerStreams(cluster)) stream.forget()
  await cluster.pass(3_000)
  expect(await msUntilStored(cluster, cluster.servers)).toBeLessThan(100)
  expect(termOf(cluster)).toBe(term)
})

test.each(PORT_FAULTS)('a leader without clients gives way if its port is: %s', async (fault) => {
  for (let seed = 1; seed <= 3; seed++) {
    const { cluster, leader, followers } = await started(seed)
    for (const follower of followers) block(cluster, follower, leader, fault)
    if (fault === 'large packets dropped') {
      cluster.connect(followers[0]).send(`set long 0 0 5000\r\n${'x'.repeat(5_000)}\r\n`)
      cluster.connect(followers[1]).send(`set long 0 0 5000\r\n${'x'.repeat(5_000)}\r\n`)
      await cluster.pass(10)
    }
    expect(await msUntilStored(cluster, followers)).toBeLessThan(5_000)
    await cluster.pass(2_000) // a short write can pass where large packets do not
    const term = termOf(cluster)
    await cluster.pass(20_000)
    expect(termOf(cluster)).toBe(term)
    expect(cluster.leader).not.toBe(leader)
    const pair = `server ${followers[0].id} cannot reach server ${leader.id} at ${leader.host.name}:${PEER_PORT}`
    expect(await linkProblems(cluster)).toContain(`${pair} by TCP, although UDP works`)
    cluster.network.portFaults.clear()
    await cluster.pass(8_000)
    expect(await linkProblems(cluster)).toEqual([])
    expect(await msUntilStored(cluster, cluster.servers)).toBeLessThan(100)
  }
})

test('a server whose port is blocked leaves elections to the others', async () => {
  const { cluster, followers } = await started()
  const [blocked] = followers
  for (const other of cluster.servers) block(cluster, other, blocked, 'dropped')
  await cluster.pass(4_000)
  cluster.leader?.replica?.raft.stepDown()
  const { raft } = blocked.replica ?? expect.unreachable()
  const roles = new Set<string>()
  for (let ms = 0; ms < 2_000; ms++) {
    blocked.replica?.admin.campaign() // as a load balancer would
    await cluster.pass(1)
    roles.add(raft.role)
  }
  expect([...roles]).toEqual(['follower'])
  expect(cluster.leader).not.toBeNull()
})

test.each(['to the leader', 'from the leader', 'entirely', 'between followers'])(
  'leadership settles where all are served, with one pair cut off %s',
  async (how) => {
    const { cluster, leader, followers } = await started()
    const [first, second] = followers
    const term = termOf(cluster)
    if (how === 'to the leader') block(cluster, first, leader, 'dropped')
    else if (how === 'from the leader') block(cluster, leader, first, 'refused')
    else if (how === 'between followers') block(cluster, first, second, 'dropped')
    else {
      cluster.network.cuts.add(`${leader.host.name}>${first.host.name}`)
      cluster.network.cuts.add(`${first.host.name}>${leader.host.name}`)
    }
    expect(await msUntilStored(cluster, cluster.servers)).toBeLessThan(5_000)
    await cluster.pass(40_000)
    expect(cluster.leader).toBe(how === 'between followers' ? leader : second)
    expect(termOf(cluster)).toBe(how === 'between followers' ? term : term + 1)
  },
)

test('a busy leader that receives no datagrams gives way', async () => {
  const { cluster, leader, followers } = await started()
  cluster.network.datagramsLostTo.add(leader.host.name)
  const talk = cluster.connect(followers[0])
  for (let count = 0; count < 100; count++) {
    talk.send(SET)
    await cluster.pass(100)
  }
  expect(followers).toContain(cluster.leader)
})

test('status names a server that datagrams do not reach', async () => {
  const { cluster, leader, followers } = await started()
  cluster.network.datagramsLostTo.add(followers[0].host.name)
  await cluster.pass(6_000)
  const text = new RegExp(`^server ${leader.id} cannot reach server ${followers[0].id} .* by UDP`)
  expect(await linkProblems(cluster)).toContainEqual(expect.stringMatching(text))
})

test.each<[string, (cluster: SmallCluster, follower: ServerProcess) => void]>([
  ['a slow link', ({ network }, { host }) => network.thinTo.set(host.name, 20)],
  ['a stalled disk', (_, { host }) => Object.assign(host, { syncDelayMs: [10_000, 10_000] })],
])('%s causes no reconnection and no election', async (_, impair) => {
  const { cluster, leader, followers } = await started()
  const [term, streams] = [termOf(cluster), peerStreams(cluster)]
  impair(cluster, followers[0])
  await cluster.ask(`set long 0 0 200000\r\n${'x'.repeat(200_000)}\r\n`, leader)
  await cluster.pass(15_000)
  expect(streams.filter(({ isClosed }) => isClosed).length).toBe(0)
  expect(termOf(cluster)).toBe(term)
})

test.each(['kill', 'losePower', 'pause'])(
  'a follower that fails (%s) moves no leadership',
  async (how) => {
    for (let seed = 1; seed <= 3; seed++) {
      const { cluster, followers } = await started(seed)
      const [[follower], term] = [followers, termOf(cluster)]
      await cluster.pass(137 * seed)
      if (how === 'kill') follower.kill(6_000)
      else if (how === 'pause') follower.host.pause()
      else follower.losePower(CRASH_POLICIES[0] as CrashPolicy, 6_000)
      await cluster.pass(6_000)
      expect(await linkProblems(cluster)).toEqual([])
      if (how === 'pause') follower.host.resume()
      await cluster.pass(8_000)
      expect(termOf(cluster)).toBe(term)
    }
  },
)

test('the library and the proxy replace forgotten connections', async () => {
  const scenario = await new Scenario(new SmallCluster()).ready()
  const { cluster } = scenario
  const library = await clientOf(cluster, 'program')
  const viaProxy = scenario.connect()
  await within(cluster, 1_000, library.set('k', 'x'))
  await viaProxy.ask(SET)
  const names = cluster.hosts.map(({ name }) => name)
  for (const stream of cluster.network.streams) {
    if (stream.remote.port === CLIENT_PORT && names.includes(stream.remote.host)) stream.forget()
  }
  await within(cluster, 5_000, library.set('k', 'y'))
  expect(await viaProxy.ask(SET)).toBe('STORED\r\n')
})

test('servers and the library fail over while DNS is down', async () => {
  const { cluster, leader, followers } = await started(1, 1)
  const library = await clientOf(cluster, 'program')
  await within(cluster, 1_000, library.set('k', 'x'))
  await cluster.pass(100)
  cluster.network.areNamesSilent = () => true
  leader.retire()
  await cluster.pass(2_000)
  expect(followers).toContain(cluster.leader)
  await expect(within(cluster, 1_000, library.set('k', 'y'))).resolves.toBeUndefined()
})

test.each(['from', 'to'])(
  'a server gets no vote while datagrams %s it are lost',
  async (direction) => {
    const cluster = new SmallCluster(() => {}, {}, 1, 1, 4)
    const late = cluster.servers[3] as ServerProcess
    late.startAfter(10_000)
    await cluster.settle()
    for (const name of ['s1', 's2', 's3'])
      cluster.network.datagramCuts.add(direction === 'from' ? `s4>${name}` : `${name}>s4`)
    const member = () =>
      cluster.leader?.replica?.raft.config.members.find(({ id }) => id === late.id)
    for (let count = 0; count < 100; count++) {
      await cluster.ask(SET)
      await cluster.pass(200)
    }
    expect(member()?.voter).toBe(false)
    expect((await linkProblems(cluster)).join()).toContain('by UDP')
    cluster.network.datagramCuts.clear()
    await cluster.pass(5_000)
    expect(member()?.voter).toBe(true)
  },
)

test('an isolated server closes connections at data commands, but an election closes none', async () => {
  const cluster = new SmallCluster(({ servers }) => {
    for (const server of servers) server.overrides = { flags: { closeWhenIsolated: true } }
  })
  await cluster.settle()
  const leader = cluster.leader as ServerProcess
  const [server, other] = cluster.servers.filter((each) => each !== leader) as [
    ServerProcess,
    ServerProcess,
  ]
  const repliesTo = (request: string) => repliesWithin(200, cluster, server, request)
  await cluster.ask(SET)
  leader.losePower(CRASH_POLICIES[0] as CrashPolicy, 100_000)
  for (let count = 0; count < 30; count++)
    expect(await repliesTo('version\r\n')).toContain('VERSION')
  other.kill(15_000)
  await cluster.pass(8_000)
  const talks = ['version\r\n', 'get k\r\n', SET].map((request) => {
    const talk = cluster.connect(server)
    talk.send(request)
    return talk
  })
  expect(await repliesTo('get-local k\r\nstatus\r\n')).toMatch(/^VALUE.*"leader":null/s)
  await cluster.pass(12_000)
  expect(talks.map(({ replies }) => replies)).toEqual(['', '', ''])
  expect(await repliesTo(SET)).toBe('STORED\r\n')
})

test('a server that has never joined refuses connections after a reset, and joins later', async () => {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 4)
  const late = cluster.servers[3] as ServerProcess
  late.overrides = { flags: { closeWhenIsolated: true } }
  for (const { host } of cluster.balancers) cluster.network.datagramCuts.add(`s4>${host.name}`)
  const repliesTo = (request: string) => repliesWithin(200, cluster, late, request)
  await cluster.pass(8_000)
  expect(await repliesTo('stats\r\n')).toContain('STAT')
  expect(await repliesTo('get k\r\n')).toBe('')
  expect(await repliesTo('stats\r\n')).toBe('')
  await cluster.pass(2_000)
  expect(await repliesTo('stats\r\n')).toContain('STAT')

  expect(await repliesTo('get k\r\n')).toBe('')
  cluster.network.datagramCuts.clear()
  await cluster.pass(5_000)
  expect(await repliesTo(SET)).toBe('STORED\r\n')
})

test.each([2_000, 400_000])(
  "the library's write succeeds once after %d ms, although its only connection is forgotten",
  async (idleMs) => {
    const { cluster, library } = await startVolatile()
    const client = await library('program')
    await within(cluster, 5_000, client.set('session:n', '1'))
    await cluster.pass(idleMs)
    for (const stream of cluster.network.streams) stream.forget()
    expect(Number(await within(cluster, 5_000, client.incr('session:n', 1)))).toBe(2)
  },
)

test.each(PORT_FAULTS)('an empty server joins once it can reach the leader: %s', async (fault) => {
  const { cluster, leader, followers } = await started()
  const [emptied] = followers
  block(cluster, emptied, leader, fault)
  emptied.swapDisk(500)
  await cluster.pass(6_000)
  cluster.network.portFaults.clear()
  await cluster.pass(5_000)
  expect(emptied.replica?.raft.log.lastIndex).toBeGreaterThan(0)
})
