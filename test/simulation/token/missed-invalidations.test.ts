/** When the cache is emptied, and when it is not. Random seeds check the plain outages; see deployment/outages.ts. */

import { expect, test } from 'vitest'
import type { StartOptions } from '../../../src/protocol/cluster/start-options.ts'
import { OLDEST_PEER_PROTOCOL } from '../../../src/protocol/cluster/versions.ts'
import { keyCommand } from '../../../src/protocol/commands/commands.ts'
import { PORT_MARK } from '../../../src/server/log/stale-mark.ts'
import type { HeldPort } from '../../../src/server/options.ts'
import { ClientState, waiterOf } from '../../../src/server/requests/writes.ts'
import { whenReadable, writeInTurn } from '../../../src/server/service/client-store.ts'
import { keys, started, store } from '../harness/clusters/cache-mode.ts'
import {
  DATA,
  PEER_PORT,
  REQUEST_TIMEOUT_MS,
  type ServerProcess,
} from '../harness/clusters/processes.ts'
import type { SmallCluster } from '../harness/clusters/small-cluster.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'
import { set } from '../harness/clusters/with-proxy.ts'
import { bothWays } from '../harness/faults/actions/network.ts'
import { repliesWithin } from '../replies-within.ts'
import { ScriptedSite } from './scripted-site.ts'

const CACHE_MODE: StartOptions = { evicts: true, keep: ['session'], isCacheMode: true }
const LONG_MS = REQUEST_TIMEOUT_MS + 1_000
const [HIT, MISS] = ['HD\r\n', 'EN\r\n']
const DEFERRED = /^SERVER_ERROR the cached value may be outdated.*: try again in \d+ s\r\n$/

/** A site that has the item `role`, and `session` from its start. */
async function siteOf(count: number, options = CACHE_MODE, prepare = (_: Machine): void => {}) {
  const site = new ScriptedSite()
  const { cluster } = site
  const logs: string[] = []
  site.settings = { ...site.settings, timing: 'shipped' }
  site.prepare = (machine) => {
    machine.startOptions = options
    machine.onWarning = (_, message) => logs.push(`${machine.host.name}: ${message}`)
    prepare(machine)
  }
  if (count > 1) await site.grow(count)
  else await cluster.ask(set('session', 'kept'), site.join())
  const leader = site.leader as Machine
  await cluster.ask(set('role', 'admin'), leader)
  await cluster.pass(600)
  logs.length = 0
  const flushLogs = (): string[] => logs.filter((line) => line.includes('emptied the cache'))
  const read = (key: string, at: ServerProcess = leader) => cluster.ask(`mg ${key}\r\n`, at)
  const restart = async (machines: readonly Machine[], downMs = 100): Promise<void> => {
    for (const machine of machines) machine.kill(downMs)
    await site.until(() => machines.every(({ gateway }) => gateway?.isWritable))
    await cluster.pass(100)
  }
  return { site, cluster, leader, follower: site.followers[0] as Machine, flushLogs, read, restart }
}

function removeMark({ host }: Machine): void {
  void host.disk.remove(`${DATA}/${PORT_MARK.current}`)
}

function cutOff(cluster: SmallCluster, server: ServerProcess, all: readonly ServerProcess[]): void {
  for (const link of bothWays([server], all)) cluster.network.cuts.add(link)
}

test.each<[string, StartOptions, number?]>([
  ['is not in cache mode', { ...CACHE_MODE, isCacheMode: false }],
  ['keeps nothing', { evicts: true, isCacheMode: true }],
  ['has a member of the previous release', CACHE_MODE, OLDEST_PEER_PROTOCOL],
])('a cluster that %s removes nothing', async (_, options, protocol) => {
  const { site, cluster, follower, read, restart } = await siteOf(3, options, (machine) => {
    machine.olderProtocol = protocol
  })
  cutOff(cluster, follower, site.machines)
  expect(await repliesWithin(LONG_MS, cluster, follower, 'delete role\r\n')).toContain('ERROR')
  cluster.network.cuts.clear()
  expect(await read('role', follower)).toBe(HIT)
  await restart(site.machines, LONG_MS)
  expect(await read('role', follower)).toBe(HIT)
})

test('a total outage empties the cache once, spares a lock, and every member logs why', async () => {
  const { site, cluster, leader, flushLogs, read, restart } = await siteOf(3)
  expect(await cluster.ask('ms lock 1 H\r\nx\r\n', leader)).toBe(HIT)
  await restart(site.machines, LONG_MS)
  expect([await read('role'), await read('lock'), await read('session')]).toEqual([MISS, HIT, HIT])
  const why = expect.stringMatching(/emptied the cache at 2.*Z, because .* had no leader/)
  expect(flushLogs()).toEqual([why, why, why])
})

test('an outage lasts until a leader has committed', async () => {
  const { cluster } = await started()
  const [first] = cluster.servers as [ServerProcess]
  await cluster.ask(set('role', 'admin'), first)
  await cluster.pass(500)
  for (const server of cluster.servers) server.kill(LONG_MS)
  // The others hear the next leader's heartbeats, but get none of its entries.
  for (const link of bothWays(cluster.servers, cluster.servers))
    cluster.network.portFaults.set(`${link}:${PEER_PORT}`, 'refused')
  await cluster.pass(100)
  await cluster.world.runFor(20_000, () => cluster.leader !== null)
  const leader = cluster.leader as ServerProcess
  const others = cluster.servers.filter((server) => server !== leader)
  const hasLeader = ({ replica }: ServerProcess): boolean => Boolean(replica?.raft.leaderId)
  await cluster.world.runFor(1_000, () => others.some(hasLeader))
  leader.retire()
  cluster.network.portFaults.clear()
  expect(others.map(({ replica }) => replica?.raft.log.last.term)).not.toContain(
    others.find(hasLeader)?.replica?.raft.term,
  )
  expect(await cluster.ask('mg role\r\n', others[0])).toBe(MISS)
})

test('a single server empties its cache at each return, but not the keys that it now keeps', async () => {
  const { cluster, leader, flushLogs, read, restart } = await siteOf(1)
  await cluster.ask(set('cart:1', 'book'), leader)
  leader.startOptions = { ...CACHE_MODE, keep: ['session', 'cart:'] }
  for (let left = 3; left > 0; left--) {
    await cluster.ask(set('role', 'admin'), leader)
    await cluster.pass(200)
    await restart([leader])
    expect([await read('role'), await read('cart:1')]).toEqual([MISS, HIT])
  }
  expect(flushLogs().at(-1)).toContain('because the port of this server was closed')
})

test.each([1, 3])('%i servers remove nothing from data that has never served', async (count) => {
  const { site, cluster, read, restart } = await siteOf(count)
  for (const machine of site.machines) removeMark(machine)
  await cluster.pass(50)
  await restart(site.machines, LONG_MS)
  expect(await read('role')).toBe(HIT)
  await restart(site.machines, LONG_MS)
  expect(await read('role')).toBe(MISS)
})

test('a recovery empties the cache, even of data that has never served', async () => {
  const { site, cluster, leader, read } = await siteOf(3)
  for (const machine of site.followers) machine.retire()
  removeMark(leader)
  await cluster.pass(50)
  leader.kill(100)
  leader.needsRecovery = true
  await cluster.pass(8_000)
  expect([await read('role'), await read('session')]).toEqual([MISS, HIT])
})

test.each([
  [500, HIT],
  [LONG_MS, MISS],
])('a member that serves %i ms after the boot of its machine reads %j', async (bootMs, reply) => {
  const { follower, read, restart } = await siteOf(3)
  const heldPort: HeldPort = {
    inheritedMs: 0,
    servedMsAgo: () => Number.POSITIVE_INFINITY,
    bootedMsAgo: async () => bootMs,
    recordServed: () => {},
    recordRefusal: () => {},
  }
  follower.memberOptions = { heldPort }
  await restart([follower], 10_000)
  expect(await read('role', follower)).toBe(reply)
})

test.each([
  ['session', HIT],
  ['wiki:MWSession:', MISS],
])('after a failed read, a store that keeps %s reads %j', async (prefix, reply) => {
  const { site, cluster, follower, read } = await siteOf(3, { ...CACHE_MODE, keep: [prefix] })
  cutOff(cluster, follower, site.machines)
  expect(await repliesWithin(LONG_MS, cluster, follower, 'get other\r\n')).toContain('ERROR')
  cluster.network.cuts.clear()
  await site.until(() => follower.gateway?.isWritable === true)
  expect(await read('role', follower)).toBe(reply)
})

test('a new member counts the wait of its earlier processes', async () => {
  const { site, cluster, read, restart } = await siteOf(3, CACHE_MODE, (machine) => {
    machine.holdsPort = true
  })
  const added = site.join()
  cutOff(cluster, added, site.machines)
  await cluster.pass(LONG_MS)
  cluster.network.cuts.clear()
  await restart([added])
  expect(await read('role', added)).toBe(MISS)
})

test.each([
  ['empties the cache', false, MISS],
  ['keeps the cache if its port is held', true, HIT],
])('a new member that loses power as it begins to serve %s', async (_, holdsPort, reply) => {
  const { site, cluster, read } = await siteOf(3)
  const added = site.join()
  added.holdsPort = holdsPort
  await site.until(() => added.isListening)
  added.losePower({ contents: 'lose', names: 'lose' }, 100)
  await site.until(() => added.gateway?.isWritable === true)
  await cluster.pass(100)
  expect(await read('role', added)).toBe(reply)
})

test('the clone of a machine whose join was interrupted removes nothing', async () => {
  const { site, cluster, read } = await siteOf(3)
  const original = site.join()
  await site.until(() => original.isListening)
  original.retire()
  expect(original.group).toBe(null)
  const clone = site.join()
  clone.host.disk = original.host.disk.copied(clone.host.diskOptions, true)
  await site.until(() => site.has([3, 4]) && clone.gateway?.isWritable === true)
  await cluster.pass(500)
  expect(await read('role', clone)).toBe(HIT)
})

test('a clone removes nothing, but a former member that joins again does', async () => {
  const { site, cluster, follower, read, restart } = await siteOf(3)
  follower.takeImage()
  const clone = site.join()
  clone.cloneFrom(follower.images[0] ?? expect.unreachable())
  await site.until(() => site.has([3, 4]) && clone.gateway?.isWritable === true)
  await cluster.pass(500)
  expect(await read('role', clone)).toBe(HIT)
  follower.needsSettingAside = true
  await restart([follower])
  expect(await read('role', follower)).toBe(MISS)
})

test.each([false, true])(
  'a member waits before its next flush (still loading: %s)',
  async (isLoading) => {
    const { cluster, leader, follower, flushLogs, read, restart } = await siteOf(3)
    await restart([follower])
    follower.host.isLoadDelayed = () => isLoading
    for (const waitMs of [5_000, 10_000]) {
      const endMs = cluster.world.nowMs + waitMs
      await cluster.ask(set('role', 'admin'), leader)
      await restart([follower])
      await cluster.pass(endMs - 600 - cluster.world.nowMs)
      expect(await repliesWithin(30, cluster, follower, 'mg role\r\n')).toMatch(DEFERRED)
      const gets = await repliesWithin(30, cluster, follower, 'get role\r\nget session\r\n')
      expect(gets).toMatch(/^SERVER_ERROR .*\r\nVALUE session /)
      expect(await cluster.ask(`add lock:${waitMs} 0 0 1\r\nx\r\n`, follower)).toBe('STORED\r\n')
      expect(await read('role')).toBe(HIT)
      await cluster.pass(endMs + 100 - cluster.world.nowMs)
      expect(await repliesWithin(30, cluster, follower, 'mg role\r\n')).toBe(MISS)
    }
    expect(flushLogs().filter((line) => line.startsWith(leader.host.name))).toHaveLength(3)
  },
)

test.each(['leader', 'follower'] as const)(
  'a %s that is cut off evicts the keys that it has failed to change',
  async (role) => {
    const { site, cluster, flushLogs, read, ...machines } = await siteOf(3)
    const machine = machines[role]
    const changed = ['stored:1', 'stored:2', 'deleted', 'counted']
    const spared = ['added', 'touched', 'role', 'session']
    for (const key of [...changed, 'added', 'touched']) await cluster.ask(set(key, '1'), machine)
    await cluster.pass(200)
    cutOff(cluster, machine, site.machines)
    const writes = [
      set('stored:1', '2') + set('stored:2', '2'),
      'delete deleted noreply\r\n',
      'incr counted 1\r\n',
      'add added 0 0 1\r\n2\r\ntouch touched 100\r\ndelete session\r\n',
    ]
    for (const write of writes) cluster.connect(machine).send(write)
    await cluster.pass(LONG_MS)
    cluster.network.cuts.clear()
    await site.until(() => Boolean(machine.replica?.raft.leaderId))
    const reads = [...changed, ...spared].map((key) => `mg ${key}\r\n`).join('')
    expect(await repliesWithin(1_000, cluster, machine, reads)).toBe(MISS.repeat(4) + HIT.repeat(4))
    expect([await read('deleted', site.leader), flushLogs()]).toEqual([MISS, []])
  },
)

test('the HTTP API does not serve a key that it has failed to delete', async () => {
  const { site, cluster, follower } = await siteOf(3)
  const gateway = follower.gateway ?? expect.unreachable()
  cutOff(cluster, follower, site.machines)
  await cluster.pass(LONG_MS)
  writeInTurn(
    gateway,
    keyCommand('delete', 'role'),
    waiterOf(new ClientState(), () => {}),
  )
  cluster.network.cuts.clear()
  await site.until(() => gateway.isWritable)
  const results: unknown[] = []
  whenReadable(gateway, 'role', new ClientState(), (items) =>
    results.push(typeof items === 'string' ? items : items.find('role')),
  )
  await cluster.pass(500)
  expect(results).toEqual([null])
})

test('a late eviction spares the next holder of a lock', async () => {
  const { cluster, leader, read } = await siteOf(1)
  await cluster.ask('add lock 0 0 1\r\na\r\n', leader)
  await cluster.pass(200)
  const release = leader.host.stallDisk()
  expect(await repliesWithin(LONG_MS, cluster, leader, 'delete lock\r\n')).toContain('unknown')
  release()
  await cluster.world.runFor(1_000, () => leader.gateway?.isWritable === true)
  expect(await repliesWithin(100, cluster, leader, 'add lock 0 0 1\r\nb\r\n')).toBe('STORED\r\n')
  expect(await read('lock')).toBe(HIT)
})

test('a refused flush is made up for', async () => {
  const { site, cluster, follower, read } = await siteOf(3)
  cutOff(cluster, follower, site.machines)
  expect(await repliesWithin(LONG_MS, cluster, follower, 'flush_all\r\n')).toContain('ERROR')
  cluster.network.cuts.clear()
  expect([await read('role', follower), await read('session')]).toEqual([MISS, HIT])
})

test('a cluster that has grown from --persist-sessions spares possible sessions', async () => {
  const options = { ...CACHE_MODE, isVolatile: true, persistsSessions: true }
  const { site, cluster, leader, follower, read, restart } = await siteOf(3, options)
  const pages = keys('page:', 20_000)
  const sets = [...pages, 'sid:1'].map((key) => set(key, 'v')).join('')
  await cluster.ask(`${sets}mn\r\n`, leader, 'MN\r\n')
  await cluster.pass(500)
  cutOff(cluster, follower, site.machines)
  expect(await repliesWithin(LONG_MS, cluster, follower, set('sid:1', 'w'))).toContain('ERROR')
  cluster.network.cuts.clear()
  await cluster.pass(1_000)
  for (const { host } of site.machines) host.syncDelayMs = [150, 150]
  await restart(site.machines, LONG_MS)
  expect(leader.replica?.machine.items.count).toBeGreaterThan(1_000)
  const gets = `get ${pages.slice(0, 50).join(' ')}\r\n`
  expect(await cluster.ask(gets, site.leader, 'END\r\n')).toBe('END\r\n')
  await cluster.pass(2_000)
  expect([await read('sid:1'), leader.replica?.machine.items.count]).toEqual([HIT, 2])
})

test('so does a single server whose cache is on disk again, as after a leave', async () => {
  const options = { ...CACHE_MODE, isVolatile: true, persistsSessions: true }
  const { cluster, leader, read, restart } = await siteOf(1, options)
  leader.startOptions = CACHE_MODE
  await restart([leader])
  for (const key of ['sid:1', 'role']) await cluster.ask(set(key, 'v'), leader)
  await cluster.pass(600)
  await restart([leader])
  expect([await read('sid:1'), await read('role')]).toEqual([HIT, MISS])
})

test("a shard's outage empties only its own cache", async () => {
  const scenario = await started(2)
  const { cluster } = scenario
  await store(scenario, [...keys('page:', 40), ...keys('session:', 40)])
  const countsOf = (shard: number): number[] => {
    const { items } = cluster.leaderOf(shard)?.replica?.machine ?? expect.unreachable()
    return [items.keptBytes, items.evictable?.bytes ?? 0]
  }
  const before = [countsOf(0), countsOf(1)]
  await cluster.pass(500)
  for (const server of cluster.shards[1] ?? []) server.kill(LONG_MS)
  await cluster.pass(LONG_MS + 6_000)
  expect([countsOf(0), countsOf(1)]).toEqual([before[0], [before[1]?.[0], 0]])
})

test.each([false, true])(
  'a server that is cut off from all shards makes up for it (restart: %s)',
  async (restarts) => {
    const scenario = await started(2)
    const { cluster } = scenario
    const pages = keys('page:', 20)
    await store(scenario, [...pages, 'other', 'session:1'])
    const server = cluster.shards[1]?.find(({ isLeader }) => !isLeader) as ServerProcess
    cutOff(cluster, server, cluster.servers)
    for (const key of pages) cluster.connect(server).send(`delete ${key}\r\n`)
    await cluster.pass(LONG_MS)
    if (restarts) server.kill(100)
    cluster.network.cuts.clear()
    await cluster.pass(3_000)
    const reply = await cluster.ask(`get ${pages.join(' ')} other session:1\r\n`, server, 'END\r\n')
    expect(reply.match(/(?<=^VALUE )\S+/gm)).toEqual(
      restarts ? ['session:1'] : ['other', 'session:1'],
    )
  },
)

test.each([
  [1_000, HIT],
  [LONG_MS, MISS],
])('after a new machine has waited %i ms for its admission, a read gets %j', async (ms, reply) => {
  const { site, cluster, read } = await siteOf(3, CACHE_MODE, (machine) => {
    machine.holdsPort = true
  })
  const added = site.join()
  cutOff(cluster, added, site.machines)
  await cluster.pass(ms)
  cluster.network.cuts.clear()
  await site.until(() => added.gateway?.isWritable === true)
  expect(await read('role', added)).toBe(reply)
})
