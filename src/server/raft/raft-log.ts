/**
 * The Raft core's view of the log: the term of every entry, and the newest entries themselves.
 *
 * The in-memory tail holds all entries that are not yet both durable and applied, plus as many
 * older entries as `trim` leaves for slightly lagging followers. The driver reads older entries
 * from the log files. The base entry and everything before it exist only in the snapshot.
 */

import { MIB } from '../../protocol/bytes.ts'
import { violated } from '../../protocol/invariant.ts'
import { EMPTY_CONFIG } from './config.ts'
import { IndexRing } from './index-ring.ts'
import { furthest, isUpToDate, NO_ENTRY, TermRuns } from './term-runs.ts'
import type { Config, Entry, EntryId } from './types.ts'

/**
 * Keep at most 4,096 entries in memory, and at most 2 MiB of large ones; always keep the newest.
 * That suffices for slightly lagging followers. Beyond it, garbage collection of cached entries
 * costs more than reading them from disk.
 */
const TAIL_ENTRIES_MAX = 4_096
const TAIL_LARGE_BYTES_MAX = 2 * MIB
/** Up to this many entries may exceed 2 MiB, subject to the limit passed to `trim`. */
const TAIL_ENTRIES_MIN = 64
/** No entry is applied before it is durable while more than this already is. */
const AHEAD_BYTES_MAX = 2 * MIB

export interface RaftLogState<E extends Entry> {
  /** The last compacted entry; absent if the log was never compacted. */
  readonly base?: EntryId
  /** The last entry that was once durable, if corruption has since truncated the log. */
  readonly repairTarget?: EntryId
  /** Runs of equal term in ascending order: each run's first index and its term. */
  readonly termRuns: readonly EntryId[]
  /** The newest entries, up to `lastIndex`. */
  readonly tail: readonly E[]
  readonly lastIndex: number
  /** Log time of the last entry. */
  readonly lastTimeMs: number
  readonly commitIndex: number
  /** The newest configurations: the one in force at `commitIndex` and any after it. */
  readonly configs: readonly { readonly index: number; readonly config: Config }[]
}

export class RaftLog<E extends Entry> {
  /** Entries up to here are durable on this server. Invariant: stableIndex <= lastIndex. */
  stableIndex: number
  /** Whether committed entries cannot be applied until this server's disk has stored more. */
  awaitsDisk = false
  /** Invariant: commitIndex <= lastIndex. It never decreases, and no entry up to it changes. */
  commitIndex: number
  /** Invariant: base.index <= appliedIndex <= commitIndex. */
  appliedIndex: number
  /** The last entry that was once durable; it may have been restored since. */
  readonly repairTarget: EntryId
  #terms: TermRuns
  /** Invariant: it holds every entry after `appliedIndex` or after `stableIndex`. */
  readonly #tail = new IndexRing<E>()
  #lastIndex: number
  #tailBytes: number
  #configs: { readonly index: number; readonly config: Config }[]
  #lastTimeMs: number
  /** The size of the entries that are applied and not durable yet. */
  #aheadBytes = 0

  constructor(state: RaftLogState<E>) {
    this.repairTarget = state.repairTarget ?? NO_ENTRY
    this.#terms = new TermRuns(state.base, state.termRuns)
    for (const entry of state.tail) this.#tail.set(entry.index, entry)
    this.#lastIndex = state.lastIndex
    this.#tailBytes = state.tail.reduce((sum, entry) => sum + entry.bytes, 0)
    this.#configs = [...state.configs]
    this.#lastTimeMs = state.lastTimeMs
    this.stableIndex = state.lastIndex
    this.commitIndex = state.commitIndex
    this.appliedIndex = state.commitIndex
  }

  get lastIndex(): number {
    return this.#lastIndex
  }

  /** The entry just before the first retained entry. */
  get base(): EntryId {
    return this.#terms.base
  }

  /**
   * Whether this server has lost entries that it may have acknowledged. Until they are restored, or
   * replaced by a newer leader's entries, it must not lead, and it protects them by voting only for
   * candidates that have them (`isUpToDate`).
   */
  get needsRepair(): boolean {
    return !isUpToDate(this.last, this.repairTarget)
  }

  get last(): EntryId {
    const index = this.lastIndex
    return { term: this.termAt(index), index }
  }

  get lastTimeMs(): number {
    return this.#lastTimeMs
  }

  /** The index of the first entry that is still in memory; lastIndex + 1 if none is. */
  get tailFirst(): number {
    return this.#lastIndex + 1 - this.#tail.count
  }

  /** The newest configuration in the log, committed or not (thesis 4.1). */
  get config(): { readonly index: number; readonly config: Config } | undefined {
    return this.#configs.at(-1)
  }

  /**
   * The configuration in force at `index`, which must not be before the last trim. Not for
   * snapshots, which record the configuration that the state machine has applied.
   */
  configAt(index: number): Config {
    return this.#configs.findLast((entry) => entry.index <= index)?.config ?? EMPTY_CONFIG
  }

  /** Term of the entry at `index`; 0 before the base and after the last. */
  termAt(index: number): number {
    return index > this.lastIndex ? 0 : this.#terms.termAt(index)
  }

  /** Whether the log has entry `id`. Entries before the base are committed and always match. */
  matches(id: EntryId): boolean {
    return (
      id.index < this.base.index ||
      id.index === 0 ||
      (id.index <= this.lastIndex && this.termAt(id.index) === id.term)
    )
  }

  /** The index of the repair target; 0 if no repair is needed. */
  get repairIndex(): number {
    return this.needsRepair ? this.repairTarget.index : 0
  }

  /** Whether a log that ends at `id` is at least as up to date as this one is, or once was. */
  isUpToDate(id: EntryId): boolean {
    return isUpToDate(id, furthest(this.last, this.repairTarget))
  }

  /** The newest entry at or before `id.index` whose term is at most `id.term`. */
  findHint(id: EntryId): EntryId {
    return this.#terms.findHint(id.term, Math.min(id.index, this.lastIndex))
  }

  /** Asserts the invariants that relate the indexes. */
  assertIndexes(): void {
    const { appliedIndex, commitIndex, stableIndex, lastIndex, tailFirst } = this
    const baseIndex = this.base.index
    const isOrdered =
      baseIndex <= appliedIndex &&
      appliedIndex <= commitIndex &&
      Math.max(commitIndex, stableIndex) <= lastIndex &&
      tailFirst <= Math.min(appliedIndex, stableIndex) + 1
    if (isOrdered) return
    const facts = { baseIndex, appliedIndex, commitIndex, stableIndex, lastIndex, tailFirst }
    violated('the log indexes are out of order', facts)
  }

  append(entry: E): void {
    if (entry.index !== this.lastIndex + 1) {
      violated('an append leaves a gap', { index: entry.index, lastIndex: this.lastIndex })
    }
    this.#terms.add(entry)
    if (entry.config) this.#configs.push({ index: entry.index, config: entry.config })
    this.#tail.set(entry.index, entry)
    this.#lastIndex = entry.index
    this.#tailBytes += entry.bytes
    this.#lastTimeMs = entry.timeMs
  }

  /** Records that the last entry, which has not been handed out yet, grew by `bytes`. */
  lastGrew(bytes: number): void {
    this.#tailBytes += bytes
  }

  /** Drops the entry at `index` and all after it: a new leader's entries will replace them. */
  truncateFrom(index: number): void {
    if (index <= this.commitIndex) {
      violated('a truncation drops committed entries', { index, commitIndex: this.commitIndex })
    }
    for (; this.#lastIndex >= index; this.#lastIndex--) this.#forget(this.#lastIndex)
    this.#terms.truncateFrom(index)
    while ((this.#configs.at(-1)?.index ?? 0) >= index) this.#configs.pop()
    this.stableIndex = Math.min(this.stableIndex, index - 1)
    // If the last entry is not in memory, keep the time: late is harmless, decreasing is not.
    this.#lastTimeMs = this.#tail.get(this.#lastIndex)?.timeMs ?? this.#lastTimeMs
  }

  /** Entries from `firstIndex` on: as many as fit into `bytesMax`, but at least one. */
  slice(firstIndex: number, lastIndex: number, bytesMax: number): E[] {
    const entries: E[] = []
    let bytes = 0
    for (let index = firstIndex; index <= lastIndex; index++) {
      const entry = this.#tail.get(index)
      if (!entry) break
      bytes += entry.bytes
      if (entries.length > 0 && bytes > bytesMax) break
      entries.push(entry)
    }
    return entries
  }

  markStable(index: number): void {
    const aheadIndex = Math.min(index, this.appliedIndex)
    for (let each = this.stableIndex + 1; each <= aheadIndex; each++) {
      this.#aheadBytes -= this.#tail.get(each)?.bytes ?? 0
    }
    this.stableIndex = index
  }

  /**
   * Returns the next committed entries, and counts them as applied.
   * @param mayBeAhead Whether that includes entries that only other servers have made durable. It
   *   never includes such a configuration, whose effects on this server's files rely on its log.
   */
  takeCommitted(bytesMax: number, mayBeAhead: boolean): E[] {
    const { commitIndex, stableIndex } = this
    const lastIndex = mayBeAhead ? commitIndex : Math.min(commitIndex, stableIndex)
    const entries = this.slice(this.appliedIndex + 1, lastIndex, bytesMax)
    this.awaitsDisk = lastIndex < commitIndex
    for (const [at, entry] of entries.entries()) {
      if (entry.index > stableIndex) {
        this.awaitsDisk = entry.config !== undefined || this.#aheadBytes > AHEAD_BYTES_MAX
        if (this.awaitsDisk) return entries.slice(0, at)
        this.#aheadBytes += entry.bytes
      }
      this.appliedIndex = entry.index
    }
    return entries
  }

  /** Discards entries up to `index`, which must be applied and covered by a snapshot. */
  compactTo(index: number): void {
    if (index <= this.base.index) return
    if (index > this.appliedIndex || index > this.stableIndex) {
      const { appliedIndex, stableIndex } = this
      violated('a compaction drops unapplied entries', { index, appliedIndex, stableIndex })
    }
    this.#terms.compactTo(index)
    this.#forgetTo(index)
  }

  /** Resets the log to an empty one after a snapshot that ends at `base`. */
  reset(base: EntryId, config: Config, timeMs: number): void {
    this.#terms = new TermRuns(base)
    while (this.#tail.count > 0) this.#forget(this.tailFirst)
    this.#lastIndex = base.index
    this.#configs = [{ index: base.index, config }]
    this.#lastTimeMs = timeMs
    this.stableIndex = base.index
    this.commitIndex = base.index
    this.appliedIndex = base.index
    this.#aheadBytes = 0
  }

  /**
   * If the tail exceeds `bytesMax` or another limit, evicts the oldest entries until it is at half
   * the limits. Entries that are not yet both durable and applied are kept.
   */
  trim(bytesMax: number): void {
    if (!isLong(this.#tail.count, this.#tailBytes, bytesMax, 1)) return
    const done = Math.min(this.appliedIndex, this.stableIndex)
    let bytes = this.#tailBytes
    let last = this.tailFirst - 1
    while (isLong(this.#lastIndex - last, bytes, bytesMax, 2)) {
      const entry = this.#tail.get(last + 1)
      if (!entry || entry.index > done) break
      bytes -= entry.bytes
      last++
    }
    this.#forgetTo(last)
  }

  #forgetTo(index: number): void {
    if (index < this.tailFirst) return
    while (this.#tail.count > 0 && this.tailFirst <= index) this.#forget(this.tailFirst)
    // Keep the newest applied configuration, and discard the earlier ones.
    while ((this.#configs[1]?.index ?? Infinity) <= this.appliedIndex) this.#configs.shift()
  }

  #forget(index: number): void {
    this.#tailBytes -= this.#tail.get(index)?.bytes ?? 0
    this.#tail.delete(index)
  }
}

/** Whether a tail exceeds one of its bounds, each of them divided by `divisor`. */
function isLong(count: number, bytes: number, bytesMax: number, divisor: number): boolean {
  if (bytes > bytesMax / divisor || count > TAIL_ENTRIES_MAX / divisor) return true
  return bytes > TAIL_LARGE_BYTES_MAX / divisor && count > TAIL_ENTRIES_MIN / divisor
}
