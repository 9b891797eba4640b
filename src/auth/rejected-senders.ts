/**
 * Finds senders whose datagrams keep being dropped because of the cluster key. Pure. A server with
 * the wrong key cannot register, so this is the only sign of it that a load balancer gets.
 */
import { DROP_REASONS, type DropReason } from '../protocol/cluster/status.ts'

/** A server registers every second, so a sender that pauses for longer has stopped. */
const PAUSE_MS = 3_000
/** A shorter series may be a stray datagram, or a key file that is being reloaded. */
const LASTING_MS = 5_000
const SENDERS_MAX = 16

interface Series {
  readonly reason: DropReason
  readonly firstMs: number
  readonly lastMs: number
}

export class RejectedSenders {
  readonly #series = new Map<string, Series>()

  add(sender: string, reason: DropReason, nowMs: number): void {
    if (reason !== 'plain' && reason !== 'unknownKey') return
    this.#expire(nowMs)
    const known = this.#series.get(sender)
    if (!known && this.#series.size >= SENDERS_MAX) return
    this.#series.set(sender, { reason, firstMs: known?.firstMs ?? nowMs, lastMs: nowMs })
  }

  /** One description per sender. */
  describe(nowMs: number): string[] {
    this.#expire(nowMs)
    return [...this.#series]
      .filter(([, { firstMs, lastMs }]) => lastMs - firstMs >= LASTING_MS)
      .map(([sender, { reason }]) => {
        return `a server at ${sender} cannot join: it sends traffic ${DROP_REASONS[reason]}; give all the same --cluster-key`
      })
  }

  #expire(nowMs: number): void {
    for (const [sender, { lastMs }] of this.#series) {
      if (nowMs - lastMs > PAUSE_MS) this.#series.delete(sender)
    }
  }
}
