/**
 * Presents a UTF-16 file or stream, as Windows writes them with a byte order mark (BOM), as UTF-8.
 *
 * Offsets refer to the UTF-8 text, so only sequential reads are fast. Invalid input becomes the
 * byte FF, which never occurs in UTF-8, so the reader can report the line that contains it.
 */
import { StringDecoder } from 'node:string_decoder'
import type { DiskFile } from '../io/io.ts'

type ReadFile = Pick<DiskFile, 'read' | 'size' | 'close'>

const CHUNK_BYTES = 256 * 1024
const BOM_BYTES = 2
const INVALID = Buffer.from([0xff])

/** @returns the same file if it has no UTF-16 BOM. */
export async function asUtf8(file: ReadFile): Promise<ReadFile> {
  const mark = await file.read(0, BOM_BYTES)
  return isBom(mark) ? new Utf16File(file, mark) : file
}

/** Passes the chunks on unchanged if they have no UTF-16 BOM. */
export async function* streamAsUtf8(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  /** The first bytes, until it is known whether they are a BOM. */
  let start: Buffer | null = Buffer.alloc(0)
  let decoder: Utf16Decoder | null = null
  for await (let chunk of input) {
    if (start) {
      chunk = Buffer.concat([start, chunk])
      start = chunk.length < BOM_BYTES ? chunk : null
      if (start) continue
      if (isBom(chunk)) {
        decoder = new Utf16Decoder(chunk)
        chunk = chunk.subarray(BOM_BYTES)
      }
    }
    yield decoder ? decoder.decode(chunk, false) : chunk
  }
  if (decoder) yield decoder.decode(Buffer.alloc(0), true)
  else if (start) yield start
}

function isBom(start: Buffer): boolean {
  return ['fffe', 'feff'].includes(start.toString('hex', 0, BOM_BYTES))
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
  decode(chunk: Buffer, isLast: boolean): Buffer {
    const bytes = Buffer.concat([this.#odd, chunk])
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
  readonly #bom: Buffer
  #decoder: Utf16Decoder
  #readTo = BOM_BYTES
  /** Text in UTF-8 that was decoded, and its offset. */
  #text: Buffer = Buffer.alloc(0)
  #offset = 0
  #isAtEnd = false

  constructor(file: ReadFile, mark: Buffer) {
    this.#file = file
    this.#bom = mark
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

  /** The size assuming ASCII text; used only to show progress. */
  async size(): Promise<number> {
    return Math.floor(((await this.#file.size()) - BOM_BYTES) / 2)
  }

  close(): Promise<void> {
    return this.#file.close()
  }

  #rewind(): void {
    this.#decoder = new Utf16Decoder(this.#bom)
    this.#readTo = BOM_BYTES
    this.#text = Buffer.alloc(0)
    this.#offset = 0
    this.#isAtEnd = false
  }

  async #decodeMore(): Promise<Buffer> {
    const chunk = await this.#file.read(this.#readTo, CHUNK_BYTES)
    this.#readTo += chunk.length
    this.#isAtEnd = chunk.length < CHUNK_BYTES
    return this.#decoder.decode(chunk, this.#isAtEnd)
  }
}

function encode(text: string): Buffer {
  const parts = text.split(/\p{Surrogate}/u).map((part) => Buffer.from(part))
  return Buffer.concat(parts.flatMap((part, at) => (at === 0 ? [part] : [INVALID, part])))
}
