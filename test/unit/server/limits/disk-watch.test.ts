/** Tracking of free space between two polls, on a disk that the test controls. */
import { expect, test } from 'vitest'
import type { Disk } from '../../../../src/io/io.ts'
import { DiskWatch } from '../../../../src/server/limits/disk-watch.ts'
import { MemoryDisk } from '../../../support/io/memory-disk.ts'
import { Machine } from '../../../support/server/node-harness.ts'

const SILENT = { info: () => {}, warn: () => {}, error: () => {} }
const LOOK_MS = 250

async function watch(reserveBytes: number | null, disk: Partial<Disk> = {}) {
  const machine = new Machine()
  const io = { ...machine.io, disk: Object.assign(new MemoryDisk(), { roomBytes: 1_000 }, disk) }
  const watch = await DiskWatch.open({
    io,
    logger: SILENT,
    directory: 'data',
    reserveBytes,
    dataBytes: () => 100,
  })
  const rooms: string[] = []
  watch.onChange = () => void rooms.push(watch.room)
  watch.start()
  return { machine, disk: io.disk, watch, rooms }
}

test('appended bytes count at once, and until the disk has been polled twice', async () => {
  const { machine, watch: disk } = await watch(160)
  expect([disk.freeBytes, disk.keptBytes]).toEqual([1_000, 260])
  disk.wrote(100)
  expect(disk.freeBytes).toBe(900)
  // Whether that was on the disk when it was asked nobody knows.
  await machine.advance(LOOK_MS)
  expect(disk.freeBytes).toBe(900)
  await machine.advance(LOOK_MS)
  expect(disk.freeBytes).toBe(1_000)
})

test('each change of the space state is reported once', async () => {
  const { machine, disk, watch: watched, rooms } = await watch(160)
  watched.wrote(741)
  watched.wrote(1)
  expect(rooms).toEqual(['low'])
  disk.roomBytes = 0
  await machine.advance(LOOK_MS)
  disk.roomBytes = 1_000
  await machine.advance(3 * LOOK_MS)
  expect(rooms).toEqual(['low', 'none', 'enough'])
})

test('a failed poll keeps the last result, and is retried', async () => {
  let asked = 0
  const freeBytes = async () => {
    if (asked++ % 2 === 1) throw new Error('EIO')
    return 1_000 - asked
  }
  const { machine, watch: disk } = await watch(160, { freeBytes })
  await machine.advance(LOOK_MS)
  expect(disk.freeBytes).toBe(999)
  await machine.advance(LOOK_MS)
  expect(disk.freeBytes).toBe(997)
  disk.stop()
  await machine.advance(4 * LOOK_MS)
  expect(asked).toBe(3)
})

test('without a reserve the disk is not polled; the default reserve depends on the disk size', async () => {
  const none = await watch(0)
  none.watch.wrote(2_000)
  expect(none.watch.room).toBe('enough')
  expect(none.watch.hasRoomFor(1e9)).toBe(true)
  const byDefault = await watch(null, { sizeBytes: async () => 1_000 })
  expect(byDefault.watch.keptBytes).toBe(125 + 100)
  expect(byDefault.watch.hasRoomFor(1_000)).toBe(false)
})

// ---------------------------------------------------------------- a disk that takes no more, and does not say so

const RESERVE_BYTES = 32_000
const FILE = 'data/reserve'

function lackOfSpace(code = 'ENOSPC'): Error {
  return Object.assign(new Error(code), { code })
}

/** Work that finds no space until there is `room`. */
function seeker() {
  const work = { tries: 0, hasRoom: false, run: async () => 'unset' }
  work.run = async () => {
    work.tries++
    if (!work.hasRoom) throw lackOfSpace()
    return 'done'
  }
  return work
}

async function watchWithFile() {
  const watched = await watch(RESERVE_BYTES, { roomBytes: 1e9 } as Partial<Disk>)
  await watched.disk.makeDirectory('data')
  await watched.machine.advance(5_500)
  expect(watched.disk.bytes(FILE)).toHaveLength(RESERVE_BYTES / 32)
  return watched
}

test('a write that runs out of space is retried after the reserve file is released', async () => {
  const { machine, disk, watch: watched, rooms } = await watchWithFile()
  const work = seeker()
  const done = watched.withRoom(work.run)
  await machine.advance()
  expect([disk.files(), rooms, work.tries]).toEqual([[], ['scarce', 'none'], 2]) // not for so much
  await machine.advance(2 * LOOK_MS)
  expect(work.tries).toBe(4)
  work.hasRoom = true
  await machine.advance(LOOK_MS)
  expect(await done).toBe('done')
  // Until the file has room again nobody knows of more.
  expect(watched.room).toBe('none')
  await machine.advance(5_500)
  expect(watched.room).toBe('enough')
  expect(disk.files()).toEqual([FILE])
})

test('the remaining released space is counted down', async () => {
  const { machine, watch: watched, rooms } = await watchWithFile()
  const work = seeker()
  const done = watched.withRoom(work.run)
  work.hasRoom = true
  await machine.advance()
  expect(await done).toBe('done')
  expect([watched.freeBytes, watched.hasRoomFor(1)]).toEqual([1_000, false])
  watched.wrote(700)
  expect([watched.freeBytes, rooms]).toEqual([300, ['scarce']])
  watched.wrote(100)
  expect(rooms).toEqual(['scarce', 'none'])
})

test('the reserve file is kept for the log if the disk reports no free space', async () => {
  const { machine, disk, watch: watched } = await watchWithFile()
  disk.roomBytes = 10
  await machine.advance(LOOK_MS)
  expect([watched.room, disk.files()]).toEqual(['scarce', [FILE]])
  expect(await watched.moveFileTo('data/segment')).toBe(true)
  expect([watched.room, disk.files()]).toEqual(['none', ['data/segment']])
  await disk.remove('data/segment')
  disk.roomBytes = 1e9
  await machine.advance(5_500)
  expect([watched.room, disk.files()]).toEqual(['enough', [FILE]])
})

test.each<[string, (watched: DiskWatch, work: ReturnType<typeof seeker>) => unknown]>([
  ['has become a segment', (watched) => watched.moveFileTo('data/segment')],
  ['was deleted for a write that waits', (watched, work) => void watched.withRoom(work.run)],
])('writes resume as soon as space is freed, if the reserve file %s', async (_, useFile) => {
  const { machine, disk, watch: watched } = await watchWithFile()
  const work = seeker()
  disk.roomBytes = 0
  await useFile(watched, work)
  for (let look = 0; look < 4; look++) await machine.advance(LOOK_MS)
  expect(watched.room).toBe('none')
  disk.roomBytes = 1e9
  work.hasRoom = true
  for (let look = 0; look < 3; look++) await machine.advance(LOOK_MS)
  expect(watched.room).toBe('enough')
  expect(disk.bytes(FILE)).toHaveLength(RESERVE_BYTES / 32)
})

test('the reserve file is not retried at every poll while the reported space is wrong', async () => {
  const { machine, disk, watch: watched } = await watchWithFile()
  await watched.moveFileTo('data/segment')
  for (let look = 0; look < 16; look++) await machine.advance(LOOK_MS)
  expect([watched.isDiskFull, disk.files()]).toEqual([true, ['data/segment']])
})

test('a disk without space for the reserve file is detected before a write fails', async () => {
  const {
    machine,
    disk,
    watch: watched,
  } = await watch(RESERVE_BYTES, {
    roomBytes: 1e9,
  } as Partial<Disk>)
  await disk.makeDirectory('data')
  disk.isFull = true
  await machine.advance(5_500)
  expect([watched.room, disk.files()]).toEqual(['none', []])
  disk.isFull = false
  await machine.advance(5_500)
  expect([watched.room, disk.files()]).toEqual(['enough', [FILE]])
})

test('a slow disk, or one that fails in another way, does not lack space', async () => {
  const {
    machine,
    disk,
    watch: watched,
    rooms,
  } = await watch(RESERVE_BYTES, {
    roomBytes: 1e9,
  } as Partial<Disk>)
  await disk.makeDirectory('data')
  disk.fail('create', 1, 'EMFILE')
  await machine.advance(5_500)
  const release = disk.hold('write')
  await machine.advance(20_000)
  expect([rooms, watched.room]).toEqual([[], 'enough'])
  release()
  await machine.advance()
  expect(disk.bytes(FILE)).toHaveLength(RESERVE_BYTES / 32)
})

test('after a disk reported no free space, half of the reserve is enough to follow again', async () => {
  const { machine, disk, watch: watched } = await watchWithFile()
  disk.roomBytes = 10
  await machine.advance(LOOK_MS)
  disk.roomBytes = RESERVE_BYTES / 2 + 1_000
  await machine.advance(5_500)
  expect(watched.room).toBe('low')
})

test('without a reserve a write still waits, until the server stops', async () => {
  const { machine, watch: watched, rooms } = await watch(0)
  const [work, other] = [seeker(), seeker()]
  const done = watched.withRoom(work.run)
  await machine.advance(LOOK_MS)
  expect(rooms).toEqual(['none'])
  work.hasRoom = true
  await machine.advance(LOOK_MS)
  expect([await done, rooms]).toEqual(['done', ['none', 'enough']])
  const failed = watched.withRoom(other.run).catch(String)
  await machine.advance()
  watched.stop()
  expect(await failed).toBe('Error: ENOSPC')
})

test('other failures are not handled as lack of space', async () => {
  const { watch: watched, rooms } = await watch(160)
  const fail = async () => {
    throw lackOfSpace('EIO')
  }
  await expect(watched.withRoom(fail)).rejects.toThrow('EIO')
  expect(rooms).toEqual([])
})

test('a keystore file that did not fit blocks writes for a while if the disk still reports space', async () => {
  const { machine, disk, watch: watched, rooms } = await watchWithFile()
  await watched.lacked(5_000)
  expect([rooms, watched.hasRoomFor(5_000), watched.freeBytes]).toEqual([['low'], false, 5_000])
  await machine.advance(10_250)
  expect([rooms, watched.hasRoomFor(5_000)]).toEqual([['low', 'enough'], true])
  disk.roomBytes = 3_000 // it says so
  await watched.lacked(5_000)
  disk.roomBytes = 1e9
  await machine.advance(LOOK_MS)
  expect(watched.hasRoomFor(5_000)).toBe(true)
})

test('an idle server with ample space polls rarely, until its first write', async () => {
  let asked = 0
  const freeBytes = async () => 2 ** 32 + asked++
  const { machine, disk, watch: watched } = await watch(160, { freeBytes })
  await disk.makeDirectory('data')
  const pollsIn = async (looks: number) => {
    const before = asked
    for (let at = 0; at < looks; at++) await machine.advance(LOOK_MS)
    return asked - before
  }
  await pollsIn(40) // until the reserve file exists
  expect(await pollsIn(16)).toBe(2)
  const before = asked
  watched.wrote(1)
  await machine.advance(1)
  expect(asked).toBe(before + 1)
  expect(await pollsIn(1)).toBe(1)
})

test('a disk that is too small for a reserve file takes writes again after a failed write', async () => {
  const freeBytes = async () => 11 * 2 ** 20
  const { machine, watch: watched } = await watch(null, {
    freeBytes,
    sizeBytes: async () => 2 ** 35,
  })
  expect(watched.room).toBe('enough')
  let attempts = 0
  const written = watched.withRoom(async () => {
    if (attempts++ === 0) throw lackOfSpace()
  })
  await machine.advance()
  expect(watched.room).toBe('none')
  for (let look = 0; look < 24; look++) await machine.advance(LOOK_MS)
  await written
  expect(watched.room).toBe('enough')
})
