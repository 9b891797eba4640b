/**
 * Checks whether the history of one key is linearizable with respect to model.ts.
 *
 * Uses Wing and Gong's search: an operation takes effect between its start and its end, or, if its
 * outcome is unknown, at any later time or never. With Lowe's memoization, each pair of completed
 * operations and resulting state is explored once.
 *
 * "Unknown" steps are optional: operations of unknown outcome, and the expiry of an item. Any run
 * of them before a known operation can be reduced until no step can be dropped, or swapped with its
 * successor, without changing the result. Only such minimal runs are searched.
 */

import { EquivalentStates } from './equivalent-states.ts'
import {
  EMPTY,
  isNumeric,
  isOnlyRead,
  isOnlySum,
  isSame,
  type Operation,
  type Reply,
  type State,
  step,
  vanish,
} from './model.ts'
import { PendingReplies } from './pending-replies.ts'
import { ReachableNumbers } from './reachable-numbers.ts'

export interface HistoryEntry {
  /** '*': all keys. */
  readonly key: string
  readonly client: string
  readonly operation: Operation
  /** undefined: unknown. */
  reply: Reply | undefined
  readonly startMs: number
  /** Infinity while unknown. */
  endMs: number
  /** The previous request on this connection, for any key. It must take effect first. */
  after?: HistoryEntry | undefined
}

/** The search throws UndecidedError after this many steps. */
const STEPS_MAX = 2_000_000
/** After this many steps, a run of unknown operations is assumed to be needed. */
const RUN_STEPS_MAX = 2_000
/** Pseudo-operation: the item expires or is flushed. */
const VANISH = -1
export class UndecidedError extends Error {}

/**
 * @returns null if the history is linearizable, else the operations that could not be ordered.
 * @throws UndecidedError after too many steps.
 */
export function findViolation(history: readonly HistoryEntry[]): HistoryEntry[] | null {
  const byStart = [...history].sort((a, b) => a.startMs - b.startMs)
  // A read of unknown outcome constrains nothing.
  const entries = byStart.filter(
    ({ reply, operation: { kind } }) => reply !== undefined || (kind !== 'get' && kind !== 'gets'),
  )
  return new Search(entries).run()
}

/** Groups `history` by key, adding each `flush_all` to the keys that it can affect. */
export function byKey<Entry extends HistoryEntry>(history: readonly Entry[]): Map<string, Entry[]> {
  const found = new Map<string, Entry[]>()
  const onAll = history.filter(({ key }) => key === '*')
  for (const entry of history) {
    if (entry.key === '*') continue
    const entries = found.get(entry.key)
    if (entries) entries.push(entry)
    else found.set(entry.key, [entry])
  }
  for (const entries of found.values()) {
    const startMs = Math.min(...entries.map((entry) => entry.startMs))
    const known = entries.filter(({ reply }) => reply !== undefined)
    const endMs = Math.max(...known.map((entry) => entry.endMs))
    const before = onAll.filter((entry) => entry.endMs < startMs)
    const lastStartMs = Math.max(...before.map((entry) => entry.startMs))
    for (const entry of onAll) {
      // An earlier flush is superseded by any other that started after it ended.
      if (entry.startMs <= endMs && entry.endMs >= Math.min(startMs, lastStartMs)) {
        entries.push(entry)
      }
    }
  }
  return found
}

/** A sequence of unknown operations, and its result with and without the first of them. */
interface Run {
  readonly state: State
  /** undefined if the rest is impossible without the first. */
  readonly without: State | undefined
  /** The steps that left a numeric value. */
  readonly sums: readonly number[]
}

/** A backtracking point: the choice made, and the remaining alternatives. */
interface Level {
  readonly placed: number
  readonly before: State
  readonly others: Choices
}

/** Known operations are tried before unknown ones. */
interface Choices {
  readonly open: number[]
  hasUnknown: boolean
}

/** Depth first, without recursion. */
class Search {
  readonly #entries: readonly HistoryEntry[]
  readonly #previous: readonly number[]
  /** Interchangeable operations of unknown outcome have the same class. */
  readonly #classes: readonly string[]
  readonly #equivalents: EquivalentStates
  readonly #pendingReplies: PendingReplies
  readonly #done: Uint8Array
  readonly #seen = new Set<string>()
  readonly #stack: Level[] = []
  #state: State = EMPTY
  /** Operations before this one are all done. */
  #first = 0
  /** Known operations still to be placed. */
  #left: number
  #numbers = new ReachableNumbers([], [])
  /** Includes the steps spent exploring runs. */
  #steps = 0

  constructor(entries: readonly HistoryEntry[]) {
    this.#entries = entries
    this.#previous = previousOf(entries)
    this.#equivalents = new EquivalentStates(entries)
    this.#pendingReplies = new PendingReplies(entries)
    this.#classes = entries.map(({ operation }) => this.#equivalents.classOf(operation))
    this.#done = new Uint8Array(entries.length)
    this.#left = entries.filter(({ reply }) => reply !== undefined).length
  }

  run(): HistoryEntry[] | null {
    let best = this.#left
    let bestDone = this.#done.slice()
    let choices = this.#known()
    for (; this.#left > 0; this.#steps++) {
      if (this.#steps > STEPS_MAX) throw new UndecidedError(`undecided after ${STEPS_MAX} steps`)
      const next = choices.open.shift()
      if (next !== undefined) {
        if (!this.#place(next, choices)) continue
        if (this.#left < best) {
          best = this.#left
          bestDone = this.#done.slice()
        }
        choices = this.#known()
        continue
      }
      if (!choices.hasUnknown) {
        choices.hasUnknown = true
        choices.open.push(...this.#unknown())
        continue
      }
      const level = this.#stack.pop()
      if (!level) {
        return this.#entries.filter((entry, at) => bestDone[at] === 0 && entry.reply !== undefined)
      }
      this.#undo(level)
      choices = level.others
    }
    return null
  }

  /**
   * Returns the known operations that can come next. A matching read-only operation is chosen
   * without alternatives: if it is valid later, it is also valid now.
   */
  #known(): Choices {
    const open: number[] = []
    for (const at of this.#window()) {
      const { operation, reply } = this.#entries[at] as HistoryEntry
      if (reply === undefined) continue
      const after = this.#step(this.#state, at)
      if (after === undefined) continue
      // A read that reveals a CAS unique changes the state: it may have seen another version.
      if (isOnlyRead(operation, reply) && isSame(after, this.#state)) {
        return { open: [at], hasUnknown: true }
      }
      open.push(at)
    }
    return { open, hasUnknown: false }
  }

  /** Returns the pending operations that no pending known operation must precede. */
  #window(): number[] {
    const window: number[] = []
    // An operation cannot be next if it starts after a pending one has ended.
    let earliestEndMs = Number.POSITIVE_INFINITY
    while (this.#done[this.#first] === 1) this.#first++
    for (let at = this.#first; at < this.#entries.length; at++) {
      const entry = this.#entries[at] as HistoryEntry
      if (this.#done[at] === 1) continue
      if (entry.startMs > earliestEndMs) break
      earliestEndMs = Math.min(earliestEndMs, entry.endMs)
      const previous = this.#previous[at] ?? -1
      if (previous < 0 || this.#done[previous] === 1) window.push(at)
    }
    return window
  }

  /** Returns the unknown operations that can start a needed run. */
  #unknown(): number[] {
    const window = this.#window()
    const known = window.filter((at) => this.#entries[at]?.reply !== undefined)
    const unknown = window.filter((at) => this.#entries[at]?.reply === undefined)
    unknown.unshift(VANISH)
    const entries = (places: readonly number[]) =>
      places.flatMap((at) => (at === VANISH ? [] : [this.#entries[at] as HistoryEntry]))
    const operations = entries(unknown).map(({ operation }) => operation)
    this.#numbers = new ReachableNumbers(entries(known), operations)
    return this.#different(unknown).filter((at) => this.#leadsOn(at, known, unknown))
  }

  /** Keeps only the first operation of each class. */
  #different(unknown: readonly number[]): number[] {
    const seen = new Set<string>()
    return unknown.filter((at) => {
      if (at === VANISH) return true
      const name = this.#classes[at] as string
      const isNew = !seen.has(name)
      seen.add(name)
      return isNew
    })
  }

  /**
   * Whether a known operation needs some run that starts with `at`. Each run is compared with the
   * same run without `at`; if both reach the same state, `at` is not needed. This overapproximates
   * (a run may repeat an operation), so no real run is missed.
   */
  #leadsOn(at: number, known: readonly number[], unknown: readonly number[]): boolean {
    const after = this.#step(this.#state, at)
    if (after === undefined || isSame(after, this.#state)) return false
    if (!this.#pendingReplies.allows(after, this.#done) || this.#isIdleSum(this.#state, at, after))
      return false
    if (known.some((next) => this.#isNeeded(this.#state, at, after, next))) return true
    const seen = new Set<string>()
    const runs: Run[] = [{ state: after, without: this.#state, sums: [] }]
    let stepCount = 0
    for (const run of runs) {
      // Use each arithmetic operation only once per run, or numbers could grow without bound.
      const left = unknown.filter((other) => other !== at && !run.sums.includes(other))
      for (const next of this.#different(left)) {
        this.#steps++
        if (++stepCount > RUN_STEPS_MAX) return true
        const state = this.#step(run.state, next)
        if (state === undefined || isSame(state, run.state)) continue
        if (isSame(state, this.#state) || this.#isIdleSum(run.state, next, state)) continue
        const without = run.without && this.#step(run.without, next)
        if (without && isSame(without, state)) continue
        if (run === runs[0] && without && next < at) {
          // If the two operations commute, one order is enough.
          const swapped = this.#step(without, at)
          if (swapped && isSame(swapped, state)) continue
        }
        const isEnd = known.some((last) => {
          if (!this.#isNeeded(run.state, next, state, last)) return false
          const end = without && this.#step(without, last)
          return !end || !isSame(end, this.#step(state, last) as State)
        })
        if (isEnd) return true
        const isSum = next !== VANISH && isNumeric(state.item?.value ?? '')
        const sums = isSum ? [...run.sums, next].sort((a, b) => a - b) : run.sums
        const name = [nameOf(state), without && nameOf(without), sums].join()
        if (seen.has(name) || !this.#pendingReplies.allows(state, this.#done)) continue
        seen.add(name)
        runs.push({ state, without, sums })
      }
    }
    return false
  }

  /** Whether the step only changed a number to one that cannot lead to any upcoming reply. */
  #isIdleSum(before: State, at: number, after: State): boolean {
    const operation = this.#entries[at]?.operation
    if (!operation || !isOnlySum(operation) || this.#equivalents.hasJoins) return false
    if (!before.item || !after.item) return false
    const { value } = after.item
    if (!isNumeric(before.item.value) || !isNumeric(value) || this.#numbers.canBeFrom(value)) {
      return false
    }
    return isSame({ ...before, item: { ...before.item, value } }, after)
  }

  /** Whether `next` can follow `at`, and dropping or swapping `at` would change the result. */
  #isNeeded(before: State, at: number, after: State, next: number): boolean {
    const end = this.#step(after, next)
    if (end === undefined) return false
    const without = this.#step(before, next)
    if (without === undefined) return true
    if (isSame(without, end)) return false
    const swapped = this.#step(without, at)
    return swapped === undefined || !isSame(swapped, end)
  }

  #step(state: State, at: number): State | undefined {
    if (at === VANISH) return vanish(state)
    const { operation, reply } = this.#entries[at] as HistoryEntry
    const after = step(state, operation, reply)
    return after && this.#equivalents.of(after)
  }

  #place(at: number, others: Choices): boolean {
    const after = this.#step(this.#state, at)
    if (after === undefined) return false
    if (at !== VANISH) this.#done[at] = 1
    const key = `${Buffer.from(this.#done.buffer).toString('latin1')}${nameOf(after)}`
    if (this.#seen.has(key) || !this.#pendingReplies.allows(after, this.#done)) {
      if (at !== VANISH) this.#done[at] = 0
      return false
    }
    this.#seen.add(key)
    this.#stack.push({ placed: at, before: this.#state, others })
    this.#state = after
    if (this.#entries[at]?.reply !== undefined) this.#left--
    return true
  }

  #undo({ placed, before }: Level): void {
    this.#state = before
    if (placed === VANISH) return
    this.#done[placed] = 0
    this.#first = Math.min(this.#first, placed)
    if (this.#entries[placed]?.reply !== undefined) this.#left++
  }
}

/** For each operation, the previous known one on the same key and connection, or -1. */
function previousOf(entries: readonly HistoryEntry[]): number[] {
  const numberOf = new Map(entries.map((entry, at) => [entry, at]))
  return entries.map(({ after }) => {
    let previous = after
    while (previous && (previous.reply === undefined || !numberOf.has(previous)))
      previous = previous.after
    return previous ? (numberOf.get(previous) ?? -1) : -1
  })
}

function nameOf({ item, isFlushPending }: State): string {
  if (!item) return isFlushPending ? '-f' : '-'
  const { value, unique, flags, isMortal, isStale, isWon } = item
  return `${[isFlushPending, isMortal, isStale, isWon].map(Number).join('')} ${flags} ${unique} ${value}`
}
