/** The totals that the simulator prints after a range of seeds, and after the replay of a seed. */
import { expect, test } from 'vitest'
import type { SimulationResult } from './harness/runs/driver.ts'
import { describeTotals } from './harness/runs/summary.ts'

function resultOf(seed: number, isUndecided: boolean): SimulationResult {
  return {
    seed,
    isUndecided,
    violation: null,
    state: '',
    faults: new Map(),
    limits: new Set(seed > 1 ? ['invite at a copy'] : []),
    stats: { operationCount: 9, storedCount: 5, refusedCount: 1, unknownCount: 3, surprises: [] },
    entryCount: 5,
    voteCount: 2,
    batchCount: 0,
    evictedCount: 0,
    eventCount: 100,
    leaseCount: 50,
    leasedReadCount: 4,
    simulatedMs: 1_000,
  }
}

test('the totals of a single seed say that its history is undecided', () => {
  expect(describeTotals([resultOf(17, true)])).toMatch(/^1 history undecided: seed 17$/m)
})

test('the totals count the seeds of each known limit, and name the limits that are not drawn', () => {
  const totals = describeTotals([1, 2, 3].map((seed) => resultOf(seed, false)))
  expect(totals).toContain('invite at a copy: 2, such as seed 2\n')
  expect(totals).toContain('read skipped by a snapshot: 0\n')
  expect(totals).toContain('originals of a copied majority: not drawn')
})

test('the totals list only the seeds whose histories are undecided', () => {
  const results = [resultOf(1, true), resultOf(2, false), resultOf(3, true)]
  expect(describeTotals(results)).toMatch(/^2 histories undecided: seeds 1 3$/m)
  expect(describeTotals([resultOf(2, false)])).not.toContain('undecided')
})
