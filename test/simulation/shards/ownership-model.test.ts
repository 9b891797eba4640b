import { expect, test } from 'vitest'
import { OwnershipModel } from './ownership-model.ts'

const FIRST_SEEDS = Array.from({ length: process.env.LONG ? 20_000 : 100 }, (_, at) => at + 1)
/** With these, a shard is retired while it recovers, or a new shard gets a report of an old plan. */
const RARE_SEEDS: number[] = []

test('each hash has one owner through recoveries, growths, shrinks and late reports', () => {
  let recoveryCount = 0
  for (const seed of [...FIRST_SEEDS, ...RARE_SEEDS]) {
    const model = new OwnershipModel(seed)
    try {
      model.run()
    } catch (error) {
      throw new Error(`seed ${seed}: ${error}\n${model.trace.slice(-30).join('\n')}`)
    }
    recoveryCount += model.recoveryCount
  }
  expect(recoveryCount).toBeGreaterThan(FIRST_SEEDS.length)
}, 900_000)
