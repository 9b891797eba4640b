/** No hash has two owners in any schedule of the planner; see ownership-model.ts. */
import { expect, test } from 'vitest'
import { OwnershipModel } from '../harness/checks/ownership-model.ts'

const FIRST_SEEDS = Array.from({ length: process.env.LONG ? 20_000 : 100 }, (_, at) => at + 1)
/** A shard is due to be retired while it recovers, and then decides from reports of different times. */
const RETIREMENT_SEED = 1_814

test('each hash has one owner through recoveries, growths, shrinks and late reports', () => {
  let recoveryCount = 0
  for (const seed of [...FIRST_SEEDS, RETIREMENT_SEED]) {
    const model = new OwnershipModel(seed)
    try {
      model.run()
    } catch (error) {
      throw new Error(`seed ${seed}: ${error}\n${model.trace.slice(-30).join('\n')}`)
    }
    recoveryCount += model.recoveryCount
  }
  expect(recoveryCount).toBeGreaterThan(FIRST_SEEDS.length)
})
