import { expect, test } from 'vitest'
import { createPassingTime } from '../../../src/io/passing-time.ts'

/** A machine up for an hour, whose clocks a test moves. */
function machine() {
  const now = { monotonicMs: 100, wallMs: 1e12, uptimeMs: 3_600_000, askedCount: 0 }
  const passedMs = createPassingTime({
    monotonicMs: () => now.monotonicMs,
    wallMs: () => now.wallMs,
    uptimeMs: () => {
      now.askedCount++
      return Math.floor(now.uptimeMs / 1_000) * 1_000 // as some systems tell it
    },
  })
  const pass = (ms: number, isSuspended = false) => {
    if (!isSuspended) now.monotonicMs += ms
    now.wallMs += ms
    now.uptimeMs += ms
  }
  return { now, pass, passedMs }
}

test('time follows the monotonic clock, and the uptime is read once', () => {
  const { now, pass, passedMs } = machine()
  const startMs = passedMs()
  expect(startMs).toBe(3_600_000)
  for (let second = 0; second < 100; second++) {
    pass(1_000)
    now.wallMs += 1 // adjusted
    passedMs()
  }
  expect(passedMs() - startMs).toBe(100_000)
  expect(now.askedCount).toBe(1)
})

test('setting the wall clock forward or back has no effect', () => {
  const { now, pass, passedMs } = machine()
  const startMs = passedMs()
  for (const setMs of [8 * 3_600_000, -20 * 3_600_000, 300, -300]) {
    pass(1_700)
    now.wallMs += setMs
    passedMs()
  }
  expect(passedMs() - startMs).toBe(4 * 1_700)
})

test('time during a suspend counts as elapsed', () => {
  const { pass, passedMs } = machine()
  const startMs = passedMs()
  pass(8 * 3_600_000, true)
  const afterMs = passedMs() - startMs
  expect(Math.abs(afterMs - 8 * 3_600_000)).toBeLessThanOrEqual(1_000)
  pass(10_000)
  expect(passedMs() - startMs).toBe(afterMs + 10_000)
})

test('many short suspends add up', () => {
  const { pass, passedMs } = machine()
  const startMs = passedMs()
  let beforeMs = startMs
  for (let nap = 0; nap < 100; nap++) {
    pass(500, true)
    expect(passedMs()).toBeGreaterThanOrEqual(beforeMs)
    beforeMs = passedMs()
  }
  expect(Math.abs(passedMs() - startMs - 50_000)).toBeLessThanOrEqual(2_000)
})
