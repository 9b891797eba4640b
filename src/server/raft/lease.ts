/**
 * The leader lease: how long a leader may serve reads without confirming its leadership.
 *
 * A voter that acknowledges a heartbeat round promises to withhold its vote for one election
 * timeout on its own clock. The promise starts after the round was sent, so no other leader can be
 * elected, or commit anything, within one election timeout of the *send* time. The lease is shorter
 * than that by a margin, because the voter's clock may run faster.
 *
 * The monotonic clock may stop while a machine is suspended, and the wall clock can be set, so the
 * lease must be valid on both clocks.
 *
 * The Raft core decides which rounds and acknowledgements count. Source: Ongaro's thesis, 6.4.1.
 * The safety argument and its assumptions are in docs/internals/design/reads.md.
 */

/** Tolerated clock drift between voter and leader, as a fraction of the election timeout. */
export const CLOCK_RATE_MARGIN = 0.1

export interface Moment {
  readonly monotonicMs: number
  readonly wallMs: number
}

export class Lease {
  readonly #durationMs: number
  /** Rounds not yet acknowledged by a quorum, oldest first. */
  #sent: { readonly round: number; readonly at: Moment }[] = []
  /** The send time of the newest round acknowledged by a quorum. */
  #since: Moment | null = null

  /** @param electionTimeoutMs How long voters withhold their votes after an acknowledgement. */
  constructor(electionTimeoutMs: number) {
    this.#durationMs = electionTimeoutMs * (1 - CLOCK_RATE_MARGIN)
  }

  /** Records a round that is about to be sent. The clocks must be read before sending. */
  sent(round: number, monotonicMs: number, wallMs: number): void {
    // Discard rounds older than the lease duration: their acknowledgements are useless.
    const isOver = ({ at }: { at: Moment }) => monotonicMs - at.monotonicMs >= this.#durationMs
    while (this.#sent[0] && isOver(this.#sent[0])) this.#sent.shift()
    this.#sent.push({ round, at: { monotonicMs, wallMs } })
  }

  /** Records that a quorum has acknowledged `round` or a later round. */
  confirmed(round: number): void {
    while (this.#sent[0] && this.#sent[0].round <= round) {
      this.#since = this.#sent.shift()?.at ?? null
    }
  }

  /** Ends the lease and invalidates all rounds sent so far. */
  end(): void {
    this.#sent = []
    this.#since = null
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
