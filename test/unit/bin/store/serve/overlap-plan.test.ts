import { expect, test } from 'vitest'
import { prepareOverlap } from '../../../../../bin/store/serve/overlap-plan.ts'
import { MIB } from '../../../../../src/protocol/bytes.ts'

async function prepare(willRelay: boolean, spareMib: number, isDiskFull = false) {
  const steps: string[] = []
  const outcome = await prepareOverlap({
    itemBytes: 1_000 * MIB,
    spareBytes: spareMib * MIB,
    willRelay,
    onRelay: () => void steps.push('warning'),
    transferLeadership: async () => void steps.push('transfer'),
    writeSnapshot: async () => {
      steps.push('snapshot')
      if (isDiskFull) throw new Error('the disk is full')
    },
  }).catch((error) => error.message)
  return [...steps, outcome].join(', ')
}

test.each([false, true])('a second copy that fits is preloaded (relay: %s)', async (willRelay) => {
  expect(await prepare(willRelay, 2_000)).toBe('transfer, snapshot, preload')
})

test('without memory for a second copy, only a member that can relay overlaps', async () => {
  expect(await prepare(true, 1_000)).toBe('transfer, warning, relay')
  expect(await prepare(false, 1_000)).toMatch(/^a second process .* only 1000 MiB are free$/)
  expect(await prepare(true, 10)).toMatch(/^a second process .* only 10 MiB are free$/)
})

test('without a snapshot, only a member that can relay overlaps', async () => {
  expect(await prepare(true, 2_000, true)).toBe('transfer, snapshot, warning, relay')
  expect(await prepare(false, 2_000, true)).toBe('transfer, snapshot, the disk is full')
})
