import { describe, expect, test } from 'vitest'
import { readOnlyDisk } from '../../../../src/io/read-only-disk.ts'
import { LogSurvey } from '../../../../src/server/inspect/log-survey.ts'
import { settle } from '../../../support/io/manual-timers.ts'
import { CRASH_POLICIES, MemoryDisk, type Mutation } from '../../../support/io/memory-disk.ts'
import { seededRandom } from '../../../support/random.ts'
import {
  CLUSTER,
  DIRECTORY,
  LogHarness,
  segmentPath,
} from '../../../support/server/log/log-harness.ts'

const SEGMENT_BYTES = 4_000

const isRoom = ({ kind, bytes }: Mutation) =>
  kind === 'write' && !!bytes?.every((byte) => byte === 10)

/** A log whose segments are small, and everything that is done to its disk from now on. */
async function opened(disk = new MemoryDisk({ random: seededRandom(1) })) {
  const harness = new LogHarness(disk, SEGMENT_BYTES)
  await harness.open()
  const mutations: Mutation[] = []
  harness.disk.onMutation = (mutation) => mutations.push(mutation)
  return { harness, mutations }
}

function roomOf(disk: MemoryDisk, sequence = 1): number {
  const text = disk.bytes(segmentPath(sequence)).toString('latin1')
  return (/\n(\n*)$/.exec(text)?.[1] ?? '').length
}

async function surveyed(disk: MemoryDisk) {
  const options = { directory: DIRECTORY, clusterId: CLUSTER, group: 0 }
  const survey = await LogSurvey.run({ disk: readOnlyDisk(disk), ...options })
  await survey.close()
  return survey
}

describe('preallocated space in the newest segment', () => {
  test('matches the segment length, is added after a batch, and is overwritten by later ones', async () => {
    const { harness, mutations } = await opened()
    await harness.write(400)
    const { length } = harness.disk.bytes(segmentPath(1))
    expect(roomOf(harness.disk)).toBe(length / 2)
    expect(mutations.filter(isRoom)).toHaveLength(1)
    await harness.write(10)
    expect(harness.disk.bytes(segmentPath(1))).toHaveLength(length)
    expect(harness.reports.at(-1)?.index).toBe(2)
    await harness.checkRead(1, 2)
  })

  test('ends where another segment follows', async () => {
    const { harness } = await opened()
    for (let count = 0; count < 12; count++) {
      await harness.write(300)
    }
    expect(harness.disk.bytes(segmentPath(1)).length).toBeGreaterThanOrEqual(SEGMENT_BYTES)
    expect(roomOf(harness.disk)).toBe(0)
    expect(harness.disk.bytes(segmentPath(2)).length).toBeLessThanOrEqual(SEGMENT_BYTES)
    await harness.checkRead(1, 12)
  })

  test('is not added to a small log, or by a long batch', async () => {
    const harness = new LogHarness()
    await harness.open()
    await harness.write(10, 1_000)
    expect(roomOf(harness.disk)).toBe(0)
    await harness.write(200_000)
    expect(roomOf(harness.disk)).toBe(0)
    await harness.write(10)
    expect(roomOf(harness.disk)).toBeGreaterThan(200_000)
  })

  test('is not added while the disk is low on space, and resumes later', async () => {
    const { harness } = await opened()
    harness.log.mayPreallocate = () => false
    await harness.write(400)
    expect(roomOf(harness.disk)).toBe(0)
    harness.log.mayPreallocate = () => true
    await harness.write(10)
    expect(roomOf(harness.disk)).toBeGreaterThan(0)
  })

  test('delays a batch or an idle seal at the same offset until it is written', async () => {
    for (const later of ['batch', 'seal'] as const) {
      const { harness, mutations } = await opened()
      let release = (): void => {}
      harness.disk.onMutation = (mutation) => {
        mutations.push(mutation)
        if (isRoom(mutation)) release = harness.disk.hold('write')
      }
      await harness.write(400)
      const begun = mutations.length
      if (later === 'batch') harness.append(10)
      else harness.timers.fire()
      await settle()
      expect(mutations).toHaveLength(begun)
      expect(harness.reports).toEqual([{ term: 1, index: 1 }])
      release()
      await settle()
      expect(mutations.length).toBeGreaterThan(begun)
      await harness.write(10)
      await harness.checkRead(1, harness.lastIndex)
      expect(harness.lastIndex).toBe(harness.reports.at(-1)?.index)
    }
  })

  test('delays only the renaming of the next segment, not its creation', async () => {
    const { harness, mutations } = await opened()
    let release = (): void => {}
    harness.disk.onMutation = (mutation) => {
      mutations.push(mutation)
      if (isRoom(mutation)) release = harness.disk.hold('write')
    }
    await harness.write(400)
    const ended = harness.log.endSegment()
    await settle()
    const kinds = () => mutations.map(({ kind }) => kind)
    expect(kinds()).toContain('create')
    expect(kinds()).not.toContain('rename')
    release()
    await ended
    expect(kinds()).toContain('rename')
    await harness.checkRead(1, 1)
  })

  test('is neither corruption nor a torn tail, to startup and to offline readers', async () => {
    const { harness } = await opened()
    await harness.write(400, 10)
    await harness.write(10)
    expect(roomOf(harness.disk)).toBeGreaterThan(100)
    const survey = await surveyed(harness.disk)
    expect([survey.lastIndex, survey.findings]).toEqual([3, []])
    harness.restartOn(harness.disk.kill())
    await harness.open()
    expect(harness.summary.lastIndex).toBe(3)
    // Behind it stands another segment now.
    expect((await surveyed(harness.disk)).findings).toEqual([])
    await harness.write(10)
    harness.restartOn(harness.disk.kill())
    await harness.open()
    expect(harness.summary.lastIndex).toBe(4)
  })

  test('loses no stable entry in a crash, even with a batch in it', async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const { harness } = await opened(new MemoryDisk({ random: seededRandom(seed) }))
      harness.disk.haltAt = harness.disk.mutationCount + 1 + (seed % 15)
      for (let count = 0; count < 6; count++) {
        await harness.write(100 + 10 * seed, 1_000)
      }
      for (const policy of CRASH_POLICIES) {
        const next = harness.fork(harness.disk.crash(policy))
        await next.open()
        expect(next.summary.lastIndex).toBeGreaterThanOrEqual(harness.stableIndex)
      }
    }
  })

  test('a corrupt record before it is detected by the seal after it', async () => {
    const { harness } = await opened()
    await harness.write(400)
    await harness.write(10)
    harness.disk.flipBit(segmentPath(1), 200)
    const next = harness.fork(harness.disk.kill())
    await next.openOnly()
    expect(next.summary.corruption).toMatchObject({ path: segmentPath(1), index: 1 })
    expect(await next.heal()).toBe(true)
  })

  test('is skipped if the disk is full, and the log continues', async () => {
    const { harness, mutations } = await opened()
    harness.disk.fail('write', 2, 'ENOSPC')
    for (let count = 0; count < 3; count++) {
      await harness.write(400)
    }
    expect(harness.failures).toEqual([])
    expect(harness.reports.at(-1)?.index).toBe(3)
    expect(mutations.filter(isRoom)).toHaveLength(1)
    await harness.checkRead(1, 3)
  })

  test('a batch that waits for preallocation is not written if that fails', async () => {
    const { harness, mutations } = await opened()
    let release = (): void => {}
    harness.disk.onMutation = (mutation) => {
      mutations.push(mutation)
      if (isRoom(mutation)) release = harness.disk.hold('write')
    }
    harness.disk.fail('write', 2)
    await harness.write(400)
    await harness.write(10)
    const { length } = mutations
    release()
    await settle()
    expect(harness.failures).toHaveLength(1)
    expect(mutations).toHaveLength(length)
    expect(harness.reports).toEqual([{ term: 1, index: 1 }])
  })

  test('any other failure stops the log, like a failed batch', async () => {
    for (const kind of ['write', 'datasync'] as const) {
      const { harness, mutations } = await opened()
      harness.disk.fail(kind, 2)
      await harness.write(400)
      expect(harness.failures).toHaveLength(1)
      expect(harness.failures[0]).toMatchObject({ code: 'EIO' })
      const { length } = mutations
      await harness.write(10)
      expect(mutations).toHaveLength(length)
      expect(harness.reports).toEqual([{ term: 1, index: 1 }])
    }
  })
})
