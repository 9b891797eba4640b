/**
 * A monotonic clock that includes time spent suspended, and ignores changes to the wall clock.
 *
 * On Linux, Node's monotonic clock stops during suspend. The system uptime does not, but reading it
 * costs a system call and its resolution is 10 ms, or 1 s on some systems. So it is read only when
 * the wall clock jumps relative to the monotonic clock: after a suspend or a clock change.
 */

import type { Clock } from './io.ts'

/** A smaller difference between the clocks is gradual adjustment, not a jump. */
const JUMP_MS = 200
/** The maximum error of the uptime. */
const UPTIME_STEP_MS = 1_100

export interface Clocks {
  monotonicMs(): number
  wallMs(): number
  /** Milliseconds since the machine started. */
  uptimeMs(): number
}

export function createPassingTime(clocks: Clocks): Clock['passedMs'] {
  /** How far the wall clock and the uptime are ahead of the monotonic clock. */
  let wallAheadMs = clocks.wallMs() - clocks.monotonicMs()
  let aheadMs = clocks.uptimeMs() - clocks.monotonicMs()
  return (monotonicMs = clocks.monotonicMs(), wallMs = clocks.wallMs()) => {
    const nowAheadMs = wallMs - monotonicMs
    if (Math.abs(nowAheadMs - wallAheadMs) > JUMP_MS) {
      wallAheadMs = nowAheadMs
      const suspendedMs = clocks.uptimeMs() - monotonicMs - aheadMs
      if (suspendedMs > UPTIME_STEP_MS) aheadMs += suspendedMs
    }
    return monotonicMs + aheadMs
  }
}
