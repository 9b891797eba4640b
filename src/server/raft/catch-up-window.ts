/**
 * Limits the bytes in flight to a follower that catches up. Pure.
 *
 * The replies for that follower's clients queue behind the appends, in the network and in its event loop.
 * A fixed limit would either delay those replies or waste a long link. So the window holds what the
 * follower acknowledges within a few of its shortest round trips and `QUEUE_MS`.
 *
 * Source: the congestion window of BBR (Cardwell et al., 2016).
 */
import { MIB } from '../../protocol/bytes.ts'

export const INFLIGHT_BYTES_MAX = 16 * MIB
export const APPEND_BYTES_MAX = MIB
const WINDOW_BYTES_MIN = 64 * 1024
const QUEUE_MS = 60
/**
 * An append may wait for the previous sync before its own sync begins, so the window grows briskly only
 * with more than two round trips. That of a large append mostly measures the link, which two keep busy.
 */
const ROUND_TRIPS = { small: 3, large: 2 } as const
/** Per round trip. */
const GROWTH_MAX = 4
/** Several appends share the window, so that the link, the disk and the CPU work at the same time. */
const APPEND_COUNT = 4

export interface InflightAppend {
  readonly lastIndex: number
  readonly bytes: number
  /** The bytes that were in flight before it. */
  readonly aheadBytes: number
  readonly sentMs: number
}

export class CatchUpWindow {
  bytes = APPEND_COUNT * WINDOW_BYTES_MIN
  /** How long an acknowledgement should take. */
  #targetMs = Number.POSITIVE_INFINITY

  get appendBytes(): number {
    const share = Math.floor(this.bytes / APPEND_COUNT)
    return Math.min(APPEND_BYTES_MAX, Math.max(WINDOW_BYTES_MIN, share))
  }

  /** @param inflightCount Includes this append. */
  acknowledged(
    { bytes, aheadBytes, sentMs }: InflightAppend,
    inflightCount: number,
    nowMs: number,
  ): void {
    const roundTripMs = nowMs - sentMs
    const targetMs =
      ROUND_TRIPS[bytes > APPEND_BYTES_MAX / 2 ? 'large' : 'small'] * roundTripMs + QUEUE_MS
    // Without a queue, the target starts over. A disk that has become slower would keep the window small.
    const hadNoQueue = this.bytes === WINDOW_BYTES_MIN || (aheadBytes === 0 && inflightCount === 1)
    this.#targetMs = hadNoQueue ? targetMs : Math.min(this.#targetMs, targetMs)
    const ratio = Math.min(GROWTH_MAX, this.#targetMs / roundTripMs)
    // A prompt acknowledgement of few bytes shows only that the leader had no more to send.
    const leastBytes = ratio >= 1 ? this.bytes : WINDOW_BYTES_MIN
    this.bytes = Math.min(
      INFLIGHT_BYTES_MAX,
      Math.max(leastBytes, Math.floor(ratio * (aheadBytes + bytes))),
    )
  }
}
