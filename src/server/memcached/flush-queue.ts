/**
 * The connections that have replies to write, and the shared buffers in which replies are built.
 *
 * Each connection sends all its ready replies in one write. Code that completes several requests
 * calls `run`, or `runIfMany` if more will follow. Otherwise the flush runs at the end of the event
 * loop iteration.
 */
import type { Timers } from '../../io/io.ts'
import { ReplyBuffer } from './reply-buffer.ts'

/** Flush early once this many connections are due. With fewer, woken clients have little to do. */
const MANY = 20

export class FlushQueue {
  /** Immediate replies of the connection whose input is being processed. */
  readonly replies = new ReplyBuffer()
  /** Scratch space for building a single reply or a single write. */
  readonly scratch = new ReplyBuffer()
  readonly #timers: Timers
  #due: { flush(): void }[] = []
  #isRunDue = false

  constructor(timers: Timers) {
    this.#timers = timers
  }

  add(connection: { flush(): void }): void {
    this.#due.push(connection)
    if (this.#isRunDue) return
    this.#isRunDue = true
    this.#timers.soon(this.#runDue)
  }

  readonly #runDue = (): void => {
    this.#isRunDue = false
    this.run()
  }

  /** Flushes if many connections are due, so their clients proceed while others are served. */
  runIfMany(): void {
    if (this.#due.length >= MANY) this.run()
  }

  run(): void {
    if (this.#due.length === 0) return
    const due = this.#due
    this.#due = []
    for (const connection of due) connection.flush()
  }
}
