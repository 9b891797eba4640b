/**
 * The committed entries that Raft has handed out, and that wait for a count of the items. Pure.
 *
 * A flush needs the totals of the evictable items, which each member counts in steps after a change of
 * the lists. A follower that has not finished waits before the flush, and is merely behind meanwhile.
 * A leader never waits, because it looks for unapplied entries in Raft's log, which may have dropped
 * these. Instead, it admits no flush while it counts (write/proposer.ts).
 */
import type { StateMachine } from '../keystore/state-machine.ts'
import { entryBytes, type LogEntry } from '../log/record.ts'

/** A backlog shrinks by this much in each call, so that clients are served in between. */
const STEP_BYTES = 64 * 1024

export class ApplyQueue {
  #entries: readonly LogEntry[] = []

  get first(): LogEntry | undefined {
    return this.#entries[0]
  }

  /** Yields the entries to apply now. Each must be applied before the next is requested. */
  *take(added: readonly LogEntry[], machine: StateMachine, mayWait: boolean): Generator<LogEntry> {
    const entries = this.first ? this.#entries.concat(added) : added
    let leftBytes = entryBytes(added) + STEP_BYTES
    let count = 0
    for (const entry of entries) {
      if (mayWait && (leftBytes <= 0 || machine.mustCountBefore(entry))) break
      leftBytes -= entry.bytes
      count++
      yield entry
    }
    this.#entries = entries.slice(count)
  }

  clear(): void {
    this.#entries = []
  }
}
