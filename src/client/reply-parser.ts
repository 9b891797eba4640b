/**
 * Parses a server's byte stream into replies: the last line of each, with the preceding items
 * (`VALUE`) and statistics (`STAT`). The text protocol delimits replies, so no request is needed.
 *
 * The parser takes ownership of each chunk: values in a short chunk are views of it. Values in a
 * long chunk are copied, because a retained value would keep the whole chunk in memory. Each chunk
 * is decoded to one string, which is cheaper than one call into Node per line.
 */
import { ITEM_SIZE_BOUNDS } from '../protocol/bounds.ts'

export interface RawItem {
  /** As latin1 text, one character for each byte. */
  readonly key: string
  readonly flags: number
  readonly value: Buffer
  /** Present only in replies to `gets`. */
  readonly casUnique: string | null
}

export type OnReply = (
  line: string,
  items: readonly RawItem[],
  statistics: readonly string[],
) => void

/** The server violated the protocol, so the rest of the stream cannot be parsed. */
export class ProtocolError extends Error {}

const LINE_BYTES_MAX = 4_096
/** Values in chunks up to this size are not copied: a copy would pin a Node pool just as large. */
const SHORT_CHUNK_BYTES_MAX = Buffer.poolSize
const NONE: readonly never[] = []

const CR = 0x0d
const LF = 0x0a

export class ReplyParser {
  readonly #onReply: OnReply
  /** The beginning of a line whose end has not arrived. */
  #rest: Buffer | null = null
  /** A partially received value. `bytes` is sized for the value and its CRLF. */
  #partial: { readonly item: RawItem; readonly bytes: Buffer; filled: number } | null = null
  #items: RawItem[] | null = null
  #statistics: string[] | null = null

  constructor(onReply: OnReply) {
    this.#onReply = onReply
  }

  /** @throws ProtocolError */
  push(chunk: Buffer): void {
    let bytes = chunk
    let at = 0
    if (this.#rest) {
      bytes = Buffer.concat([this.#rest, chunk])
      this.#rest = null
    } else if (this.#partial) {
      at = this.#fillPartial(chunk)
    }
    if (at === bytes.length) return
    // One character for each byte, so that offsets are the same in `bytes` and `text`.
    const text = bytes.toString('latin1')
    while (at < bytes.length) {
      const end = text.indexOf('\n', at)
      if ((end === -1 ? bytes.length : end) - at > LINE_BYTES_MAX) {
        throw new ProtocolError('a line is too long')
      }
      if (end === -1) {
        this.#rest = bytes.subarray(at)
        return
      }
      if (end === at || text.charCodeAt(end - 1) !== CR) {
        throw new ProtocolError('a line does not end with CRLF')
      }
      at = this.#parseLine(bytes, text, at, end - 1)
    }
  }

  /** @returns the offset of the next line. */
  #parseLine(bytes: Buffer, text: string, at: number, end: number): number {
    if (text.startsWith('VALUE ', at)) return this.#parseValue(text.slice(at, end), bytes, end + 2)
    const line = lineOf(text, at, end)
    // The library asks only `ma` for a value, and its number is a line like the reply to `incr`.
    if (line.startsWith('VA ')) return end + 2
    if (line.startsWith('STAT ')) {
      this.#statistics ??= []
      this.#statistics.push(line)
      return end + 2
    }
    const items = this.#items ?? NONE
    const statistics = this.#statistics ?? NONE
    this.#items = null
    this.#statistics = null
    this.#onReply(line, items, statistics)
    return end + 2
  }

  #parseValue(line: string, bytes: Buffer, at: number): number {
    const { key, flags, length, casUnique } = parseValueLine(line)
    const end = at + length
    if (end + 2 <= bytes.length) {
      if (bytes[end] !== CR || bytes[end + 1] !== LF)
        throw new ProtocolError('a value is not followed by CRLF')
      this.#add({ key, flags, value: ownPart(bytes, at, end), casUnique })
      return end + 2
    }
    const whole = Buffer.allocUnsafe(length + 2)
    const item = { key, flags, value: whole.subarray(0, length), casUnique }
    this.#partial = { item, bytes: whole, filled: bytes.copy(whole, 0, at) }
    return bytes.length
  }

  /** Most replies have one item, and an array literal uses less memory than a grown empty array. */
  #add(item: RawItem): void {
    if (this.#items) this.#items.push(item)
    else this.#items = [item]
  }

  /** @returns how many bytes of the chunk belonged to the value. */
  #fillPartial(chunk: Buffer): number {
    const partial = this.#partial
    if (!partial) return 0
    const { item, bytes } = partial
    const taken = chunk.copy(bytes, partial.filled)
    partial.filled += taken
    if (partial.filled === bytes.length) {
      if (bytes[bytes.length - 2] !== CR || bytes[bytes.length - 1] !== LF) {
        throw new ProtocolError('a value is not followed by CRLF')
      }
      this.#add(item)
      this.#partial = null
    }
    return taken
  }
}

/** The bytes of a value: a view of a short chunk, or a copy. */
function ownPart(bytes: Buffer, start: number, end: number): Buffer {
  if (bytes.length <= SHORT_CHUNK_BYTES_MAX) return bytes.subarray(start, end)
  const part = Buffer.allocUnsafe(end - start)
  bytes.copy(part, 0, start, end)
  return part
}

/** Returns constants for the two most frequent lines, to avoid allocating strings. */
function lineOf(text: string, at: number, end: number): string {
  if (end - at === 3 && text.startsWith('END', at)) return 'END'
  if (end - at === 6 && text.startsWith('STORED', at)) return 'STORED'
  return text.slice(at, end)
}

/** `VALUE <key> <flags> <length> [<cas unique>]` */
function parseValueLine(line: string) {
  const keyEnd = line.indexOf(' ', 6)
  const flagsEnd = keyEnd === -1 ? -1 : line.indexOf(' ', keyEnd + 1)
  if (flagsEnd === -1) throw new ProtocolError('a value has no length')
  const lengthEnd = line.indexOf(' ', flagsEnd + 1)
  const flags = parseDigits(line, keyEnd + 1, flagsEnd)
  const length = parseDigits(line, flagsEnd + 1, lengthEnd === -1 ? line.length : lengthEnd)
  if (length > ITEM_SIZE_BOUNDS.max) throw new ProtocolError('a value is too long')
  const casUnique = lengthEnd === -1 ? null : line.slice(lengthEnd + 1)
  if (casUnique !== null && !/^\d{1,20}$/.test(casUnique)) {
    throw new ProtocolError('a CAS unique is not a number')
  }
  return { key: line.slice(6, keyEnd), flags, length, casUnique }
}

function parseDigits(line: string, at: number, end: number): number {
  let number = 0
  for (let k = at; k < end; k++) {
    const digit = line.charCodeAt(k) - 0x30
    if (digit < 0 || digit > 9) throw new ProtocolError('a number is malformed')
    number = number * 10 + digit
  }
  if (end === at || end - at > 10) throw new ProtocolError('a number is malformed')
  return number
}
