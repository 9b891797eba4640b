/**
 * The form of a key: a literal prefix, which may be empty, and a placeholder for the ID that ends the key,
 * as in `laravel_cache:{alnum:40}`. Pure. Keys and forms are latin1 strings.
 *
 * Replicas must agree on which keys are kept, so the meaning of a placeholder never changes.
 */

const DIGITS = '0123456789'
const LOWER = 'abcdefghijklmnopqrstuvwxyz'
const UPPER = LOWER.toUpperCase()
const HEX = `${DIGITS}abcdefABCDEF`

/** The last character of each alphabet is in no narrower alphabet. */
const ALPHABETS = {
  hex: `${DIGITS}ABCDEFabcdef`,
  /** PHP's session IDs with five bits per character. */
  base32: DIGITS + LOWER.slice(0, 22),
  alnum: DIGITS + LOWER + UPPER,
  base64url: `${DIGITS}${LOWER}${UPPER}-_`,
  /** PHP's session IDs with six bits per character. */
  php64: `${DIGITS}${LOWER}${UPPER}-,`,
  /** The names of a node and a route may follow this ID, after a hyphen or a dot. */
  tomcat: `${DIGITS}ABCDEF`,
} as const
export type Alphabet = keyof typeof ALPHABETS

/**
 * From the length of an MD5 digest on, a wider alphabet excludes an ID that is all hexadecimal. Caches use
 * such digests, whereas fewer than one in four billion random IDs look like that.
 */
const DIGEST_LENGTH_MIN = 32
const KEY_BYTES_MAX = 250
const [HYPHEN, DOT] = [0x2d, 0x2e]
const FORM = /^([^{}]*)\{(\w+):([1-9]\d{0,2})\}$/s

const [IN_ALPHABET, NOT_HEX] = [1, 2]
/** For each alphabet, those bits of each byte. */
const TABLES = new Map(
  Object.entries(ALPHABETS).map(([name, characters]) => {
    const table = new Uint8Array(256)
    for (const each of characters)
      table[each.charCodeAt(0)] = IN_ALPHABET | (HEX.includes(each) ? 0 : NOT_HEX)
    return [name, table]
  }),
)

export class KeyForm {
  readonly prefix: string
  readonly alphabet: Alphabet
  readonly idLength: number
  readonly #table: Uint8Array
  readonly #keyLength: number
  readonly #allowsRoute: boolean
  readonly #excludesDigests: boolean

  constructor(prefix: string, alphabet: Alphabet, idLength: number) {
    this.prefix = prefix
    this.alphabet = alphabet
    this.idLength = idLength
    this.#table = TABLES.get(alphabet) as Uint8Array
    this.#keyLength = prefix.length + idLength
    this.#allowsRoute = alphabet === 'tomcat'
    this.#excludesDigests =
      !this.#allowsRoute && alphabet !== 'hex' && idLength >= DIGEST_LENGTH_MIN
  }

  /** @returns null if the text is malformed. */
  static parse(text: string): KeyForm | null {
    const [, prefix = '', alphabet = '', digits] = FORM.exec(text) ?? []
    if (!TABLES.has(alphabet) || prefix.length + Number(digits) > KEY_BYTES_MAX) return null
    return new KeyForm(prefix, alphabet as Alphabet, Number(digits))
  }

  get text(): string {
    return `${this.prefix}{${this.alphabet}:${this.idLength}}`
  }

  /** A key that has this form, and no narrower form. */
  get example(): string {
    const id = ALPHABETS[this.alphabet].slice(-1).repeat(this.idLength)
    return this.prefix + id + (this.#allowsRoute ? '.route' : '')
  }

  /** Runs for every write, and allocates nothing. */
  matchesBytes(bytes: Uint8Array, start: number, length: number): boolean {
    const end = start + this.#keyLength
    if (length !== this.#keyLength) {
      if (!this.#allowsRoute || length < this.#keyLength) return false
      if (bytes[end] !== HYPHEN && bytes[end] !== DOT) return false
    }
    const { prefix } = this
    for (let at = 0; at < prefix.length; at++)
      if (bytes[start + at] !== prefix.charCodeAt(at)) return false
    let seen = 0
    for (let at = start + prefix.length; at < end; at++) {
      const bits = this.#table[bytes[at] as number] as number
      if (bits === 0) return false
      seen |= bits
    }
    return !this.#excludesDigests || (seen & NOT_HEX) !== 0
  }

  matches(key: string): boolean {
    const extraBytes = key.length - this.#keyLength
    const mayMatch =
      (this.#allowsRoute ? extraBytes >= 0 : extraBytes === 0) && key.startsWith(this.prefix)
    return mayMatch && this.matchesBytes(Buffer.from(key, 'latin1'), 0, key.length)
  }
}

export const FORM_RULE = `write an optional prefix and then {ALPHABET:LENGTH}, as in laravel_cache:{alnum:40}, for at most ${KEY_BYTES_MAX} bytes; the alphabets are ${Object.keys(ALPHABETS).join(', ')}`
