/** A few seeds of the simulator. test/simulation has more, and `npm run sim` runs thousands. */

import { expect, test } from 'vitest'
import { inPreset } from '../simulation/harness/plans/presets.ts'
import { cleanResult, cleanResults } from '../simulation/harness/runs/clean-results.ts'

test('a cluster under simulated faults keeps every invariant', async () => {
  for (const { stats } of await cleanResults(8, 3)) expect(stats.storedCount).toBeGreaterThan(0)
})

test('so does a cluster that migrates keys between shards', async () => {
  const result = await cleanResult(inPreset('moving'))
  expect(result.batchCount).toBeGreaterThan(0)
})
