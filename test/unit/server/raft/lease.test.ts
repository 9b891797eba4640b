import { expect, test } from 'vitest'
import { Lease } from '../../../../src/server/raft/lease.ts'

const WALL_MS = 1_000_000

/** One of 900 ms, whose wall clock goes with the other one. */
function createLease() {
  const lease = new Lease()
  return {
    lease,
    sent: (round: number, ms: number) => lease.sent(round, ms, WALL_MS + ms, 1_000),
    holds: (ms: number) => lease.leftMs(ms, WALL_MS + ms) > 0,
  }
}

test('there is no lease before a round is answered', () => {
  const { sent, holds } = createLease()
  expect(holds(0)).toBe(false)
  sent(1, 0)
  expect(holds(0)).toBe(false)
})

test('the lease lasts for the promise minus the margin, from when the newest answered round was sent', () => {
  const { lease, sent, holds } = createLease()
  sent(1, 100)
  sent(2, 200)
  sent(3, 300)
  lease.confirmed(2)
  expect(holds(1_099)).toBe(true)
  expect(holds(1_100)).toBe(false)
  lease.confirmed(1)
  expect(holds(1_099)).toBe(true)
  lease.confirmed(3)
  expect(holds(1_199)).toBe(true)
})

test('both clocks must agree that the lease holds', () => {
  const { lease, sent } = createLease()
  sent(1, 100)
  lease.confirmed(1)
  for (const [monotonicMs, wallMs, holds] of [
    [100, 100, true],
    [999, 999, true],
    [1_000, 999, false],
    [999, 1_000, false],
    [999, 100, true],
    [999, 99, false],
    [99, 999, false],
  ] as const) {
    expect(lease.leftMs(monotonicMs, WALL_MS + wallMs) > 0).toBe(holds)
  }
})

test('replies to rounds sent before the lease was ended are ignored', () => {
  const { lease, sent, holds } = createLease()
  sent(1, 100)
  lease.confirmed(1)
  sent(2, 150)
  lease.end()
  expect(holds(160)).toBe(false)
  lease.confirmed(2)
  expect(holds(160)).toBe(false)
  sent(3, 170)
  lease.confirmed(2)
  expect(holds(180)).toBe(false)
  lease.confirmed(3)
  expect(holds(180)).toBe(true)
})

test('a round that is answered too late is of no use', () => {
  const { lease, sent, holds } = createLease()
  sent(1, 0)
  sent(2, 900)
  lease.confirmed(1)
  expect(holds(900)).toBe(false)
})
