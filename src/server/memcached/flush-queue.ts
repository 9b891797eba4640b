/**
 * The connections that have replies to write, and the shared buffers in which replies are built.
 *
 * Each connection sends all its ready replies in one write. Code that completes several requests
 * calls `run`, or `runIfMany` if more will follow. Otherwise the flush runs at the end of the event
 * loop iteration.
 *
 * A flush also continues the connection's pipelined requests, which can take milliseconds. So the
 * flushes of one iteration have a time limit, and the rest follow in order in the next iteration.
 */
import type { Clock, Timers } from '../../io/io.ts'
import { ReplyBuffer } from './reply-buffer.ts'

/** Flush early once this many connections are due. With fewer, woken clients have little to do. */
const MANY = 20
/** Far below the election timeout, because heartbeats wait meanwhile. */
const ITERATION_MS_MAX = 50

export class FlushQueue {
  /** Immediate replies of the connection whose input is being processed. */
  readonly replies = new ReplyBuffer()
  /** Scratch space for building a single reply or a single write. */
  readonly scratch = new ReplyBuffer()
  readonly #timers: Timers
  readonly #clock: Clock
  #due: { flush(): void }[] = []
  #isRunDue = false
  /** The time that flushes have taken since the last scheduled run began. */
  #spentMs = 0

  constructor({ timers, clock }: { readonly timers: Timers; readonly clock: Clock }) {
    this.#timers = timers
    this.#clock = clock
  }

  add(connection: { flush(): void }): void {
    this.#due.push(connection)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isRunDue) return
    this.#isRunDue = true
    this.#timers.soon(this.#runDue)
  }

  readonly #runDue = (): void => {
    this.#isRunDue = false
    this.#spentMs = 0
    this.run()
  }

  /** Flushes if many connections are due, so their clients proceed while others are served. */
  runIfMany(): void {
    if (this.#due.length >= MANY) this.run()
  }

  run(): void {
    if (this.#due.length === 0 || this.#spentMs >= ITERATION_MS_MAX) return
    const due = this.#due
    this.#due = []
    const sinceMs = this.#clock.monotonicMs() - this.#spentMs
    let flushedCount = 0
    for (const connection of due) {
      connection.flush()
      flushedCount++
      this.#spentMs = this.#clock.monotonicMs() - sinceMs
      if (this.#spentMs >= ITERATION_MS_MAX) break
    }
    if (flushedCount === due.length) return
    this.#due = due.slice(flushedCount).concat(this.#due)
    this.#schedule()
  }
}
