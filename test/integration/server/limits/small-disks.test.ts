/**
 * Three servers on disks that hold little more than two keystore files, in simulated time. A new
 * keystore file must fit beside the previous one and the log, or compaction stops for good.
 */
import { expect, test } from 'vitest'
import type { Replica } from '../../../../src/server/replica/replica.ts'
import type { CrashPolicy, MemoryDisk } from '../../../support/io/memory-disk.ts'
import { seededRandom } from '../../../support/random.ts'
import {
  createDisks,
  IDS,
  itemsOf,
  ThreeNodes,
  write,
} from '../../../support/server/three-nodes.ts'

const KEY_COUNT = 50
const VALUE = 'v'.repeat(4_000)
const SEGMENT_BYTES = 8_000
const DATA_BYTES = KEY_COUNT * VALUE.length

/** It takes that much and says what is left. */
function resize(disk: MemoryDisk, bytes: number): void {
  disk.quotaBytes = bytes
  disk.freeBytes = async () => Math.max(0, disk.quotaBytes - disk.usedBytes)
  disk.sizeBytes = async () => 2.5 * DATA_BYTES // by which the reserve goes
}

async function started(diskBytes: number, segmentBytes = SEGMENT_BYTES): Promise<ThreeNodes> {
  const world = new ThreeNodes(await createDisks(), { segmentBytes })
  for (const disk of world.disks.values()) resize(disk, diskBytes)
  await world.startAll('a')
  return world
}

/** Values are replaced one after the other. @returns how many were not stored. */
async function overwrite(world: ThreeNodes, count: number, first = 0): Promise<number> {
  let refusedCount = 0
  for (let at = first; at < first + count; at++) {
    const command = `set key${at % KEY_COUNT} 0 0 ${VALUE.length}\r\n${VALUE}\r\n`
    const { kind } = await write(world, 'a', command)
    if (kind !== 'applied') refusedCount++
    await world.advance(20)
  }
  return refusedCount
}

const areSame = (world: ThreeNodes) =>
  IDS.every((id) => itemsOf(world.node(id)) === itemsOf(world.node('a')))

test('disks of 2.7 times the data size accept any number of writes', async () => {
  const world = await started(2.7 * DATA_BYTES)
  expect(await overwrite(world, 250)).toBe(0)
  await world.until(() => areSame(world))
})

/** The log of `c` has taken the room of its next keystore file, as when something else had filled the disk. */
async function stuck(): Promise<ReadonlyMap<string, MemoryDisk>> {
  const world = await started(100 * DATA_BYTES)
  const disk = world.disks.get('c') as MemoryDisk
  for (let at = 0; disk.usedBytes < 1.75 * DATA_BYTES; at++) await overwrite(world, 1, at)
  return world.disks
}

/** The machines start once more, that of `c` on a small disk. */
async function startedAgain(disks: ReadonlyMap<string, MemoryDisk>): Promise<ThreeNodes> {
  const world = new ThreeNodes(
    new Map([...disks].map(([id, disk]) => [id, disk.crash({ contents: 'keep', names: 'keep' })])),
    { segmentBytes: SEGMENT_BYTES },
  )
  for (const [id, disk] of world.disks) resize(disk, (id === 'c' ? 2.5 : 100) * DATA_BYTES)
  await world.startAll('a')
  return world
}

test('a server recovers after its log has used the space for the next keystore file', async () => {
  const world = await startedAgain(await stuck())
  const disk = world.disks.get('c') as MemoryDisk
  expect(disk.usedBytes).toBeGreaterThan(1.7 * DATA_BYTES)
  await world.until(() => disk.usedBytes < 1.2 * DATA_BYTES)
  expect(await overwrite(world, 60)).toBe(0)
  await world.until(() => areSame(world))
})

test('a server discards only entries that a majority of servers with free space holds', async () => {
  const world = await startedAgain(await stuck())
  const [b, c] = ['b', 'c'].map((id) => world.disks.get(id) as MemoryDisk)
  if (!b || !c) throw new Error('no disks')
  resize(b, b.usedBytes + DATA_BYTES)
  const { usedBytes } = c
  await world.advance(4_000)
  expect(c.usedBytes).toBeGreaterThanOrEqual(usedBytes)
  resize(b, 100 * DATA_BYTES)
  await world.until(() => c.usedBytes < 1.2 * DATA_BYTES)
})

test('a clean stop while discarding the log leaves nothing to repair', async () => {
  const disks = await stuck()
  for (let waitMs = 0; waitMs <= 300; waitMs += 100) {
    const world = await startedAgain(disks)
    const { log } = world.node('c').raft
    const { index } = log.base
    while (log.base.index === index) await world.advance(10)
    await world.advance(waitMs)
    await world.stop('c')
    await world.start('c')
    expect(world.node('c').raft.log.repairIndex).toBe(0)
  }
})

test('a crash while discarding the log loses nothing', async () => {
  const disks = await stuck()
  const owedCounts = new Set<number>()
  for (let haltAt = 1; haltAt < 60; haltAt += 6) {
    const world = await startedAgain(disks)
    const disk = world.disks.get('c') as MemoryDisk
    const { usedBytes } = disk
    await world.until(() => disk.usedBytes < usedBytes - DATA_BYTES / 10)
    disk.haltAt = disk.mutationCount + haltAt
    await world.advance(2_000)
    world.kill('c')
    resize(world.disks.get('c') as MemoryDisk, 2.5 * DATA_BYTES)
    await world.start('c')
    owedCounts.add(world.node('c').raft.log.repairIndex)
    await world.until(() => world.node('c').raft.log.repairIndex === 0 && areSame(world))
  }
  expect(owedCounts.size).toBeGreaterThan(1) // before and behind the new keystore file
})

/** Servers end, one or all at once, while their disks become smaller and larger. */
async function storm(seed: number): Promise<void> {
  const random = seededRandom(seed)
  const below = (count: number) => Math.floor(random() * count)
  const world = await started(3 * DATA_BYTES)
  const disk = (id: string) => world.disks.get(id) as MemoryDisk
  const restart = async (ids: readonly string[]) => {
    for (const id of ids) {
      const names = below(2) === 0 ? 'keep' : 'lose'
      const policy: CrashPolicy = { contents: names, names }
      const { quotaBytes } = disk(id)
      world.kill(id, policy)
      // A start that finds no room fails.
      resize(disk(id), Math.max(quotaBytes, disk(id).usedBytes + 10 * VALUE.length))
    }
    await world.advance(below(1_500))
    for (const id of ids) await world.start(id)
  }
  /** What each key may have: the last value that was stored, and those of which nobody knows. */
  const expected = new Map<string, string[]>()
  for (let at = 0; at < 200; at++) {
    const id = IDS[below(IDS.length)] as string
    const event = below(100)
    if (event < 6) resize(disk(id), (1.9 + 1.2 * random()) * DATA_BYTES)
    else if (event < 9) await restart([id])
    else if (event < 12) {
      disk(id).haltAt = disk(id).mutationCount + 1 + below(60)
      await world.advance(below(1_500))
      await restart([id])
    } else if (event < 13) await restart(IDS)
    await world.until(() => world.leader !== undefined)
    const key = `key${below(KEY_COUNT)}`
    const value = `${at}:`.padEnd(VALUE.length, 'v')
    const command = `set ${key} 0 0 ${value.length}\r\n${value}\r\n`
    const { kind } = await write(world, (world.leader as Replica).raft.id, command)
    if (kind === 'applied') expected.set(key, [value])
    else if (kind === 'unknown') expected.set(key, [...(expected.get(key) ?? ['']), value])
  }
  for (const id of IDS) resize(disk(id), 100 * DATA_BYTES)
  await world.until(() => areSame(world))
  const { machine } = world.node('a')
  for (const [key, values] of expected) expect(values).toContain(`${machine.get(key)?.value ?? ''}`)
}

test('no acknowledged write is lost when servers stop while disks are low on space', async () => {
  for (let seed = 1; seed <= 5; seed++) await storm(seed)
})

test('a partial snapshot does not use up the space for the next one', async () => {
  const world = await started(100 * DATA_BYTES)
  await overwrite(world, KEY_COUNT)
  world.kill('c')
  await world.advance(12_000) // then the log is not kept for it
  await overwrite(world, 3 * KEY_COUNT)
  const disk = world.disks.get('c') as MemoryDisk
  resize(disk, disk.usedBytes + 1.5 * DATA_BYTES)
  await world.start('c')
  const isHalfThere = () => {
    const path = disk.files().find((each) => each.endsWith('/snapshot.part'))
    return path !== undefined && disk.bytes(path).length > 0.8 * DATA_BYTES
  }
  world.onStep = () => {
    if (world.nodes.has('a') && isHalfThere()) world.kill('a')
  }
  await world.until(() => !world.nodes.has('a'))
  world.onStep = () => {}
  await world.start('a')
  world.node('b').admin.campaign()
  await world.until(() => areSame(world))
})

test('disks of 2.5 times the data size never refuse writes permanently', async () => {
  const world = await started(100 * DATA_BYTES, 7_500)
  await overwrite(world, KEY_COUNT)
  for (const disk of world.disks.values()) resize(disk, 2.5 * DATA_BYTES)
  await overwrite(world, 2 * KEY_COUNT)
  await world.advance(3_000)
  expect(await overwrite(world, 1)).toBe(0)
})
