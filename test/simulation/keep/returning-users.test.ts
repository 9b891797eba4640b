/** Whichever member becomes the leader knows the sessions that users have returned to. */
import { describe, expect, test } from 'vitest'
import { MIB } from '../../../src/protocol/bytes.ts'
import { hashOf } from '../../../src/protocol/key-hash.ts'
import { isReused, useCountOf } from '../../../src/server/keystore/item-use.ts'
import { CRASH_POLICIES } from '../../support/io/memory-disk.ts'
import { ReturningUsers, SPREAD_MS, USER_COUNT } from '../harness/clients/returning-users.ts'
import {
  configure,
  followerOf,
  keys,
  leaderOf,
  started,
  store,
} from '../harness/clusters/cache-mode.ts'
import type { ServerProcess, Settings } from '../harness/clusters/processes.ts'
import { SETTINGS, SmallCluster } from '../harness/clusters/small-cluster.ts'
import { Machine } from '../harness/clusters/token-machine.ts'
import { Host } from '../harness/environment/host.ts'

const LIMITS = { memoryBytes: 32_000, diskReserveBytes: 0 }
const RECOMMENDED = [
  'eviction keep session:',
  'eviction evict all',
  'cache-mode on',
  'when-full evict',
]
const DOWN_MS = 1_000_000

function siteOf(cluster: SmallCluster, servers: readonly ServerProcess[]) {
  const { world, network } = cluster
  const users = new ReturningUsers(world, new Host(world, network, 'users').boot(), servers)
  const leader = () => servers.find(({ replica }) => replica?.raft.role === 'leader')
  const until = async (isDone: () => boolean) => {
    await world.runFor(30_000, isDone)
    expect(isDone()).toBe(true)
  }
  /** Kills leaders until this server is elected. */
  const elect = async (server: ServerProcess) => {
    for (let tries = 0; tries < 20 && leader() !== server; tries++) {
      leader()?.kill(2_000)
      await cluster.pass(4_000)
    }
    expect(leader()?.id).toBe(server.id)
  }
  const expectLoggedIn = async () => {
    await until(() => leader() !== undefined)
    const evictions = () => leader()?.replica?.machine.items.removals.evictedKept ?? 0
    const before = evictions()
    expect(await users.check(100)).toBe(USER_COUNT)
    expect(evictions() - before).toBeGreaterThan(20)
  }
  return { cluster, users, until, elect, expectLoggedIn }
}

/** A token cluster of one machine. */
async function invited(segmentBytes: number) {
  const cluster = new SmallCluster(() => {}, {}, 1, 1, 0, { balancerCount: 0 })
  const settings: Settings = { ...SETTINGS, limits: LIMITS, segmentBytes, evictAfterMs: 8_000 }
  const machines: Machine[] = []
  const site = siteOf(cluster, machines)
  const add = () => {
    const name = `m${machines.length + 1}`
    const machine = new Machine(cluster.world, cluster.network, name, [], settings, () => {})
    machines.push(machine)
    machine.startAfter(0)
    return machine
  }
  const first = add()
  const token = () => {
    const members = machines.filter(({ replica }) => replica).map(({ address }) => address)
    return { cluster: first.group ?? '', key: 'key 1', members }
  }
  const join = async () => {
    const machine = Object.assign(add(), { token: token() })
    await site.until(() => machine.replica?.machine.evictsKept === true)
    if (machines.length > 2)
      await site.until(() => machines.every(({ replica }) => replica?.raft.isVoter ?? true))
    await cluster.pass(200)
    return machine
  }
  await cluster.pass(500)
  await cluster.ask('growth on\r\n', first)
  await cluster.pass(100)
  first.token = token()
  first.kill(0)
  await cluster.pass(1_000)
  for (const request of RECOMMENDED) {
    await cluster.ask(`${request}\r\n`, first)
    await cluster.pass(100)
  }
  return { ...site, first, join }
}

describe.each([
  ['a snapshot', 1_000],
  ['the log', 1_000_000],
])('members that catch up by %s', (_, segmentBytes) => {
  test('keep the users through replacements of all machines', async () => {
    const { cluster, users, first, join, expectLoggedIn } = await invited(segmentBytes)
    await users.logIn()
    for (const machine of [first, await join(), await join()]) {
      machine.retire()
      await expectLoggedIn()
      await join()
      await cluster.pass(10_000)
    }
  })

  test('keep the users after a power loss that follows their join', async () => {
    const { cluster, users, first, join, expectLoggedIn } = await invited(segmentBytes)
    await users.logIn()
    for (const machine of [await join(), await join()])
      machine.losePower(cluster.world.pick(CRASH_POLICIES), 100)
    first.retire()
    await expectLoggedIn()
  })

  test('keep the users after a recovery', async () => {
    const { users, first, join, expectLoggedIn } = await invited(segmentBytes)
    await users.logIn()
    const survivor = await join()
    first.retire()
    survivor.needsRecovery = true
    survivor.kill(100)
    await expectLoggedIn()
  })

  test.each(['down', 'cut off'])('learn of reads at a follower while they were %s', async (how) => {
    const { cluster, users, first, join, elect, expectLoggedIn } = await invited(segmentBytes)
    const [reader, absent] = [await join(), await join()]
    const { cuts } = cluster.network
    if (how === 'down') absent.kill(DOWN_MS)
    else for (const cut of ['m1>m3', 'm2>m3', 'm3>m1', 'm3>m2']) cuts.add(cut)
    await users.logIn([reader])
    cuts.clear()
    absent.startAfter(0)
    await cluster.pass(SPREAD_MS)
    first.kill(2_000)
    await elect(absent)
    await expectLoggedIn()
  })
})

test.each([1, 3])('even the newest user outlasts a power loss of all %d members', async (count) => {
  const { users, first, join, expectLoggedIn } = await invited(1_000_000)
  const machines = [first]
  while (machines.length < count) machines.push(await join())
  // In the second round, the end of the log deletes a session and creates it again.
  for (let round = 0; round < 2; round++) {
    await users.logIn()
    for (const machine of machines) machine.losePower({ contents: 'lose', names: 'lose' }, 100)
    await expectLoggedIn()
  }
})

test.each([
  ['a snapshot', 1_000, 8],
  ['the log', 1_000_000, 8],
  ['the end of the log', 1_000_000, 0],
])('a restart remembers the first read of an item in %s', async (_, segmentBytes, laterCount) => {
  const { cluster, users, first } = await invited(segmentBytes)
  const use = () => first.replica?.machine.items.uses.get(hashOf('session:new')) ?? 0
  await users.logIn()
  await cluster.ask('set session:new 0 0 1\r\nu\r\n', first)
  await cluster.ask('get session:new\r\n', first, 'END\r\n')
  for (let count = 0; count < laterCount; count++)
    await cluster.ask(`set session:other 0 0 4000\r\n${`${count}`.repeat(4_000)}\r\n`, first)
  await cluster.pass(SPREAD_MS)
  const saved = use()
  expect(useCountOf(saved)).toBe(1)
  first.losePower({ contents: 'lose', names: 'lose' }, 100)
  await cluster.pass(SPREAD_MS)
  expect(use()).toBe(saved)
})

describe('with a load balancer', () => {
  test('the leader learns of reads whose hints were lost', async () => {
    const scenario = await started(1, 3, { limits: LIMITS })
    const { cluster, users, expectLoggedIn } = siteOf(scenario.cluster, scenario.cluster.servers)
    await configure(cluster, 'when-full evict')
    const follower = followerOf(scenario)
    const { uses } = follower.replica?.machine.items ?? expect.unreachable()
    cluster.world.onEvent = () => void uses.hints?.splice(0)
    await users.logIn([follower])
    await expectLoggedIn()
  })

  test('many items are learned and saved at once, and then cost little traffic', async () => {
    const scenario = await started(1, 3, { limits: { ...LIMITS, memoryBytes: 64 * MIB } })
    const { cluster } = scenario
    await configure(cluster, 'when-full evict')
    const sessions = keys('session:', 20_000)
    const returned = sessions.slice(0, 200)
    await store(scenario, sessions)
    const absent = followerOf(scenario)
    const reused = () =>
      sessions.filter((key) => isReused(absent.replica?.machine.items.uses.get(hashOf(key)) ?? 0))
    absent.kill(3_000)
    await cluster.pass(2_000)
    await cluster.ask(`get ${returned.join(' ')}\r\n`, leaderOf(scenario), 'END\r\n')
    await cluster.pass(3_000)
    expect(reused()).toEqual(returned)

    for (const server of cluster.servers) server.kill(100)
    await cluster.pass(5_000)
    expect(reused()).toEqual(returned)

    const { deliveredBytes } = cluster.network
    await cluster.pass(10_000)
    expect((cluster.network.deliveredBytes - deliveredBytes) / 10 / 3).toBeLessThan(30_000)
  })
})
