/**
 * Decrypts into a buffer that all such streams share. Node would allocate a buffer for each TLS
 * record, which costs more than decrypting a short record, and offers `onread` only for a TLS socket
 * that opens its own connection.
 */
import type { Socket } from 'node:net'
import { expectGarbage, LARGE_BYTES } from './heap.ts'
import type { StreamHandler } from './io.ts'
import { NodeStream } from './socket-stream.ts'

/** The most plaintext that a TLS record holds. */
const RECORD_BYTES = 16 * 1024
const plaintext = new ArrayBuffer(RECORD_BYTES)

/** Parts of a socket's handle that Node's types omit. */
interface ReadHandle {
  /** Passes a view of the bytes to the socket's `push`. After `useUserBuffer`, it gets no memory. */
  onread?: (memory?: ArrayBuffer) => void
  useUserBuffer?(buffer: Buffer): void
}

/** A stream whose chunks are valid only until `onData` returns. */
export class SharedTlsReadStream extends NodeStream {
  protected override listenTo(socket: Socket, handler: StreamHandler): Socket {
    super.listenTo(socket, handler)
    const { _handle: handle } = socket as { readonly _handle?: ReadHandle | null }
    // Already closed, or this version of Node has different internals.
    if (!handle?.onread || !handle.useUserBuffer) return socket
    const { onread } = handle
    handle.useUserBuffer(Buffer.from(plaintext))
    handle.onread = (memory = plaintext) => onread.call(handle, memory)
    const enqueue = socket.push.bind(socket)
    socket.push = (chunk: Buffer | null): boolean => {
      if (chunk === null) return enqueue(null)
      // A paused socket still decrypts the records that have arrived.
      if (!socket.readableFlowing || socket.readableLength > 0) return enqueue(Buffer.from(chunk))
      if (chunk.length >= LARGE_BYTES) expectGarbage(chunk.length)
      handler.onData(chunk)
      return true
    }
    return socket
  }
}
