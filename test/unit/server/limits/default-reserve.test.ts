/** The default reserve, compared with the fixed reserve of 0.5.0 over a grid of disks and stores. */
import { expect, test } from 'vitest'
import { isDiskLow } from '../../../../src/admin/gauges.ts'
import type { MemberStats } from '../../../../src/admin/member-stats.ts'
import { MIB } from '../../../../src/protocol/bytes.ts'
import { ROOMS } from '../../../../src/server/limits/capacity-rules.ts'
import { DiskWatch } from '../../../../src/server/limits/disk-watch.ts'
import { MemoryDisk } from '../../../support/io/memory-disk.ts'
import { Machine } from '../../../support/server/node-harness.ts'

const SILENT = { info: () => {}, warn: () => {}, error: () => {} }
const SIZES = [0, 1, 5, 8, 17, 48, 100, 129, 255, 300, 511, 513, 800, 3_000].map((mib) => mib * MIB)

interface Situation {
  readonly diskBytes: number
  readonly freeBytes: number
  readonly dataBytes: number
  readonly logBytes: number
}

function* situations(diskBytes: number): Generator<Situation> {
  for (const freeBytes of SIZES)
    for (const dataBytes of SIZES)
      for (const logBytes of [0, 16 * MIB, 300 * MIB])
        if (freeBytes + dataBytes + logBytes <= diskBytes)
          yield { diskBytes, freeBytes, dataBytes, logBytes }
}

async function watchOf(situation: Situation, reserveBytes: number | null): Promise<DiskWatch> {
  const disk = Object.assign(new MemoryDisk(), {
    freeBytes: async () => situation.freeBytes,
    sizeBytes: async () => situation.diskBytes,
  })
  const watch = await DiskWatch.open({
    io: { ...new Machine().io, disk },
    logger: SILENT,
    directory: 'data',
    reserveBytes,
    dataBytes: () => situation.dataBytes,
  })
  watch.log = { roomBytes: 0, unwrittenBytes: 0, compactableBytes: situation.logBytes }
  await watch.poll()
  return watch
}

test.each([48, 512, 100_000])('on %i MiB, no store needs more or is warned later', async (mib) => {
  const fixedBytes = Math.min(256, mib / 8) * MIB
  for (const situation of situations(mib * MIB)) {
    const { freeBytes, dataBytes, logBytes } = situation
    const [derived, fixed] = [await watchOf(situation, null), await watchOf(situation, fixedBytes)]
    const where = JSON.stringify(situation)
    const keptBytes = fixedBytes + dataBytes
    const limitOf = (watch: DiskWatch): number => watch.itemLimitBytes(dataBytes, logBytes, 0)
    expect(fixed.keptBytes, where).toBe(keptBytes)
    expect(fixed.room === 'enough', where).toBe(freeBytes >= keptBytes)
    expect(derived.keptBytes, where).toBeLessThanOrEqual(keptBytes)
    expect(ROOMS.indexOf(derived.room), where).toBeLessThanOrEqual(ROOMS.indexOf(fixed.room))
    expect(derived.isTight && !fixed.isTight, where).toBe(false)
    expect(limitOf(derived), where).toBeGreaterThanOrEqual(limitOf(fixed))

    const stats = {
      diskFreeBytes: derived.freeBytes,
      diskKeptBytes: derived.keptBytes,
      diskWarningBytes: derived.warningBytes,
      logBytes,
    } as MemberStats
    const wasLow = freeBytes < keptBytes || freeBytes + logBytes < 2 * keptBytes
    expect(derived.warningBytes, where).toBe(2 * keptBytes)
    expect(isDiskLow(stats), where).toBe(wasLow)
  }
})
