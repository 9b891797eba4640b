/**
 * The leader lease: how long a leader may serve reads without confirming its leadership.
 *
 * A voter that acknowledges a heartbeat round promises to withhold its vote for a fixed time on its
 * own clock. The promise starts after the round was sent, so no other leader can be elected, or commit
 * anything, within that time of the *send* time. The lease is shorter than the promise by a margin,
 * because the voter's clock may run faster.
 *
 * The monotonic clock may stop while a machine is suspended, and the wall clock can be set, so the
 * lease must be valid on both clocks.
 *
 * The Raft core decides which rounds and acknowledgements count. Source: Ongaro's thesis, 6.4.1.
 * The safety argument and its assumptions are in docs/internals/design/reads.md.
 */

/** Tolerated clock drift between voter and leader, as a fraction of the promise. */
export const CLOCK_RATE_MARGIN = 0.1

export interface Moment {
  readonly monotonicMs: number
  readonly wallMs: number
}

interface Round extends Moment {
  readonly round: number
}

export class Lease {
  #durationMs = 0
  /** The rounds whose acknowledgements can still give a lease, oldest first. */
  #sent: Round[] = []
  /** The newest round acknowledged by a quorum. */
  #since: Round | null = null

  /**
   * Records a round that is about to be sent. The clocks must be read before sending.
   * @param promisedMs How long voters withhold their votes after an acknowledgement. It may change only after `end`.
   */
  sent(round: number, monotonicMs: number, wallMs: number, promisedMs: number): void {
    this.#durationMs = promisedMs * (1 - CLOCK_RATE_MARGIN)
    const isOver = (each: Round): boolean => monotonicMs - each.monotonicMs >= this.#durationMs
    while (this.#sent[0] && isOver(this.#sent[0])) this.#sent.shift()
    this.#sent.push({ round, monotonicMs, wallMs })
  }

  /** Records that a quorum has acknowledged `round` or a later round. */
  confirmed(round: number): void {
    const newest = this.#sent.findLast((each) => each.round <= round)
    if (newest && newest.round > (this.#since?.round ?? 0)) this.#since = newest
  }

  /** When a round was sent, or the oldest recorded time for an older round; null without any rounds. */
  sentMsOf(round: number): number | null {
    return (
      (this.#sent.findLast((each) => each.round <= round) ?? this.#sent[0])?.monotonicMs ?? null
    )
  }

  /** Ends the lease and invalidates all rounds sent so far. */
  end(): void {
    this.#sent = []
    this.#since = null
  }

  hasLapsed(monotonicMs: number, wallMs: number): boolean {
    return this.#since !== null && this.leftMs(monotonicMs, wallMs) <= 0
  }

  /** How long the lease still holds; not positive if it is over. */
  leftMs(monotonicMs: number, wallMs: number): number {
    return this.#durationMs - elapsedMs(this.#since, monotonicMs, wallMs)
  }
}

/** The time since a moment by the faster clock; Infinity without a moment, or if a clock went back. */
export function elapsedMs(since: Moment | null, monotonicMs: number, wallMs: number): number {
  if (!since || monotonicMs < since.monotonicMs || wallMs < since.wallMs) {
    return Number.POSITIVE_INFINITY
  }
  return Math.max(monotonicMs - since.monotonicMs, wallMs - since.wallMs)
}
