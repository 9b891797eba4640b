/** Fixed simulator seeds and their determinism. */

import { expect, test } from 'vitest'
import { inPreset, PRESETS, simulate } from './harness/plans/presets.ts'
import { cleanResult } from './harness/runs/clean-results.ts'

test('general seeds are clean, and each is a minute of faults and operations', async () => {
  for (let nth = 1; nth <= (process.env.LONG ? 24 : 3); nth++) {
    const { faults, stats, simulatedMs } = await cleanResult(inPreset('general'), nth)
    expect(simulatedMs).toBeGreaterThanOrEqual(60_000)
    expect(stats.operationCount).toBeGreaterThanOrEqual(200)
    expect([...faults.values()].reduce((a, b) => a + b, 0)).toBeGreaterThanOrEqual(10)
  }
})

test('plans with leases spend much of their time under a lease', async () => {
  let [leaseCount, eventCount] = [0, 0]
  // The share of a single seed depends on the faults that it draws.
  for (let nth = 1; nth <= 3; nth++) {
    const result = await cleanResult(
      ({ preset, features }) => preset === 'general' && features.includes('leases'),
      nth,
    )
    leaseCount += result.leaseCount
    eventCount += result.eventCount
  }
  expect(leaseCount).toBeGreaterThan(eventCount / 5)
})

test('followers answer reads under their leases', async () => {
  expect((await cleanResult(inPreset('holders'))).leasedReadCount).toBeGreaterThan(20)
})

// The procedures have their own seeds and checks, and no Raft checker: see procedures/sweep.test.ts.
test.each(PRESETS.map(({ name }) => name).filter((name) => name !== 'procedures'))(
  'the preset %s checks the Raft invariants',
  async (name) => {
    const { entryCount, voteCount } = await cleanResult(
      (plan) => plan.preset === name && (name === 'moving' || plan.topology.shards === 1),
    )
    expect(entryCount).toBeGreaterThan(10)
    // The votes of a token cluster are encrypted.
    if (name === 'token') expect(voteCount).toBeGreaterThan(0)
  },
)

test('a seed gives the same trace twice, byte for byte', async () => {
  const traces: string[] = []
  for (let run = 0; run < 2; run++) {
    let trace = ''
    await simulate(17, (line) => {
      trace += `${line}\n`
    })
    traces.push(trace)
  }
  expect(traces[0]?.length).toBeGreaterThan(10_000)
  expect(traces[1]).toBe(traces[0])
})
