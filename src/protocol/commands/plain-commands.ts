/**
 * Fast-path parser for plain commands, which nearly all writes are: a canonical set or delete
 * without options.
 *
 *     set <key> <flags> <exptime> <bytes>\r\n<value>\r\n
 *     delete <key>\r\n
 *
 * It yields offsets and numbers and allocates nothing. `parseCommand` gives the same result for
 * every command accepted here. A command rejected here may still be canonical.
 */
import { ITEM_SIZE_BOUNDS, KEY_BYTES_MAX } from '../bounds.ts'
import { CR, LF, LOWER_D, LOWER_S, NINE, NO_BYTES, SPACE, ZERO } from '../bytes.ts'
import { UNSIGNED_MINUS_ONE } from '../numbers.ts'

const SET = Buffer.from('set ')
const DELETE = Buffer.from('delete ')
const FLAGS_MAX = 2 ** 32 - 1
/** Enough for every canonical exptime, and few enough that the number is exact. */
const DIGITS_MAX = 11

/** A reusable parser. Its fields describe the last command read. */
export class PlainCommand {
  isDelete = false
  bytes = NO_BYTES
  keyStart = 0
  keyEnd = 0
  /** The key's hash. Set by callers that look up the key, not by the parser. */
  hash = 0
  /** This field and the next three are valid only for a `set`. */
  flags = 0
  exptime = 0
  valueStart = 0
  valueEnd = 0
  /** The offset of the next byte to read, and the end of the input. */
  #at = 0
  #end = 0

  /** The offset at which the command ends. */
  get end(): number {
    return this.#at
  }

  /** @returns false unless the range from `start` to `end` is exactly one plain command. */
  read(bytes: Buffer, start: number, end: number): boolean {
    return this.readFirst(bytes, start, end) && this.#at === end
  }

  /** Like `read`, but other bytes may follow the command. */
  readFirst(bytes: Buffer, start: number, end: number): boolean {
    this.bytes = bytes
    this.#at = start
    this.#end = end
    switch (bytes[start]) {
      case LOWER_S:
        this.isDelete = false
        return this.#consume(SET) && this.#readSet()
      case LOWER_D:
        this.isDelete = true
        return this.#consume(DELETE) && this.#readKey(CR) && this.#consumeLineEnd()
    }
    return false
  }

  #readSet(): boolean {
    if (!this.#readKey(SPACE)) return false
    this.#at++
    this.flags = this.#number(SPACE)
    if (!(this.flags <= FLAGS_MAX)) return false
    this.#at++
    this.exptime = this.#number(SPACE)
    this.#at++
    const valueBytes = this.#number(CR)
    if (!(this.exptime >= 0 && valueBytes <= ITEM_SIZE_BOUNDS.max)) return false
    if (this.exptime === UNSIGNED_MINUS_ONE) return false // a client's -1, but a time in the log
    if (!this.#consumeLineEnd()) return false
    this.valueStart = this.#at
    this.valueEnd = this.valueStart + valueBytes
    this.#at = this.valueEnd
    return this.#consumeLineEnd()
  }

  #consume(word: Buffer): boolean {
    const { bytes } = this
    const start = this.#at
    this.#at += word.length
    if (this.#at > this.#end) return false
    for (let at = 0; at < word.length; at++) if (bytes[start + at] !== word[at]) return false
    return true
  }

  /** Reads a key, up to the byte `ending`. */
  #readKey(ending: number): boolean {
    const { bytes } = this
    const start = this.#at
    const limit = Math.min(this.#end, start + KEY_BYTES_MAX + 1)
    for (let at = start; at < limit; at++) {
      const byte = bytes[at] as number
      if (byte === ending) {
        this.keyStart = start
        this.keyEnd = at
        this.#at = at
        return at > start
      }
      if (byte === SPACE || byte === LF) return false
    }
    return false
  }

  /** Reads a canonical number, up to the byte `ending`. @returns NaN if there is none. */
  #number(ending: number): number {
    const { bytes } = this
    const start = this.#at
    const limit = Math.min(this.#end, start + DIGITS_MAX + 1)
    let value = 0
    for (let at = start; at < limit; at++) {
      const byte = bytes[at] as number
      if (byte === ending) {
        this.#at = at
        const isCanonical = at > start && (bytes[start] !== ZERO || at === start + 1)
        return isCanonical ? value : Number.NaN
      }
      if (byte < ZERO || byte > NINE) return Number.NaN
      value = 10 * value + (byte - ZERO)
    }
    return Number.NaN
  }

  #consumeLineEnd(): boolean {
    const at = this.#at
    this.#at += 2
    return this.#at <= this.#end && this.bytes[at] === CR && this.bytes[at + 1] === LF
  }
}
