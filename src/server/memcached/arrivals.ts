/**
 * Estimates when a connection's input arrived. While a connection does not read, requests wait in
 * its socket, and that time counts toward their timeout if they waited behind a failed request.
 */
import type { Clock } from '../../io/io.ts'

/** Input that follows a failure this closely may have waited in the socket. */
const UNREAD_MS = 250

export class Arrivals {
  /** Since when the connection has stopped reading; null while it reads. */
  pausedMs: number | null = null
  /** `pausedMs` as of a failure, until the input that was left in the socket has been read. */
  unreadMs: number | null = null
  /** When a request last failed. */
  failedMs = 0
  protected readonly clock: Clock

  constructor(clock: Clock) {
    this.clock = clock
  }

  noteFailure(): void {
    const nowMs = this.clock.monotonicMs()
    if (nowMs >= this.failedMs + UNREAD_MS) this.unreadMs = null
    this.unreadMs ??= this.pausedMs
    this.failedMs = nowMs
  }

  /** When the input that is read now may have arrived. */
  arrivalOf(nowMs: number): number {
    return this.unreadMs !== null && nowMs < this.failedMs + UNREAD_MS ? this.unreadMs : nowMs
  }
}
