/**
 * A log on a disk that sometimes runs out of space, possibly after a partial write. The owner of
 * the log waits for free space and then lets it retry.
 */
import { expect, test } from 'vitest'
import { isOutOfSpace } from '../../../../src/io/io.ts'
import { settle } from '../../../support/io/manual-timers.ts'
import { CRASH_POLICIES, MemoryDisk } from '../../../support/io/memory-disk.ts'
import { seededRandom } from '../../../support/random.ts'
import { LogHarness, type Step } from '../../../support/server/log/log-harness.ts'

const SEGMENT_BYTES = 1_000
const KINDS = ['create', 'write', 'datasync', 'rename'] as const

/** Batches, entries that replace others, an idle seal, segments that end. */
const STORY: readonly Step[] = [
  (log) => log.append(100, 10),
  (log) => log.append(300),
  (log) => log.timers.fire(),
  (log) => log.commit(2),
  (log) => log.supersede(3, 20, 500, 30),
  (log) => {
    log.append(40)
    log.supersede(5, 200)
  },
  (log) => log.timers.fire(),
  (log) => log.append(600, 10),
  (log) => log.append(10),
]

/** The `nth` change of this kind finds no space. @returns whether there were so many. */
async function run(
  kind: (typeof KINDS)[number],
  nth: number,
  onFull: () => Promise<void>,
): Promise<{ harness: LogHarness; hasFailed: boolean }> {
  const disk = new MemoryDisk({ random: seededRandom(nth) })
  const harness = new LogHarness(disk, SEGMENT_BYTES)
  await harness.open()
  let hasFailed = false
  harness.log.withRoom = async (write) => {
    for (;;) {
      try {
        return await write()
      } catch (error) {
        if (!isOutOfSpace(error)) throw error
        hasFailed = true
        await onFull()
      }
    }
  }
  disk.fail(kind, nth, 'ENOSPC')
  for (const step of STORY) {
    await step(harness)
    await settle()
    if (hasFailed && onFull === forEver) return { harness, hasFailed }
  }
  for (let turn = 0; turn < 10; turn++) await settle()
  return { harness, hasFailed }
}

const forEver = () => new Promise<void>(() => {})

test('once space is free, all entries are written in order and exactly once', async () => {
  let count = 0
  for (const kind of KINDS) {
    for (let nth = 1; ; nth++) {
      const { harness, hasFailed } = await run(kind, nth, settle)
      expect(harness.failures).toEqual([])
      expect(harness.stableIndex).toBe(harness.lastIndex)
      await harness.checkRead(1, harness.lastIndex)
      for (const policy of CRASH_POLICIES) {
        const next = harness.fork(harness.disk.crash(policy))
        await next.open()
        expect(next.summary.lastIndex).toBe(harness.lastIndex)
      }
      if (hasFailed) count++
      // Room that finds no space is done without, and so is not asked for again.
      else if (nth > 20) break
    }
  }
  expect(count).toBeGreaterThan(15)
})

test('a crash during the wait keeps all stable entries and leaves no partial one', async () => {
  for (const kind of KINDS) {
    for (let nth = 1; nth <= 20; nth++) {
      const { harness } = await run(kind, nth, forEver)
      for (const policy of CRASH_POLICIES) {
        const next = harness.fork(harness.disk.crash(policy))
        await next.open()
        expect(next.summary.lastIndex).toBeGreaterThanOrEqual(harness.stableIndex)
        next.append(10)
        await settle()
        expect(next.stableIndex).toBe(next.lastIndex)
      }
    }
  }
})

test('closing the log during the wait is equivalent to a crash', async () => {
  const { harness } = await run('write', 100, settle)
  harness.disk.isFull = true
  harness.log.withRoom = (write) => write()
  await harness.log.close()
  const next = harness.fork(harness.disk.kill())
  next.disk.isFull = false
  await next.open()
  expect(next.summary.lastIndex).toBe(harness.lastIndex)
})
