/**
 * The connections of a server that have replies to write, and the buffers in which replies are put
 * together.
 *
 * Replies that become known together leave together. Whoever has made several known calls `run`, or
 * `runIfMany` while more are to come; replies for which nobody does are written at the end of the
 * event loop's turn. Each connection makes one write for all its replies.
 */
import type { Timers } from '../../io/io.ts'
import { ReplyBuffer } from './reply-buffer.ts'

/**
 * With this many connections due, replies leave early. With fewer, the clients that they wake would
 * find little to do.
 */
const MANY = 20

export class FlushQueue {
  /** Replies that the connection which is taking requests gives at once. */
  readonly replies = new ReplyBuffer()
  /** For whoever puts together a single reply, or a single write. */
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

  /** Writes replies if many are due: their clients go on while others are answered. */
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
