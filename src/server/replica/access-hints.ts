/**
 * Tells the other members which evictable items were read here. Clients spread their keys over the
 * servers, so the leader sees few of the reads, and any member may be the next leader.
 */
import { ACCESSED_MAX } from '../peers/peer-messages.ts'
import type { Parts } from './parts.ts'

/** Hints that do not fill a message are sent at most this often. */
const INTERVAL_MS = 5

export class AccessHints {
  readonly #parts: Parts
  #dueMs = 0

  constructor(parts: Parts) {
    this.#parts = parts
  }

  sendDue(nowMs: number): void {
    const { raft, machine, options } = this.#parts
    const policy = machine.items.evictable?.policy
    if (!policy || policy.hintCount < (nowMs < this.#dueMs ? ACCESSED_MAX : 1)) return
    this.#dueMs = nowMs + INTERVAL_MS
    const all = policy.takeHints()
    for (let at = 0; at < all.length; at += ACCESSED_MAX) {
      const hashes = all.slice(at, at + ACCESSED_MAX)
      for (const { id: to } of raft.config.members) {
        if (to !== raft.id) options.send({ type: 'accessed', from: raft.id, to, hashes })
      }
    }
  }

  receive(hashes: readonly number[]): void {
    const policy = this.#parts.machine.items.evictable?.policy
    for (const hash of hashes) policy?.readElsewhere(hash)
  }
}
