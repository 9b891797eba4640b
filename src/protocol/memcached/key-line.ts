/**
 * The keys of a get whose line is long. They are made into strings a few at a time, as they are
 * needed: all at once would hold up everybody else, and take several times the memory.
 */
import { KEY_BYTES_MAX } from '../bounds.ts'

const SPACE = 32

export class KeyLine {
  readonly #bytes: Buffer
  #at = 0

  /** @param bytes Keys with blanks between them. They must not change. */
  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  /** @returns the next keys, `max` at most; none at the end. */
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

  /** @returns the first of the keys left that does not begin with this prefix, if there is any. */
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

/** Whether these bytes are keys with blanks between them: at least one, and none too long. */
export function isKeyLine(bytes: Buffer): boolean {
  let longest = 0
  let length = 0
  for (let at = 0; at < bytes.length; at++) {
    length = bytes[at] === SPACE ? 0 : length + 1
    if (length > longest) longest = length
  }
  return longest > 0 && longest <= KEY_BYTES_MAX
}
