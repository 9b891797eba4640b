/** Voters that stop gracefully pass their votes to standbys, so the servers that stay keep a majority. */
import { expect, test } from 'vitest'
import { voterIds } from '../../src/server/raft/config.ts'
import type { ServerProcess, Settings } from './harness/clusters/processes.ts'
import { SmallCluster } from './harness/clusters/small-cluster.ts'

const FOREVER_MS = 1e9
const SET = 'set k 0 0 1\r\nx\r\n'

/** @returns five voters, the leader first, and then the standbys. */
async function start(count: number, settings: Partial<Settings> = {}) {
  const cluster = new SmallCluster(() => {}, settings, 1, 1, count)
  await cluster.pass(8_000)
  const rank = ({ replica }: ServerProcess) =>
    replica?.raft.role === 'leader' ? 0 : replica?.raft.isVoter ? 1 : 2
  const servers = cluster.servers.toSorted((a, b) => rank(a) - rank(b))
  expect(servers.map(rank)).toEqual([0, 1, 1, 1, 1, 2, 2, 2].slice(0, count))
  return { cluster, servers }
}

/** @returns how much simulated time passed until all of them had exited. */
async function stop(cluster: SmallCluster, servers: ServerProcess[], downMs = FOREVER_MS) {
  const { world } = cluster
  const startMs = world.nowMs
  for (const server of servers) server.stopCleanly(downMs)
  const haveExited = () => servers.every(({ host }) => !host.isUp)
  await world.runUntil(startMs + 10_000, haveExited)
  expect(haveExited()).toBe(true)
  return world.nowMs - startMs
}

function votersOf({ leader }: SmallCluster): string[] {
  return leader?.replica ? voterIds(leader.replica.raft.config) : []
}

const SCALINGS = [
  { count: 6, leaving: [1, 2, 3] },
  { count: 6, leaving: [0, 1, 2] },
  { count: 7, leaving: [5, 2, 1, 0] },
  { count: 8, leaving: [0, 1, 2, 3, 4] },
].flatMap((scaling) => ['one by one', 'together'].map((how) => ({ ...scaling, how })))

test.each(SCALINGS)(
  'three of $count servers accept writes after $leaving have stopped $how',
  async ({ count, leaving, how }) => {
    const { cluster, servers } = await start(count)
    const stopped = leaving.map((at) => servers[at] as ServerProcess)
    if (how === 'together') await stop(cluster, stopped)
    else for (const server of stopped) await stop(cluster, [server])
    await cluster.pass(3_000)
    for (const server of servers.filter((each) => !stopped.includes(each))) {
      expect(await cluster.ask(SET, server)).toBe('STORED\r\n')
    }
  },
)

test('in a rolling restart five running servers vote, and no stop waits for a timeout', async () => {
  const { cluster, servers } = await start(6)
  for (const server of servers) {
    expect(await stop(cluster, [server], 1_000)).toBeLessThan(500)
    const others = servers.filter((other) => other !== server)
    expect(votersOf(cluster).sort()).toEqual(others.map(({ id }) => id).sort())
    expect(await cluster.ask(SET, others[0])).toBe('STORED\r\n')
    await cluster.pass(3_000)
  }
})

test('a voter keeps its vote, and does not wait, if the standby is down', async () => {
  const { cluster, servers } = await start(6)
  const voters = votersOf(cluster)
  servers[5]?.kill(FOREVER_MS)
  await cluster.pass(2_000)
  expect(await stop(cluster, servers.slice(1, 2))).toBeLessThan(500)
  expect(votersOf(cluster)).toEqual(voters)
})

test('all servers stop together without waiting for a timeout, and start again', async () => {
  const { cluster, servers } = await start(7)
  expect(await cluster.ask(SET)).toBe('STORED\r\n')
  expect(await stop(cluster, servers, 5_000)).toBeLessThan(2_000)
  await cluster.pass(10_000)
  expect(await cluster.ask('get k\r\n', servers[0], 'END\r\n')).toContain('\r\nx\r\n')
  expect(votersOf(cluster)).toHaveLength(5)
})

test('a voter stops although there is no leader', async () => {
  const { cluster, servers } = await start(6)
  for (const server of servers.slice(0, 3)) server.kill(FOREVER_MS)
  expect(await stop(cluster, servers.slice(3, 4))).toBeLessThan(2_000)
})
