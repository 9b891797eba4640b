/**
 * Limits the bytes that a follower which catches up has been sent, but has not processed yet. Pure.
 *
 * The replies for that follower's clients queue behind those bytes, in the network and in its event loop.
 * A fixed limit would either delay the replies or waste a long link. So the window holds what the follower
 * processes within two of its shortest round trips and `QUEUE_MS`.
 *
 * The follower's syncs delay no reply, and vary too much to be told from a queue. It therefore reports
 * with `processed`, without waiting for its disk.
 *
 * Source: the congestion window of BBR (Cardwell et al., 2016).
 */
import { MIB } from '../../protocol/bytes.ts'

const WINDOW_BYTES = { min: 64 * 1024, first: 256 * 1024, max: 16 * MIB } as const
/** A write at the follower waits behind the queue twice. At 60 ms, scheduling delays shrink the window. */
const QUEUE_MS = 100
/** Per round trip. */
const GROWTH_MAX = 4
/** Several appends share the window, so that the link and the follower work at the same time. */
const APPEND_COUNT = 4

interface SentAppend {
  readonly lastIndex: number
  readonly bytes: number
  /** The bytes that were unprocessed before it. */
  readonly aheadBytes: number
  readonly sentMs: number
}

export class CatchUpWindow {
  #bytes: number = WINDOW_BYTES.first
  #shortestMs = Number.POSITIVE_INFINITY
  readonly #unprocessed: SentAppend[] = []
  #unprocessedBytes = 0

  /** One entry can take most of the window, so the number of appends is rounded to the nearest. */
  get isFull(): boolean {
    return this.roomBytes < (this.#unprocessed.at(-1)?.bytes ?? 0) / 2
  }

  get roomBytes(): number {
    return this.#bytes - this.#unprocessedBytes
  }

  get appendBytes(): number {
    return Math.max(WINDOW_BYTES.min, Math.floor(this.#bytes / APPEND_COUNT))
  }

  sent(lastIndex: number, bytes: number, nowMs: number): void {
    this.#unprocessed.push({ lastIndex, bytes, aheadBytes: this.#unprocessedBytes, sentMs: nowMs })
    this.#unprocessedBytes += bytes
  }

  processed(index: number, nowMs: number): void {
    const count = this.#unprocessed.findLastIndex(({ lastIndex }) => lastIndex <= index) + 1
    const ended = this.#unprocessed.splice(0, count)
    for (const { bytes } of ended) this.#unprocessedBytes -= bytes
    const newest = ended.at(-1)
    if (newest) this.#resize(newest, nowMs - newest.sentMs)
  }

  #resize({ bytes, aheadBytes }: SentAppend, roundTripMs: number): void {
    // A lone append has met no queue. Otherwise a link that has become slower would keep the window small.
    const wasAlone = aheadBytes === 0 && this.#unprocessedBytes === 0
    const startsOver = wasAlone || this.#bytes === WINDOW_BYTES.min
    this.#shortestMs = startsOver ? roundTripMs : Math.min(this.#shortestMs, roundTripMs)
    const ratio = Math.min(GROWTH_MAX, (2 * this.#shortestMs + QUEUE_MS) / roundTripMs)
    // A prompt report of few bytes shows only that the leader had no more to send.
    const leastBytes = ratio >= 1 ? this.#bytes : WINDOW_BYTES.min
    const wantedBytes = Math.floor(ratio * (aheadBytes + bytes))
    this.#bytes = Math.min(WINDOW_BYTES.max, Math.max(leastBytes, wantedBytes))
  }
}
