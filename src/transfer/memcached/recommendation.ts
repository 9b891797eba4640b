/**
 * Chooses the settings of a server that replaces memcached, for the dry run and the takeover. Pure.
 *
 * 1. If memcached runs with `-M`, nothing is evicted.
 * 2. Otherwise, well-known sessions are kept, with cache mode and `when-full evict`. Kept sessions
 *    bring their logout index along, also if the operator has chosen them.
 * 3. If keys that are not kept may be sessions, they persist, and the rest of the cache is volatile.
 * 4. Otherwise the cache is volatile, unless there is no sign of any session.
 */
import {
  ALL_KEYS,
  coversPrefix,
  type EvictionLists,
  type ListName,
  NO_EVICTION,
  namedCacheOf,
  type PrefixList,
  prefixesOf,
  unionOf,
  whyNoPrefixList,
} from '../../protocol/cluster/eviction-settings.ts'
import { lockPrefixesOf } from '../../protocol/cluster/unprotected-keys.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import { needsKeeping } from '../../protocol/known-keys.ts'
import { textOf } from '../../protocol/latin1.ts'
import { type LogoutIndex, logoutIndexesOf } from '../../protocol/logout-indexes.ts'
import { counted, listed } from '../../protocol/words.ts'
import { EvictionRule } from '../../server/keystore/evictable.ts'
import type { MemcachedSurvey, SurveyedPrefix } from './survey.ts'

/** How many prefixes a warning names. */
const NAMED_MAX = 5
/** In a flag, a comma or a space would separate two prefixes, and a hyphen would begin a flag. */
const UNFIT_FOR_FLAG = /^-|[,\s]/

/** `keep`: copied and kept. `copy`: copied, and evictable. `cache`: not copied. */
export type Fate = 'keep' | 'copy' | 'cache'

export interface Recommendation {
  /** Cache mode and `when-full evict` are on unless these evict nothing. */
  readonly lists: EvictionLists
  readonly isVolatile: boolean
  readonly persistsSessions: boolean
  /** False if the operator has said that the possible sessions are cache. */
  readonly acceptsPossible: boolean
  readonly rows: readonly (SurveyedPrefix & { readonly fate: Fate })[]
  readonly keptIndexes: readonly LogoutIndex[]
  readonly keptBytes: number
  readonly sessionsWithoutExpiry: number
  readonly warnings: readonly string[]
}

export type ChosenLists = { readonly [Name in ListName]?: PrefixList | undefined }

/** @param chosen The lists that the operator has given. */
export function recommend(
  survey: MemcachedSurvey,
  chosen: ChosenLists = {},
  acceptsPossible = true,
): Recommendation {
  const lists =
    survey.evictionCount === null ? NO_EVICTION : completed(listsFor(survey, chosen), survey)
  const rows = survey.prefixes
    .map((row) => ({ ...row, mayBeSessions: row.mayBeSessions && acceptsPossible }))
    .map((row) => ({ ...row, fate: fateOf(row, lists) }))
  const persistsSessions = rows.some(({ fate }) => fate === 'copy')
  const keepsAny = lists.keep.length > 0 || !coversPrefix(lists.evict, '')
  const isAutomatic = !chosen.keep && !chosen.evict
  const indexes = neededIndexes(lists, survey)
  const indexWarnings = indexes.filter(({ prefix }) => !isKept(prefix, lists)).map(indexWarning)
  return {
    lists,
    isVolatile: lists.evict.length > 0 && (keepsAny || !acceptsPossible) && !persistsSessions,
    persistsSessions,
    acceptsPossible,
    rows,
    keptIndexes: indexes.filter(({ prefix }) => isKept(prefix, lists)),
    keptBytes: sumOf(
      rows.filter(({ fate }) => fate === 'keep'),
      'bytes',
    ),
    sessionsWithoutExpiry: sumOf(rows.filter(hasSessions), 'itemsWithoutExpiry'),
    warnings:
      lists.evict.length === 0
        ? []
        : [...warningsFor(rows, isAutomatic, acceptsPossible), ...indexWarnings],
  }
}

/**
 * The arguments of `raftcached serve` for a recommendation without chosen lists, as latin1 strings.
 */
export function modeFlagsOf({
  lists: { evict, keep, except = [] },
  isVolatile,
  persistsSessions,
}: Recommendation): string[] {
  if (evict.length === 0) return ['-M']
  return [
    ...(keep.length > 0 ? ['--keep', ...prefixesOf(keep)] : []),
    ...(except.length > 0 ? ['--except', ...prefixesOf(except)] : []),
    '--cache-mode',
    ...(isVolatile ? ['--volatile-cache'] : []),
    ...(persistsSessions ? ['--persist-sessions'] : []),
    '--when-full',
    'evict',
  ]
}

function listsFor({ prefixes }: MemcachedSurvey, chosen: ChosenLists): EvictionLists {
  const { evict = [ALL_KEYS] } = chosen
  if (chosen.evict) return { evict, keep: chosen.keep ?? [], except: chosen.except ?? [] }
  const isSession = ({ known }: SurveyedPrefix): number => Number(known?.use === 'session')
  const wanted = prefixes
    .filter(isWorthKeeping)
    .sort((a, b) => isSession(b) - isSession(a) || b.items - a.items)
  let [keep, except]: [PrefixList, PrefixList] = [[], []]
  for (const { known } of wanted) {
    if (!known || UNFIT_FOR_FLAG.test(known.prefix)) continue
    const together = [known, ...logoutIndexesOf([known.prefix])]
    const moreKept = unionOf(
      keep,
      together.map(({ prefix }) => escapeKey(prefix)),
    )
    // A session's lock exists only during a request, so the listing may have none.
    const moreExcepted = unionOf(except, lockPrefixesOf(known).map(escapeKey))
    if (whyNoPrefixList(moreKept) !== null || whyNoPrefixList(moreExcepted) !== null) continue
    keep = moreKept
    except = moreExcepted
  }
  return { evict, keep: chosen.keep ?? keep.toSorted(), except: chosen.except ?? except.toSorted() }
}

/** Adds the logout indexes of kept sessions, and excepts the cached sessions that share their prefix. */
function completed(lists: EvictionLists, survey: MemcachedSurvey): EvictionLists {
  let { keep, except = [] } = lists
  for (const { prefix } of neededIndexes(lists, survey)) {
    if (!isKept(prefix, lists) && !coversPrefix(except, prefix)) keep = addIfFits(keep, prefix)
  }
  for (const { known, prefix } of survey.prefixes) {
    if (known?.use !== 'cachedSession' || coversPrefix(except, prefix)) continue
    const isCaught = coversPrefix(keep, prefix) && !prefixesOf(keep).includes(prefix)
    if (isCaught) except = addIfFits(except, prefix)
  }
  return { ...lists, keep, except }
}

function addIfFits(list: PrefixList, prefix: string): PrefixList {
  const longer = unionOf(list, [escapeKey(prefix)])
  return whyNoPrefixList(longer) === null && !UNFIT_FOR_FLAG.test(prefix) ? longer : list
}

/** The logout indexes of the sessions that these lists keep. */
function neededIndexes(lists: EvictionLists, survey: MemcachedSurvey): LogoutIndex[] {
  const all = [...survey.logoutIndexes, ...logoutIndexesOf(prefixesOf(lists.keep))]
  const byPrefix = new Map(all.map((index) => [index.prefix, index]))
  return [...byPrefix.values()].filter(({ sessionPrefix }) => isKept(sessionPrefix, lists))
}

function indexWarning({ software, prefix }: LogoutIndex): string {
  return `the sessions of ${software} are kept without their logout index, so a logout can leave the user logged in: name ${textOf(prefix)} in --keep, and not in --except`
}

function isKept(prefix: string, lists: EvictionLists): boolean {
  return !new EvictionRule(lists).allowsKey(prefix)
}

function isWorthKeeping({ known, itemsWithoutExpiry }: SurveyedPrefix): boolean {
  if (!known || !needsKeeping(known)) return false
  return known.use !== 'lock' || itemsWithoutExpiry === 0
}

function fateOf(row: SurveyedPrefix, lists: EvictionLists): Fate {
  const { prefix, known, mayBeSessions } = row
  if (known?.use === 'sessionLock') return 'cache'
  if (isKept(prefix, lists)) return 'keep'
  const isValuable = known ? needsKeeping(known) && known.use !== 'lock' : mayBeSessions
  return isValuable && !coversPrefix(namedCacheOf(lists), prefix) ? 'copy' : 'cache'
}

function warningsFor(
  rows: Recommendation['rows'],
  isAutomatic: boolean,
  acceptsPossible: boolean,
): string[] {
  const warnings: string[] = []
  const warnOf = (
    isMeant: (row: (typeof rows)[number]) => unknown,
    textFor: (keys: string) => string,
  ): void => {
    const those = rows.filter(isMeant)
    if (those.length > 0) warnings.push(textFor(describeKeys(those)))
  }
  const evictable =
    'They are copied and survive a restart, but as in memcached a flush or an eviction removes them'
  warnOf(
    ({ fate, known }) => fate === 'copy' && !known,
    (keys) =>
      `${keys} may be sessions. ${evictable}. If they are cache instead, they can be stale after a restart, because deletes fail while the server is down`,
  )
  warnOf(
    ({ fate, known }) => fate === 'copy' && known,
    (keys) =>
      isAutomatic
        ? `not all prefixes fit into --keep, which leaves out ${keys}. ${evictable}. To keep them, use fewer or shorter prefixes; add one with a comma or a leading dash later, by raftcached config keep --add`
        : `the chosen prefixes leave out ${keys}, which look like sessions or other lasting data. ${evictable}. To keep them, add them to --keep`,
  )
  warnOf(
    ({ fate, known }) => fate === 'cache' && known?.use === 'session',
    (keys) => `the sessions in ${keys} would be lost, because --evict or --except names them`,
  )
  warnOf(
    (row) => row.fate === 'cache' && row.known?.use === 'lock' && !isWorthKeeping(row),
    (keys) =>
      `the locks in ${keys} are neither copied nor kept, because such locks may never expire: a flush frees them, as in memcached`,
  )
  if (isAutomatic && acceptsPossible && !rows.some(hasSessions)) {
    warnings.push(
      'no key looks like a session: if you have any, add their prefix with --keep, or name the cache with --evict',
    )
  }
  return warnings
}

function describeKeys(rows: readonly SurveyedPrefix[]): string {
  const names = rows.slice(0, NAMED_MAX).map(({ prefix }) => textOf(prefix) || 'no common prefix')
  const more = rows.length > NAMED_MAX ? [`${rows.length - NAMED_MAX} more`] : []
  return `${counted(sumOf(rows, 'items'), 'key')} (${listed([...names, ...more])})`
}

function hasSessions({ known, mayBeSessions }: SurveyedPrefix): boolean {
  return mayBeSessions || known?.use === 'session'
}

function sumOf(
  rows: readonly SurveyedPrefix[],
  field: 'items' | 'bytes' | 'itemsWithoutExpiry',
): number {
  return rows.reduce((sum, row) => sum + row[field], 0)
}
