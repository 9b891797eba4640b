/** Connections that get only an error reply, such as those beyond the connection limit. */
import { endStream } from './end-stream.ts'
import type { Stream, Timers } from './io.ts'

/** Each holds a file descriptor until its client has read the error, so older ones are closed. */
const OPEN_MAX = 32

export class RefusedStreams {
  readonly #timers: Pick<Timers, 'after'>
  /** Oldest first. */
  readonly #open = new Set<Stream>()

  constructor(timers: Pick<Timers, 'after'>) {
    this.#timers = timers
  }

  /** Sends the reply and ends the stream. Its input is discarded. */
  refuse(stream: Stream, reply: string): void {
    const [oldest] = this.#open
    if (oldest && this.#open.size >= OPEN_MAX) {
      this.#open.delete(oldest)
      oldest.destroy()
    }
    this.#open.add(stream)
    const onClose = () => {
      this.#open.delete(stream)
      linger.cancel()
    }
    stream.handle({ onData: () => {}, onEnd: () => {}, onClose })
    stream.write(reply)
    const linger = endStream(stream, this.#timers)
  }

  destroy(): void {
    for (const stream of this.#open) stream.destroy()
  }
}
