/**
 * The term of every log entry, run-length encoded because terms change rarely. The log starts after
 * its base, the last compacted entry (0/0 if there is none). The end of the log is not stored here.
 */
import type { EntryId } from './types.ts'

export const NO_ENTRY: EntryId = { term: 0, index: 0 }

/** Whether a log that ends at `a` is as up to date as one ending at `b`, or more (thesis 3.6.1). */
export function isUpToDate(a: EntryId, b: EntryId): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index)
}

/** Of two entries, the one that ends the more up-to-date log. */
export function furthest(a: EntryId, b: EntryId): EntryId {
  return isUpToDate(a, b) ? a : b
}

export class TermRuns {
  #base: EntryId
  /** Each run's first index and its term, ascending. */
  #runs: EntryId[]

  constructor(base: EntryId = NO_ENTRY, runs: readonly EntryId[] = []) {
    this.#base = base
    this.#runs = [...runs]
  }

  get base(): EntryId {
    return this.#base
  }

  get runs(): readonly EntryId[] {
    return this.#runs
  }

  get lastTerm(): number {
    return this.#runs.at(-1)?.term ?? this.#base.term
  }

  /** Term of the entry at `index`, which must not be after the last; 0 before the base. */
  termAt(index: number): number {
    if (index === this.#base.index) return this.#base.term
    if (index < this.#base.index) return 0
    for (let at = this.#runs.length - 1; at >= 0; at--) {
      const run = this.#runs[at]
      if (run && run.index <= index) return run.term
    }
    return 0
  }

  /** The newest entry at or before `index` whose term is at most `term`; the base if none is. */
  findHint(term: number, index: number): EntryId {
    let last = index
    for (let at = this.#runs.length - 1; at >= 0 && last > this.#base.index; at--) {
      const run = this.#runs[at]
      if (!run || run.index > last) continue
      if (run.term <= term) return { term: run.term, index: last }
      last = run.index - 1
    }
    return this.#base
  }

  /** Adds the next entry of the log. */
  add({ term, index }: EntryId): void {
    if (term !== this.#runs.at(-1)?.term) this.#runs.push({ term, index })
  }

  /** Discards the entry at `index` and all later entries. */
  truncateFrom(index: number): void {
    while ((this.#runs.at(-1)?.index ?? 0) >= index) this.#runs.pop()
  }

  /** Makes the entry at `index` the new base. */
  compactTo(index: number): void {
    this.#base = { term: this.termAt(index), index }
    while ((this.#runs[1]?.index ?? Infinity) <= index) this.#runs.shift()
  }
}
