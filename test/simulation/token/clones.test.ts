/** Clones of token members, in situations that few seeds reach. */
import { expect, test } from 'vitest'
import { grown, turnOff } from '../harness/clusters/grown-cluster.ts'
import type { Image, Machine } from '../harness/clusters/token-machine.ts'
import { DOMAIN } from '../harness/environment/address-plan.ts'
import { repliesWithin } from '../replies-within.ts'
import { ScriptedSite } from './scripted-site.ts'

function imageOf(machine: Machine) {
  machine.takeImage()
  return machine.images.at(-1) as Image
}

function expectVoters(...machines: Machine[]) {
  const ids = machines.map(({ id }) => id).sort()
  for (const { replica, lastFailure } of machines) {
    const voters = replica?.raft.config.members.filter(({ voter }) => voter)
    expect(voters?.map(({ id }) => id).sort()).toEqual(ids)
    expect(lastFailure).toBeFalsy()
  }
}

test('clones of clones keep no data of earlier generations', async () => {
  const { machines, add } = await grown(1)
  const second = await add(imageOf(machines[0]))
  const third = await add(imageOf(second))
  expectVoters(...machines)
  expect(third.host.disk.files().filter((path) => path.includes('before'))).toEqual([])
})

test('a clone joins after its original was evicted, and more terms than the history records', async () => {
  const { machines, add, pass } = await grown(4)
  const [original, ...others] = machines
  const image = imageOf(original)
  turnOff(original)
  await pass(12_000)
  for (let left = 14; left > 0; left--) {
    others.find(({ isLeader }) => isLeader)?.kill(100)
    await pass(1_500)
  }
  expectVoters(...others, await add(image))
})

test('an exact copy of a sole voter waits for its original, and then becomes a new member', async () => {
  const { machines, add, pass } = await grown(2)
  const [original] = machines
  const image = imageOf(original)
  turnOff(original)
  const clone = await add(image)
  expect(clone.replica).toBeFalsy()
  original.startAfter(0)
  await pass(5_000)
  expectVoters(...machines)
})

test('a clone from before a recovery stops, and keeps its data', async () => {
  const { machines, add, recover, superseded } = await grown(2)
  const [first, second] = machines
  const image = imageOf(second)
  turnOff(first)
  await recover(second)
  await add(imageOf(second))
  await add(image)
  expect(superseded()).toEqual(['m4'])
})

test('copies of two voters at new addresses find each other through the third', async () => {
  const { machines, add, pass } = await grown(3)
  const [first, second, third] = machines
  const images = [imageOf(first), imageOf(second)]
  turnOff(first, second)
  const copies = [await add(images[0]), await add(images[1])]
  await pass(15_000)
  expectVoters(third, ...copies)
})

test('the outdated copy of a sole voter advises a recovery of the learner', async () => {
  const { machines, add, pass } = await grown(2)
  const [original, learner] = machines
  const image = imageOf(original)
  original.kill(100)
  await pass(3_000)
  turnOff(original)
  const clone = await add(image)
  await pass(5_000)
  expect(clone.server?.gateway.whyNoReplica).toContain(`server ${learner.id} has later writes`)
})

test.each([
  ['runs', false],
  ['is down', true],
])(
  'a copy that is not meant to join stops while its original %s, and can join later',
  async (_, isDown) => {
    const { machines, add, pass } = await grown(3)
    const [first, second, original] = machines
    const image = imageOf(original)
    if (isDown) turnOff(original)
    const copy = await add(image, false)
    await pass(isDown ? 9_000 : 0)
    expect(copy.lastFailure).toMatch(/stays out of the cluster.*raftcached join.*JOIN_AS_COPY=1/)
    const logOf = (disk: Image['disk']) => disk.files().filter((path) => path.includes('/log/'))
    expect(logOf(copy.host.disk)).toEqual(expect.arrayContaining(logOf(image.disk)))
    expect(first.replica?.raft.config.members.map(({ sip }) => sip)).not.toContain(copy.host.name)
    copy.joinsAsCopy = true
    await pass(5_000)
    expect(second.replica?.raft.config.members.map(({ id }) => id)).toContain(copy.id)
    expect(copy.id).not.toBe(original.id)
  },
)

test.each([true, false])(
  'a loading copy relays its clients only if it is meant to join: %s',
  async (isMeantToJoin) => {
    const site = new ScriptedSite()
    await site.grow(3)
    const image = imageOf(site.machines[0] as Machine)
    site.prepare = (machine) => {
      machine.cloneFrom(image, isMeantToJoin)
      machine.host.isLoadDelayed = () => true
    }
    const copy = site.join()
    await site.cluster.pass(1_000)
    await repliesWithin(500, site.cluster, copy, 'delete session\r\n')
    const left = await site.cluster.ask('mg session\r\n', site.machines[0] as Machine)
    expect(left.trim()).toBe(isMeantToJoin ? 'EN' : 'HD')
  },
)

test('with --peers, a volume that moves to a new address joins under its name', async () => {
  const site = new ScriptedSite()
  const names = ['m1', 'm2', 'm3'].map((name) => name + DOMAIN)
  site.prepare = (machine) => {
    machine.peerList = { names, key: 'key 1' }
  }
  for (const _ of names) site.join()
  await site.until(() => site.has([3, 3]))
  const moved = site.followers[0] as Machine
  const { id } = moved
  moved.moveDisk(500)
  site.cluster.network.addresses.assigned.set(moved.host.name, '10.0.0.9')
  await site.until(() => moved.id !== id && moved.replica?.raft.leaderId === site.leader?.id)
  expect(moved.lastFailure).toBe('')
})
