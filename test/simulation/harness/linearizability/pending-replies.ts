/**
 * Prunes the linearizability search: detects states from which a pending reply can no longer get
 * its value or CAS unique. `allows` returns false only when that is certain.
 *
 * It relies on three facts: a value only grows until it is replaced, each operation writes its
 * value once, and CAS uniques from the log only increase.
 */

import { ArithmeticBounds } from './arithmetic-bounds.ts'
import { isJoinedFrom } from './equivalent-states.ts'
import { EXPLICIT_MIN, type Operation, type Reply, type State } from './model.ts'

interface Entry {
  readonly operation: Operation
  readonly reply: Reply | undefined
}

interface RequiredValue {
  readonly value: string
  /** The operations required to produce the value. */
  readonly makers: readonly number[]
  readonly readers: readonly number[]
}

interface RequiredUnique {
  readonly at: number
  readonly unique: string
}

export class PendingReplies {
  readonly #sums: ArithmeticBounds
  readonly #values: readonly RequiredValue[]
  /** In ascending order. */
  readonly #uniques: readonly RequiredUnique[]

  constructor(entries: readonly Entry[]) {
    this.#sums = new ArithmeticBounds(entries.map(({ operation }) => operation))
    this.#values = requiredValues(entries, this.#sums)
    this.#uniques = entries
      .map(({ reply }, at) => ({ at, unique: reply?.unique ?? '' }))
      .filter(({ unique }) => unique !== '' && Number(unique) < EXPLICIT_MIN)
      .sort((a, b) => Number(a.unique) - Number(b.unique))
  }

  allows({ item, newest }: State, done: Uint8Array): boolean {
    for (const { at, unique } of this.#uniques) {
      if (Number(unique) > newest) break
      if (done[at] === 0 && unique !== item?.unique) return false
    }
    return this.#values.every(({ value, makers, readers }) => {
      if (!makers.some((at) => done[at] === 1)) return true
      if (readers.every((at) => done[at] === 1)) return true
      return item !== null && this.#sums.leadsTo(item.value, value)
    })
  }
}

function requiredValues(entries: readonly Entry[], sums: ArithmeticBounds): RequiredValue[] {
  if (sums.hasArithmetic && sums.hasJoins) return []
  const makersOf = groupBy(entries, ({ operation }) => madeBy(operation))
  const readersOf = groupBy(entries, ({ reply }) => reply?.value)
  return [...readersOf].map(([value, readers]) => {
    const parts = [...makersOf.keys()].filter((part) => sums.leadsTo(part, value))
    const needed = parts.filter((part) => {
      const others = parts.filter((other) => other !== part)
      if (makersOf.get(part)?.length !== 1) return false
      return sums.hasJoins ? !isJoinedFrom(value, others) : others.length === 0
    })
    return { value, readers, makers: needed.flatMap((part) => makersOf.get(part) ?? []) }
  })
}

/** The value that the operation stores; '' is not unique to any operation. */
function madeBy(operation: Operation): string | undefined {
  if (operation.kind === 'ma') return String(operation.initial ?? 0)
  return 'value' in operation ? operation.value : undefined
}

function groupBy(entries: readonly Entry[], nameOf: (entry: Entry) => string | undefined) {
  const found = new Map<string, number[]>()
  for (const [at, entry] of entries.entries()) {
    const name = nameOf(entry)
    if (name) found.set(name, [...(found.get(name) ?? []), at])
  }
  return found
}
