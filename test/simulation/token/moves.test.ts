/** The data directories of token members move to other disks of the same machines. */
import { expect, test } from 'vitest'
import { ClusterKeys } from '../../../src/auth/cluster-keys.ts'
import { OwnAddress } from '../../../src/server/discovery/token/own-address.ts'
import { grown, turnOff } from '../harness/clusters/grown-cluster.ts'
import { DATA } from '../harness/clusters/processes.ts'
import type { Machine } from '../harness/clusters/token-machine.ts'

function expectVoters(machines: Machine[], ids: Machine['id'][]) {
  for (const { replica } of machines) {
    const voters = replica?.raft.config.members.filter(({ voter }) => voter)
    expect(voters?.map(({ id }) => id).sort()).toEqual(ids.toSorted())
    expect(replica?.raft.leaderId).toBeTruthy()
    expect(replica?.raft.log.needsRepair).toBe(false)
  }
}

// The shorter pauses end before the previous move is confirmed.
test.each([
  [3, 700],
  [3, 1_500],
  [3, 4_000],
  [5, 1_500],
])('%i members that move %i ms apart keep their IDs', async (count, pauseMs) => {
  const { machines, pass } = await grown(count)
  const ids = machines.map(({ id }) => id)
  for (const order of [machines, machines.toReversed()]) {
    for (const machine of order) {
      machine.moveDisk(500)
      await pass(pauseMs)
    }
    await pass(6_000)
    expectVoters(machines, ids)
  }
})

test('an outdated copy keeps its ID, and is repaired', async () => {
  const { machines, pass } = await grown(3)
  const ids = machines.map(({ id }) => id)
  const outdated = machines[2].host.disk.copied(machines[2].host.diskOptions, false)
  machines[0].kill(100)
  await pass(3_000)
  machines[2].restoreCopy(outdated, 0)
  await pass(6_000)
  expectVoters(machines, ids)
})

test('a moved member waits for a voter that stops during the confirmation', async () => {
  const { machines, pass } = await grown(3)
  const ids = machines.map(({ id }) => id)
  const [leader, , moved] = machines
  moved.moveDisk(0)
  await pass(800)
  turnOff(leader)
  await pass(20_000)
  expect(moved.server?.gateway.whyNoReplica).toContain(`waits until ${leader.id} confirms`)
  leader.startAfter(0)
  await pass(6_000)
  expectVoters(machines, ids)
})

test('a voter with a full disk confirms no move, so the moved member advises `moved`', async () => {
  const { machines, pass } = await grown(3)
  const [leader, full, moved] = machines
  const { id } = moved
  full.host.disk.isFull = true
  moved.moveDisk(0)
  await pass(10_000)
  expect(moved.server?.gateway.whyNoReplica).toMatch(
    RegExp(`${full.id} confirms.*raftcached moved`),
  )
  moved.confirmMove()
  await pass(3_000)
  expect(moved.replica?.raft).toMatchObject({ id, isVoter: true, leaderId: leader.id })
})

test('a member that takes a new ID keeps the address that its token lists', async () => {
  const { machines, pass } = await grown(2)
  const [first, moved] = machines
  moved.peerPort = 7_000
  moved.joinsAsCopy = true
  const { id, sip, sport } = moved.address
  const token = {
    cluster: first.group ?? '',
    key: 'key 1',
    members: [first.address, moved.address],
  }
  moved.token = token
  moved.moveDisk(0)
  await pass(3_000)
  expect(moved.id).not.toBe(id)
  turnOff(moved)
  const network = moved.network.addresses.hostNetwork(moved.host.name, moved.host.boot())
  const keys = new ClusterKeys([token.key])
  const opening = OwnAddress.open({ network, directory: DATA, given: {}, token, keys })
  await pass(1_000)
  expect(await opening).toMatchObject({ preferredHost: sip, port: sport })

  // A later join has tested the default port.
  moved.host.disk.put(`${DATA}/set-aside`, Buffer.from('before-join-1'))
  const joining = OwnAddress.open({ network, directory: DATA, given: {}, token, keys })
  await pass(1_000)
  expect(await joining).toMatchObject({ preferredHost: undefined, port: 6_001 })
})
