/**
 * Throttles outgoing migrations. Pure. Batches are sized to block clients little longer than the
 * disks require, with pauses while clients are active. Both are bounded, so a migration completes.
 */
import { MIB } from '../../../protocol/bytes.ts'

/** The intended size of a batch. A batch is at most twice as large, unless it is a single hash. */
export interface BatchSize {
  readonly count: number
  readonly bytes: number
}

const FULL: BatchSize = { count: 1_000, bytes: MIB }
/** The initial and minimum batch size, as a fraction of `FULL.bytes`. */
const SHARE_MIN = 1 / 16
/** Target duration, or twice the fastest batch: on slow disks, a smaller batch would not help. */
const BATCH_MS = 250
const PAUSE_MS_MAX = 1_000

export class Throttle {
  #share = SHARE_MIN
  #quickestMs = Number.POSITIVE_INFINITY
  /** When the in-flight batch started. */
  #startedMs: number | null = null
  #nextMs = 0
  #hasClients = false

  get size(): BatchSize {
    return { count: FULL.count, bytes: FULL.bytes * this.#share }
  }

  /** The earliest start of the next batch. */
  get nextMs(): number {
    return this.#nextMs
  }

  requestArrived(): void {
    this.#hasClients = true
  }

  batchStarted(nowMs: number): void {
    this.#startedMs = nowMs
    this.#hasClients = false
  }

  /** The busier the servers, the longer a batch takes, and the longer the pause after it. */
  batchFinished(nowMs: number): void {
    if (this.#startedMs === null) return
    const tookMs = nowMs - this.#startedMs
    this.#startedMs = null
    this.#quickestMs = Math.min(this.#quickestMs, tookMs)
    const factor = Math.max(BATCH_MS, 2 * this.#quickestMs) / tookMs
    const share = this.#share * Math.min(2, Math.max(0.5, factor))
    this.#share = Math.min(1, Math.max(SHARE_MIN, share))
    this.#nextMs = this.#hasClients ? nowMs + Math.min(tookMs, PAUSE_MS_MAX) : 0
  }
}
