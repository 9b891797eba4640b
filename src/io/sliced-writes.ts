/**
 * Splits large TLS writes into slices.
 *
 * Node encrypts each write whole, into memory that the socket keeps until it closes: a thousand
 * idle clients that have each read a megabyte would hold a gigabyte. A socket's timeout also sees
 * no progress within such a write, and would mistake a slow reader for a stalled one.
 */
import type { Socket } from 'node:net'

/** TLS passes on a write of up to this size at once; it may split longer ones. */
export const SLICE_BYTES = 64 * 1024

interface PendingWrite {
  readonly chunk: Buffer | string
  readonly encoding: BufferEncoding
}
type Done = (error?: Error | null) => void

const held = new WeakMap<Socket, number>()

/** Bytes of the write in flight that have not been passed to TLS yet. */
export function heldBytes(socket: Socket): number {
  return held.get(socket) ?? 0
}

export function writeInSlices(socket: Socket): void {
  const write = socket._write.bind(socket)
  const writev = socket._writev?.bind(socket)
  if (!writev) return
  const writeAll = (writes: PendingWrite[], done: Done) => {
    if (writes.reduce((sum, { chunk }) => sum + chunk.length, 0) <= SLICE_BYTES) {
      return writev(writes, done)
    }
    const stack = writes.map(bufferOf).reverse()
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

/** The first `SLICE_BYTES` of the chunks. */
export function firstSlice(chunks: readonly Uint8Array[]): Uint8Array[] {
  const slice: Uint8Array[] = []
  let capacity = SLICE_BYTES
  for (const chunk of chunks) {
    slice.push(chunk.length > capacity ? chunk.subarray(0, capacity) : chunk)
    capacity -= chunk.length
    if (capacity <= 0) break
  }
  return slice
}

function bufferOf({ chunk, encoding }: PendingWrite): Buffer {
  return typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk
}

/** @param stack The remaining buffers in reverse order. */
function takeSlice(stack: Buffer[]): PendingWrite[] {
  const slice: PendingWrite[] = []
  for (let capacity = SLICE_BYTES; capacity > 0;) {
    const bytes = stack.pop()
    if (!bytes) break
    if (bytes.length > capacity) stack.push(bytes.subarray(capacity))
    slice.push({ chunk: bytes.subarray(0, capacity), encoding: 'latin1' })
    capacity -= bytes.length
  }
  return slice
}
