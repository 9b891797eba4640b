import { expect, test } from 'vitest'
import { WHY_UNAWARE } from '../../../../src/server/peers/refusals.ts'
import { RECENT_MS, RequestMetrics } from '../../../../src/server/requests/metrics.ts'

function refusing(why: string): RequestMetrics {
  const metrics = new RequestMetrics()
  metrics.wrote(metrics.at(1_000), 1, { kind: 'notStored', why }, true)
  return metrics
}

test('a failed write is reported for a limited time', () => {
  const metrics = refusing('the leader does not answer, waited 5000 ms')
  expect(metrics.recentRefusals(1_000)).toEqual(['other'])
  expect(metrics.recentRefusals(1_000 + RECENT_MS)).toEqual([])
})

test('the refusal of a flush_all that the server repeats is counted, but does not make the cluster unhealthy', () => {
  const metrics = refusing(WHY_UNAWARE)
  expect(metrics.refused.other).toBe(1)
  expect(metrics.recentRefusals(1_000)).toEqual([])
})
