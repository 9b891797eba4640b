/**
 * Well-known keys that can be evicted although they need keeping: their form in `stats`, and the
 * settings that protect them. Pure.
 */
import { escapeKey, unescapeKey } from '../escaped-key.ts'
import { KEY_PATTERNS, type KeyUse, type KnownKey } from '../known-keys.ts'
import { logoutIndexesOf } from '../logout-indexes.ts'
import { listed } from '../words.ts'
import {
  coversPrefix,
  listOfStat,
  type PrefixList,
  shellWordsOf,
  statOfList,
  unionOf,
  whyNoPrefixList,
  withoutPrefixes,
} from './eviction-settings.ts'

export interface Unprotected {
  readonly found: readonly KnownKey[]
  /** The lists under which they were found. */
  readonly keep: PrefixList
  readonly except: PrefixList
  /** Whether they are in a volatile cache. */
  readonly isVolatile: boolean
  /** Whether the server is older than 0.5, and so has no `--add`, and empties a volatile cache at a change. */
  readonly isOlder?: boolean
}

export interface KeepAdvice {
  readonly text: string
  /** Command lines, quoted for a shell. */
  readonly commands: readonly string[]
}

const NOUNS: Partial<Record<KeyUse, string>> = {
  session: 'sessions',
  logoutIndex: 'logout indexes',
  lock: 'locks',
  rateLimit: 'rate limits',
  result: 'results',
}

/** The lines for `stats`; none if nothing was found. */
export function statsOfUnprotected(unprotected: Unprotected): [name: string, value: string][] {
  const { found, keep, except } = unprotected
  if (found.length === 0) return []
  const words = found.map(({ software, use, prefix }) => `${software}/${use}/${escapeKey(prefix)}`)
  const lines: [string, string][] = [
    ['unprotected_keys', statOfList(words)],
    ['keep_prefixes', statOfList(keep)],
    ['except_prefixes', statOfList(except)],
  ]
  return lines.filter(([, value]) => value !== '')
}

export function readUnprotected(stats: ReadonlyMap<string, string>): Unprotected {
  const list = (name: string) => listOfStat(stats.get(name))
  const found = list('unprotected_keys').map((word): KnownKey => {
    const [software = '', use, ...prefix] = word.split('/')
    return { software, use: use as KeyUse, prefix: unescapeKey(prefix.join('/')) }
  })
  const isVolatile = stats.has('volatile_cache')
  return {
    found,
    keep: list('keep_prefixes'),
    except: list('except_prefixes'),
    isVolatile,
    ...(!stats.has('kept_evictions') && { isOlder: true }),
  }
}

/** @returns null if nothing was found. `found` may repeat a prefix. */
export function keepAdviceFor(unprotected: Unprotected): KeepAdvice | null {
  const byPrefix = new Map(unprotected.found.map((each) => [each.prefix, each]))
  const found = [...byPrefix.values()].sort((a, b) => (a.prefix < b.prefix ? -1 : 1))
  if (found.length === 0) return null
  const kinds = found.map(({ software, use }) => `${software} ${NOUNS[use] ?? 'data'}`)
  const prefixes = shellWordsOf(found.map(({ prefix }) => escapeKey(prefix)))
  const loss = unprotected.isVolatile ? ', and the next restart removes them' : ''
  const hasIndex = found.some(({ use }) => use === 'logoutIndex')
  const harm = hasIndex ? ', so a logout can leave the user logged in' : ''
  const what = `keys that look like ${listed([...new Set(kinds)])} can be evicted (${prefixes})${loss}${harm}`
  const { keep, except } = unprotected
  const indexes = logoutIndexesOf([...byPrefix.keys()])
  const wanted = [...new Set([...found, ...indexes].map(({ prefix }) => prefix))]
  const tooWide = except.filter((word) => wanted.some((prefix) => coversPrefix([word], prefix)))
  const locks = missingIn(withoutPrefixes(except, tooWide), found.flatMap(lockPrefixesOf))
  const kept = missingIn(keep, wanted)
  const why = whyNoPrefixList([...keep, ...kept]) ?? whyNoPrefixList(unionOf(except, locks))
  if (why) return { text: `${what}: add them to keep, but ${why}`, commands: [] }
  if (unprotected.isOlder) {
    const loss = unprotected.isVolatile
      ? ', but with this version the change empties the volatile cache'
      : ''
    return {
      text: `${what}: add them to keep, also in the flags of raftcached serve${loss}`,
      commands: [],
    }
  }
  const edits = [
    ['except --remove', tooWide],
    ['except --add', locks],
    ['keep --add', kept],
  ] as const
  const commands = edits.flatMap(([edit, list]) => {
    const endOfFlags = list.some((word) => word.startsWith('-')) ? '-- ' : ''
    return list.length === 0 ? [] : `raftcached config ${edit} ${endOfFlags}${shellWordsOf(list)}`
  })
  return { text: what, commands }
}

/** The prefixes of session locks that keeping these sessions would keep too. */
export function lockPrefixesOf({ software, prefix }: KnownKey): string[] {
  const own = KEY_PATTERNS.filter((pattern) => pattern.software === software)
  const start = own.find(({ marker }) => prefix.endsWith(marker))?.marker
  return own
    .filter(({ use, marker }) => use === 'sessionLock' && start && marker.startsWith(start))
    .map(({ marker }) => prefix + marker.slice(start?.length))
}

function missingIn(list: PrefixList, prefixes: readonly string[]): PrefixList {
  return prefixes.filter((prefix) => !coversPrefix(list, prefix)).map(escapeKey)
}
