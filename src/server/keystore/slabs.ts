/**
 * A pool of equal blocks, for arena segments or index pages. Blocks are reused, because touching new
 * memory is slow. They are carved from slabs that are large enough to be mapped separately, so a
 * slab takes memory only as far as it has been carved, and freeing it shrinks the process.
 *
 * If many blocks stay unused for a while, one slab at a time is drained: it hands out no more
 * blocks, the owner moves its data out, and the slab is then freed.
 */

import { MIB } from '../../protocol/bytes.ts'
import { ALWAYS_MAPPED_BYTES, free } from '../../protocol/mapped-memory.ts'

/** Unused blocks that are kept: a share of those in use, plus as many again up to a limit. */
const SPARE_SHARE = 1 / 8
const SPARE_BYTES = 16 * MIB
/** More are kept for this long, because the next snapshot or write may need them. */
const SURPLUS_MS = 5_000

let slabCount = 0

/** The size of all slabs of this process, as V8 counts them. */
export function slabBytes(): number {
  return slabCount * ALWAYS_MAPPED_BYTES
}

interface Slab {
  readonly buffer: ArrayBuffer
  carvedBytes: number
  readonly unused: Uint32Array[]
}

export class Slabs {
  /** The size of the blocks that have been carved, and of the unused ones among them. */
  heldBytes = 0
  spareBytes = 0
  readonly #blockBytes: number
  readonly #slabs = new Map<ArrayBufferLike, Slab>()
  #draining: Slab | null = null
  #surplusSinceMs: number | null = null

  /** @param blockBytes A power of two. */
  constructor(blockBytes: number) {
    this.#blockBytes = blockBytes
  }

  /** Returns a block, which is not zeroed. */
  take(): Uint32Array {
    let open: Slab | null = null
    for (const slab of this.#slabs.values()) {
      if (slab === this.#draining) continue
      if (slab.carvedBytes < ALWAYS_MAPPED_BYTES) open = slab
      const block = slab.unused.pop()
      if (!block) continue
      this.spareBytes -= this.#blockBytes
      return block
    }
    return this.#carve(open ?? this.#create())
  }

  release(block: Uint32Array): void {
    this.#slabs.get(block.buffer)?.unused.push(block)
    this.spareBytes += this.#blockBytes
  }

  /** Whether a slab is being drained, and still has blocks in use. */
  get isWaitingForOwner(): boolean {
    const slab = this.#draining
    return slab !== null && slab.unused.length * this.#blockBytes < slab.carvedBytes
  }

  /** Whether the owner should move its data out of this block, and release it. */
  isDraining(block: Uint32Array): boolean {
    return block.buffer === this.#draining?.buffer
  }

  /**
   * Frees the slab that has been drained, or begins to drain one.
   * @param isUrgent Whether other memory is growing, so that a surplus may not wait.
   * @returns whether there is more to do at once.
   */
  shrink(nowMs: number, isUrgent = false): boolean {
    if (this.#draining) {
      if (!this.isWaitingForOwner) this.#free(this.#draining)
      return true
    }
    const usedBytes = this.heldBytes - this.spareBytes
    const hasSurplus = this.spareBytes > SPARE_SHARE * usedBytes + Math.min(SPARE_BYTES, usedBytes)
    this.#surplusSinceMs = hasSurplus ? (this.#surplusSinceMs ?? nowMs) : null
    const hasWaited = nowMs - (this.#surplusSinceMs ?? nowMs) >= SURPLUS_MS
    if (!hasSurplus || !(hasWaited || isUrgent)) return false
    this.#draining = [...this.#slabs.values()].reduce((emptiest, each) => {
      return each.unused.length > emptiest.unused.length ? each : emptiest
    })
    return true
  }

  #create(): Slab {
    const buffer = Buffer.allocUnsafeSlow(ALWAYS_MAPPED_BYTES).buffer as ArrayBuffer
    const slab = { buffer, carvedBytes: 0, unused: [] }
    this.#slabs.set(buffer, slab)
    slabCount++
    return slab
  }

  #carve(slab: Slab): Uint32Array {
    const length = this.#blockBytes / Uint32Array.BYTES_PER_ELEMENT
    const block = new Uint32Array(slab.buffer, slab.carvedBytes, length)
    slab.carvedBytes += this.#blockBytes
    this.heldBytes += this.#blockBytes
    return block
  }

  #free({ buffer, carvedBytes }: Slab): void {
    this.#draining = null
    this.#slabs.delete(buffer)
    slabCount--
    this.heldBytes -= carvedBytes
    this.spareBytes -= carvedBytes
    free(buffer)
  }
}
