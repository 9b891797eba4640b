/**
 * Memory that returns to the operating system when it is freed. glibc serves most buffers from a
 * heap that shrinks only at its end, and Node.js has no call that trims it.
 */

/// <reference lib="es2024.arraybuffer" />

/** glibc maps a buffer of this size by itself, whatever was allocated and freed before. */
export const ALWAYS_MAPPED_BYTES = 32 * 1024 * 1024

/**
 * V8 maps a resizable buffer itself, so it can have any size. JavaScript accesses its elements five
 * times more slowly than those of other buffers; native copies are as fast.
 */
export function mappedBuffer(length: number): ArrayBuffer {
  return new ArrayBuffer(length, { maxByteLength: length })
}

const { port1: closedPort } = new MessageChannel()
closedPort.close()

/**
 * Frees a buffer immediately by transferring it to a closed port. The garbage collector would free
 * it later, together with many others, which stalls the process.
 */
export function free(buffer: ArrayBuffer): void {
  closedPort.postMessage(null, [buffer])
}
