/** Random resharding under load from all kinds of clients; see resharding-run.ts. */
import { expect, test } from 'vitest'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { ReshardingRun } from '../harness/runs/resharding-run.ts'

const CHANGES_MS = process.env.SEEDS || process.env.LONG ? 20_000 : 4_000

test.each(chosenSeeds(1))('clients work through random resharding: seed %d', async (seed) => {
  const run = new ReshardingRun(seed)
  expect(await run.run(CHANGES_MS), JSON.stringify(run.shape)).toEqual([])
  expect(run.shared.replyCount).toBeGreaterThan(100)
})
