/** Splits of a token cluster that few seeds reach. */
import { expect, test } from 'vitest'
import { recover as recoverDirectory } from '../../../src/server/offline/recover.ts'
import { fileOf, grown, turnOff } from '../harness/clusters/grown-cluster.ts'
import { DATA } from '../harness/clusters/processes.ts'
import type { Image } from '../harness/clusters/token-machine.ts'

const HOUR_MS = 3_600_000

test('a mistaken recovery stops although its machine has booted with a clock that is ahead', async () => {
  const { machines, isolate, reconnect, pass, recover, superseded } = await grown(3)
  isolate(machines[2])
  turnOff(machines[2])
  machines[2].host.setWallClock(HOUR_MS)
  await pass(5_000)
  await recover(machines[2])
  reconnect()
  await pass(5_000)
  expect(superseded()).toEqual(['m3'])
})

test('a recovery prevails although its machine has booted with a clock that is behind', async () => {
  const { machines, pass, recover, superseded } = await grown(3)
  const [first, second, third] = machines
  turnOff(third)
  await pass(4_000)
  turnOff(first, second)
  third.host.setWallClock(-HOUR_MS)
  await pass(20_000)
  await recover(third)
  first.startAfter(0)
  await pass(5_000)
  expect(superseded()).toEqual(['m1'])
})

test('a recovery prevails over a majority that was paused', async () => {
  const { machines, pass, recover, superseded } = await grown(3)
  const [first, second, third] = machines
  for (const { host } of [first, second]) host.pause()
  await pass(8_000)
  await recover(third)
  for (const { host } of [first, second]) host.resume()
  await pass(5_000)
  expect(superseded()).toEqual(['m1', 'm2'])
})

test('a refused recovery stays refused without its record, as an earlier version leaves it', async () => {
  const { machines, pass, recover, superseded } = await grown(3)
  const third = machines[2]
  await recover(third)
  third.kill(500)
  third.host.disk.flipBit(fileOf(third, 'recovery') ?? '', 3)
  await pass(5_000)
  expect([superseded(), third.server]).toEqual([[], null])
})

test('a refused recovery prevails if it is repeated once the others are stopped', async () => {
  const { machines, pass, recover, superseded } = await grown(3)
  const [first, second, third] = machines
  await recover(third)
  expect(third.lastFailure).toContain('stop the other machines, repeat the recovery')
  for (const machine of [first, second]) machine.stopCleanly(10_000)
  await pass(3_000)
  await recover(third)
  await pass(10_000)
  expect(superseded()).toEqual(['m1', 'm2'])
})

test.each([0, 1])(
  'a cluster that was rebuilt from image %d outlasts one old member',
  async (at) => {
    const { machines, add, pass, superseded } = await grown(3)
    const [first, second] = machines
    turnOff(...machines)
    first.restore(first.images[at] as Image)
    await pass(10_000)
    await add()
    await add()
    second.startAfter(0)
    await pass(10_000)
    expect(superseded()).toEqual(['m2'])
  },
)

test('a survivor that was recovered twice yields to a recovered cluster that has grown', async () => {
  const { machines, add, pass, recover, superseded } = await grown(3)
  const [first, , third] = machines
  turnOff(...machines)
  await recover(third)
  await recover(third)
  turnOff(third)
  await recover(first)
  await add()
  third.startAfter(0)
  await pass(5_000)
  expect(superseded()).toEqual(['m3'])
})

test('an old majority serves nothing while the recovered server has a slow disk', async () => {
  const { machines, pass, recover, superseded } = await grown(3)
  const [first, second, third] = machines
  turnOff(first, third)
  await recover(second)
  second.host.syncDelayMs = [4_000, 4_000]
  for (const machine of [first, third]) machine.startAfter(0)
  await first.world.runFor(28_000, () => first.server !== null)
  expect(first.server).toBeNull()
  await pass(1_000)
  expect(superseded()).toEqual(['m1', 'm3'])
})

test('an old sole voter stops at the first word of a recovery', async () => {
  const { machines, network, pass, recover, superseded } = await grown(2)
  const [first, second] = machines
  turnOff(first)
  await recover(second)
  // The first answer to a new process is lost if the challenge for a later datagram overtakes its own.
  network.weather.delayMsMax = network.weather.delayMsMin
  first.startAfter(0)
  await pass(150)
  turnOff(second)
  await pass(5_000)
  expect(superseded()).toEqual(['m1'])
})

test.each([0, 250, 500, 750])(
  'an image that knows no member serves nothing (%d ms)',
  async (ms) => {
    const { machines, pass, superseded } = await grown(3)
    const [first] = machines
    turnOff(first)
    await pass(3_000 + ms)
    first.restore(first.images[0] as Image)
    await first.world.runFor(3_000, () => first.server !== null)
    expect(superseded()).toEqual(['m1'])
  },
)

test('a sole voter opens its port only once its new address is committed', async () => {
  const [first] = (await grown(1)).machines
  first.peerPort++
  first.kill(0)
  await first.world.runFor(3_000, () => first.server !== null)
  expect(first.server?.replica?.machine.config.members).toMatchObject([first.address])
})

test('the old side stops as a whole, although it has gained members', async () => {
  const { machines, add, pass, isolate, reconnect, recover, superseded } = await grown(2)
  isolate(machines[1])
  await recover(machines[1])
  turnOff(machines[1])
  await pass(10_000)
  await add()
  await add()
  reconnect()
  machines[1].startAfter(0)
  await pass(10_000)
  expect(superseded()).toEqual(['m1', 'm3', 'm4'])
})

test('another recovery must accept the record, clears it, and prevails', async () => {
  const { machines, pass, recover } = await grown(2)
  const [first, second] = machines
  turnOff(first)
  await recover(second)
  first.startAfter(0)
  await pass(5_000)
  turnOff(first, second)
  const logger = { info: () => {}, warn: () => {}, error: () => {} }
  const refusal = recoverDirectory(first.host.boot(), logger, DATA, true).catch(String)
  await pass(500)
  expect(await refusal).toContain('has been recovered at m2')
  await recover(first)
  second.startAfter(0)
  await pass(5_000)
  expect([first.isLeader, second.lastFailure]).toEqual([true, expect.stringContaining('at m1')])
})
