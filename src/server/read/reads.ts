/**
 * The read barrier: delays reads until everything committed before them is applied here (ReadIndex,
 * section 6.4 of the Raft dissertation). One read index request serves all reads that arrived since
 * the previous one. While it is in flight, new reads queue for the next. A confirmed read then waits
 * for the obstacles that the read policy finds.
 */

import { violated } from '../../protocol/invariant.ts'
import { PendingRequests } from '../peers/pending-requests.ts'
import type { PendingKeys } from '../raft/types.ts'
import { ClientPace } from '../requests/batch-delay.ts'
import { type Horizon, type ReadPolicy, type Verdict, WHY_STALLED } from './read-policy.ts'
import type { ReadView } from './read-view.ts'

/** An unanswered read index request is repeated after this time. */
const RETRY_MS = 250

/** Waits at the barrier for one read, or for all that arrived together on one connection. */
export interface Reader {
  readonly pace: ClientPace
  /** Set by `ClientReads.barrier`. */
  deadlineMs: number
  /** Also set there, by `RequestMetrics.at`. */
  arrivedUs?: number
  /** The key, if it is known and the only one: its memory is prefetched. */
  readonly key?: string
  /** If there are several keys, returns the next ones to read, at most a few hundred. */
  readonly keys?: (() => readonly string[]) | undefined
  /** Orders a client's readers in a sharded cluster: lowest first, then by arrival. Default 0. */
  readonly turn?: number
  /**
   * `first` (the default) if the client has no earlier read or any write in flight; `obsolete` if
   * it no longer needs the result.
   */
  readonly position?: (() => 'first' | 'later' | 'obsolete') | undefined
  /**
   * The view that has served the earlier keys of the same requests. Its unused items are not fetched
   * again. Read only during the call of `barrier`.
   */
  readonly previous?: ReadView | undefined
  /** Whether it confirms a write that changes nothing. It then counts as that write. */
  readonly isWrite?: true
  /** Set once a reader without keys has met an obstacle. */
  horizon?: Horizon
  /**
   * @param failure Why the reads cannot be executed; null if they can.
   * @param view Absent if the local replica alone confirmed the reads, and has their items.
   */
  done(failure: string | null, view?: ReadView): void
}

export function readerOf(
  done: Reader['done'],
  pace = new ClientPace(),
  keys?: () => readonly string[],
  turn = 0,
  position?: Reader['position'],
  previous?: ReadView,
): Reader {
  return { pace, deadlineMs: 0, arrivedUs: 0, done, keys, turn, position, previous }
}

/** The keys that a reader needs next; null if it reads the whole shard. */
export function keysOfReader({ key, keys }: Reader): readonly string[] | null {
  return keys?.() ?? (key === undefined ? null : [key])
}

/** Reads whose index is known but not applied here yet. */
export interface UnappliedReads {
  index: number
  reads: Reader[]
  /** Set if the reads are confirmed, and the read policy makes them wait for an obstacle. */
  readonly isDelayed: boolean
  readonly pending?: PendingKeys | undefined
}

export interface ReadsOptions {
  readonly firstId: number
  /** Requests a read index. Returns false if that is not possible now. */
  readonly ask: (id: number) => boolean
  readonly policy: ReadPolicy
  /** Called when a read begins to wait for an entry that may be held back or not proposed yet. */
  readonly onDelayed: () => void
  /** Must make these keys obstacles. Called just before the reads of their index are served. */
  readonly onPending: (pending: PendingKeys) => void
  readonly onRefused: () => void
  readonly onServed: (read: Reader) => void
}

export class Reads {
  readonly #options: ReadsOptions
  /** Reads whose index has not been requested yet, oldest first. */
  #new: Reader[] = []
  /** At most one request, with the reads that wait for its index. */
  readonly #asked: PendingRequests<{ reads: Reader[] }>
  #unapplied: UnappliedReads[] = []
  /** The applied index at the last `serve`. Invariant: it never decreases, even with a snapshot. */
  #servedIndex = 0

  constructor(options: ReadsOptions) {
    this.#options = options
    this.#asked = new PendingRequests(options.firstId)
  }

  add(read: Reader): void {
    this.#new.push(read)
  }

  /** Adds a read whose index is known without a request. */
  addAt(index: number, read: Reader, isDelayed = false): void {
    const last = this.#unapplied.at(-1)
    if (last?.index === index && last.isDelayed === isDelayed) last.reads.push(read)
    else this.#unapplied.push({ index, reads: [read], isDelayed })
  }

  /** Call when an obstacle may have gone without an entry: the next `serve` asks again. */
  reconsider(): void {
    for (const group of this.#unapplied) if (group.isDelayed) group.index = 0
  }

  get isIdle(): boolean {
    return this.#new.length === 0 && this.#asked.isEmpty && this.#unapplied.length === 0
  }

  /** Whether no read waits, except perhaps a single read whose index has been requested. */
  get hasAtMostOne(): boolean {
    const askedCount = this.#asked.oldest?.request.reads.length ?? 0
    return askedCount <= 1 && this.#new.length === 0 && this.#unapplied.length === 0
  }

  get isAnyNew(): boolean {
    return this.#new.length > 0
  }

  /** Whether a read index request is in flight. */
  get isAsking(): boolean {
    return !this.#asked.isEmpty
  }

  /** Whether `ask` would send a request now. */
  get mayAsk(): boolean {
    return this.#new.length > 0 && !this.isAsking
  }

  /** Requests an index for all new reads and returns them, unless a request is in flight. */
  ask(nowMs: number): readonly Reader[] {
    if (!this.mayAsk) return []
    const reads = this.#new
    const { id } = this.#asked.add({ reads }, null, nowMs + RETRY_MS)
    if (!this.#options.ask(id)) {
      this.#asked.take(id)
      return []
    }
    this.#new = []
    return reads
  }

  indexKnown(id: number, index: number, pending?: PendingKeys): void {
    const asked = this.#asked.take(id)
    if (asked) this.#unapplied.push({ index, reads: asked.reads, isDelayed: false, pending })
  }

  serve(appliedIndex: number): void {
    if (appliedIndex < this.#servedIndex) {
      violated('reads would see an older state', { appliedIndex, servedIndex: this.#servedIndex })
    }
    this.#servedIndex = appliedIndex
    if (this.#unapplied.length === 0) return
    const served = this.#unapplied.filter(({ index }) => index <= appliedIndex)
    if (served.length === 0) return
    this.#unapplied = this.#unapplied.filter(({ index }) => index > appliedIndex)
    // Delayed reads go first, so that the next fill of their key does not delay them again.
    for (const group of served) if (group.isDelayed) this.#serveAll(group)
    for (const group of served) if (!group.isDelayed) this.#serveAll(group)
  }

  #serveAll({ reads, pending }: UnappliedReads): void {
    if (pending) this.#options.onPending(pending)
    for (const read of reads) this.#serve(read)
  }

  #serve(read: Reader): void {
    const { onDelayed, onRefused, onServed } = this.#options
    const verdict = this.#verdictFor(read)
    if (verdict === 'now') {
      read.done(null)
      if (!read.isWrite) onServed(read)
    } else if ('afterIndex' in verdict) {
      this.addAt(verdict.afterIndex, read, true)
      onDelayed()
    } else {
      onRefused()
      read.done(verdict.refusal)
    }
  }

  #verdictFor(read: Reader): Verdict {
    const { policy } = this.#options
    if (policy.isClear) return 'now'
    const keys = keysOfReader(read)
    if (keys) return policy.forKeys(keys)
    read.horizon ??= policy.horizon
    return policy.forShard(read.horizon)
  }

  get unapplied(): readonly UnappliedReads[] {
    return this.#unapplied
  }

  /** Ends one read early, if it still waits in this group. @param view The leader's items. */
  serveOne(group: UnappliedReads, read: Reader, failure: string | null, view?: ReadView): void {
    const at = group.reads.indexOf(read)
    if (at === -1 || !this.#unapplied.includes(group)) return
    group.reads.splice(at, 1)
    if (group.reads.length === 0) this.#unapplied.splice(this.#unapplied.indexOf(group), 1)
    if (view) read.pace.fetchCount++
    read.done(failure, view)
    if (!read.isWrite) this.#options.onServed(read)
  }

  /** Repeats requests that seem lost. Fails timed-out reads with `why`; returns their number. */
  expire(nowMs: number, why: string): number {
    const late: Reader[] = []
    const stalled: Reader[] = []
    const keep = (reads: Reader[], others = late): Reader[] => {
      if (reads.every((read) => read.deadlineMs > nowMs)) return reads
      for (const read of reads) if (read.deadlineMs <= nowMs) others.push(read)
      return reads.filter((read) => read.deadlineMs > nowMs)
    }
    for (const asked of this.#asked) {
      const { id, request } = asked
      request.reads = keep(request.reads)
      if (request.reads.length === 0) this.#asked.take(id)
      else if (nowMs >= asked.dueMs) {
        asked.dueMs = nowMs + RETRY_MS
        this.#options.ask(id)
      }
    }
    this.#new = keep(this.#new)
    if (this.#unapplied.length > 0) {
      for (const group of this.#unapplied) {
        group.reads = keep(group.reads, group.isDelayed ? stalled : late)
      }
      this.#unapplied = this.#unapplied.filter(({ reads }) => reads.length > 0)
    }
    // This comes last because `done` may add the next read at once.
    for (const read of late) read.done(why)
    if (stalled.length > 0) this.#giveUpOn(stalled)
    return late.filter(({ isWrite }) => !isWrite).length
  }

  /** These reads are confirmed, so their keys without an obstacle can still be served. */
  #giveUpOn(stalled: readonly Reader[]): void {
    const { policy, onRefused } = this.#options
    policy.noteStall()
    this.reconsider()
    for (const read of stalled) {
      if (keysOfReader(read)) this.#serve(read)
      else {
        onRefused()
        read.done(WHY_STALLED)
      }
    }
  }

  /** When the oldest read times out, or its index must be requested again. */
  get dueMs(): number {
    const asked = this.#asked.oldest
    let unappliedMs = Number.POSITIVE_INFINITY
    for (const { reads } of this.#unapplied) {
      unappliedMs = Math.min(unappliedMs, reads[0]?.deadlineMs ?? unappliedMs)
    }
    return Math.min(
      asked?.dueMs ?? Number.POSITIVE_INFINITY,
      asked?.request.reads[0]?.deadlineMs ?? Number.POSITIVE_INFINITY,
      this.#new[0]?.deadlineMs ?? Number.POSITIVE_INFINITY,
      unappliedMs,
    )
  }

  /** Call when the leader may have changed: the old one may not respond, so ask again. */
  forgetAsked(): void {
    const asked = this.#asked.takeAll().flatMap(({ reads }) => reads)
    this.#new = asked.concat(this.#new).sort((a, b) => a.deadlineMs - b.deadlineMs)
  }

  failAll(why: string): void {
    const batches = [...this.#asked.takeAll(), ...this.#unapplied]
    const all = [...this.#new, ...batches.flatMap(({ reads }) => reads)]
    this.#new = []
    this.#unapplied = []
    for (const read of all) read.done(why)
  }
}
