/** With LONG=1, a thousand seeds that have never run before. Otherwise four fixed seeds. */
import { test } from 'vitest'
import { cleanResults } from './harness/runs/clean-results.ts'

const COUNT = process.env.LONG ? 1_000 : 4

test('further seeds are clean', async () => {
  const first = process.env.LONG ? Math.floor(Math.random() * 1e9) : 1_001
  console.log(`fresh seeds ${first} to ${first + COUNT - 1}`)
  await cleanResults(first, COUNT)
})
