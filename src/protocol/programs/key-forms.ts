/**
 * The form of a key: a literal prefix, which may be empty, and a placeholder for the ID that ends the key,
 * as in `laravel_cache:{alnum:40}`, `{digits:28-39}` or `{uuid}`. Pure. Keys and forms are latin1 strings.
 *
 * Replicas must agree on which keys are kept, so the meaning of a placeholder never changes.
 */
import { OLDEST_PEER_PROTOCOL, SINCE } from '../cluster/versions.ts'

const DIGITS = '0123456789'
const LOWER = 'abcdefghijklmnopqrstuvwxyz'
const UPPER = LOWER.toUpperCase()
const HEX = `${DIGITS}abcdefABCDEF`

/** The last character of each alphabet is in no narrower alphabet. */
const ALPHABETS = {
  digits: DIGITS,
  hex: `${DIGITS}ABCDEFabcdef`,
  /** PHP's session IDs with five bits per character. */
  base32: DIGITS + LOWER.slice(0, 22),
  alnum: DIGITS + LOWER + UPPER,
  base64url: `${DIGITS}${LOWER}${UPPER}-_`,
  /** PHP's session IDs with six bits per character. */
  php64: `${DIGITS}${LOWER}${UPPER}-,`,
  /** The names of a node and a route may follow this ID, after a hyphen or a dot. */
  tomcat: `${DIGITS}ABCDEF`,
  /** Its length and the positions of its hyphens are fixed. */
  uuid: `-${HEX}`,
} as const
export type Alphabet = keyof typeof ALPHABETS

/**
 * From the length of an MD5 digest on, a wider alphabet excludes an ID that is all hexadecimal. Caches use
 * such digests, whereas fewer than one in four billion random IDs look like that.
 */
const DIGEST_LENGTH_MIN = 32
const KEY_BYTES_MAX = 250
const [HYPHEN, DOT] = [0x2d, 0x2e]
const FORM = /^([^{}]*)\{(?:uuid|(\w+):([1-9]\d{0,2})(?:-([1-9]\d{0,2}))?)\}$/s
const UUID = 'ffffffff-ffff-4fff-bfff-ffffffffffff'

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
  /** The least and the greatest length of the ID. */
  readonly idLength: number
  readonly idLengthMax: number
  readonly #table: Uint8Array
  readonly #allowsRoute: boolean
  readonly #excludesDigests: boolean

  constructor(prefix: string, alphabet: Alphabet, idLength: number, idLengthMax = idLength) {
    this.prefix = prefix
    this.alphabet = alphabet
    this.idLength = idLength
    this.idLengthMax = idLengthMax
    this.#table = TABLES.get(alphabet) as Uint8Array
    this.#allowsRoute = alphabet === 'tomcat'
    this.#excludesDigests = /[g-z]/.test(ALPHABETS[alphabet])
  }

  /** @returns null if the text is malformed. */
  static parse(text: string): KeyForm | null {
    const match = FORM.exec(text)
    if (!match || match[2] === 'uuid') return null
    const [, prefix = '', alphabet = 'uuid', least = UUID.length, greatest] = match
    const [min, max] = [Number(least), Number(greatest ?? least)]
    if (greatest !== undefined && (max <= min || alphabet === 'tomcat')) return null
    if (!TABLES.has(alphabet) || prefix.length + max > KEY_BYTES_MAX) return null
    return new KeyForm(prefix, alphabet as Alphabet, min, max)
  }

  get text(): string {
    const { prefix, alphabet, idLength, idLengthMax } = this
    if (alphabet === 'uuid') return `${prefix}{uuid}`
    return `${prefix}{${alphabet}:${idLength}${idLengthMax > idLength ? `-${idLengthMax}` : ''}}`
  }

  /** The first peer protocol that has this form. */
  get since(): number {
    const isNew = ['digits', 'uuid'].includes(this.alphabet) || this.idLengthMax > this.idLength
    return isNew ? SINCE.variableForms : OLDEST_PEER_PROTOCOL
  }

  /** A key that has this form, and no narrower form. */
  get example(): string {
    if (this.alphabet === 'uuid') return this.prefix + UUID
    const id = ALPHABETS[this.alphabet].slice(-1).repeat(this.idLength)
    return this.prefix + id + (this.#allowsRoute ? '.route' : '')
  }

  /** Runs for every write, and allocates nothing. */
  matchesBytes(bytes: Uint8Array, start: number, length: number): boolean {
    const { prefix } = this
    let idLength = length - prefix.length
    if (idLength < this.idLength) return false
    const idStart = start + prefix.length
    if (idLength > this.idLengthMax) {
      idLength = this.idLengthMax
      const next = bytes[idStart + idLength]
      if (!this.#allowsRoute || (next !== HYPHEN && next !== DOT)) return false
    }
    for (let at = 0; at < prefix.length; at++)
      if (bytes[start + at] !== prefix.charCodeAt(at)) return false
    let seen = 0
    for (let at = idStart; at < idStart + idLength; at++) {
      const bits = this.#table[bytes[at] as number] as number
      if (bits === 0) return false
      seen |= bits
    }
    if (this.alphabet === 'uuid') return hasHyphensOfUuid(bytes, idStart)
    return !this.#excludesDigests || idLength < DIGEST_LENGTH_MIN || (seen & NOT_HEX) !== 0
  }

  matches(key: string): boolean {
    const idLength = key.length - this.prefix.length
    const fits = idLength >= this.idLength && (this.#allowsRoute || idLength <= this.idLengthMax)
    if (!fits || !key.startsWith(this.prefix)) return false
    return this.matchesBytes(Buffer.from(key, 'latin1'), 0, key.length)
  }
}

function hasHyphensOfUuid(bytes: Uint8Array, start: number): boolean {
  for (let at = 0; at < UUID.length; at++)
    if ((bytes[start + at] === HYPHEN) !== (UUID.charCodeAt(at) === HYPHEN)) return false
  return true
}

const SIZED_ALPHABETS = Object.keys(ALPHABETS).filter((name) => name !== 'uuid')

export const FORM_RULE = `write an optional prefix and then {ALPHABET:LENGTH}, {ALPHABET:MIN-MAX} or {uuid}, as in laravel_cache:{alnum:40}, for at most ${KEY_BYTES_MAX} bytes; the alphabets are ${SIZED_ALPHABETS.join(', ')}`
