/** Token clusters in which machines of release 4312e6b meet machines of this version. */

import { readFileSync, writeFileSync } from 'node:fs'
import { beforeEach, expect, test } from 'vitest'
import { PROTOCOL } from '../../../src/protocol/cluster/versions.ts'
import { LOOPBACK, type ServerProcess } from '../../support/cluster.ts'
import { eventually } from '../../support/eventually.ts'
import { stopAfterTest } from '../../support/fixtures.ts'
import { keysOf, missingItems, storeItems } from '../../support/items.ts'
import { placeOf } from '../../support/other-build.ts'
import { TestTokenCluster, tokenOf } from '../../support/token-cluster.ts'
import { buildRelease } from './build.ts'

const TEST_MS = 180_000
const READY_MS = 60_000
const SETTINGS = ['--keep', 'session:', '--cache-mode', '--when-full', 'evict']
const UPGRADED = `every server speaks protocol ${PROTOCOL}`

let cluster: TestTokenCluster
beforeEach(() => {
  cluster = stopAfterTest(new TestTokenCluster())
})

async function addReleased(): Promise<ServerProcess> {
  return cluster.addServer(placeOf(await buildRelease('4312e6b')))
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

async function upgrade(machine: ServerProcess): Promise<void> {
  machine.place = LOOPBACK
  await cluster.restartServer(machine)
  await eventually('it listens', () => cluster.statusAt(machine), READY_MS)
  await cluster.runAt(machine, 'status', '--wait')
}

test(
  'a token cluster of release 4312e6b upgrades under load, and refuses and loses nothing',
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
      const upgraded = upgrade(machine).finally(() => {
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
  'a machine of this version joins a token cluster of release 4312e6b, whose leader then leaves',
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
