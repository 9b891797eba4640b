import { expect, test } from 'vitest'
import { waitLeftMs } from '../../../../src/server/requests/outage-rule.ts'

const NOW_MS = 10_000
const TIMEOUT_MS = 4_500

test.each([
  ['no outage', null, null, 4_500, 4_500],
  ['the leader was just lost', 10_000, null, 4_500, 4_500],
  ['no leader for 3 s', 7_000, null, 1_500, 1_500],
  ['no leader for almost the timeout', 5_501, null, 1, 1],
  ['no leader for the timeout', 5_500, null, 0, 0],
  ['no leader since time 0', 0, null, 0, 0],
  ['no commit for 3 s', null, 7_000, 4_500, 1_500],
  ['no commit for the timeout', null, 5_500, 4_500, 0],
  ['no commit since time 0', null, 0, 4_500, 0],
])('the time left to wait: %s', (_, leaderlessSinceMs, stalledSinceMs, readMs, writeMs) => {
  const outage = { leaderlessSinceMs, stalledSinceMs }
  expect(waitLeftMs('read', outage, NOW_MS, TIMEOUT_MS)).toBe(readMs)
  expect(waitLeftMs('write', outage, NOW_MS, TIMEOUT_MS)).toBe(writeMs)
})
