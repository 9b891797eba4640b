/**
 * Well-known keys that can be evicted although they need keeping: their form in `stats`, and the
 * settings that protect them. Pure.
 */
import { escapeKey, unescapeKey } from '../escaped-key.ts'
import { KEY_PATTERNS, type KeyUse, type KnownKey } from '../known-keys.ts'
import { textOf } from '../latin1.ts'
import { printableMessage } from '../printable.ts'
import { listed, shellWord } from '../words.ts'
import { type PrefixList, prefixesOf, statOfList, whyNoPrefixList } from './eviction-settings.ts'

export interface Unprotected {
  readonly found: readonly KnownKey[]
  /** The lists under which they were found. */
  readonly keep: PrefixList
  readonly except: PrefixList
  /** Whether they are in a volatile cache. */
  readonly isVolatile: boolean
}

export interface KeepAdvice {
  readonly text: string
  /** Command lines, quoted for a shell. Each gives whole lists, because it replaces them. */
  readonly commands: readonly string[]
}

const NOUNS: Partial<Record<KeyUse, string>> = {
  session: 'sessions',
  lock: 'locks',
  rateLimit: 'rate limits',
  result: 'results',
}

/** The lines for `stats`; none if nothing was found. */
export function statsOfUnprotected(unprotected: Unprotected): [name: string, value: string][] {
  const { found, keep, except, isVolatile } = unprotected
  if (found.length === 0) return []
  const words = found.map(({ software, use, prefix }) => `${software}/${use}/${escapeKey(prefix)}`)
  const lines: [string, string][] = [
    ['unprotected_keys', statOfList(words)],
    ['keep_prefixes', statOfList(keep)],
    ['except_prefixes', statOfList(except)],
    ['volatile_cache', isVolatile ? 'on' : ''],
  ]
  return lines.filter(([, value]) => value !== '')
}

export function readUnprotected(stats: ReadonlyMap<string, string>): Unprotected {
  const list = (name: string) =>
    (stats.get(name)?.split(',') ?? []).map((word) => word.replaceAll('%2C', ','))
  const found = list('unprotected_keys').map((word): KnownKey => {
    const [software = '', use, ...prefix] = word.split('/')
    return { software, use: use as KeyUse, prefix: unescapeKey(prefix.join('/')) }
  })
  const isVolatile = stats.has('volatile_cache')
  return { found, keep: list('keep_prefixes'), except: list('except_prefixes'), isVolatile }
}

/** @returns null if nothing was found. `found` may repeat a prefix. */
export function keepAdviceFor(unprotected: Unprotected): KeepAdvice | null {
  const byPrefix = new Map(unprotected.found.map((each) => [each.prefix, each]))
  const found = [...byPrefix.values()].sort((a, b) => (a.prefix < b.prefix ? -1 : 1))
  if (found.length === 0) return null
  const kinds = found.map(({ software, use }) => `${software} ${NOUNS[use] ?? 'data'}`)
  const prefixes = shellWords(found.map(({ prefix }) => escapeKey(prefix)))
  const what = `keys that look like ${listed([...new Set(kinds)])} can be evicted (${prefixes})`
  const lists = protectingLists({ ...unprotected, found })
  const why = lists.map(([, list]) => whyNoPrefixList(list)).find((each) => each !== null)
  if (why) return { text: `${what}: add them to keep, but ${why}`, commands: [] }
  const loss = unprotected.isVolatile
    ? '; the change empties the volatile cache, so the keys that are there now are lost'
    : ''
  const flags = lists.map(([name, list]) => `--${name} ${shellWords(list)}`)
  return {
    text: `${what}: keep them with store config, and if you use store serve, also in its flags${loss}`,
    commands: [
      ...lists.map(([name, list]) => `store config ${name} ${shellWords(list)}`),
      `store serve ... ${flags.join(' ')}`,
    ],
  }
}

/** The lists that have to change, with their new contents. */
function protectingLists({ found, keep, except }: Unprotected): [string, PrefixList][] {
  const prefixes = found.map(({ prefix }) => prefix)
  const narrower = except.filter((word) => !prefixes.some((prefix) => covers([word], prefix)))
  const lists: [string, PrefixList, PrefixList][] = [
    ['keep', keep, extended(keep, prefixes)],
    ['except', except, extended(narrower, found.flatMap(lockPrefixesOf))],
  ]
  return lists.flatMap(([name, before, after]) =>
    before.join(' ') === after.join(' ') ? [] : [[name, after]],
  )
}

/** The prefixes of session locks that keeping these sessions would keep too. */
function lockPrefixesOf({ software, prefix }: KnownKey): string[] {
  const own = KEY_PATTERNS.filter((pattern) => pattern.software === software)
  const start = own.find(({ marker }) => prefix.endsWith(marker))?.marker
  return own
    .filter(({ use, marker }) => use === 'sessionLock' && start && marker.startsWith(start))
    .map(({ marker }) => prefix + marker.slice(start?.length))
}

function extended(list: PrefixList, prefixes: readonly string[]): PrefixList {
  return [...list, ...prefixes.filter((prefix) => !covers(list, prefix)).map(escapeKey)]
}

function covers(list: PrefixList, prefix: string): boolean {
  return prefixesOf(list).some((each) => prefix.startsWith(each))
}

function shellWords(list: PrefixList): string {
  const words = list.map((word) => shellWord(textOf(unescapeKey(word))))
  return printableMessage(words.join(' ')) || 'none'
}
