/**
 * Determines whether arithmetic of unknown outcome can turn a number into one that an upcoming
 * reply shows. If not, the search can postpone that arithmetic. Answers yes when in doubt.
 */
import { isNumeric, type Operation, type Reply } from './model.ts'

const SUMS_MAX = 5_000

export class ReachableNumbers {
  /** null if any number is possible. */
  readonly #targets: readonly number[] | null
  readonly #sums = new Set([0])
  #reach = 0

  constructor(
    next: readonly { operation: Operation; reply: Reply | undefined }[],
    unknown: readonly Operation[],
  ) {
    const targets = next.flatMap(({ operation, reply }) => (reply ? before(operation, reply) : []))
    for (const operation of unknown) {
      const delta = deltaOf(operation)
      this.#reach += Math.abs(delta)
      if (delta === 0 || this.#sums.size > SUMS_MAX) continue
      for (const sum of [...this.#sums]) this.#sums.add(sum + delta)
    }
    const isTold = this.#sums.size <= SUMS_MAX && targets.every((target) => target >= 0)
    this.#targets = isTold ? targets : null
  }

  canBeFrom(value: string): boolean {
    const number = Number(value)
    // A decrement stops at 0, so small numbers are not predictable.
    if (!this.#targets || number < this.#reach || !Number.isSafeInteger(number)) return true
    return this.#targets.some((target) => this.#sums.has(target - number))
  }
}

/** The number before the operation; -1 if the reply does not determine it. */
function before(operation: Operation, { status, value = status }: Reply): number[] {
  if (!isNumeric(value)) return []
  const number = Number(value) - deltaOf(operation)
  return [value === '0' || !Number.isSafeInteger(number) ? -1 : number]
}

function deltaOf(operation: Operation): number {
  if (operation.kind === 'incr') return operation.delta
  if (operation.kind === 'decr') return -operation.delta
  if (operation.kind === 'ma') return operation.mode === 'I' ? operation.delta : -operation.delta
  return 0
}
