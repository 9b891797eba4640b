/**
 * Splits a server's byte stream into replies. A reply is any number of values or statistics, and
 * one line. The text protocol delimits replies, so no request is needed.
 *
 * Nothing is copied or decoded except that line: the handler gets ranges of the received chunks.
 */
import { ITEM_SIZE_BOUNDS } from '../../protocol/bounds.ts'
import { CR, LF, NINE, SPACE, ZERO } from '../../protocol/bytes.ts'

/** The line that announces a value. It is valid only during the call that receives it. */
export interface ValueHeader {
  /** Whether it is a `VA` line, which is also the reply's line. It has only a length. */
  readonly isMeta: boolean
  readonly length: number
  readonly flags: number
  /** The chunk, and the offsets in it of the line with its CRLF, the key and the CAS unique. */
  readonly bytes: Buffer
  readonly start: number
  readonly end: number
  readonly keyStart: number
  readonly keyEnd: number
  /** The unique ends with the line; -1 if there is none. */
  readonly casStart: number
}

export interface ReplyHandler {
  onValueStart(header: ValueHeader): void
  /** The next part of the value. The CRLF after the value counts as a part of it. */
  onValuePart(bytes: Buffer, start: number, end: number): void
  onStatistic(line: string): void
  /** @param line Without its line ending. */
  onReply(line: string): void
}

/** The server violated the protocol, so the rest of the stream cannot be parsed. */
export class ProtocolError extends Error {}

const LINE_BYTES_MAX = 4_096
const NUMBER_DIGITS_MAX = 10
const CAS_DIGITS_MAX = 20
const KEY_OFFSET = 'VALUE '.length
const META_LENGTH_OFFSET = 'VA '.length

const [A, D, E, L, N, O, R, S, T, U, V] = Buffer.from('ADELNORSTUV')

export class ReplyParser {
  readonly #handler: ReplyHandler
  readonly #header = {
    isMeta: false,
    length: 0,
    flags: 0,
    bytes: Buffer.alloc(0) as Buffer,
    start: 0,
    end: 0,
    keyStart: 0,
    keyEnd: 0,
    casStart: -1,
  }
  /** The beginning of a line whose end has not arrived. */
  #rest: Buffer | null = null
  /** The bytes of the current value, with its CRLF, that have not arrived. */
  #leftBytes = 0
  /** The `VA` line that the current value belongs to; null for the value of a `get`. */
  #metaLine: string | null = null

  constructor(handler: ReplyHandler) {
    this.#handler = handler
  }

  /** Takes ownership of the chunk. @throws ProtocolError */
  push(chunk: Buffer): void {
    const bytes = this.#rest ? Buffer.concat([this.#rest, chunk]) : chunk
    this.#rest = null
    const { length } = bytes
    for (let at = 0; at < length;) {
      if (this.#leftBytes > 0) {
        at = this.#takeValue(bytes, at)
        continue
      }
      let end = at
      while (end < length && bytes[end] !== LF) end++
      if (end - at > LINE_BYTES_MAX) throw new ProtocolError('a line is too long')
      if (end === length) {
        this.#rest = Buffer.from(bytes.subarray(at))
        return
      }
      if (end === at || bytes[end - 1] !== CR)
        throw new ProtocolError('a line does not end with CRLF')
      this.#takeLine(bytes, at, end - 1)
      at = end + 1
    }
  }

  /** @returns the offset after the part of the value that is in this chunk. */
  #takeValue(bytes: Buffer, start: number): number {
    const valueEnd = start + this.#leftBytes
    const end = Math.min(valueEnd, bytes.length)
    const hasWrongCr = valueEnd - 2 >= start && valueEnd - 2 < end && bytes[valueEnd - 2] !== CR
    if (hasWrongCr || (end === valueEnd && bytes[end - 1] !== LF)) {
      throw new ProtocolError('a value is not followed by CRLF')
    }
    this.#leftBytes = valueEnd - end
    this.#handler.onValuePart(bytes, start, end)
    const line = this.#metaLine
    if (end === valueEnd && line !== null) {
      this.#metaLine = null
      this.#handler.onReply(line)
    }
    return end
  }

  /** @param end The offset of the CR. */
  #takeLine(bytes: Buffer, start: number, end: number): void {
    if (bytes[start] === V && bytes[start + 1] === A) {
      if (bytes[start + 2] === SPACE) return this.#takeMetaHeader(bytes, start, end)
      const isValue = bytes[start + 2] === L && bytes[start + 3] === U && bytes[start + 4] === E
      if (isValue && bytes[start + 5] === SPACE) return this.#takeHeader(bytes, start, end)
    }
    const line = lineOf(bytes, start, end)
    if (bytes[start + 2] === A && line.startsWith('STAT ')) this.#handler.onStatistic(line)
    else this.#handler.onReply(line)
  }

  /** `VALUE <key> <flags> <length> [<cas unique>]` */
  #takeHeader(bytes: Buffer, start: number, end: number): void {
    const header = this.#header
    const keyEnd = wordEnd(bytes, start + KEY_OFFSET, end)
    const flagsEnd = wordEnd(bytes, keyEnd + 1, end)
    if (flagsEnd >= end) throw new ProtocolError('a value has no length')
    const lengthEnd = wordEnd(bytes, flagsEnd + 1, end)
    header.isMeta = false
    header.flags = numberIn(bytes, keyEnd + 1, flagsEnd, NUMBER_DIGITS_MAX)
    header.keyStart = start + KEY_OFFSET
    header.keyEnd = keyEnd
    header.casStart = lengthEnd < end ? lengthEnd + 1 : -1
    if (lengthEnd < end) numberIn(bytes, lengthEnd + 1, end, CAS_DIGITS_MAX)
    this.#startValue(bytes, start, end, numberIn(bytes, flagsEnd + 1, lengthEnd, NUMBER_DIGITS_MAX))
  }

  /** `VA <length> <flags>*` */
  #takeMetaHeader(bytes: Buffer, start: number, end: number): void {
    const at = start + META_LENGTH_OFFSET
    const length = numberIn(bytes, at, wordEnd(bytes, at, end), NUMBER_DIGITS_MAX)
    this.#header.isMeta = true
    this.#metaLine = bytes.toString('latin1', start, end)
    this.#startValue(bytes, start, end, length)
  }

  #startValue(bytes: Buffer, start: number, end: number, length: number): void {
    if (length > ITEM_SIZE_BOUNDS.max) throw new ProtocolError('a value is too long')
    const header = this.#header
    header.length = length
    header.bytes = bytes
    header.start = start
    header.end = end + 2
    this.#leftBytes = length + 2
    this.#handler.onValueStart(header)
  }
}

/** Returns constants for the two most frequent lines, to avoid allocating strings. */
function lineOf(bytes: Buffer, start: number, end: number): string {
  if (bytes[end - 1] === D) {
    if (end - start === 3 && bytes[start] === E && bytes[start + 1] === N) return 'END'
    const isStored = end - start === 6 && bytes[start] === S && bytes[start + 1] === T
    if (isStored && bytes[start + 2] === O && bytes[start + 3] === R && bytes[start + 4] === E)
      return 'STORED'
  }
  return bytes.toString('latin1', start, end)
}

function wordEnd(bytes: Buffer, start: number, end: number): number {
  let at = start
  while (at < end && bytes[at] !== SPACE) at++
  return at
}

function numberIn(bytes: Buffer, start: number, end: number, digitsMax: number): number {
  if (end <= start || end - start > digitsMax) throw new ProtocolError('a number is malformed')
  let number = 0
  for (let at = start; at < end; at++) {
    const byte = bytes[at] as number
    if (byte < ZERO || byte > NINE) throw new ProtocolError('a number is malformed')
    number = 10 * number + byte - ZERO
  }
  return number
}
