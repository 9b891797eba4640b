/**
 * A buffer in which replies are put together as bytes, so that they leave in one write. Connections
 * use it in turn.
 *
 * Whoever adds to it takes out everything, as text or by writing it, before anybody else adds. This
 * makes the reply to a get cheap: its value is copied once, and no strings are joined.
 */
import type { Stream } from '../../io/io.ts'
import { type Packet, writeValueHead } from '../../protocol/memcached/binary-replies.ts'
import { copyBytes, viewOf } from '../keystore/copier.ts'
import type { FoundItem } from '../keystore/item-store.ts'

export type Piece = string | Buffer

/** The buffer's size. More than this is not worth copying into one piece. */
const BUFFER_BYTES = 64 * 1024
/** Texts up to this length are copied by a loop, which is faster than a call of `Buffer.write`. */
const LOOP_TEXT_MAX = 32
/**
 * What an item's reply takes at most besides the value: `VALUE `, the key, three numbers with a
 * blank before each, and two line ends.
 */
const LINES_BYTES_MAX = 6 + 250 + 11 + 11 + 21 + 4
const ZERO = 48
const SPACE = 32
const CR = 13
const LF = 10

export class ReplyBuffer {
  #bytes = Buffer.allocUnsafeSlow(BUFFER_BYTES)
  #view = viewOf(this.#bytes)
  #end = 0
  /** The part that was written last, kept because the next replies are often as long. */
  #start = this.#bytes.subarray(0, 0)

  get length(): number {
    return this.#end
  }

  hasRoomFor(text: string): boolean {
    return this.#end + text.length <= BUFFER_BYTES
  }

  hasRoomForItem(found: FoundItem): boolean {
    return this.#end + LINES_BYTES_MAX + found.valueBytes <= BUFFER_BYTES
  }

  clear(): void {
    this.#end = 0
  }

  /** @param text In latin1. The caller makes sure that there is room for it. */
  addText(text: string): void {
    const { length } = text
    if (length > LOOP_TEXT_MAX) {
      this.#end += this.#bytes.write(text, this.#end, 'latin1')
      return
    }
    const bytes = this.#bytes
    const start = this.#end
    for (let index = 0; index < length; index++) bytes[start + index] = text.charCodeAt(index)
    this.#end = start + length
  }

  /** Adds an item as a get answers it. The caller makes sure that there is room for it. */
  addItem(key: string, found: FoundItem, withCas: boolean): void {
    const { bytes, view, valueStart, valueEnd } = found
    this.addText('VALUE ')
    this.addText(key)
    this.#addNumber(found.flags)
    this.#addNumber(found.valueBytes)
    if (withCas) this.addText(` ${found.casUnique}`)
    this.#addLineEnd()
    copyBytes(bytes, view, valueStart, valueEnd, this.#bytes, this.#view, this.#end)
    this.#end += found.valueBytes
    this.#addLineEnd()
  }

  /** Adds an item as a binary get answers it. The caller makes sure that there is room for it. */
  addPacket(packet: Packet, found: FoundItem): void {
    const { bytes, view, valueStart, valueEnd, valueBytes } = found
    this.#end = writeValueHead(this.#bytes, this.#end, packet, found, valueBytes)
    copyBytes(bytes, view, valueStart, valueEnd, this.#bytes, this.#view, this.#end)
    this.#end += valueBytes
  }

  /** Empties the buffer, and returns what was in it. */
  takeText(): string {
    const text = this.#bytes.toString('latin1', 0, this.#end)
    this.#end = 0
    return text
  }

  /**
   * Writes everything in the buffer, and empties it.
   * @returns how many bytes that was.
   */
  writeTo(stream: Stream): number {
    const length = this.#end
    this.#end = 0
    if (length === 0) return 0
    if (this.#start.length !== length) this.#start = this.#bytes.subarray(0, length)
    const bytes = this.#start
    // Bytes that the stream can't send yet stay in memory. If others wait already, a copy that
    // takes no more than it needs joins them. The first ones to wait keep this buffer, and a new
    // one replaces it.
    if (stream.bufferedBytes > 0) {
      stream.write(Buffer.from(bytes))
      return length
    }
    stream.write(bytes)
    if (stream.bufferedBytes > 0) {
      this.#bytes = Buffer.allocUnsafeSlow(BUFFER_BYTES)
      this.#view = viewOf(this.#bytes)
      this.#start = this.#bytes.subarray(0, 0)
    }
    return length
  }

  /**
   * Writes pieces one after the other, while the buffer is empty. Strings are in latin1.
   * @returns how many bytes that was.
   */
  writePieces(stream: Stream, pieces: readonly Piece[]): number {
    let length = 0
    for (const piece of pieces) length += piece.length
    if (length > BUFFER_BYTES) {
      stream.writeAll(pieces.map((piece) => (isText(piece) ? Buffer.from(piece, 'latin1') : piece)))
      return length
    }
    for (const piece of pieces) {
      if (isText(piece)) this.addText(piece)
      else this.#end += piece.copy(this.#bytes, this.#end)
    }
    return this.writeTo(stream)
  }

  /** Adds a blank and a number, which is whole and not negative. */
  #addNumber(number: number): void {
    const bytes = this.#bytes
    bytes[this.#end] = SPACE
    let at = this.#end + 1
    for (let power = 10; number >= power; power *= 10) at++
    this.#end = at + 1
    let rest = number
    while (rest > 9) {
      const tens = Math.floor(rest / 10)
      bytes[at--] = ZERO + rest - 10 * tens
      rest = tens
    }
    bytes[at] = ZERO + rest
  }

  #addLineEnd(): void {
    this.#bytes[this.#end] = CR
    this.#bytes[this.#end + 1] = LF
    this.#end += 2
  }
}

function isText(piece: Piece): piece is string {
  return typeof piece === 'string'
}
