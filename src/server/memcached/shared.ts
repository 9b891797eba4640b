/** State shared by all connections: flush queue, memory pools and scheduling of long replies. */
import type { Clock, Timers } from '../../io/io.ts'
import { CLIENT_MEMORY_BYTES, MemoryPool } from '../limits/client-memory.ts'
import { FlushQueue } from './flush-queue.ts'

/** The maximum number of reply parts built per event loop iteration. */
const PARTS_MAX = 4

export class Shared {
  readonly flushes: FlushQueue
  readonly requests: MemoryPool
  readonly replies: MemoryPool
  /**
   * Input that was read before its connection had to wait. Beyond this pool's limit it counts as
   * requests, where enough of it causes rejections.
   */
  readonly received: MemoryPool
  /** Up to this size of `replies`, a client that has read all its replies gets another one. */
  readonly promptReplyBytes: number
  /** The closed connections that have writes in flight. A shutdown waits for those too. */
  readonly closedWriters = new Set<object>()
  readonly #timers: Timers
  readonly #parts: (() => void)[] = []

  constructor(
    io: { readonly timers: Timers; readonly clock: Clock },
    memoryBytes = CLIENT_MEMORY_BYTES,
    receivedBytes = 0,
  ) {
    this.#timers = io.timers
    this.flushes = new FlushQueue(io)
    this.requests = new MemoryPool(memoryBytes / 2, io)
    this.received = new MemoryPool(receivedBytes, io)
    this.replies = new MemoryPool(memoryBytes / 2, io)
    this.promptReplyBytes = receivedBytes
  }

  /** Schedules building one part of a long reply, so that other work runs in between. */
  makeSoon(makePart: () => void): void {
    if (this.#parts.push(makePart) === 1) this.#timers.soon(this.#makeSome)
  }

  readonly #makeSome = (): void => {
    const parts = this.#parts.splice(0, PARTS_MAX)
    if (this.#parts.length > 0) this.#timers.soon(this.#makeSome)
    for (const makePart of parts) makePart()
  }
}
