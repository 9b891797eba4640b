/** An open socket unit. Its connections wait in a backlog until a process accepts them. */
import type { Listener, Stream, StreamHandler } from '../../../../src/io/io.ts'
import type { ModelProcess } from './process.ts'

const IGNORE: StreamHandler = { onData: () => {}, onEnd: () => {}, onClose: () => {} }

export class ActivatedSocket {
  readonly #backlog = new Set<Stream>()
  readonly #holders = new Set<ModelProcess>()
  #accept: ((stream: Stream) => void) | null = null
  listener: Listener | null = null

  get hasBacklog(): boolean {
    return this.#backlog.size > 0
  }

  receive(stream: Stream): void {
    if (this.#accept) return this.#accept(stream)
    stream.handle({ ...IGNORE, onClose: () => this.#backlog.delete(stream) })
    stream.pause()
    this.#backlog.add(stream)
  }

  /** The socket stays open until the service manager and the service have both released it. */
  hold(holder: ModelProcess): void {
    this.#holders.add(holder)
    holder.onExit(() => this.release(holder))
  }

  release(holder: ModelProcess): void {
    if (!this.#holders.delete(holder) || this.#holders.size > 0) return
    void this.listener?.close()
    for (const stream of this.#backlog) stream.destroy()
  }

  acceptIn(process: ModelProcess, onStream: (stream: Stream) => void): Listener {
    const close = async (): Promise<void> => {
      this.#accept = null
      this.release(process)
    }
    process.onExit(close)
    this.#accept = (stream) => {
      process.onExit(() => {
        stream.handle(IGNORE)
        stream.destroy()
      })
      stream.resume()
      onStream(stream)
    }
    for (const stream of this.#backlog) this.#accept(stream)
    this.#backlog.clear()
    return { close }
  }
}
