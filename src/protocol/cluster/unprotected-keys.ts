/**
 * Well-known keys that can be evicted although they need keeping: their form in `stats`, and the
 * settings that protect them. Pure.
 */
import { escapeKey, unescapeKey } from '../escaped-key.ts'
import {
  type KeyUse,
  type KnownKey,
  lockPrefixesOf,
  lockSuffixesOf,
  recognizePrefix,
} from '../programs/known-keys.ts'
import { logoutIndexesOf } from '../programs/logout-indexes.ts'
import { withCompanions } from '../programs/session-values.ts'
import { listed } from '../words.ts'
import {
  coversPrefix,
  type EvictionLists,
  type ListName,
  listOfStat,
  type PrefixList,
  prefixesOf,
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
}

export interface KeepAdvice {
  readonly text: string
  /** Command lines, quoted for a shell. */
  readonly commands: readonly string[]
  /** The entries that the commands add to the lists. */
  readonly additions?: Partial<Record<ListName, PrefixList>>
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
  const statOf = (those: readonly KnownKey[]): string =>
    statOfList(those.map((each) => `${each.software}/${each.use}/${escapeKey(entryOf(each))}`))
  const lines: [string, string][] = [
    ['unprotected_keys', statOf(found.filter(({ form }) => !form))],
    ['unprotected_ids', statOf(found.filter(({ form }) => form))],
    ['keep_prefixes', statOfList(keep)],
    ['except_prefixes', statOfList(except)],
  ]
  return lines.filter(([, value]) => value !== '')
}

export function readUnprotected(stats: ReadonlyMap<string, string>): Unprotected {
  const list = (name: string) => listOfStat(stats.get(name))
  const knownOf = (word: string): KnownKey => {
    const [software = '', use, ...prefix] = word.split('/')
    return { software, use: use as KeyUse, prefix: unescapeKey(prefix.join('/')) }
  }
  const forms = list('unprotected_ids').map(knownOf)
  const found = [
    ...list('unprotected_keys').map(knownOf),
    ...forms.map((each) => ({
      ...each,
      form: each.prefix,
      prefix: each.prefix.split('{')[0] ?? '',
    })),
  ]
  const isVolatile = stats.has('volatile_cache')
  return {
    found,
    keep: list('keep_prefixes'),
    except: list('except_prefixes'),
    isVolatile,
  }
}

/** @returns null if nothing was found. `found` may repeat a prefix. */
export function keepAdviceFor(unprotected: Unprotected): KeepAdvice | null {
  const byEntry = new Map(unprotected.found.map((each) => [entryOf(each), each]))
  const found = [...byEntry.values()].sort((a, b) => (entryOf(a) < entryOf(b) ? -1 : 1))
  if (found.length === 0) return null
  const kinds = found.map(({ software, use }) => `${software} ${NOUNS[use] ?? 'data'}`)
  const prefixes = shellWordsOf(found.map((each) => escapeKey(entryOf(each))))
  const loss = unprotected.isVolatile ? ', and the next restart removes them' : ''
  const hasIndex = found.some(({ use }) => use === 'logoutIndex')
  const harm = hasIndex ? ', so a logout can leave the user logged in' : ''
  const forms = found.flatMap(({ form }) => (form ? withCompanions(form) : [])).map(escapeKey)
  const check =
    forms.length > 0 ? '; raftcached usage --scan shows whether cached keys have that form too' : ''
  const what = `keys that look like ${listed([...new Set(kinds)])} can be evicted (${prefixes})${loss}${harm}${check}`
  const { keep, except } = unprotected
  const literal = found.flatMap(({ prefix, form }) => (form ? [] : prefix))
  const wanted = [...new Set([...literal, ...logoutIndexesOf(literal).map(({ prefix }) => prefix)])]
  const tooWide = except.filter((word) => wanted.some((prefix) => coversPrefix([word], prefix)))
  const locks = missingIn(withoutPrefixes(except, tooWide), found.flatMap(lockPrefixesOf))
  const kept = missingIn(keep, wanted)
  const why = whyNoPrefixList([...keep, ...kept]) ?? whyNoPrefixList(unionOf(except, locks))
  if (why) return { text: `${what}: add them to keep, but ${why}`, commands: [] }
  const suffixes = found.flatMap(lockSuffixesOf)
  const edits = [
    ['except --remove', tooWide],
    ['except --add', locks],
    ['except-suffix --add', suffixes],
    ['keep --add', kept],
    ['keep-id --add', forms],
  ] as const
  const additions = { except: locks, exceptSuffix: suffixes, keep: kept, keepId: forms }
  return { text: what, commands: commandsFor(edits), additions }
}

/** @returns null unless the lists keep well-known locks. */
export function lockAdviceFor({
  evict,
  keep,
  except = [],
  exceptSuffix = [],
}: EvictionLists): KeepAdvice | null {
  const kept = prefixesOf(keep)
    .filter((prefix) => coversPrefix(evict, prefix) && !coversPrefix(except, prefix))
    .flatMap((prefix) => recognizePrefix(prefix) ?? [])
  const removed = kept.filter(({ use }) => use === 'lock').map(({ prefix }) => escapeKey(prefix))
  const prefixes = missingIn(except, kept.flatMap(lockPrefixesOf))
  const suffixes = withoutPrefixes(kept.flatMap(lockSuffixesOf), exceptSuffix)
  const locks = [...removed, ...prefixes, ...suffixes.map((word) => `*${word}`)]
  if (locks.length === 0) return null
  return {
    text: `locks are kept (${shellWordsOf(locks)}), so neither a restart nor a flush frees the lock of a dead holder`,
    commands: commandsFor([
      ['keep --remove', removed],
      ['except --add', prefixes],
      ['except-suffix --add', suffixes],
    ]),
  }
}

export function commandsFor(edits: readonly (readonly [string, PrefixList])[]): string[] {
  return edits.flatMap(([edit, list]) => {
    const endOfFlags = list.some((word) => word.startsWith('-')) ? '-- ' : ''
    return list.length === 0 ? [] : `raftcached config ${edit} ${endOfFlags}${shellWordsOf(list)}`
  })
}

function entryOf({ prefix, form }: KnownKey): string {
  return form ?? prefix
}

function missingIn(list: PrefixList, prefixes: readonly string[]): PrefixList {
  return prefixes.filter((prefix) => !coversPrefix(list, prefix)).map(escapeKey)
}
