/**
 * Asks the leader for its commit index, at a follower that cannot save the new term. Such a follower
 * acknowledges nothing, so the leader tells it of no commit. But the writes that it has accepted as
 * the previous leader wait for that commit.
 */
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import { AWAITING_FILLS } from './follower-reads.ts'

const INTERVAL_MS = 100

export class CommitQueries {
  #dueMs = 0

  askIfDue(raft: Raft<LogEntry>, nowMs: number): void {
    if (nowMs < this.#dueMs || raft.settledIndex <= raft.log.commitIndex) return
    this.#dueMs = nowMs + INTERVAL_MS
    raft.readIndex(AWAITING_FILLS) // no read has this ID
  }
}
