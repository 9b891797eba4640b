/**
 * The input of a streaming decoder, for both the text and the binary protocol.
 *
 * A request may be a view of the chunk or of pooled memory, and is valid only until `settle`. Call that
 * before reusing a chunk's memory: it copies the incomplete request.
 */
import { DecoderMemory, isOversized } from '../buffer-pool.ts'
import { NO_BYTES } from '../bytes.ts'
import type { Request } from './requests.ts'

export abstract class Decoder {
  /** The unconsumed input lies between `start` and `end`. */
  protected buffer: Buffer = NO_BYTES
  protected start = 0
  protected end = 0
  /** Whether `buffer` is the decoder's own writable memory rather than a caller's chunk. */
  #isOwned = false
  protected readonly memory = new DecoderMemory()
  /** The bytes of a rejected request that are left to discard, and the request that remains of it. */
  protected discard: { left: number; readonly request: Request } | null = null
  protected isClosed = false

  /** The full size of the incomplete request; 0 if it is unknown, or if the request will not be kept. */
  protected abstract get unfinishedBytes(): number

  push(chunk: Buffer): void {
    if (this.isClosed) return
    this.memory.beginChunk()
    if (this.heldBytes === 0) {
      this.buffer = chunk
      this.start = 0
      this.end = chunk.length
      this.#isOwned = false
      return
    }
    if (!this.#isOwned || this.end + chunk.length > this.buffer.length)
      this.#moveTo(Math.max(2 * (this.heldBytes + chunk.length), this.unfinishedBytes))
    this.end += chunk.copy(this.buffer, this.end)
  }

  /**
   * Releases the last chunk, copying its unconsumed bytes.
   * @param hasRoom Whether memory for the entire incomplete request may be allocated now.
   */
  settle(hasRoom = true): void {
    const { heldBytes } = this
    const length = Math.max(heldBytes, hasRoom ? this.unfinishedBytes : 0)
    if (heldBytes > 0 && (!this.#isOwned || isOversized(this.buffer, length))) this.#moveTo(length)
    this.memory.settle(this.buffer)
  }

  /** The number of buffered bytes of the incomplete request. */
  get heldBytes(): number {
    return this.end - this.start
  }

  /** Stops decoding. @returns the final request. */
  close(): Request {
    this.isClosed = true
    // Input that is still held could pause the connection, and closing with unread input resets it.
    this.start = this.end
    return { kind: 'quit' }
  }

  /** @returns the request that remains, once all of its bytes are discarded. */
  protected continueDiscard(discard: NonNullable<Decoder['discard']>): Request | null {
    const dropped = Math.min(discard.left, this.heldBytes)
    this.start += dropped
    discard.left -= dropped
    if (discard.left > 0) return null
    this.discard = null
    return discard.request
  }

  /** Call it when all input is consumed. An idle connection would otherwise keep the memory of its largest value. */
  protected idle(): null {
    this.buffer = NO_BYTES
    this.memory.idle()
    this.start = this.end = 0
    return null
  }

  #moveTo(capacity: number): void {
    const buffer = this.memory.take(capacity)
    this.end = this.buffer.copy(buffer, 0, this.start, this.end)
    this.buffer = buffer
    this.#isOwned = true
    this.start = 0
  }
}
