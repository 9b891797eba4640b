/** The keys of a read that are still to be answered, in their order. */
import type { KeyLine } from '../../protocol/memcached/key-line.ts'
import { PART_KEYS } from './get-reply.ts'

export class Keys {
  #keys: readonly string[]
  #at = 0
  /** Those that are not strings yet. */
  readonly #more: KeyLine | undefined
  /** Whether what is read of this server's own shard may be out of date. */
  readonly isLocal: boolean

  constructor(keys: readonly string[], more?: KeyLine, isLocal = false) {
    this.#keys = keys
    this.#more = more
    this.isLocal = isLocal
  }

  /** The next key; undefined at the end. */
  get next(): string | undefined {
    if (this.#at === this.#keys.length && this.#more) {
      this.#keys = this.#more.take(PART_KEYS)
      this.#at = 0
    }
    return this.#keys[this.#at]
  }

  /** The next keys, as many as are answered together. */
  get upcoming(): readonly string[] {
    const left = this.#keys.slice(this.#at, this.#at + PART_KEYS)
    if (left.length === PART_KEYS || !this.#more) return left
    this.#keys = [...left, ...this.#more.take(PART_KEYS - left.length)]
    this.#at = 0
    return this.#keys
  }

  /** The next key is answered. */
  advance(): void {
    this.#at++
  }
}
