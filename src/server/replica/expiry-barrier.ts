/**
 * Delays reads on the leader while its applied log time is old, as it is after a pause.
 *
 * Items expire only when an entry with a later time is applied. Hiding them by an estimate of the
 * time would let them reappear after a failover, so the reads wait for such an entry instead.
 * Followers need no check of their own: their read index then includes that entry.
 */
import { DelayedRequests } from './delayed-requests.ts'
import type { Parts } from './parts.ts'

/** Reads are delayed if the applied log time is older than this. */
const AGE_MAX_MS = 2_000
/** An entry that is not applied yet serves as the awaited entry if it is at most this old. */
const RECENT_MS = 1_000
const NO_BUCKETS: ReadonlySet<number> = new Set()

export class ExpiryBarrier {
  readonly #parts: Parts
  readonly #waiting = new DelayedRequests()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Whether this server leads, and a read could now return an item that expired seconds ago. */
  get isClosed(): boolean {
    const { raft, machine, conditions, options } = this.#parts
    if (raft.role !== 'leader' || !machine.hasExpiring) return false
    raft.accountForPause(options.io.clock.passedMs())
    const { logTimeMs } = raft
    if (logTimeMs - machine.timeMs <= AGE_MAX_MS || conditions.isLogFull) return false
    if (this.#parts.files.loss !== null) return false
    const isFlushDue = machine.flushAtMs !== 0 && machine.flushAtMs <= logTimeMs
    return isFlushDue || machine.items.expiryBounds.nextDue(0, logTimeMs, NO_BUCKETS) !== null
  }

  /** Delays a request for a read index. Call it only while the barrier is closed. */
  delay(proceed: () => void): void {
    const { raft } = this.#parts
    const isRecent = () => raft.logTimeMs - raft.log.lastTimeMs <= RECENT_MS
    if (!isRecent()) raft.propose({ kind: 'time' })
    // If the proposal was refused, any later entry will do.
    const index = raft.log.lastIndex + (isRecent() ? 0 : 1)
    this.#waiting.add(index, proceed)
  }

  /** Continues the requests that need not wait any longer. @returns whether there were any. */
  release(): boolean {
    if (this.#waiting.isEmpty) return false
    const reachedIndex = this.isClosed ? this.#parts.machine.appliedIndex : Number.POSITIVE_INFINITY
    return this.#waiting.release(reachedIndex)
  }
}
