/**
 * A stream that starts with a TLS handshake. It exists before the handshake, so that connection
 * limits count it. Early writes are queued, and are never sent if the handshake fails.
 */
import type { Socket } from 'node:net'
import type { Address, DetachedStream, Stream, StreamHandler, TlsError } from './io.ts'
import { SharedTlsReadStream } from './shared-tls-reads.ts'
import { heldBytes, SLICE_BYTES } from './sliced-writes.ts'
import { NodeStream } from './socket-stream.ts'
import type { OnReady } from './tls.ts'

export class TlsStream implements Stream {
  readonly remote: Address
  keyId: string | undefined
  readonly #socket: Socket
  readonly #isAccepted: boolean
  readonly #hasSharedReads: boolean
  #secure: Socket | null = null
  #stream: NodeStream | null = null
  #handler: StreamHandler | null = null
  /** Operations deferred until the handshake completes. */
  #early: ((stream: Stream) => void)[] = []
  #earlyBytes = 0
  #failure: Error | null = null

  /** @param hasSharedReads See `Network.listen`. */
  constructor(socket: Socket, remote: Address, isAccepted: boolean, hasSharedReads = false) {
    this.#socket = socket
    this.remote = remote
    this.#isAccepted = isAccepted
    this.#hasSharedReads = hasSharedReads
    socket.on('error', (error) => {
      this.#failure ??= error
    })
    socket.once('close', () => {
      // The reason for a failed handshake may be reported just after this event.
      if (!this.#stream) setImmediate(() => this.#handler?.onClose(this.#failure))
    })
  }

  get localHost(): string | undefined {
    return this.#stream?.localHost
  }

  get localPort(): number | undefined {
    return this.#stream?.localPort
  }

  get isLocal(): boolean | undefined {
    return this.#stream?.isLocal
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
    this.#secure = socket === this.#socket ? null : socket
    const Kind = this.#secure && this.#hasSharedReads ? SharedTlsReadStream : NodeStream
    const stream = new Kind(socket, this.remote, true)
    this.keyId = keyId
    this.#stream = stream
    stream.handle({
      // TLS may still hold decrypted data after the socket is destroyed.
      onData: (chunk) => socket.destroyed || handler.onData(chunk),
      onEnd: () => socket.destroyed || handler.onEnd(),
      onDrain: () => handler.onDrain?.(),
      onClose: (error) => handler.onClose(this.#failure ?? error),
    })
    stream.resume()
    socket.cork() // count the bytes as `write` did, so `drain` fires if it returned false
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

  tryWrite(chunks: readonly Uint8Array[]): number {
    return this.#stream?.tryWrite(chunks) ?? 0
  }

  /**
   * Node counts a write as buffered until the next turn at least, although it is encrypted at once.
   * The real remainder is in the underlying socket's queue, or not yet sliced.
   */
  get bufferedBytes(): number {
    if (!this.#secure) return this.#stream?.bufferedBytes ?? this.#earlyBytes
    const { writableLength, _writableState: state } = this.#secure as Inner
    if (writableLength === 0) return 0
    const inFlight = state?.writelen ?? 0
    const queued = (this.#socket as Inner)._handle?.writeQueueSize ?? inFlight
    const left = queued + heldBytes(this.#secure)
    const least = inFlight > SLICE_BYTES ? 1 : 0
    return writableLength - inFlight + Math.min(inFlight, Math.max(least, left))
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

  reset(): void {
    if (this.#stream) this.#stream.reset()
    else this.destroy()
  }

  /** Where TLS is optional, the client may not use it. */
  get isDetachable(): boolean {
    return this.#stream?.isDetachable === true
  }

  detach(): DetachedStream {
    return (this.#stream as NodeStream).detach()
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
