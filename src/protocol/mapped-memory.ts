/**
 * Memory that returns to the operating system when it is freed. glibc serves most buffers from a
 * heap that shrinks only at its end, and Node.js has no call that trims it.
 */

import { MIB } from './bytes.ts'

/**
 * glibc maps a buffer of this size by itself, whatever was allocated and freed before. Its threshold
 * rises to the largest mapped buffer that has been freed, up to this size.
 */
export const ALWAYS_MAPPED_BYTES = 32 * MIB

/**
 * V8 maps a resizable buffer itself, so it can have any size. JavaScript accesses its elements five
 * times more slowly than those of other buffers; native copies are as fast. A function that has
 * accessed such a buffer stays slower for all other buffers, too.
 */
export function mappedBuffer(length: number): ArrayBuffer {
  return new ArrayBuffer(length, { maxByteLength: length })
}

/** Ordinary requests and batches are shorter, and are parsed faster in plain buffers. */
const PLAIN_BYTES_MAX = 2 * MIB

/** Like `Buffer.allocUnsafeSlow`, but a buffer of several MB is mapped. */
export function ownBuffer(length: number): Buffer {
  if (length <= PLAIN_BYTES_MAX) return Buffer.allocUnsafeSlow(length)
  return Buffer.from(mappedBuffer(length))
}

/** Like `Buffer.allocUnsafe`, but a buffer of several MB is mapped. */
export function anyBuffer(length: number): Buffer {
  return length <= PLAIN_BYTES_MAX ? Buffer.allocUnsafe(length) : ownBuffer(length)
}

/** Like `Buffer.concat`, but a buffer of several MB is mapped. */
export function concatBuffers(parts: readonly Buffer[]): Buffer {
  let length = 0
  for (const part of parts) length += part.length
  const joined = anyBuffer(length)
  let end = 0
  for (const part of parts) {
    joined.set(part, end)
    end += part.length
  }
  return joined
}

let closedPort: InstanceType<typeof MessageChannel>['port1'] | undefined

/**
 * Frees a buffer immediately by transferring it to a closed port. The garbage collector would free
 * it later, together with many others, which stalls the process.
 */
export function free(buffer: ArrayBuffer): void {
  if (!closedPort) {
    closedPort = new MessageChannel().port1
    closedPort.close()
  }
  closedPort.postMessage(null, [buffer])
}
