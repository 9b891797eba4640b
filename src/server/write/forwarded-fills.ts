/**
 * The fills that this follower has acknowledged, and whose entries the leader may still hold back. A
 * read of such a key has to wait for that entry. The read index would say so, but a round trip later.
 * This is only a hint: read-policy.ts decides whether the read waits.
 */
import { hashOf } from '../../protocol/key-hash.ts'
import type { Raft } from '../raft/raft.ts'
import type { Entry } from '../raft/types.ts'
import { AWAITING_FILLS } from '../read/follower-reads.ts'
import { keysOfReader, type Reader } from '../read/reads.ts'
import type { Write } from '../requests/writes.ts'

export class ForwardedFills {
  readonly #hashes = new Set<Write['hash']>()

  acknowledged({ hash }: Write): void {
    this.#hashes.add(hash)
  }

  settled({ hash }: Write): void {
    this.#hashes.delete(hash)
  }

  /** Asks the leader to end its hold, if the reader needs any of these fills. */
  urgeLeaderFor(reader: Reader, raft: Pick<Raft<Entry>, 'readIndex'>): void {
    if (this.#hashes.size === 0) return
    if (!keysOfReader(reader)?.some((key) => this.#hashes.has(hashOf(key)))) return
    this.#hashes.clear()
    raft.readIndex(AWAITING_FILLS)
  }
}
