/** Seeds with shards that show what takes too many coincidences for a story. */
import { test } from 'vitest'
import { cleanResults } from '../clean-results.ts'

test.each([
  ['a flush_all comes while the first shard is recovered', 604_808],
  ['only a shard that has ended has logged its end, and the first one is recovered', 616_912],
])('%s', async (_, seed) => {
  await cleanResults(seed, 1)
})
