/**
 * Buffer pool for the records of new entries. Buffers are filled sequentially, so adjacent records
 * are written and sent together.
 *
 * Allocating for each write would make V8 run a full garbage collection once or twice a second,
 * because it counts off-heap memory as heap until the objects that refer to it are collected.
 *
 * A buffer is reused only when none of its entries can still be read. It is zeroed first, so a
 * stray reader finds no valid record.
 */

import { free, ownBuffer } from '../../protocol/mapped-memory.ts'

export const BUFFER_BYTES = 256 * 1024
/**
 * Limits on the free and full buffers tracked; the excess is left to the garbage collector. Full
 * buffers accumulate while a reader holds on to old entries.
 */
const SPARE_MAX = 32
const FULL_MAX = 64

interface FullBuffer {
  readonly bytes: Buffer
  /** Upper bound on the entry indexes in this buffer; null until `release` sets it. */
  lastIndex: number | null
}

export class LogMemory {
  /** The buffer being filled, and the number of bytes used in it. */
  bytes: Buffer
  used = 0
  readonly #bufferBytes: number
  /** Oldest first. */
  readonly #full: FullBuffer[] = []
  readonly #spare: Buffer[] = []

  constructor(bufferBytes = BUFFER_BYTES) {
    this.#bufferBytes = bufferBytes
    this.bytes = Buffer.allocUnsafeSlow(bufferBytes)
  }

  get heldBytes(): number {
    const buffers = [this.bytes, ...this.#spare, ...this.#full.map(({ bytes }) => bytes)]
    return buffers.reduce((sum, { length }) => sum + length, 0)
  }

  /** Ensures that `length` bytes are free after `used`, switching buffers if necessary. */
  reserve(length: number): void {
    if (this.used + length <= this.bytes.length) return
    this.#full.push({ bytes: this.bytes, lastIndex: null })
    if (this.#full.length > FULL_MAX) this.#full.shift()
    const spare = length <= this.#bufferBytes ? this.#spare.pop() : undefined
    this.bytes = spare ?? ownBuffer(Math.max(this.#bufferBytes, length))
    this.used = 0
  }

  /**
   * Recycles buffers that are no longer read.
   * @param firstIndex Earlier entries, and any that they replaced, are no longer read.
   * @param lastIndex The highest index among the entries created so far that may still be read.
   */
  release(firstIndex: number, lastIndex: number): void {
    for (const full of this.#full) full.lastIndex ??= lastIndex
    for (let oldest = this.#full[0]; oldest; oldest = this.#full[0]) {
      const { bytes, lastIndex } = oldest
      if (lastIndex === null || lastIndex >= firstIndex) return
      this.#full.shift()
      const isSpare = bytes.length === this.#bufferBytes && this.#spare.length < SPARE_MAX
      if (isSpare) this.#spare.push(bytes.fill(0))
      else free(bytes.buffer as ArrayBuffer)
    }
  }
}
