/** Sorts all keys of a listing into groups: by a well-known prefix, by their form, or by any prefix. Pure. */
import type { Io } from '../../io/io.ts'
import type { KeyForm } from '../../protocol/programs/key-forms.ts'
import {
  endsInShortId,
  isNamedSession,
  isReadable,
  SHORT_ID_LENGTH,
} from '../../protocol/programs/key-shapes.ts'
import { type KnownKey, recognizeKey } from '../../protocol/programs/known-keys.ts'
import { type LogoutIndex, logoutIndexOf } from '../../protocol/programs/logout-indexes.ts'
import {
  isKnownCache,
  isLock,
  mustSurvive,
  TOKEN_LENGTH_MIN,
} from '../../protocol/programs/possible-sessions.ts'
import { ANY_ID, cacheBeside } from '../../protocol/programs/session-values.ts'
import type { SampledItem } from '../../server/keystore/item-store.ts'
import { groupByPrefix } from '../../server/keystore/prefix-groups.ts'
import type { DumpedItem } from './listing.ts'

/** Keys that match neither a pattern nor a form are grouped by a sample of this size. */
const SAMPLE_ITEMS = 10_000
/** The values of so many keys decide on a form. */
const FORM_SAMPLE_ITEMS = 500
const KNOWN_PREFIXES_MAX = 1_000
/** The guess misses a few random IDs, so this share of other keys does not show that a form is shared. */
export const FOREIGN_SHARE_MAX = 1 / 1_000

const READABLE_KEYS_MAX = 3
/** No row shows an ID, even a short one. */
const SHOWN_ID = new RegExp(`${ANY_ID.source}|[0-9a-f]{${SHORT_ID_LENGTH}}`)

export interface SurveyedPrefix {
  /** A latin1 string; empty for all other keys. */
  readonly prefix: string
  /** Present if the keys have this form (key-forms.ts), which begins with `prefix`. */
  readonly form?: string
  items: number
  bytes: number
  itemsWithoutExpiry: number
  /** Absent unless the keys or the values are recognized. The counts may then be estimates. */
  readonly known?: KnownKey
  /** Whether the keys are not recognized, but may be sessions. */
  readonly mayBeSessions: boolean
  /** Whether the name of these possible sessions says "session". */
  readonly isNamedSessions?: boolean
  /** Whether the keys end in short IDs. They may be sessions too, but a running server would not save them. */
  readonly hasShortIds?: boolean
  /** Some keys of the form that are words instead of an ID. */
  readonly readableKeys?: readonly string[]
  /** The software of which some values are sessions, while other values are not recognized. */
  readonly partlyOf?: string
  /** Whether the form also matches cached keys, or keys of other groups. */
  readonly isFormShared?: boolean
  /** Whether sampled cached keys begin with the prefix too. Their row can have a shorter prefix. */
  readonly isPrefixShared?: boolean
}

export interface SampledKey extends SampledItem {
  readonly expires: boolean
  /** The position of its server among the sources. */
  readonly source: number
}

/** A form by which keys are grouped. */
export interface FormCandidate {
  readonly form: KeyForm
  /** The software that a value has revealed. */
  readonly software?: string | undefined
  /** Whether the group takes every key of the form, instead of only the possible sessions. */
  readonly isExclusive: boolean
}

/** A uniform sample. */
class Reservoir {
  readonly sample: SampledKey[] = []
  readonly #size: number
  #count = 0

  constructor(size: number) {
    this.#size = size
  }

  add({ key, bytes, expiresS }: DumpedItem, source: number, random: Io['random']): void {
    const at =
      ++this.#count <= this.#size ? this.sample.length : Math.floor(random.float() * this.#count)
    if (at >= this.#size) return
    const expires = expiresS !== -1
    this.sample[at] = { key, valueBytes: bytes, isKept: false, weight: 1, expires, source }
  }

  /** @param shared A prefix that all keys have. */
  rows(shared: string): SurveyedPrefix[] {
    const scaled = (value: number): number => Math.round((value * this.#count) / this.sample.length)
    const groups = new Map<string, SampledKey[]>()
    for (const [found, members] of groupByPrefix(this.sample)) {
      const withoutId = found.slice(0, SHOWN_ID.exec(found)?.index)
      const prefix = withoutId.length > shared.length ? withoutId : shared
      if (members.length > 0) groups.set(prefix, [...(groups.get(prefix) ?? []), ...members])
    }
    return [...groups].map(([prefix, members]) => ({
      prefix,
      items: scaled(members.length),
      bytes: scaled(members.reduce((sum, { valueBytes }) => sum + valueBytes, 0)),
      itemsWithoutExpiry: scaled(members.filter(({ expires }) => !expires).length),
      mayBeSessions: false,
    }))
  }
}

export class FormGroup {
  readonly candidate: FormCandidate
  readonly counts = { items: 0, bytes: 0, itemsWithoutExpiry: 0 }
  /** The keys of this form that do not look like sessions, and for a mere guess those of other groups. */
  foreignCount = 0
  readonly #readableKeys: string[] = []
  readonly #sessions = new Reservoir(FORM_SAMPLE_ITEMS)
  /** Readable keys have a sample of their own, or many sessions would hide a few of them. */
  readonly #others = new Reservoir(FORM_SAMPLE_ITEMS)

  constructor(candidate: FormCandidate) {
    this.candidate = candidate
  }

  get sample(): SampledKey[] {
    return [...this.#others.sample, ...this.#sessions.sample]
  }

  add(item: DumpedItem, source: number, random: Io['random'], isPossible: boolean): void {
    count(this.counts, item)
    if (!isPossible) this.foreignCount++
    const isWords = !isPossible && isReadable(item.key.slice(this.candidate.form.prefix.length))
    if (isWords && this.#readableKeys.length < READABLE_KEYS_MAX) this.#readableKeys.push(item.key)
    const reservoir = isPossible ? this.#sessions : this.#others
    reservoir.add(item, source, random)
  }

  /** @param evidence For each value that was read, its software; null if it is not recognized. */
  row(evidence: readonly (string | null)[]): SurveyedPrefix {
    const { prefix, text: form } = this.candidate.form
    const row = { prefix, form, ...this.counts }
    const software = evidence.find((each) => each !== null)
    const isFormShared = this.foreignCount > FOREIGN_SHARE_MAX * row.items
    if (software && !evidence.includes(null) && (this.candidate.isExclusive || !isFormShared))
      return { ...row, mayBeSessions: false, known: { software, use: 'session', prefix, form } }
    // A random ID can spell the word too, so most keys must have it.
    const { sample } = this
    const isNamedSessions =
      2 * sample.filter(({ key }) => isNamedSession(key)).length > sample.length
    const doubts = {
      isFormShared,
      readableKeys: this.#readableKeys,
      ...(software && { partlyOf: software }),
    }
    return { ...row, mayBeSessions: true, isNamedSessions, ...doubts }
  }
}

/** Possible sessions whose name says so, other possible sessions, keys with short IDs, and the rest. */
type Kind = 'named' | 'sessions' | 'short' | 'others'

export class KeyGroups {
  readonly totals = { items: 0, bytes: 0, itemsWithoutExpiry: 0 }
  readonly logoutIndexes = new Map<string, LogoutIndex>()
  readonly forms: readonly FormGroup[]
  readonly #random: Io['random']
  readonly #rowsOfKnown = new Map<string, SurveyedPrefix>()
  /** Each kind has a sample of its own, or many pages would hide a few sessions. */
  readonly #samples: readonly ({ prefix: string } & Record<Kind, Reservoir>)[]
  readonly #cacheTests: readonly ((key: string) => boolean)[]

  /**
   * @param configured Prefixes whose keys share no group with others.
   * @param candidates A key belongs to the first form that takes the key.
   */
  constructor(random: Io['random'], configured: readonly string[], candidates: FormCandidate[]) {
    this.#random = random
    this.forms = candidates.map((candidate) => new FormGroup(candidate))
    this.#cacheTests = candidates.flatMap(({ software, form }) => cacheBeside(software, form) ?? [])
    this.#samples = [...configured, '']
      .sort((a, b) => b.length - a.length)
      .map((prefix) => ({
        prefix,
        named: new Reservoir(SAMPLE_ITEMS),
        sessions: new Reservoir(SAMPLE_ITEMS),
        short: new Reservoir(SAMPLE_ITEMS),
        others: new Reservoir(SAMPLE_ITEMS),
      }))
  }

  add(item: DumpedItem, source: number): void {
    const { key } = item
    count(this.totals, item)
    const index = logoutIndexOf(key)
    if (index && this.logoutIndexes.size < KNOWN_PREFIXES_MAX)
      this.logoutIndexes.set(index.prefix, index)
    const row = this.#rowOfKnown(recognizeKey(key))
    if (row) return count(row, item)
    const sample = this.#samples.find(({ prefix }) => key.startsWith(prefix))
    if (!sample) return
    const isPossible = mustSurvive(key) && !this.#cacheTests.some((isCache) => isCache(key))
    let isTaken = false
    for (const group of this.forms) {
      const { form, isExclusive } = group.candidate
      if (!form.matches(key)) continue
      if (!isTaken && (isExclusive || isPossible) && form.prefix.startsWith(sample.prefix)) {
        // The guess rejects every short ID, and so cannot tell which keys of such a form are foreign.
        const isLikeId = isPossible || isShortId(key.slice(form.prefix.length))
        group.add(item, source, this.#random, isLikeId)
        isTaken = true
      } else if (!isExclusive) group.foreignCount++
    }
    if (!isTaken) sample[kindOf(key, isPossible)].add(item, source, this.#random)
  }

  #rowOfKnown(known: KnownKey | null): SurveyedPrefix | undefined {
    if (!known) return undefined
    const { prefix } = known
    const rows = this.#rowsOfKnown
    if (!rows.has(prefix) && rows.size < KNOWN_PREFIXES_MAX) {
      const counts = { items: 0, bytes: 0, itemsWithoutExpiry: 0 }
      rows.set(prefix, { prefix, ...counts, known, mayBeSessions: false })
    }
    return rows.get(prefix)
  }

  /** A sample of the possible sessions that no form has taken. */
  get formlessSessions(): SampledKey[] {
    return this.#samples.flatMap(({ named, sessions }) => [...named.sample, ...sessions.sample])
  }

  /** The rows of all groups but `forms`. */
  get prefixRows(): SurveyedPrefix[] {
    const sampled = this.#samples.flatMap(({ prefix, named, sessions, short, others }) => {
      const cached = [...short.sample, ...others.sample]
      const possible = (sample: Reservoir, isNamedSessions: boolean): SurveyedPrefix[] =>
        sample.rows(prefix).map((row) => ({
          ...row,
          mayBeSessions: true,
          isNamedSessions,
          isPrefixShared: cached.some(({ key }) => key.startsWith(row.prefix)),
        }))
      return [
        ...possible(named, true),
        ...possible(sessions, false),
        ...short.rows(prefix).map((row) => ({ ...row, hasShortIds: true })),
        ...others.rows(prefix),
      ]
    })
    return [...this.#rowsOfKnown.values(), ...sampled]
  }
}

function kindOf(key: string, isPossible: boolean): Kind {
  if (isPossible) return isNamedSession(key) ? 'named' : 'sessions'
  return endsInShortId(key) && !isKnownCache(key) && !isLock(key) ? 'short' : 'others'
}

function isShortId(id: string): boolean {
  return id.length < TOKEN_LENGTH_MIN && !isReadable(id)
}

function count(counts: FormGroup['counts'], { bytes, expiresS }: DumpedItem): void {
  counts.items++
  counts.bytes += bytes
  if (expiresS === -1) counts.itemsWithoutExpiry++
}
