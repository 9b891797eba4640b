/** A `Stream` over one of Node's sockets. */
import net from 'node:net'
import type { Address, Stream, StreamHandler } from './io.ts'

/** At most this much is read from a client's socket at once. */
const READ_BYTES = 64 * 1024

/**
 * How many bytes of the write that is under way the system has taken already.
 *
 * Node counts all of that write as waiting until all of it is taken, which may take minutes if it
 * is large and the reader is slow. For a socket that is still connecting the number would be wrong,
 * as it would include writes that wait for the connection.
 */
function takenBytes(socket: net.Socket): number {
  const { _writableState: state, _handle: handle } = socket as unknown as {
    readonly _writableState?: { readonly writelen?: number }
    readonly _handle?: { readonly writeQueueSize?: number } | null
  }
  return Math.max(0, (state?.writelen ?? 0) - (handle?.writeQueueSize ?? Number.POSITIVE_INFINITY))
}

export class NodeStream implements Stream {
  readonly remote: Address
  #socket: net.Socket
  /** Whether the other side opened the connection. */
  readonly #isAccepted: boolean

  constructor(socket: net.Socket, remote: Address, isAccepted: boolean) {
    this.#socket = socket
    this.#isAccepted = isAccepted
    this.remote = remote
  }

  handle(handler: StreamHandler): void {
    this.#socket = this.listenTo(this.#socket, handler)
    const socket = this.#socket
    let failure: Error | null = null
    socket.on('connect', () => handler.onOpen?.())
    socket.on('end', () => handler.onEnd())
    socket.on('drain', () => handler.onDrain?.())
    socket.on('error', (error) => {
      failure = error
    })
    socket.on('close', () => handler.onClose(failure))
  }

  /** Starts to read. @returns the socket to use from now on. */
  protected listenTo(socket: net.Socket, handler: StreamHandler): net.Socket {
    return socket.on('data', (chunk) => handler.onData(chunk))
  }

  write(chunk: Uint8Array | string): boolean {
    if (!this.#socket.writable) return true
    return typeof chunk === 'string'
      ? this.#socket.write(chunk, 'latin1')
      : this.#socket.write(chunk)
  }

  writeAll(chunks: readonly Uint8Array[]): boolean {
    if (!this.#socket.writable) return true
    this.#socket.cork()
    let roomy = true
    for (const chunk of chunks) roomy = this.#socket.write(chunk)
    this.#socket.uncork()
    return roomy
  }

  get bufferedBytes(): number {
    const { writableLength } = this.#socket
    if (writableLength === 0 || !this.#isAccepted) return writableLength
    return writableLength - takenBytes(this.#socket)
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  end(): void {
    this.#socket.end()
  }

  destroy(): void {
    this.#socket.destroy()
  }
}

/**
 * A stream that reads into one buffer, which all such streams share. Node would allocate one for
 * each read.
 *
 * Node has the option for this, `onread`, only for sockets that connect. So an accepted socket that
 * has read nothing yet hands its handle to a new socket with that option.
 */
export class SharedReadStream extends NodeStream {
  protected override listenTo(socket: net.Socket, handler: StreamHandler): net.Socket {
    const accepted = socket as unknown as { _handle?: object | null }
    const handle = accepted._handle
    // closed already, or this version of Node differs
    if (!handle) return super.listenTo(socket, handler).resume()
    accepted._handle = null
    const onread: net.OnReadOpts = {
      buffer: readBuffer,
      callback: (length) => {
        handler.onData(startOfReadBuffer(length))
        return true
      },
    }
    const options = { handle, allowHalfOpen: true, onread }
    return new net.Socket(options as net.SocketConstructorOpts)
  }
}

const readBuffer = Buffer.allocUnsafeSlow(READ_BYTES)
let lastRead = readBuffer.subarray(0, 0)

/**
 * Returns the first bytes of the shared buffer. Requests are often as long as the one before, so
 * the last view is used again if it fits.
 */
function startOfReadBuffer(length: number): Buffer {
  if (lastRead.length !== length) lastRead = readBuffer.subarray(0, length)
  return lastRead
}
