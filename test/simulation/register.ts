/**
 * The values that a read of one key may return. Each value is the number of its write.
 *
 * Clients whose writes to a key do not overlap use this instead of the linearizability search:
 * they record what each reply proves, and check each read as it completes.
 */

/** The value of a key that does not exist. */
export const MISSING = 0

export class Register {
  readonly name: string
  /** The number of the last write. */
  written = 0
  #possible = new Set([MISSING])
  /** The results of requests with an unknown outcome, which may take effect at any time. */
  readonly #late = new Set<number>()
  readonly #valuesByUnique = new Map<string, number>()

  constructor(name: string) {
    this.name = name
  }

  /** @returns the value of a new write, which reads may return from now on. */
  beginWrite(): number {
    this.allow(++this.written)
    return this.written
  }

  allow(value: number): void {
    this.#possible.add(value)
  }

  /** Allows a value permanently. */
  allowLate(value: number): void {
    this.#late.add(value)
  }

  /** Allows every earlier value again, as after a loss of data. */
  allowAll(): void {
    for (let value = MISSING; value <= this.written; value++) this.allow(value)
  }

  exclude(value: number): void {
    this.#possible.delete(value)
  }

  /** Records that the writes up to `last` were replaced or removed. */
  excludeThrough(last: number): void {
    for (const value of this.#possible) if (value !== MISSING && value <= last) this.exclude(value)
  }

  /** Records that the key has this value and no other. */
  holds(value: number): void {
    this.#possible = new Set([value])
  }

  /** Call when a read is sent. @returns a check of its result, which says what is wrong, or null. */
  beginRead(): (value: number) => string | null {
    const before = [...this.#possible]
    const writtenBefore = this.written
    return (value) => {
      const allowed = new Set([...before, ...this.#possible, ...this.#late])
      for (let during = writtenBefore + 1; during <= this.written; during++) allowed.add(during)
      return allowed.has(value) ? null : `${this.name} is ${value}, not ${[...allowed]}`
    }
  }

  /** Records the CAS unique of a value. @returns what is wrong if another value had it, or null. */
  checkUnique(value: number, unique: string | undefined): string | null {
    if (unique === undefined) return null
    const known = this.#valuesByUnique.get(unique) ?? value
    this.#valuesByUnique.set(unique, value)
    return known === value ? null : `${this.name} has unique ${unique} for ${known} and ${value}`
  }
}
