/**
 * Gives long writes to TLS a slice at a time.
 *
 * Node encrypts a write as a whole, into memory that the socket keeps until it is closed: a thousand resting
 * clients that have each read a megabyte would hold a gigabyte. Also, a socket's timeout sees no progress
 * within such a write, and would take a slow reader for one that has stopped.
 */
import type { Socket } from 'node:net'

/** TLS passes on a write of up to this length at once, and longer ones maybe in parts. */
export const SLICE_BYTES = 64 * 1024

interface Piece {
  readonly chunk: Buffer | string
  readonly encoding: BufferEncoding
}
type Done = (error?: Error | null) => void

const held = new WeakMap<Socket, number>()

/** How much of the write that is under way TLS has not got yet. */
export function heldBytes(socket: Socket): number {
  return held.get(socket) ?? 0
}

export function writeInSlices(socket: Socket): void {
  const write = socket._write.bind(socket)
  const writev = socket._writev?.bind(socket)
  if (!writev) return
  const writeAll = (pieces: Piece[], done: Done) => {
    if (pieces.reduce((sum, { chunk }) => sum + chunk.length, 0) <= SLICE_BYTES) {
      return writev(pieces, done)
    }
    const stack = pieces.map(bytesOf).reverse()
    let leftBytes = stack.reduce((sum, { length }) => sum + length, 0)
    const next: Done = (error) => {
      if (error || leftBytes === 0 || socket.destroyed) return done(error)
      leftBytes = Math.max(0, leftBytes - SLICE_BYTES)
      held.set(socket, leftBytes)
      writev(takeSlice(stack), next)
    }
    next()
  }
  socket._writev = writeAll
  socket._write = (chunk, encoding, done) =>
    chunk.length <= SLICE_BYTES
      ? write(chunk, encoding, done)
      : writeAll([{ chunk, encoding }], done)
}

function bytesOf({ chunk, encoding }: Piece): Buffer {
  return typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk
}

/** @param stack Has the first bytes at its end. */
function takeSlice(stack: Buffer[]): Piece[] {
  const slice: Piece[] = []
  for (let room = SLICE_BYTES; room > 0; ) {
    const bytes = stack.pop()
    if (!bytes) break
    if (bytes.length > room) stack.push(bytes.subarray(room))
    slice.push({ chunk: bytes.subarray(0, room), encoding: 'latin1' })
    room -= bytes.length
  }
  return slice
}
