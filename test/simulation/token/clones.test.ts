/** Clones of token members, in situations that few seeds reach. */
import { expect, test } from 'vitest'
import { grown, turnOff } from '../harness/clusters/grown-cluster.ts'
import type { Image, Machine } from '../harness/clusters/token-machine.ts'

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
