/**
 * The cluster's eviction settings. Pure. Shard 0 changes them and assigns the version. The other
 * shards log the newest version that they see, in gossip or before they import items.
 */
import { escapeKey, unescapeKey } from '../escaped-key.ts'
import { bytesOf, textOf } from '../latin1.ts'
import { printableMessage } from '../printable.ts'
import { FORM_RULE, KeyForm } from '../programs/key-forms.ts'
import { shellWord } from '../words.ts'
import { isCount, isText, optional, type Shaped } from './shape.ts'
import { OLDEST_PEER_PROTOCOL } from './versions.ts'

/**
 * Key prefixes, escaped as in escaped-key.ts. The single word `all` matches every key. The lists of forms
 * and suffixes have the same type and limits, but no such word.
 */
export type PrefixList = readonly string[]

const isList =
  (name: 'keep' | 'keepId' | 'exceptSuffix') =>
  (value: unknown): value is PrefixList =>
    Array.isArray(value) && value.every(isText) && whyNoList(name, value) === null
const isPrefixList = isList('keep')

/** Stored in each group's configuration, so the field names are disk and wire format. */
export const EVICTION_SETTINGS = {
  version: isCount,
  /** Items with these prefixes may be evicted. */
  evict: isPrefixList,
  /** Items with these prefixes are kept, even if they match `evict`. */
  keep: isPrefixList,
  /** `keep` does not apply to keys with these prefixes. Absent if there are none. */
  except: optional(isPrefixList),
  /** Keys of these forms (key-forms.ts) are kept like those of `keep`. Absent likewise. */
  keepId: optional(isList('keepId')),
  /** Like `except`, for the keys with these suffixes. Absent likewise. */
  exceptSuffix: optional(isList('exceptSuffix')),
  /**
   * The well-known prefixes that the server has added to `keep`, or that an operator has removed from it.
   * The server never adds these again (known-sessions.ts). Absent likewise.
   */
  decided: optional(isPrefixList),
}
export type EvictionSettings = Shaped<typeof EVICTION_SETTINGS>
export type EvictionLists = Omit<EvictionSettings, 'version'>

export const PREFIX_LIST_NAMES = ['evict', 'keep', 'except'] as const
export const LIST_NAMES = [...PREFIX_LIST_NAMES, 'keepId', 'exceptSuffix'] as const
export type ListName = (typeof LIST_NAMES)[number]

/** Each list's name as a flag and a setting, and its name in `stats settings`. */
export const LISTS: Readonly<Record<ListName, { readonly word: string; readonly stat: string }>> = {
  evict: { word: 'evict', stat: 'evict_prefixes' },
  keep: { word: 'keep', stat: 'keep_prefixes' },
  except: { word: 'except', stat: 'except_prefixes' },
  keepId: { word: 'keep-id', stat: 'keep_ids' },
  exceptSuffix: { word: 'except-suffix', stat: 'except_suffixes' },
}

/** @param word As in `LISTS`. */
export function listNamed(word: string | undefined): ListName | undefined {
  return LIST_NAMES.find((name) => LISTS[name].word === word)
}

/** How many stored items the last change of the eviction lists has moved to each class. */
export interface Reclassified {
  keptCount: number
  evictableCount: number
}

/** What `--persist-sessions` means, in the same words wherever it is shown. */
export const SESSIONS_PERSIST =
  'keys that look like sessions survive a restart, and other cached keys do not'

/** Begins the progress report of a change that moves items out of a volatile cache. */
export const WRITING_KEPT = 'writing the items that become kept to disk'

export const NO_EVICTION: EvictionSettings = { version: 0, evict: [], keep: [] }

export const ALL_KEYS = 'all'
const NONE = 'none'
/** Every write is matched against the lists, and they must fit in a gossip datagram. */
const PREFIXES_MAX = 32
const LIST_BYTES_MAX = 1_000

/** @returns why these words are not a `PrefixList`; null if they are one. */
export function whyNoPrefixList(words: readonly string[]): string | null {
  if (words.length > PREFIXES_MAX || words.join(' ').length > LIST_BYTES_MAX) {
    return `a list has at most ${PREFIXES_MAX} prefixes and ${LIST_BYTES_MAX} bytes: use fewer or shorter prefixes`
  }
  if (words.includes(NONE) || (words.length > 1 && words.includes(ALL_KEYS))) {
    return `"${ALL_KEYS}" and "${NONE}" cannot be combined with prefixes`
  }
  if (words.includes('')) return `a prefix cannot be empty: use "${ALL_KEYS}" to match every key`
  return words.every((word) => /^[!-~]+$/.test(word)) ? null : 'prefixes must be percent-encoded'
}

/** @returns why these words are not a value of that list; null if they are one. */
export function whyNoList(name: ListName, words: readonly string[]): string | null {
  const malformed = name === 'keepId' && words.find((word) => !KeyForm.parse(unescapeKey(word)))
  if (typeof malformed === 'string')
    return `"${describeList([malformed])}" is not the form of a key: ${FORM_RULE}`
  if (name === 'exceptSuffix' && words.includes(ALL_KEYS))
    return `"${ALL_KEYS}" is no suffix: give the end of the keys, such as :lock`
  return whyNoPrefixList(words)
}

/**
 * Parses what an operator typed for that list.
 * @throws Error if the list is invalid.
 */
export function parseList(name: ListName, texts: readonly string[]): PrefixList {
  const why = whyNoList(name, listOfTexts(texts))
  if (why !== null && name === 'keepId') throw new Error(why)
  if (name === 'exceptSuffix' && texts.some((text) => text.startsWith('*')))
    throw new Error('a suffix is not a pattern: remove the *')
  const list = parsePrefixList(texts)
  if (why !== null) throw new Error(why)
  return list
}

function listOfTexts(texts: readonly string[]): PrefixList {
  return listOfWords([...new Set(texts)].map((text) => escapeKey(bytesOf(text))))
}

/**
 * Parses what an operator typed: `all`, `none` or prefixes.
 * @throws Error if the list is invalid.
 */
export function parsePrefixList(texts: readonly string[]): PrefixList {
  // A pattern would match no key, and so leave the sessions unprotected.
  if (texts.some((text) => text.endsWith('*'))) {
    throw new Error('a prefix is not a pattern: remove the *')
  }
  const list = listOfTexts(texts)
  const why = whyNoPrefixList(list)
  if (why !== null) throw new Error(why)
  return list
}

/** The list as words of a request, where the empty list is `none`. */
export function wordsOfList(list: PrefixList): string {
  return list.join(' ') || NONE
}

export function listOfWords(words: readonly string[]): PrefixList {
  return words.length === 1 && words[0] === NONE ? [] : words
}

/** The list as one word, for `stats settings`. */
export function statOfList(list: PrefixList): string {
  return list.map((word) => word.replaceAll(',', '%2C')).join(',')
}

export function listOfStat(stat: string | undefined): PrefixList {
  return stat ? stat.split(',').map((word) => word.replaceAll('%2C', ',')) : []
}

/** @param settings The reply to `stats settings`. */
export function listsIn(settings: ReadonlyMap<string, string>): Record<ListName, PrefixList> {
  return listsOf((name) => listOfStat(settings.get(LISTS[name].stat)))
}

export function listsOf<T>(listOf: (name: ListName) => T): Record<ListName, T> {
  return Object.fromEntries(LIST_NAMES.map((name) => [name, listOf(name)])) as Record<ListName, T>
}

/** The list as an operator would type it. */
export function describeList(list: PrefixList): string {
  return textOf(unescapeKey(wordsOfList(list)))
}

export function describeLists(lists: EvictionLists): string {
  return LIST_NAMES.flatMap((name) => {
    const list = withoutEmptyLists(lists)[name]
    return list ? `${LISTS[name].word} ${describeList(list)}` : []
  }).join(', ')
}

/** The prefixes and the forms of the kept keys, which the screens show as one list. */
export function keptEntriesOf({ keep, keepId = [] }: EvictionLists): PrefixList {
  return [...keep, ...keepId]
}

/** Whether the lists tell kept keys from cache by at least one entry. */
export function hasKeptEntry(lists: EvictionLists | undefined): boolean {
  return isEvicting(lists) && keptEntriesOf(lists).length > 0
}

/** The protocol version that members need for these lists. */
export function protocolForLists(lists: Partial<EvictionLists>): number {
  const forms = formsOf(lists.keepId).map(({ since }) => since)
  return Math.max(OLDEST_PEER_PROTOCOL, ...forms)
}

export function areSameLists(a: EvictionLists, b: EvictionLists): boolean {
  return LIST_NAMES.every((name) => wordsOfList(a[name] ?? []) === wordsOfList(b[name] ?? []))
}

/** The next version of the settings, in which these lists are replaced. */
export function withLists(
  current: EvictionSettings,
  lists: Partial<EvictionLists>,
  unixMs: number,
): EvictionSettings {
  // With the time in it, a shard that was recovered from old data does not reuse a version.
  const version = Math.max(current.version + 1, Math.floor(unixMs))
  return withoutEmptyLists({ ...current, ...lists, version })
}

/** Omits the optional lists that are empty. */
function withoutEmptyLists<T extends EvictionLists>(lists: T): T {
  const { except, keepId, exceptSuffix, decided, ...required } = lists
  const optionals = { except, keepId, exceptSuffix, decided }
  const used = Object.entries(optionals).filter(([, list]) => list?.length)
  return { ...required, ...Object.fromEntries(used) } as T
}

/** The result may be too long to be valid. */
export function unionOf(a: PrefixList, b: PrefixList): PrefixList {
  const words = [...new Set([...a, ...b])]
  return words.includes(ALL_KEYS) ? [ALL_KEYS] : words
}

export function withoutPrefixes(list: PrefixList, removed: PrefixList): PrefixList {
  return list.filter((word) => !removed.includes(word))
}

/** Whether the list matches every key with this prefix, which is a latin1 string. */
export function coversPrefix(list: PrefixList, prefix: string): boolean {
  return prefixesOf(list).some((each) => prefix.startsWith(each))
}

/** The list as arguments of a command, quoted for a shell. */
export function shellWordsOf(list: PrefixList): string {
  const words = list.map((word) => shellWord(textOf(unescapeKey(word))))
  return printableMessage(words.join(' ')) || NONE
}

/** The prefixes as latin1 strings. */
export function prefixesOf(list: PrefixList): string[] {
  return list.map((word) => (word === ALL_KEYS ? '' : unescapeKey(word)))
}

/** The prefixes of all lists, as latin1 strings. */
export function prefixesIn(
  lists: { readonly [Name in ListName]?: PrefixList | undefined },
): string[] {
  return prefixesOf(PREFIX_LIST_NAMES.flatMap((name) => lists[name] ?? []))
}

export function formsOf(list: PrefixList = []): KeyForm[] {
  return list.flatMap((word) => KeyForm.parse(unescapeKey(word)) ?? [])
}

export function isEvicting(settings: EvictionLists | undefined): settings is EvictionLists {
  return settings !== undefined && settings.evict.length > 0
}

/** Whether some keys are evictable and others are not. In a store that keeps nothing, any key may be a session. */
export function hasDeclaredCache(lists: EvictionLists): boolean {
  const keepsNothing = keptEntriesOf(lists).length === 0 && coversPrefix(lists.evict, '')
  return lists.evict.length > 0 && !keepsNothing
}

export function isNewer(
  settings: EvictionSettings | undefined,
  than: EvictionSettings | undefined,
): settings is EvictionSettings {
  return (settings?.version ?? 0) > (than?.version ?? 0)
}

export const STILL_EVICTS =
  'evict is none, but when-full is evict, so a full store still evicts: run raftcached config when-full refuse to keep every item'

/** The prefixes that an operator has declared to be evictable. */
export function namedCacheOf({ evict, except = [] }: EvictionLists): PrefixList {
  return [...withoutPrefixes(evict, [ALL_KEYS]), ...except]
}
