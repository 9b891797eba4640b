/**
 * The health of the link to one peer, judged by the progress of the stream to that peer. Pure.
 *
 * A check asks the peer, in a datagram, how many bytes of the stream have arrived. A stream is
 * therefore stalled only on the evidence of a running peer: a slow link makes progress, and a paused
 * peer does not answer. Time is counted in checks, so a pause of this process counts as one.
 *
 * This relies on receivers that never stop reading: backpressure would look like a stalled stream.
 */

/**
 * A stream shows that the link works only after carrying this much, which is more than the largest
 * packet. A path that drops large packets would pass a hello.
 */
export const PROOF_BYTES = 10 * 1024

/** After this many answers without progress, a stream is replaced. Doubles with each replacement. */
const STALLED_ANSWERS = { first: 3, most: 12 } as const
/** After this many checks without progress, the link has failed. */
const FAILED_CHECKS = 5
/**
 * After this many consecutive checks with progress, the link is reliable. Servers notice a change at
 * different times, so between failed and reliable, a link is neither.
 */
const RELIABLE_CHECKS = 6

export type Transport = 'TCP' | 'UDP'

export interface CheckedStream {
  readonly number: number
  readonly writtenBytes: number
}

export class PeerLink {
  /** The number of the stream that the byte counts refer to. */
  #stream = 0
  #confirmedBytes = 0
  /** The bytes written before the latest check, and before the check that preceded it. */
  #checkedBytes = 0
  #dueBytes = 0
  #stalledCount = 0
  #stalledCountMax: number = STALLED_ANSWERS.first
  /** Checks since the last progress, and how many of them were answered. */
  #quietCount = 0
  #quietAnswerCount = 0
  #progressCount = 0
  /** Checks since the last answer, and since the last bytes on the peer's own stream. */
  #unansweredCount = 0
  #idleCount = 0
  /** Consecutive checks that were not answered, although the peer's own stream was active. */
  #streamOnlyCount = 0

  get hasFailed(): boolean {
    return this.#quietCount >= FAILED_CHECKS
  }

  get isReliable(): boolean {
    return this.#progressCount >= RELIABLE_CHECKS
  }

  /** Whether the last answer was the first without progress on a link that worked. */
  get isBeginningToStall(): boolean {
    return this.#stalledCount === 1 && this.#quietCount === 1
  }

  /** The transport that fails while the other works; null if the peer may simply be down. */
  get failedTransport(): Transport | null {
    if (this.#streamOnlyCount >= FAILED_CHECKS) return 'UDP'
    return this.#quietAnswerCount >= FAILED_CHECKS ? 'TCP' : null
  }

  /** Whether the last check is still open, or the stream has bytes that are not confirmed. */
  isUnconfirmed(stream: CheckedStream | undefined): boolean {
    if (this.#quietCount > 0) return true
    if (!stream) return false
    return stream.number !== this.#stream || stream.writtenBytes > this.#confirmedBytes
  }

  /** Whether anything was written to the stream since the last check. */
  hasCarried(stream: CheckedStream): boolean {
    return stream.number !== this.#stream || stream.writtenBytes > this.#checkedBytes
  }

  /** A check is being sent. @param stream Undefined if no stream could be started. */
  check(stream: CheckedStream | undefined): void {
    if (this.#quietCount > 0) this.#progressCount = 0
    // One lost datagram or one late probe means nothing.
    if (this.#unansweredCount > 2) this.#quietAnswerCount = 0
    if (this.#idleCount > 2) this.#streamOnlyCount = 0
    else if (this.#unansweredCount > 0) this.#streamOnlyCount++
    this.#quietCount++
    this.#unansweredCount++
    this.#idleCount++
    const { number = 0, writtenBytes = 0 } = stream ?? {}
    if (number !== this.#stream) {
      this.#stream = number
      this.#confirmedBytes = 0
      this.#checkedBytes = 0
      this.#stalledCount = 0
    }
    this.#dueBytes = this.#checkedBytes
    this.#checkedBytes = writtenBytes
  }

  /** Bytes have arrived on the peer's own stream. */
  received(): void {
    this.#idleCount = 0
  }

  /**
   * The peer has received `bytes` of a stream.
   * @returns whether that stream has stalled, and must be replaced.
   */
  answered(stream: number, bytes: number): boolean {
    const isFirstAnswer = this.#unansweredCount > 0
    this.#unansweredCount = 0
    this.#streamOnlyCount = 0
    if (isFirstAnswer) this.#quietAnswerCount++
    if (stream !== this.#stream) return false
    // A check can overtake the bytes that were written just before it.
    if (bytes > this.#confirmedBytes || bytes >= this.#dueBytes) {
      this.#confirm(bytes)
      return false
    }
    if (!isFirstAnswer || ++this.#stalledCount < this.#stalledCountMax) return false
    this.#stalledCountMax = Math.min(2 * this.#stalledCountMax, STALLED_ANSWERS.most)
    return true
  }

  #confirm(bytes: number): void {
    this.#confirmedBytes = Math.max(this.#confirmedBytes, bytes)
    this.#stalledCount = 0
    if (bytes < PROOF_BYTES) return
    if (this.#quietCount > 0) this.#progressCount++
    if (this.isReliable) this.#stalledCountMax = STALLED_ANSWERS.first
    this.#quietCount = 0
    this.#quietAnswerCount = 0
  }
}
