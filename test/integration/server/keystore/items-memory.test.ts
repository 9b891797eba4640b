/** Memory used by items, after any history of changes. LONG=1 draws more and larger histories. */
import { test } from 'vitest'
import { longTest } from '../../../support/long.ts'
import { Trial } from '../../../support/server/keystore/items-trial.ts'

const MIB = 1024 * 1024
/** Further histories, each of 20 phases. */
const LONG_COUNT = process.env.LONG ? 40 : 2
const SEEDS = [1, 4]
const PHASES = 12
const ITEMS_BYTES = process.env.LONG ? 200 * MIB : 60 * MIB

test.each(SEEDS)('items use little more memory than is accounted, seed %d', (seed) => {
  new Trial(seed, ITEMS_BYTES).run(PHASES)
})

longTest('items use little more memory than is accounted, after longer histories', () => {
  let worst = 0
  for (let seed = 1_000; seed < 1_000 + LONG_COUNT; seed++) {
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
})
