/**
 * A ring buffer keyed by log index, or by any counter whose live values are close together.
 *
 * Lookups take constant time, with no allocation per entry. With a `Map`, V8 would rehash
 * constantly under write load, and the old tables would keep young values alive until the next full
 * GC.
 */

const CAPACITY_MIN = 64

export class IndexRing<T> {
  /** The length is a power of two; the low bits of an index select its slot. */
  #slots = emptySlots<T>(CAPACITY_MIN)
  /** All values are in [`#first`, `#end`). Unless the ring is empty, `#first` has a value. */
  #first = 0
  #end = 0
  #count = 0

  get count(): number {
    return this.#count
  }

  /** The lowest index with a value; arbitrary if the ring is empty. */
  get first(): number {
    return this.#first
  }

  get(index: number): T | undefined {
    if (index < this.#first || index >= this.#end) return undefined
    return this.#slots[index & (this.#slots.length - 1)]
  }

  set(index: number, value: T): void {
    if (this.#count === 0) {
      this.#first = index
      this.#end = index
    }
    const first = Math.min(this.#first, index)
    const end = Math.max(this.#end, index + 1)
    if (end - first > this.#slots.length) this.#grow(end - first)
    this.#first = first
    this.#end = end
    const slot = index & (this.#slots.length - 1)
    if (this.#slots[slot] === undefined) this.#count++
    this.#slots[slot] = value
  }

  delete(index: number): void {
    if (this.get(index) === undefined) return
    const mask = this.#slots.length - 1
    this.#slots[index & mask] = undefined
    this.#count--
    if (this.#count === 0) this.#first = this.#end
    else while (this.#slots[this.#first & mask] === undefined) this.#first++
  }

  /** All values in order, including those appended during iteration. */
  *[Symbol.iterator](): Generator<T> {
    for (let index = this.#first; index < this.#end; index++) {
      const value = this.get(index)
      if (value !== undefined) yield value
    }
  }

  #grow(length: number): void {
    let capacity = this.#slots.length
    while (capacity < length) capacity *= 2
    const slots = emptySlots<T>(capacity)
    for (let index = this.#first; index < this.#end; index++) {
      slots[index & (capacity - 1)] = this.get(index)
    }
    this.#slots = slots
  }
}

function emptySlots<T>(capacity: number): (T | undefined)[] {
  return new Array<T | undefined>(capacity).fill(undefined)
}
