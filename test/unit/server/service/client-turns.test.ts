import { expect, test } from 'vitest'
import { ClientTurns } from '../../../../src/server/service/client-turns.ts'
import { Stats } from '../../../../src/server/service/stats.ts'
import { io } from '../../../support/processes.ts'

test.each([
  ['does not pause without clients', 0, 0],
  ['lets all waiting connections be accepted', 30, 30],
  ['gives busy clients only as long as its own step took', 1_000, 81],
])('long work %s', async (_, waitingCount, acceptedCount) => {
  const stats = new Stats()
  let nowMs = 20
  const accept = () => {
    if (stats.counts.total_connections < waitingCount) stats.add('total_connections')
  }
  const soon = (next: () => void) => {
    nowMs += 0.25
    accept()
    queueMicrotask(next)
  }
  const clock = { ...io.clock, monotonicMs: () => nowMs }
  accept()
  await new ClientTurns(
    { clock, timers: { ...io.timers, soon } },
    stats,
    () => false,
  ).yieldToClients()
  expect(stats.counts.total_connections).toBe(acceptedCount)
  expect(nowMs - 20).toBeLessThanOrEqual(0.3 * acceptedCount)
})
