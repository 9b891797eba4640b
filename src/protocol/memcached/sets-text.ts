/** Converts binary protocol sets to concatenated plain commands, without allocating. */
import { KEY_BYTES_MAX } from '../bounds.ts'
import { BINARY_MAGIC, CR, LF, SPACE } from '../bytes.ts'
import { writeNumber } from '../digits.ts'
import { SETS_BYTES_MAX } from './text.ts'

const HEADER_BYTES = 24
const EXTRAS_BYTES = 8
/** Up to this length a loop copies a value faster than `Buffer.copy`. */
const LOOP_BYTES_MAX = 128
/** A command's overhead: the verb, three numbers of up to ten digits, spaces and line endings. */
const WORDS_BYTES_MAX = 4 + 3 * 11 + 4
/** Longer commands take the slow path, because the extra copy is not worthwhile. */
const TEXT_BYTES_MAX = 64 * 1024

const SET = Buffer.from('set ')

export class SetsText {
  readonly #bytes = Buffer.allocUnsafeSlow(TEXT_BYTES_MAX)
  #end = 0

  clear(): void {
    this.#end = 0
  }

  /** The commands added since `clear`. Valid until the next `clear`. */
  get text(): Buffer {
    return this.#bytes.subarray(0, this.#end)
  }

  /**
   * Adds the set whose packet begins at `start`.
   * @returns the packet's end offset; 0 if it is incomplete or is not a plain command.
   */
  add(from: Buffer, start: number, end: number, valueBytesMax: number): number {
    const keyStart = start + HEADER_BYTES + EXTRAS_BYTES
    if (keyStart >= end || from[start] !== BINARY_MAGIC) return 0
    if (from[start + 2] !== 0 || from[start + 4] !== EXTRAS_BYTES) return 0
    const keyBytes = from[start + 3] as number
    const packetEnd = start + HEADER_BYTES + wordAt(from, start + 8)
    const keyEnd = keyStart + keyBytes
    const valueBytes = packetEnd - keyEnd
    const exptime = wordAt(from, start + HEADER_BYTES + 4)
    if (packetEnd > end || valueBytes < 0 || valueBytes > valueBytesMax) return 0
    if (keyBytes === 0 || keyBytes > KEY_BYTES_MAX) return 0
    if (wordAt(from, start + 16) !== 0 || wordAt(from, start + 20) !== 0) return 0 // CAS unique
    const limit = this.#end === 0 ? TEXT_BYTES_MAX : SETS_BYTES_MAX
    if (this.#end + WORDS_BYTES_MAX + keyBytes + valueBytes > limit) return 0

    const bytes = this.#bytes
    let to = this.#end
    for (let at = 0; at < SET.length; at++) bytes[to++] = SET[at] as number
    for (let at = keyStart; at < keyEnd; at++) {
      const byte = from[at] as number
      if (byte === SPACE || byte === LF) return 0
      bytes[to++] = byte
    }
    to = writeNumber(bytes, to, wordAt(from, start + HEADER_BYTES))
    to = writeNumber(bytes, to, exptime)
    to = writeLineEnd(bytes, writeNumber(bytes, to, valueBytes))
    if (valueBytes > LOOP_BYTES_MAX) from.copy(bytes, to, keyEnd, packetEnd)
    else for (let at = 0; at < valueBytes; at++) bytes[to + at] = from[keyEnd + at] as number
    this.#end = writeLineEnd(bytes, to + valueBytes)
    return packetEnd
  }
}

/** Reads an unsigned 32-bit number. */
function wordAt(bytes: Buffer, at: number): number {
  const high = (bytes[at] as number) * 0x100_0000 + ((bytes[at + 1] as number) << 16)
  return high + ((bytes[at + 2] as number) << 8) + (bytes[at + 3] as number)
}

function writeLineEnd(bytes: Buffer, at: number): number {
  bytes[at] = CR
  bytes[at + 1] = LF
  return at + 2
}
