/**
 * Reduces the linearizability search by merging what no reply in the history can distinguish.
 * `of` maps a state to its representative; `classOf` names interchangeable unknown operations.
 *
 * A text is unobservable if no value that was read contains it. A number is unobservable if the
 * history's arithmetic cannot turn it into one that was read.
 */

import { ArithmeticBounds, joinedBy } from './arithmetic-bounds.ts'
import { isNumeric, type Operation, type Reply, type State } from './model.ts'

/** Represents every unobservable text. */
const UNREAD = '?'

interface Entry {
  readonly operation: Operation
  readonly reply: Reply | undefined
}

export class EquivalentStates {
  readonly #values: readonly string[]
  readonly #numbers: readonly string[]
  readonly #isShown = new Map<string, boolean>()
  /** CAS uniques that some operation compares with. */
  readonly #compared: ReadonlySet<string>
  /** A stale store inherits `isWon` from the previous item, whatever its value. */
  readonly #hasLate: boolean
  readonly #hasEmptied: boolean
  readonly #sums: ArithmeticBounds
  /** Represents every unobservable number, and is itself out of reach of those that were read. */
  readonly #unreadNumber: string

  constructor(entries: readonly Entry[]) {
    const operations = entries.map(({ operation }) => operation)
    this.#values = [...new Set(entries.flatMap(({ reply }) => reply?.value ?? []))]
    this.#compared = new Set(operations.flatMap(comparedBy))
    this.#hasLate = operations.some((operation) => operation.kind === 'ms' && operation.isStale)
    this.#hasEmptied = operations.some(
      (operation) => operation.kind === 'md' && operation.isEmptied,
    )
    this.#sums = new ArithmeticBounds(operations)
    const told = entries.flatMap(({ reply }) => [reply?.status ?? '', reply?.value ?? ''])
    this.#numbers = [...new Set(told.filter(isNumeric))]
    // biome-ignore lint/complexity/useMathMinMax: Math.max does not take a BigInt.
    const last = this.#numbers.map(BigInt).reduce((a, b) => (a > b ? a : b), 0n)
    this.#unreadNumber = String(last + 2n * this.#sums.reach + 1n)
    const joined = operations.flatMap((operation) => joinedBy(operation) ?? [])
    const isEmptyShown =
      joined.some(isNumeric) || this.#values.some((value) => isJoinedFrom(value, joined))
    this.#isShown.set('', isEmptyShown)
  }

  get hasJoins(): boolean {
    return this.#sums.hasJoins
  }

  of(state: State): State {
    const { item } = state
    if (!item || this.#shows(item.value)) return state
    const { isMortal } = item
    const unique = this.#keeps(item.unique) ? item.unique : ''
    const isWon = this.#hasLate && item.isWon
    const value = this.#hidden(item.value)
    return { ...state, item: { value, unique, flags: 0, isMortal, isStale: false, isWon } }
  }

  classOf(operation: Operation): string {
    if (operation.kind === 'ma' && operation.initial !== undefined) {
      const isShown = this.#shows(String(operation.initial))
      return JSON.stringify(isShown ? operation : { ...operation, initial: UNREAD })
    }
    if (!('value' in operation) || this.#shows(operation.value)) return JSON.stringify(operation)
    const hidden = { ...operation, value: this.#hidden(operation.value), flags: 0 }
    if (hidden.kind === 'ms' && hidden.explicit !== undefined && !this.#keeps(hidden.explicit)) {
      return JSON.stringify({ ...hidden, explicit: undefined })
    }
    return JSON.stringify(hidden)
  }

  #hidden(value: string): string {
    return isNumeric(value) ? this.#unreadNumber : UNREAD
  }

  #shows(value: string): boolean {
    let isShown = this.#isShown.get(value)
    if (isShown === undefined) {
      const shown = isNumeric(value) ? this.#numbers : this.#values
      isShown = shown.some((read) => this.#mayShow(value, read))
      this.#isShown.set(value, isShown)
    }
    return isShown
  }

  #mayShow(value: string, read: string): boolean {
    if (isNumeric(value) || this.#sums.hasArithmetic) return this.#sums.leadsTo(value, read)
    return read.includes(value)
  }

  /** Whether a unique matters: a stale store orders uniques, and an emptied item keeps its own. */
  #keeps(unique: string): boolean {
    return this.#hasLate || this.#hasEmptied || this.#compared.has(unique)
  }
}

function comparedBy(operation: Operation): string[] {
  if (operation.kind === 'cas') return [operation.unique]
  return 'compare' in operation && operation.compare !== undefined ? [operation.compare] : []
}

/** Whether `value` is a concatenation of `parts`. */
export function isJoinedFrom(value: string, parts: readonly string[]): boolean {
  if (value === '') return true
  return parts.some(
    (part) =>
      part !== '' && value.startsWith(part) && isJoinedFrom(value.slice(part.length), parts),
  )
}
