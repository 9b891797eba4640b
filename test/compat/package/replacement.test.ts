/** Three machines from an image replace the three members of a live PHP site, without a raftcached command. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import type { Overview } from '../../../src/admin/overview.ts'
import { HAS_LONG_TESTS } from '../../support/long.ts'
import { makeDirectory } from '../../support/processes.ts'
import { Container } from './container.ts'
import { canBootWith } from './debian.ts'
import { Bridge } from './network.ts'
import { Visitors } from './visitors.ts'
import { buildImage, WebMachine } from './web-machine.ts'

const SETTINGS = '/etc/raftcached/serve.env'
const TEST_MS = 1_800_000
/** Long enough for the stopped members to be removed. */
const SETTLE = { timeout: 60_000, interval: 1_000 }

if (HAS_LONG_TESTS) {
  describe.skipIf(!canBootWith('systemd-nspawn'))('a new generation of machines', () => {
    test('loses no session, and fails no page', { timeout: TEST_MS }, replaceMachines)
  })
}

async function replaceMachines() {
  const [directory, bridge, visitors] = [makeDirectory(), new Bridge(), new Visitors()]
  const machines = [1, 2, 3, 4, 5, 6].map((number) => new WebMachine(directory, bridge, number))
  const [older, newer] = [machines.slice(0, 3), machines.slice(3)]
  const [first, second, original, fourth] = machines as [
    WebMachine,
    WebMachine,
    WebMachine,
    WebMachine,
  ]
  onTestFinished(async () => {
    await Promise.allSettled(machines.map((machine) => visitors.kill(machine)))
    for (const { network } of machines) network.close()
    bridge.close()
    await rm(directory, { recursive: true })
  }, TEST_MS)

  await bridge.create()
  const debian = await buildImage(directory)
  for (const machine of older) await machine.install(debian)
  await original.run(`sed -i 's/^#RAFTCACHED_METRICS/RAFTCACHED_METRICS/' ${SETTINGS}`)
  await first.run('raftcached takeover --yes --keep memc.sess.key. --except memc.sess.key.lock.')
  const token = await first.run('raftcached invite 2>/dev/null')
  for (const machine of [second, original]) await machine.run(`raftcached join ${token}`)
  for (const machine of machines) visitors.share(machine)
  for (let count = 0; count < 10; count++) await visitors.add(first)
  visitors.open(first, second)

  const image = new Container(join(directory, 'image'))
  await original.run(`echo RAFTCACHED_JOIN_AS_COPY=1 >> ${SETTINGS}`)
  await original.powerOff()
  await image.copyFrom(original)
  await original.start()
  await original.run(`sed -i /^RAFTCACHED_JOIN_AS_COPY/d ${SETTINGS}`)
  visitors.open(original)
  await expect.poll(() => healthyMembersAt(first), SETTLE).toEqual(addressesOf(older))

  await Promise.all(newer.map((machine) => machine.bootFrom(image)))
  // A web load balancer sends users to a machine once its health check passes.
  for (const machine of newer) {
    await expect.poll(() => machine.page('probe', ''), SETTLE).toBe('')
    visitors.open(machine)
  }
  expect(await visitors.check()).toEqual([])

  await visitors.drain(...older)
  await Promise.all(older.map((machine) => machine.powerOff()))
  await expect.poll(() => healthyMembersAt(fourth), SETTLE).toEqual(addressesOf(newer))
  expect(await visitors.check()).toEqual([])

  for (const { address } of newer) {
    const download = (url: string) =>
      fourth.run(`php -r 'echo @file_get_contents("http://${address}:${url}");'`)
    expect(await download('9150/metrics')).toContain('memcached_current_items')
    for (const port of [9150, 12211]) expect(await download(`${port}/v1/keys`)).toBe('')
  }
}

function addressesOf(machines: WebMachine[]): string[] {
  return machines.map(({ address }) => address)
}

async function healthyMembersAt(machine: WebMachine): Promise<string[]> {
  const { members }: Overview = JSON.parse(await machine.run('raftcached status --check --json'))
  return members.map(({ sip }) => sip).sort()
}
