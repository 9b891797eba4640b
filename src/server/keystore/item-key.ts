/**
 * A lookup key: a byte range in any buffer, and its hash. One object is reused for all keys,
 * because there are millions of lookups per second.
 */
import { hashOfBytes } from '../../protocol/key-hash.ts'

/** Longer than any key. */
const OWN_BYTES = 256

export class ItemKey {
  bytes: Buffer
  start = 0
  length = 0
  hash = 0
  #own: Buffer = Buffer.alloc(OWN_BYTES)

  constructor() {
    this.bytes = this.#own
  }

  /** Points this key at a range of `bytes`, without copying. */
  pointAt(bytes: Buffer, start: number, end: number, hash: number): void {
    this.bytes = bytes
    this.start = start
    this.length = end - start
    this.hash = hash
  }

  /** @param key A latin1 string: one character per byte. */
  is(key: string): void {
    const { length } = key
    if (length > this.#own.length) this.#own = Buffer.alloc(length)
    const own = this.#own
    for (let at = 0; at < length; at++) own[at] = key.charCodeAt(at)
    this.pointAt(own, 0, length, hashOfBytes(own, 0, length))
  }

  equals(key: string): boolean {
    const { bytes, start, length } = this
    if (key.length !== length) return false
    for (let at = 0; at < length; at++) if (bytes[start + at] !== key.charCodeAt(at)) return false
    return true
  }

  toString(): string {
    return this.bytes.toString('latin1', this.start, this.start + this.length)
  }
}
