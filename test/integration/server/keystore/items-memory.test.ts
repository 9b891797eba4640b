/** Memory used by items, after any history of changes. LONG=1 runs for ten minutes. */
import { test } from 'vitest'
import { longTest } from '../../../support/long.ts'
import { Trial } from '../../../support/server/keystore/items-trial.ts'

const MIB = 1024 * 1024
const LONG_MS = 10 * 60_000
const SEEDS = [1, 4]
const PHASES = 12
const ITEMS_BYTES = process.env.LONG ? 200 * MIB : 60 * MIB

test.runIf(!process.env.LONG).each(SEEDS)(
  'items use little more memory than is accounted, seed %d',
  (seed) => {
    new Trial(seed, ITEMS_BYTES).run(PHASES)
  },
)

longTest(
  'items use little more memory than is accounted, for ten minutes',
  () => {
    let worst = 0
    const endMs = Date.now() + LONG_MS
    for (let seed = 1_000; Date.now() < endMs; seed++) {
      const trial = new Trial(seed, ITEMS_BYTES)
      try {
        trial.run(20)
      } catch (error) {
        throw new Error(`seed ${seed}`, { cause: error })
      }
      worst = Math.max(worst, trial.worstRatio)
    }
    process.stdout.write(
      `held for each byte that the items count, at the worst: ${worst.toFixed(2)}\n`,
    )
  },
  2 * LONG_MS,
)
