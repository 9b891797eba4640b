/** A follower's side of its read lease; grants.ts is the leader's side. Pure. */
import { CLOCK_RATE_MARGIN, elapsedMs, type Moment } from './lease.ts'
import type { LeaseResp } from './messages.ts'

const ASK_AGAIN_MS = 50

/** Whether a grant lasts until its earliest renewal can arrive. A shorter grant would mostly delay writes. */
export function outlastsRenewal(grantMs: number, roundTripMs: number): boolean {
  return grantMs * (1 - CLOCK_RATE_MARGIN) > ASK_AGAIN_MS + roundTripMs
}

interface Request extends Moment {
  readonly id: number
}

export class HeldLease {
  /**
   * Names this process to the leader. The number changes when the lease is dropped, so that earlier
   * grants and receipts mean nothing for the next lease.
   */
  holder: number
  /** The leader's commit index at the grant. */
  floorIndex = 0
  #lastId = 0
  #askAtMs = Number.NEGATIVE_INFINITY
  /** The two newest requests. A response can take longer than `ASK_AGAIN_MS`. */
  #requests: Request[] = []
  /** The newest request that was granted. */
  #since: Request | null = null
  #durationMs = 0
  /** The leader may wait for receipts until about this time. */
  #owedUntilMs = Number.NEGATIVE_INFINITY
  #reportedIndex = 0

  /** @param holder A random number. */
  constructor(holder: number) {
    this.holder = holder
  }

  /** Whether the leader may have a grant for `holder`. */
  get isRequested(): boolean {
    return this.#requests.length > 0
  }

  /** @returns the ID of a request that reports `index`; null if no request is due. */
  ask(index: number, monotonicMs: number, wallMs: number): number | null {
    if (monotonicMs < this.#askAtMs) return null
    this.#askAtMs = monotonicMs + ASK_AGAIN_MS
    this.#reportedIndex = index
    this.#requests = [...this.#requests.slice(-1), { id: ++this.#lastId, monotonicMs, wallMs }]
    return this.#lastId
  }

  /** The time counts from the request, which was sent before the leader began to count. */
  granted({ holder, id, floorIndex, ms }: LeaseResp, nowMs: number): void {
    if (holder !== this.holder) return
    this.#owedUntilMs = Math.max(this.#owedUntilMs, nowMs + ms * (1 + CLOCK_RATE_MARGIN))
    const request = this.#requests.find((each) => each.id === id)
    if (!request) return
    this.#since = request
    this.#durationMs = ms * (1 - CLOCK_RATE_MARGIN)
    this.floorIndex = floorIndex
    this.#askAtMs = Math.max(this.#askAtMs, request.monotonicMs + this.#durationMs / 2)
  }

  holds(monotonicMs: number, wallMs: number): boolean {
    return elapsedMs(this.#since, monotonicMs, wallMs) < this.#durationMs
  }

  /** @returns whether a receipt for `index` must be sent now. */
  takeReceipt(index: number, nowMs: number): boolean {
    if (nowMs >= this.#owedUntilMs || index <= this.#reportedIndex) return false
    this.#reportedIndex = index
    return true
  }

  drop(): void {
    this.holder++
    this.#requests = []
    this.#since = null
    this.#owedUntilMs = Number.NEGATIVE_INFINITY
  }
}
