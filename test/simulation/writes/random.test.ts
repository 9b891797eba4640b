/** The first seeds of each kind. SEEDS=1-500 runs more. */

import { describe, expect, test } from 'vitest'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { inPreset } from '../harness/plans/presets.ts'
import { cleanResult } from '../harness/runs/clean-results.ts'

describe.each([
  ['at followers', 'followers'],
  ['with a volatile cache', 'volatile'],
])('writes %s', (_, preset) => {
  test.each(chosenSeeds(3))(
    'lose no kept key, and bring back no old value: run %d',
    async (nth) => {
      const result = await cleanResult(inPreset(preset), nth)
      expect(result.isUndecided).toBe(false)
      expect(result.stats.storedCount).toBeGreaterThan(100)
    },
  )
})
