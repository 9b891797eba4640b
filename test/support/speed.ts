import { expect } from 'vitest'

/**
 * A limit on real time. Only `npm run bench:pauses` (SPEED=1) enforces it: on a busy machine it
 * would measure the machine.
 */
export function expectWithin(tookMs: number, limitMs: number): void {
  if (!process.env.SPEED) return
  console.log(`${expect.getState().currentTestName}: ${Math.round(tookMs)} ms, limit ${limitMs} ms`)
  expect(tookMs).toBeLessThan(limitMs)
}
