/** Returns the memory of removed items to the operating system, also while the server is idle. */
import type { Io } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import type { AppliedState } from '../keystore/applied-state.ts'

const CHECK_MS = 250
/** A collection is forced once the garbage exceeds this share of the items plus this amount. */
const GARBAGE_SHARE = 1 / 16
const GARBAGE_BYTES = 4 * MIB
/** Less garbage, down to the minimum, is collected after this time. */
const GARBAGE_MS = 10_000
const GARBAGE_BYTES_MIN = 4 * MIB

export interface MemoryReturnOptions {
  readonly io: Io
  readonly state: AppliedState
  readonly wake: () => void
}

export class MemoryReturn {
  readonly #options: MemoryReturnOptions
  #checkAtMs = 0
  #collectedAtMs = 0

  constructor(options: MemoryReturnOptions) {
    this.#options = options
  }

  runDue(nowMs: number): void {
    const { wake, io, state } = this.#options
    const { stores } = state
    const isRecent = nowMs - this.#collectedAtMs < GARBAGE_MS
    let [bytes, garbageBytes] = [0, 0]
    for (const items of stores) {
      bytes += items.bytes
      garbageBytes += items.garbageBytes
    }
    if (garbageBytes > (isRecent ? GARBAGE_SHARE * bytes + GARBAGE_BYTES : GARBAGE_BYTES_MIN)) {
      io.process.freeMemory?.()
      for (const items of stores) items.garbageCollected()
      this.#collectedAtMs = nowMs
    }
    if (nowMs < this.#checkAtMs) return
    if (stores.some((items) => items.shrink(nowMs))) wake()
    else this.#checkAtMs = nowMs + CHECK_MS
  }
}
