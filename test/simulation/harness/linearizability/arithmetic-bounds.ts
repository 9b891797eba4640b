/**
 * Bounds how far a history's arithmetic can move a number: by the sum of all its deltas. With a
 * join (append or prepend), any number is reachable.
 */
import { isNumeric, type Operation } from './model.ts'

/** Arithmetic on larger numbers may wrap around. */
export const NUMBER_MAX = 2n ** 63n

export class ArithmeticBounds {
  readonly reach: bigint
  readonly hasArithmetic: boolean
  readonly hasJoins: boolean

  constructor(operations: readonly Operation[]) {
    const deltas = operations.flatMap((operation) => ('delta' in operation ? operation.delta : []))
    this.reach = deltas.reduce((sum, delta) => sum + BigInt(delta), 0n)
    this.hasArithmetic = deltas.length > 0
    this.hasJoins = operations.some((operation) => joinedBy(operation) !== undefined)
  }

  /** Whether `from` can become `to` without being overwritten. */
  leadsTo(from: string, to: string): boolean {
    if (!this.hasArithmetic) return this.hasJoins ? to.includes(from) : to === from
    if (this.hasJoins) return true
    if (!isNumeric(from) || !isNumeric(to)) return to === from
    const a = BigInt(from)
    const b = BigInt(to)
    if (a >= NUMBER_MAX || b >= NUMBER_MAX) return true
    return a <= b + this.reach && b <= a + this.reach
  }
}

/** The text that the operation appends or prepends, if any. */
export function joinedBy(operation: Operation): string | undefined {
  const { kind } = operation
  if (kind === 'append' || kind === 'prepend') return operation.value
  return kind === 'ms' && /[AP]/.test(operation.mode) ? operation.value : undefined
}
