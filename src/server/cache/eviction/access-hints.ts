/**
 * Tells the other members which items were read here. Clients spread their keys over the
 * servers, so the leader sees few of the reads, and any member may be the next leader.
 */
import type { AppliedState } from '../../keystore/applied-state.ts'
import type { LogEntry } from '../../log/record.ts'
import type { GroupClocks } from '../../members/group-clocks.ts'
import type { PeerMessage } from '../../peers/peer-messages.ts'
import type { Raft } from '../../raft/raft.ts'

/** With the longest group ID and with encryption, this many fit in a datagram. */
const MESSAGE_HASHES = 80
/** Hints that do not fill a message are sent at most this often. */
const INTERVAL_MS = 5

export interface AccessHintsOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly clocks: GroupClocks
  readonly send: (message: PeerMessage) => boolean
}

export class AccessHints {
  readonly #options: AccessHintsOptions
  #dueMs = 0

  constructor(options: AccessHintsOptions) {
    this.#options = options
  }

  /** @param ranksKept Whether the reads of kept items matter too. */
  sendDue(nowMs: number, ranksKept: boolean): void {
    const { raft, send, state } = this.#options
    const { uses, evictable } = state.machine.items
    if (ranksKept && raft.config.members.length > 1) uses.hints ??= []
    else uses.hints = null
    const count = (evictable?.policy.hintCount ?? 0) + (uses.hints?.length ?? 0)
    if (count < (nowMs < this.#dueMs ? MESSAGE_HASHES : 1)) return
    this.#dueMs = nowMs + INTERVAL_MS
    const all = (evictable?.policy.takeHints() ?? []).concat(uses.hints?.splice(0) ?? [])
    for (let at = 0; at < all.length; at += MESSAGE_HASHES) {
      const hashes = all.slice(at, at + MESSAGE_HASHES)
      for (const { id: to } of raft.config.members) {
        if (to !== raft.id) send({ type: 'accessed', from: raft.id, to, hashes })
      }
    }
  }

  receive(hashes: readonly number[]): void {
    const { uses, evictable } = this.#options.state.machine.items
    const { wallS } = this.#options.clocks
    for (const hash of hashes) {
      evictable?.policy.readElsewhere(hash)
      if (uses.hints) uses.readElsewhere(hash, wallS)
    }
  }
}
