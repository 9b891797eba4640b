/**
 * Limits the memory used by all request bodies, or by all unsent replies. A request that does not
 * fit is rejected with a retryable error instead of waiting.
 */

/** Sizes up to this are always allowed and not counted. */
const UNCOUNTED_BYTES = 16 * 1024

export class Budget {
  readonly #limitBytes: number
  #bytes = 0

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Whether usage is high enough to disconnect stalled clients that hold memory. */
  get isScarce(): boolean {
    return 2 * this.#bytes > this.#limitBytes
  }

  add(bytes: number): void {
    this.#bytes += bytes
  }

  /** A sole user may exceed the limit, which can be smaller than a single value. */
  hasRoom(bytes: number, ownBytes: number): boolean {
    return this.#bytes === ownBytes || this.#bytes - ownBytes + bytes <= this.#limitBytes
  }
}

/** The memory reserved for one body or reply. */
export class Reservation {
  readonly #budget: Budget
  #bytes = 0

  constructor(budget: Budget) {
    this.#budget = budget
  }

  mayGrow(bytes: number): boolean {
    return bytes <= UNCOUNTED_BYTES || this.#budget.hasRoom(bytes, this.#bytes)
  }

  /** @returns false if `bytes` does not fit; the reservation is then unchanged. */
  grow(bytes: number): boolean {
    if (!this.mayGrow(bytes)) return false
    if (bytes > UNCOUNTED_BYTES) this.#set(bytes)
    return true
  }

  end(): void {
    this.#set(0)
  }

  #set(bytes: number): void {
    this.#budget.add(bytes - this.#bytes)
    this.#bytes = bytes
  }
}
