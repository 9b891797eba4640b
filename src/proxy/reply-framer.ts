/**
 * Splits a server's byte stream into replies without decoding their values. A reply is its data,
 * which arrives in fragments, and one line. The data of a `get` is all its `VALUE` blocks, and the
 * line follows them. The data of a `VA` line is the value and its line ending.
 */
import { ProtocolError } from '../client/reply-parser.ts'

export type Fragment = string | Buffer

export interface ReplyHandler {
  /** A `VALUE` line is never split across fragments. */
  onFragment(fragment: Fragment): void
  /** @param line Without its line ending. */
  onReply(line: string): void
}

const LINE_BYTES_MAX = 4_096
/** Shorter data is copied, because a view would keep its whole chunk in memory. */
const VIEW_BYTES_MIN = 16 * 1024

const LF = 10
const SPACE = 32
const ZERO = 48
const NINE = 57
const [A, D, E, L, S, V] = Buffer.from('ADELSV')

export class ReplyFramer {
  readonly #handler: ReplyHandler
  /** The beginning of a line whose end has not arrived. */
  #rest: Buffer | null = null
  /** The bytes of the current value, with its line ending, that have not arrived. */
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
    let dataStart = 0
    let at = 0
    while (at < length) {
      if (this.#leftBytes > 0) {
        const taken = Math.min(this.#leftBytes, length - at)
        at += taken
        this.#leftBytes -= taken
        const line = this.#metaLine
        if (this.#leftBytes > 0 || line === null) continue
        this.#metaLine = null
        this.#emit(bytes, dataStart, at)
        dataStart = at
        this.#handler.onReply(line)
        continue
      }
      let end = at
      while (end < length && bytes[end] !== LF) end++
      if (end - at > LINE_BYTES_MAX) throw new ProtocolError('a line is too long')
      if (end === length) {
        this.#rest = Buffer.from(bytes.subarray(at))
        break
      }
      const hasValue = bytes[at] === V && bytes[at + 1] === A
      if (hasValue && bytes[at + 2] === L) {
        this.#leftBytes = numberAt(bytes, at, end, 3) + 2
        at = end + 1
        continue
      }
      this.#emit(bytes, dataStart, at)
      const line = lineOf(bytes, at, end - 1)
      if (hasValue) {
        this.#leftBytes = numberAt(bytes, at, end, 1) + 2
        this.#metaLine = line
      } else this.#handler.onReply(line)
      at = dataStart = end + 1
    }
    this.#emit(bytes, dataStart, at)
  }

  #emit(bytes: Buffer, start: number, end: number): void {
    if (end === start) return
    const isShort = end - start < VIEW_BYTES_MIN
    this.#handler.onFragment(
      isShort ? bytes.toString('latin1', start, end) : bytes.subarray(start, end),
    )
  }
}

/** Returns constants for the two most frequent lines, to avoid allocating strings. */
function lineOf(bytes: Buffer, start: number, end: number): string {
  if (bytes[end - 1] === D) {
    if (end - start === 3 && bytes[start] === E) return 'END'
    if (end - start === 6 && bytes[start] === S) return 'STORED'
  }
  return bytes.toString('latin1', start, end)
}

/** Parses the word with this index in a line. */
function numberAt(bytes: Buffer, start: number, end: number, index: number): number {
  let at = start
  for (let spaces = 0; spaces < index && at < end; at++) if (bytes[at] === SPACE) spaces++
  const first = at
  let number = 0
  for (; (bytes[at] as number) >= ZERO && (bytes[at] as number) <= NINE; at++) {
    number = 10 * number + (bytes[at] as number) - ZERO
  }
  if (at === first) throw new ProtocolError('a value has no length')
  return number
}
