/** A cursor over the keys of a read that are not answered yet. */
import type { KeyLine } from '../../protocol/memcached/key-line.ts'
import { PART_KEYS } from './get-reply.ts'

export class Keys {
  #keys: readonly string[]
  #at = 0
  /** The keys that are not decoded yet. */
  readonly #more: KeyLine | undefined
  /** Whether reads of this server's own shard may be stale. */
  readonly isLocal: boolean
  /** Whether each key is a request of its own. */
  readonly isBatch: boolean

  constructor(keys: readonly string[], more?: KeyLine, isLocal = false, isBatch = false) {
    this.#keys = keys
    this.#more = more
    this.isLocal = isLocal
    this.isBatch = isBatch
  }

  /** Whether the read has keys beyond those with which it was created. */
  get hasMore(): boolean {
    return this.#more !== undefined
  }

  /** The next key; undefined at the end. */
  get next(): string | undefined {
    if (this.#at === this.#keys.length && this.#more) {
      this.#keys = this.#more.take(PART_KEYS)
      this.#at = 0
    }
    return this.#keys[this.#at]
  }

  /** The keys for the next part of the reply. */
  get upcoming(): readonly string[] {
    const left = this.#keys.slice(this.#at, this.#at + PART_KEYS)
    if (left.length === PART_KEYS || !this.#more) return left
    this.#keys = [...left, ...this.#more.take(PART_KEYS - left.length)]
    this.#at = 0
    return this.#keys
  }

  advance(): void {
    this.#at++
  }
}
