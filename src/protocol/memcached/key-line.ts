/**
 * The keys of a long get line, decoded lazily. Decoding them all at once would stall other clients
 * and use several times the memory.
 */
import { KEY_BYTES_MAX } from '../bounds.ts'
import { SPACE } from '../bytes.ts'

export class KeyLine {
  readonly #bytes: Buffer
  #at = 0

  /** @param bytes Space-separated keys. The buffer must not be modified afterwards. */
  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  /** @returns up to `max` keys; an empty array at the end. */
  take(max: number): string[] {
    const keys: string[] = []
    const { length } = this.#bytes
    while (this.#at < length && keys.length < max) {
      const start = this.#at
      while (this.#at < length && this.#bytes[this.#at] !== SPACE) this.#at++
      if (this.#at > start) keys.push(this.#bytes.toString('latin1', start, this.#at))
      this.#at++
    }
    return keys
  }

  /** @returns the first remaining key that lacks this prefix, or an empty array. */
  firstWithout(prefix: string): string[] {
    if (prefix === '') return []
    const bytes = this.#bytes
    for (let at = this.#at; at < bytes.length; at++) {
      if (bytes[at] === SPACE) continue
      let same = 0
      while (same < prefix.length && bytes[at + same] === prefix.charCodeAt(same)) same++
      if (same < prefix.length) return new KeyLine(bytes.subarray(at)).take(1)
      while (at < bytes.length && bytes[at] !== SPACE) at++
    }
    return []
  }
}

/**
 * Whether the bytes hold at least one space-separated key, and no key that is too long.
 * Many lines of megabytes can arrive in one turn of the event loop, and a loop over every byte would
 * stall a leader until it is deposed. So each step skips to the last space within a key's length.
 */
export function isKeyLine(bytes: Buffer): boolean {
  for (let start = 0; bytes.length - start > KEY_BYTES_MAX;) {
    const space = bytes.lastIndexOf(SPACE, start + KEY_BYTES_MAX)
    if (space < start) return false
    start = space + 1
  }
  return !isBlank(bytes)
}

/** Compares each byte with its successor in one native call, because a line can be all spaces. */
function isBlank(bytes: Buffer): boolean {
  if (bytes.length === 0) return true
  return bytes[0] === SPACE && bytes.subarray(1).equals(bytes.subarray(0, -1))
}
