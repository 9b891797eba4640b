/** Token clusters in which machines of release 4312e6b meet machines of this version. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { fetchStatus } from '../../../src/admin/fetch-status.ts'
import { PROTOCOL } from '../../../src/protocol/cluster/versions.ts'
import { eventually } from '../../support/eventually.ts'
import { keysOf, missingItems, storeItems } from '../../support/items.ts'
import { commandPath, io } from '../../support/processes.ts'
import { TestStandalone } from '../../support/standalone.ts'
import { buildRelease } from './build.ts'
import { run } from './files.ts'

const TEST_MS = 180_000
const READY_MS = 60_000
const SETTINGS = ['--keep', 'session:', '--cache-mode', '--when-full', 'evict']
const UPGRADED = `every server speaks protocol ${PROTOCOL}`

const tokenOf = (machine: TestStandalone): string => join(machine.directory, 'token')
const peerPortOf = (machine: TestStandalone): number => machine.port + 2

async function prepare(version: 'release' | 'current'): Promise<TestStandalone> {
  const machine = await TestStandalone.prepare()
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.error(machine.log.slice(-4_000))
    await machine.stop()
  })
  if (version === 'release') {
    machine.program = join(await buildRelease('4312e6b'), 'dist', 'bin', 'store.js')
  }
  return machine
}

/** Runs a command with the machine's own version. */
async function commandAt(machine: TestStandalone, ...args: string[]): Promise<void> {
  await run(process.execPath, [machine.program, ...args, '--server', machine.address])
}

function startMember(machine: TestStandalone): Promise<void> {
  return machine.start('--cluster', tokenOf(machine), '--sport', `${peerPortOf(machine)}`)
}

async function awaitVoters(machine: TestStandalone, count: number): Promise<void> {
  const hasVoters = async () => {
    const { members } = await fetchStatus(io, [{ host: '127.0.0.1', port: machine.port }], 'server')
    return members.filter(({ voter }) => voter).length === count
  }
  await eventually(`${count} voters`, hasVoters, READY_MS)
}

/** @returns the sessions that the first machine had before the others joined. */
async function form(first: TestStandalone, ...others: TestStandalone[]): Promise<string[]> {
  const sessions = keysOf('session:', 50)
  await first.start(...SETTINGS)
  await storeItems(first.port, sessions)
  const address = `127.0.0.1:${peerPortOf(first)}`
  await commandAt(first, 'invite', '--cluster', tokenOf(first), '--address', address)
  await first.kill('SIGTERM')
  await startMember(first)
  for (const other of others) {
    copyFileSync(tokenOf(first), tokenOf(other))
    await startMember(other)
  }
  await awaitVoters(first, 1 + others.length)
  return sessions
}

async function addSession(machine: TestStandalone, sessions: string[]): Promise<void> {
  const added = keysOf('session:', 1, sessions.length)
  await storeItems(machine.port, added)
  sessions.push(...added)
}

async function upgrade(machine: TestStandalone): Promise<void> {
  await machine.kill('SIGTERM')
  machine.program = commandPath('store')
  await startMember(machine)
  await commandAt(machine, 'status', '--wait')
}

test(
  'a token cluster of release 4312e6b upgrades under load, and refuses and loses nothing',
  async () => {
    const machines = [
      await prepare('release'),
      await prepare('release'),
      await prepare('release'),
    ] as const
    const sessions = await form(...machines)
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
    await eventually('the new protocol', () => machines.some(({ log }) => log.includes(UPGRADED)))
    // The release has written this token.
    const joining = await prepare('current')
    writeFileSync(tokenOf(joining), token)
    await startMember(joining)
    await awaitVoters(joining, 4)
    for (const { port } of [...machines, joining])
      expect(await missingItems(port, sessions)).toEqual([])
  },
  TEST_MS,
)

test(
  'a machine of this version joins a token cluster of release 4312e6b, whose leader then leaves',
  async () => {
    const [first, second] = [await prepare('release'), await prepare('release')]
    const joining = await prepare('current')
    const sessions = await form(first, second, joining)
    await addSession(joining, sessions)
    await commandAt(first, 'leave', '--cluster', tokenOf(first))
    await awaitVoters(joining, 1)
    for (const machine of [second, joining]) await addSession(machine, sessions)
    for (const { port } of [second, joining]) expect(await missingItems(port, sessions)).toEqual([])
  },
  TEST_MS,
)
