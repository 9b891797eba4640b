/**
 * What reads of one evictable key may return. Its writes do not overlap, and their values are
 * increasing numbers. The item may vanish at any time, but a value that is gone never returns.
 */
export class CachedKey {
  readonly name: string
  /** Whether a write is in flight. After an unknown outcome it stays so, and the key is given up. */
  isWriting = false
  /** The value of the last write, and of the last that was acknowledged. */
  written = 0
  acknowledged = 0
  /** Lower values were replaced, deleted, flushed or seen missing. */
  #least = 1
  readonly #valuesByUnique = new Map<string, number>()

  constructor(name: string) {
    this.name = name
  }

  /** @returns why the CAS unique is wrong; null if it is not. */
  stored(value: number, unique?: string): string | null {
    this.acknowledged = value
    this.#least = Math.max(this.#least, value)
    return this.#whyReused(value, unique)
  }

  /** Call when a delete or a flush is sent. @returns what to call once it has succeeded. */
  beginRemoval(): () => void {
    const { acknowledged } = this
    return () => {
      this.#least = Math.max(this.#least, acknowledged + 1)
    }
  }

  /** Call when a read is sent. @returns a check of its result, which says what is wrong, if anything. */
  beginRead(): (value: number | null, unique?: string) => string | null {
    const least = this.#least
    const removed = this.beginRemoval()
    return (value, unique) => {
      if (value === null) {
        removed()
        return null
      }
      if (value < least) return `${this.name} is ${value}, although all before ${least} were gone`
      this.#least = Math.max(this.#least, value)
      return this.#whyReused(value, unique)
    }
  }

  #whyReused(value: number, unique: string | undefined): string | null {
    if (unique === undefined) return null
    const known = this.#valuesByUnique.get(unique) ?? value
    this.#valuesByUnique.set(unique, value)
    return known === value ? null : `${this.name} has unique ${unique} for ${known} and ${value}`
  }
}
