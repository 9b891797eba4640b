/** A `Stream` over one of Node's sockets. */
import fs from 'node:fs'
import net from 'node:net'
import { expectGarbage, LARGE_BYTES } from './heap.ts'
import {
  type Address,
  type DetachedStream,
  isOnThisMachine,
  type Stream,
  type StreamHandler,
} from './io.ts'
import { firstSlice } from './sliced-writes.ts'

/** At most this much is read from a client's socket at once. */
const READ_BYTES = 64 * 1024

/**
 * Bytes of the write in flight that the kernel has already accepted.
 *
 * Node counts the whole write as buffered until it completes, which can take minutes with a slow
 * reader. Not valid for a connecting socket, where it would include writes queued for the connect.
 */
function acceptedBytes(socket: net.Socket): number {
  const { _writableState: state, _handle: handle } = socket as unknown as {
    readonly _writableState?: { readonly writelen?: number }
    readonly _handle?: { readonly writeQueueSize?: number } | null
  }
  return Math.max(0, (state?.writelen ?? 0) - (handle?.writeQueueSize ?? Number.POSITIVE_INFINITY))
}

/** The socket's non-blocking file descriptor; negative if Node does not expose one. */
function descriptorOf(socket: net.Socket): number {
  return (socket as { readonly _handle?: { readonly fd?: number } | null })._handle?.fd ?? -1
}

/**
 * Parts of a socket's handle that Node's types omit. They are no public API, so each use has a
 * fallback.
 */
interface ReadingHandle {
  readStart(): number
  readStop(): number
}

export class NodeStream implements Stream {
  readonly remote: Address
  #socket: net.Socket
  /** Whether the other side opened the connection. */
  readonly #isAccepted: boolean
  /** Valid only while the socket is writable. null until it is needed. */
  #fd: number | null = null

  constructor(socket: net.Socket, remote: Address, isAccepted: boolean) {
    this.#socket = socket
    this.#isAccepted = isAccepted
    this.remote = remote
  }

  get localHost(): string | undefined {
    return this.#socket.localAddress?.replace(/^::ffff:/, '')
  }

  get localPort(): number | undefined {
    return this.#socket.localPort
  }

  get isLocal(): boolean {
    return isOnThisMachine(this.#socket)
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
    return socket.on('data', (chunk: Buffer) => {
      if (chunk.length >= LARGE_BYTES) expectGarbage(chunk.length)
      handler.onData(chunk)
    })
  }

  write(chunk: Uint8Array | string): boolean {
    if (!this.#socket.writable) return true
    if (chunk.length >= LARGE_BYTES) expectGarbage(chunk.length)
    return typeof chunk === 'string'
      ? this.#socket.write(chunk, 'latin1')
      : this.#socket.write(chunk)
  }

  writeAll(chunks: readonly Uint8Array[]): boolean {
    if (chunks.length === 1) return this.write(chunks[0] as Uint8Array)
    if (!this.#socket.writable) return true
    this.#socket.cork()
    let acceptsMore = true
    for (const chunk of chunks) acceptsMore = this.write(chunk)
    this.#socket.uncork()
    return acceptsMore
  }

  tryWrite(chunks: readonly Uint8Array[]): number {
    const socket = this.#socket
    if (!this.#isAccepted || !socket.writable || socket.writableLength > 0) return 0
    if ('encrypted' in socket) {
      // An idle TLS socket encrypts one slice during the call.
      const slice = firstSlice(chunks)
      this.writeAll(slice)
      return slice.reduce((sum, { length }) => sum + length, 0)
    }
    // `socket.write` would keep the chunks if the kernel accepted only a part of them.
    this.#fd ??= descriptorOf(socket)
    if (this.#fd < 0) return 0
    try {
      if (chunks.length === 1) return fs.writeSync(this.#fd, chunks[0] as Uint8Array)
      return fs.writevSync(this.#fd, chunks)
    } catch {
      return 0 // the kernel's buffer is full, or the next `write` reports the error
    }
  }

  get bufferedBytes(): number {
    const { writableLength } = this.#socket
    if (writableLength === 0 || !this.#isAccepted) return writableLength
    return writableLength - acceptedBytes(this.#socket)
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

  reset(): void {
    try {
      this.#socket.resetAndDestroy()
    } catch {
      this.destroy() // a Unix socket, or TLS
    }
  }

  get isDetachable(): boolean {
    const socket = this.#socket
    return !('encrypted' in socket) && socket.readableLength === 0 && descriptorOf(socket) >= 0
  }

  detach(): DetachedStream {
    const socket = this.#socket
    // After `pause`, Node may still fill its own buffer.
    const { _handle: handle } = socket as unknown as { readonly _handle: ReadingHandle }
    handle.readStop()
    handle.readStart = () => 0
    return {
      remote: this.remote,
      get handle() {
        return descriptorOf(socket) < 0 ? null : handle
      },
      read(bytesMax) {
        const buffer = Buffer.allocUnsafe(Math.min(bytesMax, READ_BYTES))
        try {
          return buffer.subarray(0, fs.readSync(descriptorOf(socket), buffer))
        } catch {
          return buffer.subarray(0, 0) // nothing has arrived, or the connection is broken
        }
      },
    }
  }
}

/**
 * A stream that reads into a buffer shared by all such streams, to avoid an allocation per read.
 * Node offers `onread` only for outgoing sockets, so an accepted socket passes its handle to a new
 * socket with that option before it reads anything.
 */
export class SharedReadStream extends NodeStream {
  protected override listenTo(socket: net.Socket, handler: StreamHandler): net.Socket {
    const accepted = socket as unknown as { _handle?: object | null }
    const handle = accepted._handle
    // Already closed, or this version of Node has different internals.
    if (!handle) return super.listenTo(socket, handler).resume()
    accepted._handle = null
    const onread: net.OnReadOpts = {
      buffer: readBuffer,
      callback: (length) => {
        if (length >= LARGE_BYTES) expectGarbage(length)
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

/** Consecutive requests often have the same length, so the last view is reused if it fits. */
function startOfReadBuffer(length: number): Buffer {
  if (lastRead.length !== length) lastRead = readBuffer.subarray(0, length)
  return lastRead
}
