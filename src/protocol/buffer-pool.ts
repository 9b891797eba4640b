/**
 * A process-wide pool of buffers for values in transit.
 *
 * Allocating a long buffer costs page faults, and V8 runs a full garbage collection after every few
 * dozen megabytes of them. Releasing a loan is optional: the garbage collector frees the others.
 * Release only when nothing refers to the bytes, because the next borrower overwrites them.
 */

import { MIB } from './bytes.ts'
import { anyBuffer, mappedBuffer, ownBuffer } from './mapped-memory.ts'

/** Node.js allocates shorter buffers cheaply, and longer ones are rare. */
const POOLED_BYTES = { min: 2 * 1024, max: 4 * MIB } as const
/** Requests of this size are mapped, because they would keep the allocator's heap large for good. */
const MAPPED_BYTES = 0.75 * MIB
/** The limit on unused memory in the pool. */
export const SPARE_BYTES_MAX = 8 * MIB
/** Capacities have this many significant bits, so at most an eighth of a buffer is wasted. */
const CAPACITY_BITS = 4

/**
 * A long request is one value, which only native code copies. A batch may consist of many short
 * items, which JavaScript accesses far more slowly in mapped memory.
 */
type Contents = 'request' | 'batch'

/** Unused buffers by capacity. */
type Spares = Map<number, Loan[]>

const plainSpares: Spares = new Map()
const mappedSpares: Spares = new Map()
let spareBytes = 0

/** The unused memory in the pool. */
export function pooledBytes(): number {
  return spareBytes
}

export class Loan {
  /** Exactly the requested length. Initially holds the data of an earlier borrower. */
  bytes: Buffer
  readonly #memory: Buffer
  readonly #spares: Spares
  #isLent = true

  private constructor(memory: Buffer, spares = plainSpares) {
    this.bytes = this.#memory = memory
    this.#spares = spares
  }

  static take(length: number, contents: Contents = 'batch'): Loan {
    if (!isPooled(length)) return new Loan(anyBuffer(length))
    const capacity = capacityFor(length)
    const isMapped = contents === 'request' && capacity >= MAPPED_BYTES
    const spares = isMapped ? mappedSpares : plainSpares
    const spare = spares.get(capacity)?.pop()
    if (spare) spareBytes -= capacity
    const loan = spare ?? new Loan(allocate(capacity, isMapped), spares)
    if (loan.length !== length) loan.bytes = loan.#memory.subarray(0, length)
    loan.#isLent = true
    return loan
  }

  static copyOf(bytes: Buffer, start: number, end: number): Loan {
    const loan = Loan.take(end - start)
    bytes.copy(loan.bytes, 0, start, end)
    return loan
  }

  /** Like `Buffer.concat`. */
  static join(parts: readonly Buffer[]): Loan {
    const loan = Loan.take(parts.reduce((sum, { length }) => sum + length, 0))
    let end = 0
    for (const part of parts) end += part.copy(loan.bytes, end)
    return loan
  }

  get length(): number {
    return this.bytes.length
  }

  release(): void {
    if (!this.#isLent) throw new Error('a pooled buffer was released twice')
    this.#isLent = false
    const capacity = this.#memory.length
    if (!isPooled(capacity)) return
    // Start afresh when full, or sizes that are no longer used would occupy the pool forever.
    if (spareBytes + capacity > SPARE_BYTES_MAX) {
      plainSpares.clear()
      mappedSpares.clear()
      spareBytes = 0
    }
    spareBytes += capacity
    const same = this.#spares.get(capacity)
    if (same) same.push(this)
    else this.#spares.set(capacity, [this])
  }
}

function allocate(capacity: number, isMapped: boolean): Buffer {
  return isMapped ? Buffer.from(mappedBuffer(capacity)) : ownBuffer(capacity)
}

function isPooled(length: number): boolean {
  return length >= POOLED_BYTES.min && length <= POOLED_BYTES.max
}

function capacityFor(length: number): number {
  const step = 1 << (32 - Math.clz32(length) - CAPACITY_BITS)
  return (length + step - 1) & -step
}

/** Whether a decoder that needs this many bytes would hold far more than its budget counts. */
export function isOversized({ length }: Buffer, neededBytes: number): boolean {
  return length > 2 * neededBytes + 16 * 1024
}

/** A decoder that is never settled holds no more loans than this. */
const LOANS_MAX = 32

/** The buffers of a stream decoder, whose results are valid until it settles the current chunk. */
export class DecoderMemory {
  readonly #contents: Contents
  #loans: Loan[] | null = null
  /** Whether a `settle` will follow. Requests that had to wait are decoded without one. */
  #isInChunk = false

  constructor(contents: Contents = 'request') {
    this.#contents = contents
  }

  beginChunk(): void {
    this.#isInChunk = true
  }

  take(length: number): Buffer {
    const mayBorrow = this.#isInChunk && (this.#loans?.length ?? 0) < LOANS_MAX
    if (!mayBorrow || !isPooled(length)) return anyBuffer(length)
    const loan = Loan.take(length, this.#contents)
    this.#loans ??= []
    this.#loans.push(loan)
    return loan.bytes
  }

  /** Like `Buffer.concat`. */
  join(parts: readonly Buffer[]): Buffer {
    const joined = this.take(parts.reduce((sum, { length }) => sum + length, 0))
    let end = 0
    for (const part of parts) end += part.copy(joined, end)
    return joined
  }

  /** Ends the chunk, and releases all buffers except the one that the decoder still uses. */
  settle(kept: Buffer): void {
    this.#isInChunk = false
    const loans = this.#loans
    if (loans === null) return
    this.#loans = null
    for (const loan of loans) {
      if (loan.bytes === kept) this.#loans = [loan]
      else loan.release()
    }
  }

  /** Call when the decoder has no input left, so that an idle connection holds no buffer. */
  idle(): void {
    if (!this.#isInChunk) this.#loans = null
  }
}
