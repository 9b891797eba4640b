/**
 * Tells the other members which items were read here. Clients spread their keys over the
 * servers, so the leader sees few of the reads, and any member may be the next leader.
 */
import type { Parts } from '../../replica/parts.ts'

type UsedParts = Pick<Parts, 'clocks' | 'machine' | 'options' | 'raft'>

/** With the longest group ID and with encryption, this many fit in a datagram. */
const MESSAGE_HASHES = 80
/** Hints that do not fill a message are sent at most this often. */
const INTERVAL_MS = 5

export class AccessHints {
  readonly #parts: UsedParts
  #dueMs = 0

  constructor(parts: UsedParts) {
    this.#parts = parts
  }

  /** @param ranksKept Whether the reads of kept items matter too. */
  sendDue(nowMs: number, ranksKept: boolean): void {
    const { raft, machine, options } = this.#parts
    const { uses, evictable } = machine.items
    if (ranksKept && raft.config.members.length > 1) uses.hints ??= []
    else uses.hints = null
    const count = (evictable?.policy.hintCount ?? 0) + (uses.hints?.length ?? 0)
    if (count < (nowMs < this.#dueMs ? MESSAGE_HASHES : 1)) return
    this.#dueMs = nowMs + INTERVAL_MS
    const all = (evictable?.policy.takeHints() ?? []).concat(uses.hints?.splice(0) ?? [])
    for (let at = 0; at < all.length; at += MESSAGE_HASHES) {
      const hashes = all.slice(at, at + MESSAGE_HASHES)
      for (const { id: to } of raft.config.members) {
        if (to !== raft.id) options.send({ type: 'accessed', from: raft.id, to, hashes })
      }
    }
  }

  receive(hashes: readonly number[]): void {
    const { uses, evictable } = this.#parts.machine.items
    const { wallS } = this.#parts.clocks
    for (const hash of hashes) {
      evictable?.policy.readElsewhere(hash)
      if (uses.hints) uses.readElsewhere(hash, wallS)
    }
  }
}
