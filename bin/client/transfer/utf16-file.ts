/**
 * Reads a file or a stream in UTF-16 as if it were in UTF-8. Windows writes such files, and marks them by their
 * first two bytes.
 *
 * Offsets are those of the text in UTF-8, so reading is fast only from the beginning to the end.
 * What is not valid becomes the byte FF, which is in no UTF-8; so whoever reads it can say in which
 * line it is.
 */
import { StringDecoder } from 'node:string_decoder'
import type { DiskFile } from '../../../src/io/io.ts'

type ReadFile = Pick<DiskFile, 'read' | 'size' | 'close'>

const PIECE_BYTES = 256 * 1024
const MARK_BYTES = 2
const INVALID = Buffer.from([0xff])

/** @returns the same file if it does not begin with a mark of UTF-16. */
export async function asUtf8(file: ReadFile): Promise<ReadFile> {
  const mark = await file.read(0, MARK_BYTES)
  return isMark(mark) ? new Utf16File(file, mark) : file
}

/** Passes the chunks on unchanged if they do not begin with a mark of UTF-16. */
export async function* streamAsUtf8(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  /** The first bytes, until it is known whether they are a mark. */
  let start: Buffer | null = Buffer.alloc(0)
  let decoder: Utf16Decoder | null = null
  for await (let chunk of input) {
    if (start) {
      chunk = Buffer.concat([start, chunk])
      start = chunk.length < MARK_BYTES ? chunk : null
      if (start) continue
      if (isMark(chunk)) {
        decoder = new Utf16Decoder(chunk)
        chunk = chunk.subarray(MARK_BYTES)
      }
    }
    yield decoder ? decoder.decode(chunk, false) : chunk
  }
  if (decoder) yield decoder.decode(Buffer.alloc(0), true)
  else if (start) yield start
}

function isMark(start: Buffer): boolean {
  return ['fffe', 'feff'].includes(start.toString('hex', 0, MARK_BYTES))
}

class Utf16Decoder {
  readonly #isBigEndian: boolean
  readonly #decoder = new StringDecoder('utf16le')
  /** The first byte of a code unit whose second byte has not come yet. */
  #odd: Buffer = Buffer.alloc(0)

  constructor(mark: Buffer) {
    this.#isBigEndian = mark[0] === 0xfe
  }

  /** @returns the text in UTF-8. */
  decode(piece: Buffer, isLast: boolean): Buffer {
    const bytes = Buffer.concat([this.#odd, piece])
    const units = bytes.subarray(0, bytes.length - (bytes.length % 2))
    this.#odd = bytes.subarray(units.length)
    const text = this.#decoder.write(this.#isBigEndian ? units.swap16() : units)
    if (!isLast) return encode(text)
    return Buffer.concat([
      encode(text + this.#decoder.end()),
      ...(this.#odd.length > 0 ? [INVALID] : []),
    ])
  }
}

class Utf16File implements ReadFile {
  readonly #file: ReadFile
  readonly #mark: Buffer
  #decoder: Utf16Decoder
  #readTo = MARK_BYTES
  /** Text in UTF-8 that was decoded, and its offset. */
  #text: Buffer = Buffer.alloc(0)
  #offset = 0
  #isAtEnd = false

  constructor(file: ReadFile, mark: Buffer) {
    this.#file = file
    this.#mark = mark
    this.#decoder = new Utf16Decoder(mark)
  }

  async read(offset: number, length: number): Promise<Buffer> {
    if (offset < this.#offset) this.#rewind()
    while (this.#offset + this.#text.length < offset + length && !this.#isAtEnd) {
      const rest = this.#text.subarray(Math.max(0, offset - this.#offset))
      this.#offset += this.#text.length - rest.length
      this.#text = Buffer.concat([rest, await this.#decodeMore()])
    }
    const start = offset - this.#offset
    return this.#text.subarray(start, start + length)
  }

  /** The size if all of it is ASCII: it is only for showing progress. */
  async size(): Promise<number> {
    return Math.floor(((await this.#file.size()) - MARK_BYTES) / 2)
  }

  close(): Promise<void> {
    return this.#file.close()
  }

  #rewind(): void {
    this.#decoder = new Utf16Decoder(this.#mark)
    this.#readTo = MARK_BYTES
    this.#text = Buffer.alloc(0)
    this.#offset = 0
    this.#isAtEnd = false
  }

  async #decodeMore(): Promise<Buffer> {
    const piece = await this.#file.read(this.#readTo, PIECE_BYTES)
    this.#readTo += piece.length
    this.#isAtEnd = piece.length < PIECE_BYTES
    return this.#decoder.decode(piece, this.#isAtEnd)
  }
}

function encode(text: string): Buffer {
  const parts = text.split(/\p{Surrogate}/u).map((part) => Buffer.from(part))
  return Buffer.concat(parts.flatMap((part, at) => (at === 0 ? [part] : [INVALID, part])))
}
