/**
 * Decides how long requests wait in an outage. Pure.
 *
 * A site may take any error for a missing session, so a short outage must be waited out. But a page
 * makes dozens of calls, so a long outage must fail each call at once. One rule gives both: the
 * request timeout counts from the beginning of the outage.
 */

/** When each kind of outage began; null while there is none. */
export interface Outage {
  leaderlessSinceMs: number | null
  /** A leader is known, but the pending entries are not being committed. */
  stalledSinceMs: number | null
}

/** `write` stands for the requests that need the log, and `read` for those that need only a leader. */
export type Need = 'read' | 'write'

/** How long a request may still wait. At 0, waiting requests fail, and new requests fail at once. */
export function waitLeftMs(need: Need, outage: Outage, nowMs: number, timeoutMs: number): number {
  const sinceMs = outage.leaderlessSinceMs ?? (need === 'write' ? outage.stalledSinceMs : null)
  return sinceMs === null ? timeoutMs : Math.max(0, timeoutMs - (nowMs - sinceMs))
}
