/**
 * A pool of fixed-size arrays (frames) for hash index pages. Frames are carved from slabs and
 * reused, to avoid garbage collection. Allocation always uses the first slab with a free frame, so
 * that later slabs drain and can be freed.
 */
import { free } from './free.ts'

const FRAMES_PER_SLAB = 64

interface Slab {
  readonly buffer: ArrayBuffer
  readonly unused: Uint32Array[]
}

export class Frames {
  readonly #length: number
  /** A freed slab leaves an empty slot for a new one. */
  readonly #slabs: (Slab | undefined)[] = []
  readonly #slots = new Map<ArrayBufferLike, number>()
  /** No slab before this position has a free frame. */
  #first = 0
  #unusedCount = 0

  /** @param length Frame length in 32-bit words. */
  constructor(length: number) {
    this.#length = length
  }

  get heldBytes(): number {
    return this.#slots.size * this.#slabBytes
  }

  /** Whether a frame is available without allocating. */
  get hasUnused(): boolean {
    return this.#unusedCount > 0
  }

  /** Returns a frame, which is not zeroed. */
  take(): Uint32Array {
    while (this.#slabs[this.#first]?.unused.length === 0) this.#first++
    const slab = this.#slabs[this.#first] ?? this.#create(this.#first)
    this.#unusedCount--
    return slab.unused.pop() as Uint32Array
  }

  release(frame: Uint32Array): void {
    const slot = this.#slots.get(frame.buffer) as number
    this.#slabs[slot]?.unused.push(frame)
    this.#unusedCount++
    this.#first = Math.min(this.#first, slot)
  }

  /** Frees up to `count` empty slabs, keeping at least one slab's worth of free frames. */
  giveBack(count: number): void {
    let left = count
    for (let slot = this.#slabs.length - 1; left > 0 && slot >= 0; slot--) {
      if (this.#unusedCount < 2 * FRAMES_PER_SLAB) return
      const slab = this.#slabs[slot]
      if (slab?.unused.length !== FRAMES_PER_SLAB) continue
      this.#slabs[slot] = undefined
      this.#slots.delete(slab.buffer)
      this.#unusedCount -= FRAMES_PER_SLAB
      free(slab.buffer)
      left--
    }
  }

  get #slabBytes(): number {
    return FRAMES_PER_SLAB * this.#length * Uint32Array.BYTES_PER_ELEMENT
  }

  #create(slot: number): Slab {
    const buffer = new ArrayBuffer(this.#slabBytes)
    const unused: Uint32Array[] = []
    for (let at = 0; at < FRAMES_PER_SLAB; at++) {
      unused.push(new Uint32Array(buffer, (at * this.#slabBytes) / FRAMES_PER_SLAB, this.#length))
    }
    const slab = { buffer, unused }
    this.#slabs[slot] = slab
    this.#slots.set(buffer, slot)
    this.#unusedCount += FRAMES_PER_SLAB
    return slab
  }
}
