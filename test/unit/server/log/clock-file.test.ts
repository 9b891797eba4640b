import { expect, test } from 'vitest'
import type { Io } from '../../../../src/io/io.ts'
import { CLOCK, ClockFile, logTimeAt, readClock } from '../../../../src/server/log/clock-file.ts'
import { emptyDisk } from '../../../support/io/memory-disk.ts'

const HOUR_MS = 3_600_000
const WALL_MS = 1_800_000_000_000
const saved = { logTimeMs: WALL_MS, passedMs: 5_000, wallMs: WALL_MS, boot: 'one' }

test.each([
  ['as much as has passed', 'one', 65_000, WALL_MS + 60_000, 60_000],
  ['the same where the wall clock was set ahead', 'one', 65_000, WALL_MS + 8 * HOUR_MS, 60_000],
  ['the same where it was set back', 'one', 65_000, WALL_MS - 8 * HOUR_MS, 60_000],
  ['after a start of the machine what the wall clock says', 'two', 1_000, WALL_MS + 60_000, 60_000],
  ['never back', 'two', 1_000, WALL_MS - 60_000, 0],
  ['by the wall clock where starts have no name', '', 65_000, WALL_MS + 60_000, 60_000],
])('log time advances by %s', (_, boot, passedMs, wallMs, expectedMs) => {
  const known = boot === '' ? { ...saved, boot } : saved
  expect(logTimeAt(known, { boot, passedMs, wallMs }) - WALL_MS).toBe(expectedMs)
})

test('without a file log time is the wall clock', () => {
  expect(logTimeAt(null, { boot: 'one', passedMs: 1, wallMs: 12.5 })).toBe(12)
})

test('the file is rewritten when it would mislead, and a corrupt one is ignored', async () => {
  const disk = await emptyDisk('data')
  const now = { passedMs: 1_000, wallMs: WALL_MS }
  const clock = { monotonicMs: () => 0, passedMs: () => now.passedMs, wallMs: () => now.wallMs }
  const io = { clock, disk, process: { boot: 'one' } } as unknown as Io
  let logTimeMs = WALL_MS - HOUR_MS
  const file = new ClockFile(io, 'data', await readClock(disk, 'data'))
  let writtenCount = 0
  disk.onMutation = ({ kind }) => {
    if (kind === 'rename') writtenCount++
  }
  const pass = async (ms: number, setMs = 0) => {
    now.passedMs += ms
    now.wallMs += ms + setMs
    logTimeMs += ms
    file.update(logTimeMs)
    await file.settled()
  }
  await pass(0)
  await pass(10_000)
  expect(writtenCount).toBe(1)
  await pass(10_000, HOUR_MS)
  expect(writtenCount).toBe(2)
  const read = await readClock(disk, 'data')
  expect(read).toEqual({ logTimeMs, passedMs: 21_000, wallMs: now.wallMs, boot: 'one' })
  disk.flipBit(`data/${CLOCK}`, 8)
  expect(await readClock(disk, 'data')).toBeNull()
})
