/** Counts the evictable keys under the prefixes that a server may keep by itself (known-sessions.ts). Pure. */
import { hasDefaultNamespace, type SeenPrefix } from '../../protocol/cluster/known-sessions.ts'
import type { KnownKey } from '../../protocol/programs/known-keys.ts'

/** Fewer keys may be a test, or a coincidence. */
const KEYS_MIN = 3
const PREFIXES_MAX = 32

interface Tally {
  readonly known: KnownKey
  /** Those of its first keys. */
  readonly hashes: Set<number>
  bytes: number
  isConfirmed: boolean
}

export class SeenPrefixes {
  /** Oldest first. */
  #tallies: Tally[] = []

  /** The prefixes that several keys have had. */
  get confirmed(): SeenPrefix[] {
    return this.#tallies.filter(({ isConfirmed }) => isConfirmed)
  }

  /** Counts a new item under a confirmed prefix, which needs no recognition. @returns false if it has none. */
  addIfConfirmed(hasPrefix: (prefix: string) => boolean, bytes: number): boolean {
    const tally = this.#tallies.find((each) => each.isConfirmed && hasPrefix(each.known.prefix))
    if (tally) tally.bytes += bytes
    return tally !== undefined
  }

  add(known: KnownKey, hash: number, bytes: number): void {
    const tally = this.#tallyOf(known)
    tally.bytes += bytes
    tally.isConfirmed ||= tally.hashes.add(hash).size >= KEYS_MIN
  }

  /** For a prefix that needs no key of its own. */
  confirm(known: KnownKey): void {
    this.#tallyOf(known).isConfirmed = true
  }

  /** A new prefix displaces the oldest, so imitations cannot hide the sessions that follow them. */
  #tallyOf(known: KnownKey): Tally {
    const found = this.#tallies.find((each) => each.known.prefix === known.prefix)
    if (found) return found
    if (this.#tallies.length >= PREFIXES_MAX) {
      const oldest = this.#tallies.find((each) => !hasDefaultNamespace(each.known.prefix))
      this.#tallies = this.#tallies.filter((each) => each !== oldest)
    }
    const tally = { known, hashes: new Set<number>(), bytes: 0, isConfirmed: false }
    this.#tallies.push(tally)
    return tally
  }
}
