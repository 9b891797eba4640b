/**
 * ReadIndex: linearizable reads without a log entry (Ongaro's thesis, 6.4).
 *
 * A leader that has committed an entry in its term records its commit index and confirms its
 * leadership with a round of heartbeats. The reads may be served once that index is applied. One
 * round is in flight at a time, covering only the reads that arrived before it started. Reads under
 * a lease need no round.
 */
import type { PendingKeys, ServerId } from './types.ts'

export interface PendingRead {
  readonly from: ServerId
  readonly id: number
  readonly pending?: PendingKeys | undefined
}

export class ReadRounds {
  /** The number of the newest round that was started; heartbeats carry it. */
  round = 0
  #waiting: PendingRead[] = []
  #inFlight: {
    readonly round: number
    readonly index: number
    readonly reads: readonly PendingRead[]
  } | null = null

  /** Whether a round with waiting reads is in flight. */
  get isInFlight(): boolean {
    return this.#inFlight !== null
  }

  add(read: PendingRead): void {
    this.#waiting.push(read)
  }

  /** Starts a round without reads. @returns its number. */
  begin(): number {
    return ++this.round
  }

  /** Starts a round if reads are waiting and no round is in flight. @returns whether it did. */
  maybeStart(commitIndex: number): boolean {
    if (this.#inFlight || this.#waiting.length === 0) return false
    this.#inFlight = { round: this.begin(), index: commitIndex, reads: this.takeWaiting() }
    return true
  }

  /** Takes the reads for which no round was started yet. */
  takeWaiting(): readonly PendingRead[] {
    const reads = this.#waiting
    this.#waiting = []
    return reads
  }

  /**
   * Records that a quorum has acknowledged `round` or a later round.
   * @returns the reads that may now be served, and at which index; null if there are none.
   */
  confirm(
    round: number,
  ): { readonly index: number; readonly reads: readonly PendingRead[] } | null {
    if (!this.#inFlight || round < this.#inFlight.round) return null
    const done = this.#inFlight
    this.#inFlight = null
    return done
  }

  /** Discards all reads; the requesters retry with the next leader. */
  clear(): void {
    this.#waiting = []
    this.#inFlight = null
  }
}
