/** Token clusters in which machines of the previous release meet machines of this version. */

import { readFileSync, writeFileSync } from 'node:fs'
import { beforeEach, expect, test } from 'vitest'
import { PROTOCOL } from '../../../src/protocol/cluster/versions.ts'
import { Clients } from '../../stress/torture/clients.ts'
import { LOOPBACK, type Place, type ServerProcess } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { stopAfterTest } from '../../support/fixtures.ts'
import { flush, keysOf, missingItems, storeItems, withClient } from '../../support/items.ts'
import { placeOf } from '../../support/other-build.ts'
import { TestTokenCluster, tokenOf } from '../../support/token-cluster.ts'
import { buildRelease, PREVIOUS_RELEASE } from './build.ts'
import { HistoryWithErrors, markFirstStaleItems } from './history-with-errors.ts'

const TEST_MS = 180_000
const READY_MS = 60_000
const SETTINGS = ['--keep', 'session:', '--cache-mode', '--when-full', 'evict']
/** How many hits, and how many writes, each machine answers at each stage of an upgrade. */
const ANSWER_COUNT = 30
const UPGRADED = `the cluster uses peer protocol ${PROTOCOL}`

let cluster: TestTokenCluster
beforeEach(() => {
  cluster = stopAfterTest(new TestTokenCluster())
})

async function addReleased(): Promise<ServerProcess> {
  return cluster.addServer(placeOf(await buildRelease(PREVIOUS_RELEASE)))
}

/** @returns the sessions that the first machine had before the others joined. */
async function form(first: ServerProcess): Promise<string[]> {
  const sessions = keysOf('session:', 50)
  await cluster.startAlone(SETTINGS, READY_MS)
  await storeItems(first.cport, sessions)
  await cluster.grow(READY_MS)
  return sessions
}

async function addSession(machine: ServerProcess, sessions: string[]): Promise<void> {
  const added = keysOf('session:', 1, sessions.length)
  await storeItems(machine.cport, added)
  sessions.push(...added)
}

async function install(machine: ServerProcess, build: Place): Promise<void> {
  machine.place = build
  await cluster.restartServer(machine)
  await eventually('it listens', () => cluster.statusAt(machine), READY_MS)
  await cluster.runAt(machine, 'status', '--wait')
}

async function leasedFollowerReads(machine: ServerProcess): Promise<number> {
  return (await cluster.leasedReadsAt(machine)).follower
}

/** Reads an item until the follower answers under a lease, and then changes it at the leader. */
function expectCurrentUnderLease(follower: ServerProcess, leader: ServerProcess): Promise<void> {
  return withClient(follower.cport, async (reader) => {
    const read = async () => (await reader.get(['page'])).get('page')
    const write = (value: string) => withClient(leader.cport, (writer) => writer.set('page', value))
    expect(await write('old')).toBe('STORED')
    const before = await leasedFollowerReads(follower)
    const isLeased = async () => {
      for (let count = 0; count < ANSWER_COUNT; count++) await read()
      return (await leasedFollowerReads(follower)) > before
    }
    await eventually(`leased reads at ${follower.cport}`, isLeased, READY_MS)
    expect([await read(), await write('new'), await read()]).toEqual(['old', 'STORED', 'new'])
  })
}

/** Waits until every machine has answered further hits and writes. */
async function awaitTraffic({ entries }: HistoryWithErrors): Promise<void> {
  const first = entries.length
  for (const { cport } of cluster.servers) {
    for (const status of ['VALUE', 'STORED']) {
      const answers = () =>
        entries
          .slice(first)
          .filter(({ server, reply }) => server === `${cport}` && reply?.status === status)
      await eventually(`${status} at ${cport}`, () => answers().length >= ANSWER_COUNT, READY_MS)
    }
  }
}

test(
  'a token cluster of the previous release upgrades under load, and refuses and loses nothing',
  async () => {
    const machines = [await addReleased(), await addReleased(), await addReleased()] as const
    const sessions = await form(machines[0])
    const token = readFileSync(tokenOf(machines[0]))
    for (const machine of machines) {
      const others = machines.filter((other) => other !== machine)
      let isUpgrading = true
      const write = async () => {
        while (isUpgrading) for (const other of others) await addSession(other, sessions)
      }
      const upgraded = install(machine, LOOPBACK).finally(() => {
        isUpgrading = false
      })
      await Promise.all([upgraded, write()])
    }
    await eventually('the new protocol', () => cluster.log.includes(UPGRADED))
    // The release has written this token.
    const joining = await cluster.addServer()
    writeFileSync(tokenOf(joining), token)
    cluster.startServer(joining)
    await cluster.ready(READY_MS)
    for (const { cport } of [...machines, joining])
      expect(await missingItems(cport, sessions)).toEqual([])
  },
  TEST_MS,
)

test(
  'a machine of this version joins a token cluster of the previous release, whose leader then leaves',
  async () => {
    const [first, second] = [await addReleased(), await addReleased()]
    const joining = await cluster.addServer()
    const sessions = await form(first)
    await addSession(joining, sessions)
    await cluster.leave(first)
    const voters = async () =>
      (await cluster.statusAt(joining)).members.filter(({ voter }) => voter)
    await eventually('one voter', async () => (await voters()).length === 1, READY_MS)
    for (const machine of [second, joining]) await addSession(machine, sessions)
    for (const { cport } of [second, joining])
      expect(await missingItems(cport, sessions)).toEqual([])
  },
  TEST_MS,
)

test(
  'a token cluster of the previous release with leases can roll back until all are upgraded',
  async () => {
    const release = placeOf(await buildRelease(PREVIOUS_RELEASE))
    cluster.hasMetrics = true
    const last = await cluster.addServer(release)
    const others = [await cluster.addServer(release), await cluster.addServer(release)]
    await cluster.form(READY_MS)
    await cluster.runAt(last, 'config', 'reads', 'lease')

    await markFirstStaleItems((await cluster.leader()).cport)
    const history = new HistoryWithErrors()
    const clients = new Clients(cluster.servers, history)
    const installWhileMixed = async (machine: ServerProcess, build: Place) => {
      await install(machine, build)
      await awaitTraffic(history)
      expect(cluster.log).not.toContain(UPGRADED)
    }
    try {
      await awaitTraffic(history)
      for (const machine of others) await installWhileMixed(machine, LOOPBACK)
      // The release has led so far. Its restart gives an upgraded follower an upgraded leader.
      await installWhileMixed(last, release)
      const upgradedLeader = await cluster.leader()
      expect(upgradedLeader.place).toBe(LOOPBACK)
      await installWhileMixed(upgradedLeader, release)
      await installWhileMixed(upgradedLeader, LOOPBACK)

      await install(last, LOOPBACK)
      await eventually('the new protocol', () => cluster.log.includes(UPGRADED))
      await awaitTraffic(history)
    } finally {
      await clients.stop()
    }
    const { violations, undecidedKeys, keyCount } = history.check()
    console.log(`${history.entries.length} operations on ${keyCount} keys`)
    expect([violations, undecidedKeys, history.surprises]).toEqual([[], [], []])
    expect(history.refusals).toEqual([])
    console.log('leased at followers:', await Promise.all(cluster.servers.map(leasedFollowerReads)))

    // Without other writers, because a holder that delays commits on a busy host loses its lease.
    const leader = await cluster.leader()
    await flush(leader.cport) // replaces any delayed flush of the clients
    for (const machine of cluster.servers)
      if (machine !== leader) await expectCurrentUnderLease(machine, leader)
  },
  TEST_MS,
)
