/**
 * Input that arrived while a request waited for earlier ones. It is received early, although it
 * cannot be decoded yet, so that its requests have their true arrival times.
 */

/** Beyond this, input stays in the socket. */
const BYTES_MAX = 256 * 1024
/** What a chunk costs besides its bytes. */
const CHUNK_BYTES = 128

export class Backlog {
  bytes = 0
  readonly #chunks: { readonly chunk: Buffer; readonly arrivedMs: number }[] = []

  get isFull(): boolean {
    return this.bytes >= BYTES_MAX
  }

  /** Copies the chunk, whose memory is reused. */
  add(received: Buffer, arrivedMs: number): void {
    const chunk = Buffer.allocUnsafeSlow(received.length) // a slice would retain its whole pool
    received.copy(chunk)
    this.#chunks.push({ chunk, arrivedMs })
    this.bytes += chunk.length + CHUNK_BYTES
  }

  take(): { readonly chunk: Buffer; readonly arrivedMs: number } | undefined {
    const first = this.#chunks.shift()
    if (first) this.bytes -= first.chunk.length + CHUNK_BYTES
    return first
  }
}
