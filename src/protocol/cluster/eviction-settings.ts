/**
 * The cluster's eviction settings. Pure. Shard 0 changes them and assigns the version. The other
 * shards log the newest version that they see, in gossip or before they import items.
 */
import { escapeKey, unescapeKey } from '../escaped-key.ts'
import { bytesOf, textOf } from '../latin1.ts'
import { printableMessage } from '../printable.ts'
import { shellWord } from '../words.ts'
import { isCount, isText, optional, type Shaped } from './shape.ts'

/** Key prefixes, escaped as in escaped-key.ts. The single word `all` matches every key. */
export type PrefixList = readonly string[]

const isPrefixList = (value: unknown): value is PrefixList =>
  Array.isArray(value) && value.every(isText) && whyNoPrefixList(value) === null

/** Stored in each group's configuration, so the field names are disk and wire format. */
export const EVICTION_SETTINGS = {
  version: isCount,
  /** Items with these prefixes may be evicted. */
  evict: isPrefixList,
  /** Items with these prefixes are kept, even if they match `evict`. */
  keep: isPrefixList,
  /** Since version 13: `keep` does not apply to keys with these prefixes. Absent if there are none. */
  except: optional(isPrefixList),
}
export type EvictionSettings = Shaped<typeof EVICTION_SETTINGS>
export type EvictionLists = Omit<EvictionSettings, 'version'>

export const LIST_NAMES = ['evict', 'keep', 'except'] as const
export type ListName = (typeof LIST_NAMES)[number]

/** How many stored items the last change of the eviction lists has moved to each class. */
export interface Reclassified {
  keptCount: number
  evictableCount: number
}

/** What `--persist-sessions` means, in the same words wherever it is shown. */
export const SESSIONS_PERSIST =
  'sessions and possible sessions survive a restart, and the cache does not'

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

/**
 * Parses what an operator typed: `all`, `none` or prefixes.
 * @throws Error if the list is invalid.
 */
export function parsePrefixList(texts: readonly string[]): PrefixList {
  // A pattern would match no key, and so leave the sessions unprotected.
  if (texts.some((text) => text.endsWith('*'))) {
    throw new Error('a prefix is not a pattern: remove the *')
  }
  const list = listOfWords([...new Set(texts)].map((text) => escapeKey(bytesOf(text))))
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

/** The list as an operator would type it. */
export function describeList(list: PrefixList): string {
  return textOf(unescapeKey(wordsOfList(list)))
}

export function describeLists({ evict, keep, except = [] }: EvictionLists): string {
  const exceptions = except.length === 0 ? '' : `, except ${describeList(except)}`
  return `evict ${describeList(evict)}, keep ${describeList(keep)}${exceptions}`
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
  const { except = [], ...others } = { ...current, ...lists, version }
  return except.length > 0 ? { ...others, except } : others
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

export function isEvicting(settings: EvictionLists | undefined): settings is EvictionLists {
  return settings !== undefined && settings.evict.length > 0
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
