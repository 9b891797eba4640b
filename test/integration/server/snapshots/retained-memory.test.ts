/** Writes that outrun a snapshot slow down, instead of making the process grow. */
import { expect, test } from 'vitest'
import { ClientState, waiterOf } from '../../../../src/server/requests/writes.ts'
import { holdOpen, type MemoryDisk } from '../../../support/io/memory-disk.ts'
import { createDisks, IDS, ThreeNodes, write } from '../../../support/server/three-nodes.ts'

const KEYS = 200
const VALUE_BYTES = 2_000
const SEGMENT_BYTES = 16_000

const setOf = (nth: number) => {
  return `set k${nth % KEYS} 0 0 ${VALUE_BYTES}\r\n${`${nth}`.padEnd(VALUE_BYTES)}\r\n`
}

/** Makes the next snapshot wait before it reads its view. @returns a function that lets it go on. */
function holdSnapshot(disk: MemoryDisk): () => void {
  return holdOpen(disk, 'keystore.tmp')
}

async function fullCluster(): Promise<{ world: ThreeNodes; leader: string }> {
  const world = new ThreeNodes(await createDisks(), { segmentBytes: SEGMENT_BYTES })
  await world.startAll()
  const leader = world.leader?.raft.id ?? ''
  for (let nth = 0; nth < KEYS; nth++) await write(world, leader, setOf(nth))
  return { world, leader }
}

function beginHeldSnapshot(world: ThreeNodes, id: string): () => void {
  const release = holdSnapshot(world.disks.get(id) as MemoryDisk)
  world.node(id).keystore.begin()
  return release
}

test.each(['every server', 'a follower'])('a slow snapshot at %s retains little', async (who) => {
  const { world, leader } = await fullCluster()
  const slow = who === 'a follower' ? IDS.filter((id) => id !== leader).slice(1) : IDS
  const releases = slow.map((id) => beginHeldSnapshot(world, id))
  const outcomes: string[] = []
  const writeNext = (): void => {
    const waiter = waiterOf(new ClientState(), ({ kind }) => {
      if (outcomes.push(kind) < KEYS) writeNext()
    })
    world.node(leader).write(Buffer.from(setOf(KEYS + outcomes.length)), waiter)
  }
  writeNext()
  await world.advance(200)

  expect(outcomes.length === KEYS).toBe(who === 'a follower')
  for (const id of slow) {
    const { bytes, memory } = world.node(id).machine.items
    expect(memory.retainedBytes).toBeGreaterThan(bytes / 8 - SEGMENT_BYTES / 4)
    expect(memory.retainedBytes).toBeLessThan(bytes / 8 + SEGMENT_BYTES)
  }
  for (const release of releases) release()
  const lastValues = () => IDS.map((id) => `${world.node(id).machine.look(`k${KEYS - 1}`)?.value}`)
  await world.until(() => lastValues().every((value) => Number(value) === 2 * KEYS - 1))
  expect(outcomes).toEqual(Array(KEYS).fill('applied'))
})

test('a flush during a slow snapshot delays no write, because the process has not grown', async () => {
  const { world, leader } = await fullCluster()
  for (const id of IDS) beginHeldSnapshot(world, id)
  await write(world, leader, 'flush_all 0\r\n')
  for (let nth = 0; nth < KEYS / 10; nth++) await write(world, leader, setOf(nth))
  expect(world.node(leader).keystore.isViewOpen).toBe(true)
  expect(world.node(leader).machine.items.count).toBe(KEYS / 10)
})
