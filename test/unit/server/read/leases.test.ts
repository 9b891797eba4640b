/** Lease reads, on complete servers with simulated sockets. */
import { expect, test } from 'vitest'
import { readerOf } from '../../../../src/server/read/reads.ts'
import { createDisks, IDS, ThreeNodes, write } from '../../../support/server/three-nodes.ts'

/** Longer than a lease, shorter than a leader without a quorum leads. */
const LEASE_OVER_MS = 600

async function start(): Promise<ThreeNodes> {
  const world = new ThreeNodes(await createDisks())
  for (const id of IDS) await world.start(id)
  await world.until(() => world.leader?.admin.changeSetting('reads', 'lease').isDone === true)
  await world.until(() => world.leader?.canReadNow('keys') === true)
  return world
}

function leaderOf(world: ThreeNodes) {
  if (!world.leader) throw new Error('nobody leads')
  return world.leader
}

/** What the others send and are sent is lost, and nobody notices. */
function cutOff(world: ThreeNodes): void {
  const { id } = leaderOf(world).raft
  for (const other of IDS) if (other !== id) world.nodes.delete(other)
}

test('a leader serves reads without a quorum round while its lease holds', async () => {
  const world = await start()
  const leader = leaderOf(world)
  cutOff(world)
  const served: (string | null)[] = []
  leader.barrier(readerOf((failure) => served.push(failure)))
  await world.advance(0)
  expect(served).toEqual([null])
  expect(leader.canReadNow('keys')).toBe(true)

  await world.advance(LEASE_OVER_MS)
  expect(leader.raft.role).toBe('leader')
  expect(leader.canReadNow('keys')).toBe(false)
  leader.barrier(readerOf((failure) => served.push(failure)))
  await world.advance(0)
  expect(served).toEqual([null])
})

test('followers that wait for a read index get it at once', async () => {
  const world = await start()
  const follower = world.node(IDS.find((id) => id !== leaderOf(world).raft.id) as string)
  expect(follower.canReadNow('keys')).toBe(false)
  const served: (string | null)[] = []
  follower.barrier(readerOf((failure) => served.push(failure)))
  await world.until(() => served.length > 0)
  expect(served).toEqual([null])
})

test('the read mode is the same on all servers, and survives a restart', async () => {
  const world = await start()
  await write(world, 'a', 'set k 0 0 1\r\nx\r\n')
  await world.until(() => IDS.every((id) => world.node(id).info.readMode === 'lease'))
  for (const id of IDS) await world.stop(id) // each leaves a keystore file
  for (const id of IDS) await world.start(id)
  expect(IDS.map((id) => world.node(id).info.status().reads)).toEqual(['lease', 'lease', 'lease'])
  await world.until(() => world.leader?.canReadNow('keys') === true)
  await world.until(() => leaderOf(world).admin.changeSetting('reads', 'quorum').isDone)
  expect(leaderOf(world).canReadNow('keys')).toBe(false)
  expect(leaderOf(world).raft.config.reads).toBe('quorum')
})

test('the leader reports whether a mode was accepted; other servers name the leader', async () => {
  const world = await start()
  const leader = leaderOf(world)
  expect(leader.admin.changeSetting('reads', 'lease')).toEqual({ isDone: true, why: 'lease' })
  expect(leader.admin.changeSetting('reads', 'quorum')).toEqual({
    isDone: false,
    why: 'not committed yet',
  })
  const follower = world.node(IDS.find((id) => id !== leader.raft.id) as string)
  expect(follower.admin.changeSetting('reads', 'quorum')).toEqual({
    isDone: false,
    why: `server ${leader.raft.id} leads`,
  })
})
