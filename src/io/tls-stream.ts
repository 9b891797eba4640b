/**
 * A stream that begins with a handshake. Its user has it from the first moment, so that limits on connections
 * count it too; what is written meanwhile waits, and never leaves if the handshake fails.
 */
import type { Socket } from 'node:net'
import type { Address, Stream, StreamHandler, TlsError } from './io.ts'
import { heldBytes, SLICE_BYTES } from './sliced-writes.ts'
import { NodeStream } from './socket-stream.ts'
import type { OnReady } from './tls.ts'

export class TlsStream implements Stream {
  readonly remote: Address
  keyId: string | undefined
  readonly #socket: Socket
  readonly #isAccepted: boolean
  #secure: Socket | null = null
  #stream: Stream | null = null
  #handler: StreamHandler | null = null
  /** What is to be done once the handshake is over. */
  #early: ((stream: Stream) => void)[] = []
  #earlyBytes = 0
  #failure: Error | null = null

  constructor(socket: Socket, remote: Address, isAccepted: boolean) {
    this.#socket = socket
    this.remote = remote
    this.#isAccepted = isAccepted
    socket.on('error', (error) => {
      this.#failure ??= error
    })
    socket.once('close', () => {
      // Why a handshake failed may be told just after this.
      if (!this.#stream) setImmediate(() => this.#handler?.onClose(this.#failure))
    })
  }

  handle(handler: StreamHandler): void {
    this.#handler = handler
  }

  readonly onRefused = (error: TlsError): void => {
    this.#failure = error
  }

  readonly onReady: OnReady = (socket, keyId) => {
    const handler = this.#handler
    if (!handler || this.#socket.destroyed) return void socket.destroy()
    const stream = new NodeStream(socket, this.remote, true)
    this.keyId = keyId
    this.#stream = stream
    this.#secure = socket === this.#socket ? null : socket
    stream.handle({
      // TLS may still have some that it has decrypted.
      onData: (chunk) => socket.destroyed || handler.onData(chunk),
      onEnd: () => socket.destroyed || handler.onEnd(),
      onDrain: () => handler.onDrain?.(),
      onClose: (error) => handler.onClose(this.#failure ?? error),
    })
    stream.resume()
    socket.cork() // so it counts them as `write` has, and drains if that has returned false
    for (const early of this.#early.splice(0)) early(stream)
    socket.uncork()
    if (!this.#isAccepted) handler.onOpen?.()
  }

  write(chunk: Uint8Array | string): boolean {
    if (this.#stream) return this.#stream.write(chunk)
    this.#earlyBytes += chunk.length
    this.#early.push((stream) => stream.write(chunk))
    return this.#earlyBytes < this.#socket.writableHighWaterMark
  }

  writeAll(chunks: readonly Uint8Array[]): boolean {
    return this.#stream?.writeAll(chunks) ?? chunks.map((chunk) => this.write(chunk)).every(Boolean)
  }

  /**
   * Node counts a write as waiting until the next turn at least, though it was encrypted at once. What is
   * really left of it is in the queue of the socket below, or waits for its slice.
   */
  get bufferedBytes(): number {
    if (!this.#secure) return this.#stream?.bufferedBytes ?? this.#earlyBytes
    const { writableLength, _writableState: state } = this.#secure as Inner
    if (writableLength === 0) return 0
    const underWay = state?.writelen ?? 0
    const queued = (this.#socket as Inner)._handle?.writeQueueSize ?? underWay
    const left = queued + heldBytes(this.#secure)
    const least = underWay > SLICE_BYTES ? 1 : 0
    return writableLength - underWay + Math.min(underWay, Math.max(least, left))
  }

  pause(): void {
    this.#whenReady((stream) => stream.pause())
  }

  resume(): void {
    this.#whenReady((stream) => stream.resume())
  }

  end(): void {
    this.#whenReady((stream) => stream.end())
  }

  destroy(): void {
    if (this.#stream) this.#stream.destroy()
    else this.#socket.destroy()
  }

  #whenReady(act: (stream: Stream) => void): void {
    if (this.#stream) act(this.#stream)
    else this.#early.push(act)
  }
}

interface Inner extends Socket {
  readonly _writableState?: { readonly writelen?: number }
  readonly _handle?: { readonly writeQueueSize?: number } | null
}
