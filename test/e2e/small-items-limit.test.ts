/** A memory limit that small items cannot fill is accepted, with a warning. */
import { expect, test } from 'vitest'
import { startStandalone } from '../support/fixtures.ts'

test.each([
  ['32768', true],
  ['20480m', false],
])('-m %s starts; a warning: %s', async (limit, warns) => {
  const { log } = await startStandalone('-m', limit)
  expect(log.includes('can fill only 20 GiB')).toBe(warns)
})
