/**
 * One of three servers recovers by itself from any single bit flipped while it is down. It only
 * serves states that existed, never leads while it needs repair, and is fully repaired from its
 * peers. No acknowledged write is lost even if only it and a lagging server are up. The tests flip
 * one bit in each byte of the last server's log, keystore file and vote file, on fresh copies of
 * all disks in simulated time; each test takes every other byte, and every 97th byte of the vote
 * file's unread padding. LONG=1 flips every bit, and one in each padding byte. All acknowledged
 * entries are sealed first: until then (10 ms after the last write), a corrupt last batch looks
 * like a torn one and is truncated. restore.test.ts covers a corrupt identity.
 */

import { beforeAll, describe, expect, test } from 'vitest'
import { readerOf } from '../../../src/server/read/reads.ts'
import type { Replica } from '../../../src/server/replica/replica.ts'
import type { MemoryDisk } from '../../support/io/memory-disk.ts'
import { KEEP } from '../../support/io/memory-disk.ts'
import { unlessHung } from '../../support/runner/hang-guard.ts'
import {
  CheckingClient,
  createDisks,
  DATA,
  type Disks,
  GROUP,
  itemsAfter,
  itemsOf,
  ThreeNodes,
} from '../../support/server/three-nodes.ts'

const BITS = process.env.LONG ? [0, 1, 2, 3, 4, 5, 6, 7] : null
const SEGMENT_BYTES = 100
const ROTTEN = 'c'
/** Longer than it takes to elect a leader. */
const ALONE_MS = 1_500
/** By then a seal vouches for the last batch. */
const SEALED_MS = 30
/** A copy of the vote, and what of it is read. */
const VOTE_BLOCK_BYTES = 4096
const VOTE_LINE_BYTES = 24
const VOTE = `${DATA}/vote`

interface Scene {
  readonly disks: Disks
  readonly client: CheckingClient
}

/** The last server has its keystore file, and behind that what the second one lacks. */
async function createScene(): Promise<Scene> {
  const disks = await createDisks()
  const world = new ThreeNodes(disks, { segmentBytes: SEGMENT_BYTES })
  const client = new CheckingClient()
  await world.startAll('a')
  for (let round = 0; round < 5; round++) await client.write(world, 'a', 2)
  await world.until(() => itemsOf(world.node('b')) === itemsAfter(client.issuedCount))
  world.kill('b')
  for (let count = 0; count < 4 || logsOf(world.disks).length < 3; count++) {
    await client.write(world, 'a', 1)
  }
  await world.until(() => itemsOf(world.node('c')) === itemsAfter(client.issuedCount))
  await world.advance(SEALED_MS)
  for (const id of ['c', 'a']) world.kill(id, KEEP)
  return { disks: world.disks, client }
}

function rottenFiles(disks: Disks): string[] {
  const disk = disks.get(ROTTEN) as MemoryDisk
  return disk.files().filter((path) => path === VOTE || path.startsWith(GROUP))
}

function logsOf(disks: Disks): string[] {
  return rottenFiles(disks).filter((path) => path.endsWith('.log'))
}

function bitsOf(path: string, offset: number): readonly number[] {
  const one = [offset % 8]
  if (path !== VOTE || offset % VOTE_BLOCK_BYTES < VOTE_LINE_BYTES) return BITS ?? one
  return BITS || offset % 97 === 0 ? one : []
}

/** Fails at the first thing that must never be. */
function watch(world: ThreeNodes, { issuedCount, ackedCount }: CheckingClient): void {
  const states = Array.from({ length: issuedCount + 2 }, (_, count) => itemsAfter(count))
  const seen = new Map<Replica, number>()
  world.onStep = () => {
    for (const [id, node] of world.nodes) {
      const { raft, machine } = node
      if (raft.role === 'leader' && raft.log.needsRepair) throw new Error(`${id} leads and owes`)
      if (seen.get(node) === machine.appliedIndex) continue
      seen.set(node, machine.appliedIndex)
      const items = itemsOf(node)
      if (!states.includes(items)) throw new Error(`${id} shows what never was: ${items}`)
    }
  }
  expect(ackedCount).toBe(issuedCount)
}

/** What a client of this server reads. */
async function read(world: ThreeNodes, id: string): Promise<string> {
  let answer = ''
  const done = new Promise<void>((resolve, reject) => {
    const reader = readerOf((failure) => {
      if (failure) return reject(new Error(failure))
      answer = itemsOf(world.node(id))
      resolve()
    })
    world.node(id).barrier(reader)
  })
  await world.until(() => done)
  return answer
}

/** @returns what the rotten server was at its start. */
async function checkRepair(
  disks: Disks,
  client: CheckingClient,
  isFullLate: boolean,
): Promise<string> {
  const all = itemsAfter(client.ackedCount)
  const world = new ThreeNodes(disks, { segmentBytes: SEGMENT_BYTES })
  watch(world, client)
  const { ackedCount, issuedCount } = client
  await world.start(ROTTEN)
  const rotten = world.node(ROTTEN)
  const outcome = rotten.raft.log.needsRepair ? 'owing' : 'whole'
  await world.start('b')
  if (isFullLate) {
    rotten.admin.campaign()
    await world.advance(ALONE_MS)
    // Nobody can lead who lacks what was acknowledged; who has it does.
    expect(world.leader?.raft.id).toBe(outcome === 'whole' ? ROTTEN : undefined)
    if (world.leader) expect(await read(world, 'b')).toBe(all)
  }
  await world.start('a')
  if (!isFullLate) rotten.admin.campaign()
  await world.until(() => world.leader !== undefined)
  expect(await read(world, ROTTEN)).toBe(all)
  await world.until(() => {
    const applied = [...world.nodes.values()].map(({ machine }) => machine.appliedIndex)
    return !rotten.raft.log.needsRepair && new Set(applied).size === 1
  })
  for (const node of world.nodes.values()) expect(itemsOf(node)).toBe(all)

  // All of it is durable: it comes back whole, and its vote makes the next leader.
  world.kill(ROTTEN)
  await world.start(ROTTEN)
  expect(world.node(ROTTEN).raft.log.needsRepair).toBe(false)
  await world.until(() => world.leader !== undefined)
  const [gone, next] = world.leader?.raft.id === 'b' ? ['b', 'a'] : ['a', 'b']
  world.kill(gone)
  world.node(next).admin.campaign()
  await world.until(() => world.node(next).raft.role === 'leader')
  expect(await read(world, ROTTEN)).toBe(all)
  const later = Object.assign(new CheckingClient(), { ackedCount, issuedCount })
  await later.write(world, ROTTEN, 1)
  expect(await read(world, ROTTEN)).toBe(itemsAfter(issuedCount + 1))
  return outcome
}

describe('a bit flipped anywhere on one of three servers', () => {
  let scene: Scene

  beforeAll(
    () =>
      unlessHung(async () => {
        scene = await createScene()
        const files = rottenFiles(scene.disks)
        expect(files).toContain(`${GROUP}/keystore`)
        expect(files).toContain(VOTE)
        expect(files).not.toContain(`${GROUP}/log/000000000001.log`)
        expect(logsOf(scene.disks).length).toBeGreaterThanOrEqual(3)
      }),
    0,
  )

  async function flipEach(isFullLate: boolean): Promise<void> {
    const { disks, client } = scene
    const counts: Record<string, number> = { owing: 0, whole: 0 }
    for (const path of rottenFiles(scene.disks)) {
      const { length } = (disks.get(ROTTEN) as MemoryDisk).bytes(path)
      // An odd step comes to every bit of a byte.
      const step = BITS ? 1 : 5
      for (let offset = BITS ? 0 : Number(isFullLate); offset < length; offset += step) {
        for (const bit of bitsOf(path, offset)) {
          const copies = new Map([...disks].map(([id, disk]) => [id, disk.crash(KEEP)]))
          copies.get(ROTTEN)?.flipBit(path, offset, bit)
          const outcome = await checkRepair(copies, client, isFullLate).catch((error: unknown) => {
            throw new Error(`${path}, byte ${offset}, bit ${bit}: ${error}`, { cause: error })
          })
          if (path === VOTE) expect(outcome).toBe('whole')
          counts[outcome] = (counts[outcome] ?? 0) + 1
        }
      }
    }
    expect(counts.owing).toBeGreaterThan(20)
    expect(counts.whole).toBeGreaterThan(10)
  }

  const timeout = BITS ? 1_800_000 : 60_000

  test('the other two servers are up', { timeout }, () => flipEach(false))

  test('the only up-to-date server starts late', { timeout }, () => flipEach(true))
})
