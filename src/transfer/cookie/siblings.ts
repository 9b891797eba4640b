/**
 * Finds the sessions of other users whose names are part of the prefix, as in `session:alice:<ID>`. Pure.
 *
 * A name cannot be told from a word such as `page`, except that each user has few keys.
 */
import { type KeyGroup, Tally } from './tally.ts'

const KEYS_PER_USER_MAX = 5
const PREFIXES_MAX = 10_000

/** One part of the session's prefix, which may be a name. */
interface Place {
  /** The keys that begin like the session's key, up to that part. */
  readonly head: Tally
  /** What follows that part in the prefix, from the separator on. */
  readonly rest: string
  /** By prefix, the keys that have another name there. */
  readonly groups: Map<string, KeyGroup>
}

export class Siblings {
  readonly #prefix: string
  readonly #separator: string
  readonly #isKin: (tail: string) => boolean
  readonly #places: readonly Place[]
  #ownCount = 0

  /** @param isKin Whether the rest of a key looks like the session's ID. */
  constructor(prefix: string, isKin: (tail: string) => boolean) {
    const separator = prefix.slice(-1)
    const parts = /\W|_/.test(separator) ? prefix.slice(0, -1).split(separator) : []
    this.#prefix = prefix
    this.#separator = separator
    this.#isKin = isKin
    this.#places = (parts.length < 2 ? [] : parts).map((_, at) => ({
      head: new Tally([...parts.slice(0, at), ''].join(separator)),
      rest: ['', ...parts.slice(at + 1), ''].join(separator),
      groups: new Map(),
    }))
  }

  add(key: string): void {
    if (key.startsWith(this.#prefix)) this.#ownCount++
    if (this.#ownCount > KEYS_PER_USER_MAX) return
    for (const { head, rest, groups } of this.#places) {
      if (!head.matches(key)) continue
      const nameEnd = key.indexOf(this.#separator, head.prefix.length)
      const prefix = key.slice(0, nameEnd + rest.length)
      const isKin =
        nameEnd > 0 && key.startsWith(rest, nameEnd) && this.#isKin(key.slice(prefix.length))
      head.add(key, isKin)
      if (!isKin || prefix === this.#prefix) continue
      const group = groups.get(prefix)
      if (group) group.count++
      else if (groups.size < PREFIXES_MAX)
        groups.set(prefix, { key, count: 1, otherPrefix: prefix })
    }
  }

  /** The first part that differs between users; null if there is none. */
  get found(): { readonly head: Tally | null; readonly groups: KeyGroup[] } | null {
    if (this.#ownCount > KEYS_PER_USER_MAX) return null
    for (const { head, groups } of this.#places) {
      const few = [...groups.values()].filter(({ count }) => count <= KEYS_PER_USER_MAX)
      if (few.length > 0) return { head: few.length === groups.size ? head : null, groups: few }
    }
    return null
  }
}
