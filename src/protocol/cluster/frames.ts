/**
 * Message framing for streams between servers: a text header and a binary payload.
 *
 *     <header bytes, uint32><payload bytes, uint32><header><payload>     big-endian
 */

import { DecoderMemory } from '../buffer-pool.ts'
import { MIB, NO_BYTES } from '../bytes.ts'

const PREFIX_BYTES = 8
export const HEADER_BYTES_MAX = MIB
export const PAYLOAD_BYTES_MAX = 64 * MIB

/** Space after a partial frame, for the rest of the chunk that completes it. */
const SLACK_BYTES = 64 * 1024
/** Buffer sizes are multiples of this, so that few pooled buffers serve frames of all lengths. */
const STEP_BYTES = 256 * 1024

export interface Frame {
  readonly header: string
  readonly payload: Buffer
}

export function encodeFrame(header: string, payload: readonly Buffer[] = []): Buffer[] {
  const headerBytes = Buffer.byteLength(header)
  const payloadBytes = payload.reduce((sum, buffer) => sum + buffer.length, 0)
  const start = Buffer.allocUnsafe(PREFIX_BYTES + headerBytes)
  start.writeUInt32BE(headerBytes, 0)
  start.writeUInt32BE(payloadBytes, 4)
  start.write(header, PREFIX_BYTES)
  return [start, ...payload]
}

/**
 * Splits a stream into frames, copying only those that span chunks.
 *
 * A payload is a view of the chunk or of the decoder's buffer, and is valid only until `settle`.
 * Call `settle` after consuming all frames of a chunk and before reusing the chunk's memory.
 */
export class FrameDecoder {
  /** Longer headers and payloads are rejected. Lower these until the sender is identified. */
  headerBytesMax = HEADER_BYTES_MAX
  payloadBytesMax = PAYLOAD_BYTES_MAX
  /** The bytes from `#start` to `#end` are received but not yet consumed. */
  #bytes = NO_BYTES
  #start = 0
  #end = 0
  /** Whether `#bytes` is the decoder's own buffer rather than the last chunk. */
  #isOwned = false
  readonly #memory = new DecoderMemory('batch')
  /** The length of the partial frame; 0 while unknown. */
  #frameBytes = 0

  push(chunk: Buffer): void {
    this.#memory.beginChunk()
    if (this.#start === this.#end) {
      this.#bytes = chunk
      this.#isOwned = false
      this.#start = 0
      this.#end = chunk.length
      return
    }
    if (!this.#isOwned || this.#end + chunk.length > this.#bytes.length) this.#keep(chunk.length)
    chunk.copy(this.#bytes, this.#end)
    this.#end += chunk.length
  }

  /**
   * @returns the next frame, or null if more bytes are needed.
   * @throws Error if the frame exceeds the size limits.
   */
  next(): Frame | null {
    if (this.#end - this.#start < PREFIX_BYTES) return null
    const headerBytes = this.#bytes.readUInt32BE(this.#start)
    const payloadBytes = this.#bytes.readUInt32BE(this.#start + 4)
    if (headerBytes > this.headerBytesMax || payloadBytes > this.payloadBytesMax) {
      throw new Error(`frame too large: ${headerBytes} + ${payloadBytes} bytes`)
    }
    this.#frameBytes = PREFIX_BYTES + headerBytes + payloadBytes
    if (this.#end - this.#start < this.#frameBytes) return null
    const headerStart = this.#start + PREFIX_BYTES
    const headerEnd = headerStart + headerBytes
    this.#start += this.#frameBytes
    this.#frameBytes = 0
    return {
      header: this.#bytes.toString('utf8', headerStart, headerEnd),
      payload: payloadBytes === 0 ? NO_BYTES : this.#bytes.subarray(headerEnd, this.#start),
    }
  }

  /** Whether an incomplete frame is buffered. */
  get isPartial(): boolean {
    return this.#start < this.#end
  }

  /** Releases the last chunk, copying its unconsumed bytes, and invalidates all payloads. */
  settle(): void {
    if (this.#start === this.#end) {
      this.#bytes = NO_BYTES
      this.#start = this.#end = 0
    } else if (!this.#isOwned || this.#start > 0) this.#keep(0)
    this.#memory.settle(this.#bytes)
  }

  /** Moves the unconsumed bytes to a buffer sized for `moreBytes` more and the whole frame. */
  #keep(moreBytes: number): void {
    const left = this.#end - this.#start
    const needed = Math.max(left + moreBytes, this.#frameBytes) + SLACK_BYTES
    const bytes = this.#memory.take(Math.ceil(needed / STEP_BYTES) * STEP_BYTES)
    this.#bytes.copy(bytes, 0, this.#start, this.#end)
    this.#bytes = bytes
    this.#isOwned = true
    this.#start = 0
    this.#end = left
  }
}
