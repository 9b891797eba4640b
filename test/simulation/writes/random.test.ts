/** The first seeds of each kind. SEEDS=1-500 runs more. */
import { describe, expect, test } from 'vitest'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { cleanResults } from '../harness/runs/clean-results.ts'
import { FOLLOWER_SEEDS } from '../harness/runs/follower-run.ts'
import { VOLATILE_SEEDS } from '../harness/runs/volatile-run.ts'

describe.each([
  ['at followers', FOLLOWER_SEEDS],
  ['with a volatile cache', VOLATILE_SEEDS],
])('writes %s', (_, { first, step }) => {
  test.each(chosenSeeds(3).map((number) => first + (number - 1) * step))(
    'lose no kept key, and bring back no old value: seed %d',
    async (seed) => {
      const [result] = await cleanResults(seed, 1)
      expect(result?.isUndecided).toBe(false)
      expect(result?.stats.storedCount).toBeGreaterThan(100)
    },
  )
})
