/**
 * Three servers whose disks report free space but reject writes, because of a quota or misreported
 * units. Runs in simulated time on in-memory disks.
 */
import { expect, test } from 'vitest'
import { DEFAULT_CATCH_UP } from '../../../../src/server/members/catching-up.ts'
import { readerOf } from '../../../../src/server/read/reads.ts'
import type { MemoryDisk } from '../../../support/io/memory-disk.ts'
import {
  CheckingClient,
  createDisks,
  DATA,
  IDS,
  itemsAfter,
  itemsOf,
  ThreeNodes,
  write,
} from '../../../support/server/three-nodes.ts'

const RESERVE = `${DATA}/reserve`
const SET = 'set other 0 0 1\r\nx\r\n'
const NO_DISK = { kind: 'notStored', lacks: 'disk' }

async function started(): Promise<{
  world: ThreeNodes
  client: CheckingClient
  disks: MemoryDisk[]
}> {
  const world = new ThreeNodes(await createDisks(), { segmentBytes: 10_000 })
  await world.startAll('a')
  const client = new CheckingClient()
  await client.write(world, 'a', 3)
  await world.advance(7_000)
  return { world, client, disks: [...world.disks.values()] }
}

function fill(disk: MemoryDisk, leftBytes = 0): void {
  disk.quotaBytes = disk.usedBytes + leftBytes
}

async function read(world: ThreeNodes, id: string): Promise<string | null> {
  const failures: (string | null)[] = []
  world.node(id).barrier(readerOf((failure) => void failures.push(failure)))
  await world.until(() => failures.length > 0)
  return failures[0] ?? null
}

test('each server keeps a reserve file that it can release', async () => {
  const { disks } = await started()
  for (const disk of disks) expect(disk.bytes(RESERVE)).toHaveLength(64 * 1024)
})

test('all disks full: writes in flight complete, new ones are refused, and reads continue', async () => {
  const { world, client, disks } = await started()
  for (const disk of disks) fill(disk, 100)
  // What finds no space is stored nevertheless: the file that was given up has room for it.
  await client.write(world, 'a', 6)
  await world.advance(1_000)
  for (const disk of disks) expect(disk.files()).not.toContain(RESERVE)
  for (const id of IDS) expect(await write(world, id, SET)).toMatchObject(NO_DISK)
  for (const id of IDS) expect(await read(world, id)).toBeNull()
  expect(world.leader?.info.status().members.map(({ note }) => note)).toEqual(
    IDS.map(() => expect.stringMatching(/^out of disk space: \d+ KiB free, 2048 KiB kept$/)),
  )
  // Another leader can be elected, and serves reads.
  const leader = IDS.find((id) => world.node(id) === world.leader) ?? ''
  await world.stop(leader)
  await world.until(() => world.leader !== undefined)
  for (const id of world.nodes.keys()) expect(await read(world, id)).toBeNull()
  await world.start(leader)

  for (const disk of disks) disk.quotaBytes = Number.POSITIVE_INFINITY
  await world.advance(12_000)
  for (const disk of world.disks.values()) expect(disk.files()).toContain(RESERVE)
  await client.write(world, 'b', 2)
  await world.until(() => IDS.every((id) => itemsOf(world.node(id)) === itemsAfter(11)))
})

test('if the reserve is too small, failed writes are not acknowledged, and are retried later', async () => {
  const { world, disks } = await started()
  for (const disk of disks) disk.isFull = true // not even over what is there
  const outcome = write(world, 'a', SET)
  outcome.catch(() => {})
  await world.advance(1_000)
  expect(await Promise.race([outcome, world.advance(0)])).toBeUndefined()
  for (const disk of disks) disk.isFull = false
  await world.until(() => outcome.then(() => {}))
  expect(await outcome).toMatchObject({ kind: 'applied' })
})

test('a server that cannot write at all follows again once it can', async () => {
  const { world, client, disks } = await started()
  const [full] = disks
  if (full) full.isFull = true
  await write(world, 'b', SET) // of unknown outcome: its leader could not write it
  await world.until(() => world.leader !== undefined && world.leader !== world.node('a'))
  await client.write(world, 'b', 5)
  if (full) full.isFull = false
  await world.until(() => itemsOf(world.node('a')) === itemsOf(world.node('b')))
})

test('a server that waits for space can stop, and has all data after a restart', async () => {
  const { world, client } = await started()
  const disk = world.disks.get('c')
  if (disk) disk.isFull = true
  await client.write(world, 'a', 5)
  await world.stop('c')
  if (disk) disk.isFull = false
  world.disks.set('c', disk?.kill() as MemoryDisk)
  await world.start('c')
  await world.until(() => itemsOf(world.node('c')) === itemsAfter(8))
})

test('the log is retained for a follower only while that causes no refusals', async () => {
  const world = new ThreeNodes(await createDisks(), { segmentBytes: 20_000 })
  world.returning = { ...DEFAULT_CATCH_UP, nearBytes: 50_000 }
  // Of this 2 MiB are the reserve.
  for (const disk of world.disks.values()) disk.freeBytes = async () => 2_600_000 - disk.usedBytes
  await world.startAll('a')
  world.stuck = 'c'
  const kinds = new Set<string>()
  for (let count = 0; count < 600; count++) {
    kinds.add((await write(world, 'a', `set k 0 0 2000\r\n${'v'.repeat(2_000)}\r\n`)).kind)
    await world.advance(10)
    if (count % 10 > 0) continue
    for (const message of world.unsent.splice(0, 2)) world.node('c').receive(message)
  }
  expect([...kinds]).toEqual(['applied'])
})
