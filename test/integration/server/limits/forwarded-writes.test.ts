/** Forwarded writes and idempotent client writes while disks are low on space. */
import { expect, test } from 'vitest'
import { acceptsEntries } from '../../../../src/server/limits/capacity-rules.ts'
import { readerOf } from '../../../../src/server/read/reads.ts'
import { CONFIG, createDisks, IDS, ThreeNodes, write } from '../../../support/server/three-nodes.ts'

const VALUE = 'v'.repeat(4_000)
const KEYS = 50
const DATA_BYTES = KEYS * VALUE.length
const RESERVE = DATA_BYTES / 4

test.each(['', 'by 513 1 0 1\r\n', 'once 513 1 0\r\n', 'by 513 1 0 1\r\nonce 513 1 0\r\n'])(
  'a follower without space for its next keystore file accepts a delete after %j',
  (line) => {
    const space = { reserveBytes: 160, dataBytes: 40, freeBytes: 79 }
    const entries = [{ body: Buffer.from(`${line}delete k\r\n`) }]
    const rest = { fileBytes: 0, isFileUnderWay: false }
    expect(acceptsEntries('low', { ...space, ...rest }, 20, entries)).toBe(true)
  },
)

/** Three servers with items, whose disks then have as much free as is said. */
async function filled(freeBytes: number): Promise<ThreeNodes> {
  const world = new ThreeNodes(await createDisks(CONFIG), {
    segmentBytes: 1_000_000,
  })
  for (const id of IDS) {
    const disk = world.disks.get(id)
    if (!disk) throw new Error('no disk')
    disk.freeBytes = async () => 100 * DATA_BYTES
    disk.sizeBytes = async () => 8 * RESERVE
    await world.start(id)
  }
  world.node('a').admin.campaign()
  await world.until(() => world.leader !== undefined)
  for (let at = 0; at < KEYS; at++) {
    await write(world, 'b', `set key${at} 0 0 ${VALUE.length}\r\n${VALUE}\r\n`)
  }
  for (const disk of world.disks.values()) disk.freeBytes = async () => freeBytes
  await world.advance(3_000)
  return world
}

function followerOf(world: ThreeNodes): string {
  return IDS.find((id) => world.node(id) !== world.leader) ?? ''
}

test('deletes through a follower free space on full disks', async () => {
  const world = await filled(1.5 * RESERVE)
  const kinds = new Set<string>()
  for (let at = 0; at < 300 && !kinds.has('unknown'); at++) {
    kinds.add((await write(world, followerOf(world), `delete small${at}\r\n`)).kind)
  }
  expect([...kinds]).toEqual(['applied'])
})

test('writes refused for lack of space use none', async () => {
  const world = await filled(1.5 * RESERVE)
  await write(world, followerOf(world), 'delete key1\r\n')
  await world.advance(2_000)
  const lastIndex = world.leader?.raft.log.lastIndex
  for (let at = 0; at < 10; at++) {
    expect(await write(world, followerOf(world), 'set k 0 0 1\r\n1\r\n')).toMatchObject({
      lacks: 'disk',
    })
    await world.advance(20)
  }
  // the first one of a follower may take the place of its number
  expect(world.leader?.raft.log.lastIndex).toBeLessThanOrEqual((lastIndex ?? 0) + 1)
})

test('refused writes do not block deletes and reads', async () => {
  const world = await filled(1.5 * RESERVE)
  for (let at = 0; at < 300; at++) {
    const { kind } = await write(world, followerOf(world), 'set k 0 0 1\r\n1\r\n')
    if (kind === 'unknown') break
  }
  const leader = IDS.find((id) => world.node(id) === world.leader) ?? ''
  expect.soft(await write(world, leader, 'delete key1\r\n')).toMatchObject({ reply: 'DELETED' })
  world.node(followerOf(world)).admin.campaign()
  await world.advance(5_000)
  const failures: (string | null)[] = []
  world.leader?.barrier(readerOf((failure) => void failures.push(failure)))
  await world.until(() => failures.length > 0)
  expect(failures).toEqual([null])
})
