/** Joins a client's connection to a tunnel to another member, after `TUNNEL_COMMAND`. */

import { endStream } from '../../io/end-stream.ts'
import type { Stream, StreamHandler, Timer, Timers } from '../../io/io.ts'
import { TUNNEL_OPENED } from '../../protocol/cluster/tunnel.ts'
import type { OpenTunnel } from '../service/client-services.ts'

const OPEN_MS = 2_000

export class TunneledClient {
  readonly #client: Stream
  readonly #tunnel: Stream | null
  #linger: Timer | null = null
  #isClosed = false

  /** After a failure, the client gets an error line, and its connection ends. */
  constructor(client: Stream, timers: Timers, address: string, open: OpenTunnel | undefined) {
    let isOpen = false
    const late = timers.after(OPEN_MS, () => this.#tunnel?.destroy())
    const end = (why: string): void => {
      late.cancel()
      if (this.#isClosed) return
      if (!isOpen) client.write(`SERVER_ERROR ${why}\r\n`)
      client.resume()
      this.#linger = endStream(client, timers)
    }
    const handler: StreamHandler = {
      onOpen: () => {
        late.cancel()
        isOpen = true
        client.write(`${TUNNEL_OPENED}\r\n`)
      },
      onData: (chunk) => client.write(chunk) || this.#tunnel?.pause(),
      onDrain: () => client.resume(),
      onEnd: () => this.#tunnel?.destroy(),
      onClose: (error) =>
        end(error && 'code' in error ? String(error.code) : 'no connection with the cluster key'),
    }
    this.#client = client
    this.#tunnel = open?.(address, handler) ?? null
    if (!this.#tunnel) end('not a member of a token cluster')
  }

  /** @param chunk Valid only during the call. */
  write(chunk: Buffer): void {
    if (this.#tunnel?.write(Buffer.from(chunk)) === false) this.#client.pause()
  }

  drained(): void {
    this.#tunnel?.resume()
  }

  end(): void {
    this.#tunnel?.end()
  }

  /** Call it when the client's connection has closed. */
  close(): void {
    this.#isClosed = true
    this.#linger?.cancel()
    this.#tunnel?.destroy()
  }
}
