/**
 * What the connections of one server share: the queue of those that have replies to write, the
 * turns in which long replies are made, and the memory that they may take together.
 */
import type { Clock, Timers } from '../../io/io.ts'
import { CLIENT_MEMORY_BYTES, MemoryPool } from '../limits/client-memory.ts'
import { FlushQueue } from './flush-queue.ts'

/** So many parts of long replies are made in one turn of the event loop. */
const PARTS_MAX = 4

export class Shared {
  readonly flushes: FlushQueue
  readonly requests: MemoryPool
  readonly replies: MemoryPool
  readonly #timers: Timers
  readonly #parts: (() => void)[] = []

  constructor(
    io: { readonly timers: Timers; readonly clock: Clock },
    memoryBytes = CLIENT_MEMORY_BYTES,
  ) {
    this.#timers = io.timers
    this.flushes = new FlushQueue(io.timers)
    this.requests = new MemoryPool(memoryBytes / 2, io)
    this.replies = new MemoryPool(memoryBytes / 2, io)
  }

  /** Makes a part of a long reply when its turn comes. In between, everything else goes on. */
  makeSoon(makePart: () => void): void {
    if (this.#parts.push(makePart) === 1) this.#timers.soon(this.#makeSome)
  }

  readonly #makeSome = (): void => {
    const parts = this.#parts.splice(0, PARTS_MAX)
    if (this.#parts.length > 0) this.#timers.soon(this.#makeSome)
    for (const makePart of parts) makePart()
  }
}
