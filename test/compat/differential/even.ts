/**
 * Normalizes one sequence's replies, so that two servers can be compared. It replaces only what
 * must differ: CAS uniques (by order of first appearance), times, and details of the server itself.
 * It also remembers the latest CAS uniques for use in later requests.
 */
import { cutReplies, type Reply } from '../../stress/fuzz/replies.ts'
import { linesOf } from './packet-replies.ts'

/** TTLs up to this are rounded; larger ones reach the end of the 32-bit clock. */
const TTL_MAX = 3_000_000
const TTL_STEP = 1_000
/** memcached prints an elapsed TTL as an unsigned negative number; this store prints 0. */
const WRAPPED = 2 ** 31

/** Used until a CAS unique has been seen. No server reaches this value. */
const NO_ITEMS_UNIQUE = 999_999_999_999_998n

export class Normalizer {
  readonly #uniques = new Map<string, number>()
  #newest = NO_ITEMS_UNIQUE
  #earlier = NO_ITEMS_UNIQUE

  get newestUnique(): bigint {
    return this.#newest
  }

  get earlierUnique(): bigint {
    return this.#earlier
  }

  take(text: string): string[] {
    const { replies, rest } = cutReplies(text)
    const lines = replies.map((reply) => this.#normalize(reply)).filter((line) => line !== null)
    return rest === '' ? lines : [...lines, `unfinished: ${rest}`]
  }

  /** Like `take`, for the binary protocol. */
  takePackets(text: string): string[] {
    return linesOf(text, (unique) => this.#unique(unique))
  }

  #normalize({ line, data }: Reply): string | null {
    const normalized = this.#normalizeLine(line)
    return data === null || normalized === null ? normalized : `${normalized}\n${data}`
  }

  #normalizeLine(line: string): string | null {
    const words = line.split(' ')
    switch (words[0]) {
      // 1.6.45 has a second line end after the reply to a key that is too long.
      case '':
        return words.length === 1 ? null : line
      // Difference 21: memcached closes the connection without this reply.
      case 'CLIENT_ERROR':
        return line.startsWith('CLIENT_ERROR line too long') ? null : line
      case 'VALUE':
        if (words[4] !== undefined) words[4] = this.#unique(words[4])
        return words.join(' ')
      case 'VA':
      case 'HD':
      case 'EX':
      case 'NS':
      case 'NF':
        return this.#normalizeFlags(line).join(' ')
      case 'ME':
        return line
          .replace(/^ME [^ ]+/, 'ME ?')
          .replace(/ exp=(\d+|-\d{2,})/, (_, seconds) => ` exp=${normalizeTtl(seconds)}`)
          .replace(/ cas=(\d+)/, (_, unique) => ` cas=${this.#unique(unique)}`)
          .replace(/ la=\d+/, ' la=?')
          .replace(/ cls=\d+ size=\d+$/, ' cls=? size=?')
      case 'VERSION':
        return 'VERSION ?'
      case 'STAT':
      case 'PREFIX':
        return null
    }
    return line
  }

  /** Decodes base64 keys: it is unspecified which request's `b` flag decides the encoding. */
  #normalizeFlags(line: string): string[] {
    const decoded = line.replace(/ k([^ ]+) b(?= |$)/, (_, base64) => {
      return ` k${Buffer.from(base64, 'base64').toString('latin1')}`
    })
    return decoded.split(' ').map((word, at) => (at === 0 ? word : this.#normalizeFlag(word)))
  }

  #normalizeFlag(word: string): string {
    const rest = word.slice(1)
    if (!/^\d+$/.test(rest)) return word
    if (word[0] === 'c') return `c${this.#unique(rest)}`
    if (word[0] === 't') return `t${normalizeTtl(rest)}`
    return word[0] === 'l' ? 'l?' : word
  }

  #unique(unique: string): string {
    if (unique === '0') return '0'
    const known = this.#uniques.get(unique)
    const order = known ?? this.#uniques.size + 1
    this.#uniques.set(unique, order)
    if (BigInt(unique) !== this.#newest) {
      this.#earlier = this.#newest
      this.#newest = BigInt(unique)
    }
    return `#${order}`
  }
}

function normalizeTtl(text: string): string {
  const seconds = Number(text)
  if (seconds > WRAPPED || seconds < -1) return '0'
  if (seconds > TTL_MAX) return '(far)'
  return String(Math.round(seconds / TTL_STEP) * TTL_STEP)
}
