/**
 * Frames, the messages on a stream between servers: a header of text and a payload of bytes.
 *
 *     <header bytes, uint32><payload bytes, uint32><header><payload>     big-endian
 */

const PREFIX_BYTES = 8
export const HEADER_BYTES_MAX = 1024 * 1024
export const PAYLOAD_BYTES_MAX = 64 * 1024 * 1024

/**
 * Sizes of a decoder's own memory, which holds frames that arrive in parts. It starts small, as
 * many streams are quiet.
 */
const MEMORY_BYTES_MIN = 4 * 1024
const MEMORY_BYTES_MAX = 256 * 1024
const NO_MEMORY: Buffer = Buffer.alloc(0)

export interface Frame {
  readonly header: string
  readonly payload: Buffer
}

export function encodeFrame(header: string, payload: readonly Buffer[] = []): Buffer[] {
  const headerBytes = Buffer.byteLength(header)
  const payloadBytes = payload.reduce((sum, piece) => sum + piece.length, 0)
  const start = Buffer.allocUnsafe(PREFIX_BYTES + headerBytes)
  start.writeUInt32BE(headerBytes, 0)
  start.writeUInt32BE(payloadBytes, 4)
  start.write(header, PREFIX_BYTES)
  return [start, ...payload]
}

/**
 * Splits the chunks of a stream into frames, and copies only frames that arrive in parts.
 *
 * A payload is a part of the chunk or of the decoder's memory, so it can be used only until
 * `settle` is called. Call `settle` when all frames of a chunk are taken, and before the chunk's
 * memory is used for the next one.
 */
export class FrameDecoder {
  /**
   * Longer headers and payloads are refused. Lower these limits while it is not known who sends.
   */
  headerBytesMax = HEADER_BYTES_MAX
  payloadBytesMax = PAYLOAD_BYTES_MAX
  /** The bytes between `#start` and `#end` have arrived and are not taken yet. */
  #bytes = NO_MEMORY
  #start = 0
  #end = 0
  /** This decoder's own memory. `#bytes` is either this or the last chunk. */
  #memory = NO_MEMORY
  /** The length of the frame that has begun; 0 while it is not known. */
  #frameBytes = 0

  push(chunk: Buffer): void {
    if (this.#start === this.#end) {
      this.#bytes = chunk
      this.#start = 0
      this.#end = chunk.length
      return
    }
    if (this.#end + chunk.length > this.#bytes.length) this.#keep(chunk.length)
    chunk.copy(this.#bytes, this.#end)
    this.#end += chunk.length
  }

  /**
   * @returns the next frame, or null until more bytes come.
   * @throws Error if the lengths are larger than any that a peer sends.
   */
  next(): Frame | null {
    if (this.#end - this.#start < PREFIX_BYTES) return null
    const headerBytes = this.#bytes.readUInt32BE(this.#start)
    const payloadBytes = this.#bytes.readUInt32BE(this.#start + 4)
    if (headerBytes > this.headerBytesMax || payloadBytes > this.payloadBytesMax) {
      throw new Error(`a frame of ${headerBytes} + ${payloadBytes} bytes`)
    }
    this.#frameBytes = PREFIX_BYTES + headerBytes + payloadBytes
    if (this.#end - this.#start < this.#frameBytes) return null
    const headerStart = this.#start + PREFIX_BYTES
    const headerEnd = headerStart + headerBytes
    this.#start += this.#frameBytes
    this.#frameBytes = 0
    return {
      header: this.#bytes.toString('utf8', headerStart, headerEnd),
      payload: this.#bytes.subarray(headerEnd, this.#start),
    }
  }

  /** Whether a part of a frame has arrived, and the rest has not. */
  get isPartial(): boolean {
    return this.#start < this.#end
  }

  /** Ends the use of the last chunk and of all payloads; copies what is left of the chunk. */
  settle(): void {
    if (this.#start < this.#end) {
      if (this.#bytes !== this.#memory) this.#keep(0)
      return
    }
    this.#bytes = NO_MEMORY
    this.#start = 0
    this.#end = 0
    if (this.#memory.length > MEMORY_BYTES_MAX) this.#memory = NO_MEMORY
  }

  /**
   * Copies what is left to the start of the decoder's own memory, with room for `moreBytes` more
   * and for the whole frame.
   */
  #keep(moreBytes: number): void {
    const left = this.#end - this.#start
    const needed = Math.max(left + moreBytes, this.#frameBytes)
    if (needed > this.#memory.length) {
      const usual = Math.min(MEMORY_BYTES_MAX, Math.max(MEMORY_BYTES_MIN, 2 * this.#memory.length))
      this.#memory = Buffer.allocUnsafeSlow(Math.max(usual, needed))
    }
    this.#bytes.copy(this.#memory, 0, this.#start, this.#end)
    this.#bytes = this.#memory
    this.#start = 0
    this.#end = left
  }
}
