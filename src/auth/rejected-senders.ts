/**
 * Finds senders whose datagrams keep being dropped because of their cluster key or their version.
 * Pure. Such a server cannot register, so this is the only sign of it that a load balancer gets.
 */
import type { HealthCondition } from '../protocol/cluster/conditions.ts'
import { DROP_REASONS, type DropReason } from '../protocol/cluster/status.ts'
import { OLDEST_PEER_RELEASE, UPGRADE_ADVICE } from '../protocol/cluster/versions.ts'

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
    if (reason !== 'plain' && reason !== 'unknownKey' && reason !== 'tooOld') return
    this.#expire(nowMs)
    const known = this.#series.get(sender)
    if (!known && this.#series.size >= SENDERS_MAX) return
    this.#series.set(sender, { reason, firstMs: known?.firstMs ?? nowMs, lastMs: nowMs })
  }

  /** One condition per sender. */
  conditions(nowMs: number): HealthCondition[] {
    this.#expire(nowMs)
    return [...this.#series].flatMap(([sender, { reason, firstMs, lastMs }]): HealthCondition[] => {
      if (reason === 'tooOld') {
        const text = `the process at ${sender} is refused, because its version is older than ${OLDEST_PEER_RELEASE}: ${UPGRADE_ADVICE}`
        return [{ code: 'versionTooOld', text }]
      }
      const text = `a server at ${sender} cannot join: it sends traffic ${DROP_REASONS[reason]}; give all the same --cluster-key`
      return lastMs - firstMs >= LASTING_MS ? [{ code: 'serverNotJoined', text }] : []
    })
  }

  #expire(nowMs: number): void {
    for (const [sender, { lastMs }] of this.#series) {
      if (nowMs - lastMs > PAUSE_MS) this.#series.delete(sender)
    }
  }
}
