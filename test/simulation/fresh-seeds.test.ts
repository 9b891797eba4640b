/** Seeds that nobody has run before; with LONG=1 a thousand. */
import { test } from 'vitest'
import { cleanResults } from './clean-results.ts'

const COUNT = process.env.LONG ? 1_000 : 4

test('fresh seeds are clean', { timeout: 1_800_000 }, async () => {
  const first = Math.floor(Math.random() * 1e9)
  console.log(`fresh seeds ${first} to ${first + COUNT - 1}`)
  await cleanResults(first, COUNT)
})
