/**
 * Chooses the settings of a server that replaces memcached, for the dry run and the takeover. Pure.
 *
 * 1. If memcached runs with `-M`, nothing is evicted.
 * 2. Otherwise, recognized sessions are kept, by their prefix or their form, with cache mode and
 *    `when-full evict`. So are the groups that the operator calls sessions, but nothing on a guess.
 *    Kept sessions bring their companion keys along, but not their locks.
 * 3. If keys that are not kept may be sessions, they persist, and the rest of the cache is volatile.
 * 4. Otherwise the cache is volatile, unless there is nothing to keep.
 */
import {
  ALL_KEYS,
  coversPrefix,
  type EvictionLists,
  keptEntriesOf,
  LIST_NAMES,
  LISTS,
  type ListName,
  NO_EVICTION,
  namedCacheOf,
  type PrefixList,
  prefixesOf,
  unionOf,
  whyNoPrefixList,
} from '../../protocol/cluster/eviction-settings.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import { textOf } from '../../protocol/latin1.ts'
import { KeyForm } from '../../protocol/programs/key-forms.ts'
import {
  lockPrefixesOf,
  lockSuffixesOf,
  needsKeeping,
  recognizePrefix,
} from '../../protocol/programs/known-keys.ts'
import { type LogoutIndex, logoutIndexesOf } from '../../protocol/programs/logout-indexes.ts'
import { withCompanions } from '../../protocol/programs/session-values.ts'
import { counted, listed } from '../../protocol/words.ts'
import { EvictionRule } from '../../server/keystore/evictable.ts'
import type { SurveyedPrefix } from './key-groups.ts'
import type { MemcachedSurvey } from './survey.ts'

/** How many prefixes a warning names. */
const NAMED_MAX = 5
/** In a flag, a comma or a space would separate two prefixes, and a hyphen would begin a flag. */
const UNFIT_FOR_FLAG = /^-|[,\s]/

const LATER =
  'Once the site has sessions, run raftcached usage --scan, which prints the commands that keep them'
const NO_SESSIONS = `no key looks like a session. ${LATER}`
const NOTHING_TO_KEEP = `no key looks like a session, so the whole cache goes to disk. It can be outdated after a restart, because deletes fail while the server is down. ${LATER}`

/** `keep`: copied and kept. `copy`: copied, and evictable. `cache`: not copied. */
export type Fate = 'keep' | 'copy' | 'cache'

/** What the operator says about a group of possible sessions. */
export type GroupVerdict = 'sessions' | 'cache' | 'unsure'

export interface Recommendation {
  /** Cache mode and `when-full evict` are on unless these evict nothing. */
  readonly lists: EvictionLists
  readonly isVolatile: boolean
  readonly persistsSessions: boolean
  /** False if the operator has said that the remaining possible sessions are cache. */
  readonly acceptsPossible: boolean
  /** In the order of the survey's. */
  readonly rows: readonly (SurveyedPrefix & { readonly fate: Fate })[]
  readonly keptIndexes: readonly LogoutIndex[]
  readonly keptBytes: number
  readonly sessionsWithoutExpiry: number
  readonly warnings: readonly string[]
}

export type ChosenLists = { readonly [Name in ListName]?: PrefixList | undefined }

/**
 * @param chosen The lists that the operator has given.
 * @param verdicts For rows of the survey. The default is `unsure`, or `cache` without `mayAcceptPossible`.
 */
export function recommend(
  survey: MemcachedSurvey,
  chosen: ChosenLists = {},
  mayAcceptPossible = true,
  verdicts: ReadonlyMap<SurveyedPrefix, GroupVerdict> = new Map(),
): Recommendation {
  const judged = survey.prefixes.map((row) => {
    const isCache = !mayAcceptPossible || verdicts.get(row) === 'cache'
    return { ...row, mayBeSessions: row.mayBeSessions && !isCache }
  })
  const declared = judged.filter(
    (_, at) => verdicts.get(survey.prefixes[at] as SurveyedPrefix) === 'sessions',
  )
  const lists =
    survey.evictionCount === null
      ? NO_EVICTION
      : completed(withDeclared(listsFor(survey, chosen), declared, judged), survey, chosen)
  const rows = judged.map((row) => ({ ...row, fate: fateOf(row, lists) }))
  const persistsSessions = rows.some(({ fate }) => fate === 'copy')
  // The guess of a running server knows no answers.
  const others = new Map([...verdicts].filter(([, verdict]) => verdict !== 'cache'))
  if (persistsSessions && others.size < verdicts.size)
    return recommend(survey, chosen, mayAcceptPossible, others)
  const acceptsPossible = mayAcceptPossible && (persistsSessions || verdicts.size === 0)
  const keepsAny = keptEntriesOf(lists).length > 0 || !coversPrefix(lists.evict, '')
  const isAutomatic = !chosen.keep && !chosen.evict && chosen.keepId?.length !== 0
  const indexes = neededIndexes(lists, survey)
  const indexWarnings = indexes.filter(({ prefix }) => !isKept(prefix, lists)).map(indexWarning)
  const isVolatile = lists.evict.length > 0 && (keepsAny || !acceptsPossible) && !persistsSessions
  const lacksSessions = isAutomatic && acceptsPossible && !rows.some(hasSessions)
  const noSessions = lacksSessions
    ? [isVolatile || persistsSessions ? NO_SESSIONS : NOTHING_TO_KEEP]
    : []
  const unkept = declared.filter((row) => fateOf(row, lists) === 'copy')
  const inseparable =
    unkept.length > 0
      ? [
          `no entry can keep ${describeKeys(unkept)} without cached keys: give those sessions a prefix of their own`,
        ]
      : []
  return {
    lists,
    isVolatile,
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
        : [...inseparable, ...warningsFor(rows, isAutomatic), ...noSessions, ...indexWarnings],
  }
}

/**
 * The arguments of `raftcached serve` for a recommendation without chosen lists, as latin1 strings.
 */
export function modeFlagsOf({ lists, isVolatile, persistsSessions }: Recommendation): string[] {
  if (lists.evict.length === 0) return ['-M']
  const given = LIST_NAMES.filter((name) => name !== 'evict' && lists[name]?.length)
  return [
    ...given.flatMap((name) => [`--${LISTS[name].word}`, ...prefixesOf(lists[name] ?? [])]),
    '--cache-mode',
    ...(isVolatile ? ['--volatile-cache'] : []),
    ...(persistsSessions ? ['--persist-sessions'] : []),
    '--when-full',
    'evict',
  ]
}

function listsFor({ prefixes }: MemcachedSurvey, chosen: ChosenLists): EvictionLists {
  const { evict = [ALL_KEYS] } = chosen
  if (chosen.evict)
    return { ...chosen, evict, keep: chosen.keep ?? [], except: chosen.except ?? [] }
  const isSession = ({ known }: SurveyedPrefix): number => Number(known?.use === 'session')
  const wanted = prefixes
    .filter(({ known }) => known && needsKeeping(known))
    .sort((a, b) => isSession(b) - isSession(a) || b.items - a.items)
  let [keep, except]: [PrefixList, PrefixList] = [[], []]
  for (const { known } of wanted) {
    if (!known || known.form || UNFIT_FOR_FLAG.test(known.prefix)) continue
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
  const lists = {
    evict,
    keep: chosen.keep ?? keep.toSorted(),
    except: chosen.except ?? except.toSorted(),
  }
  const forms = wanted.flatMap((row) => (row.form && fateOf(row, lists) === 'copy' ? row.form : []))
  if (chosen.keepId?.length === 0) return lists
  return { ...lists, keepId: forms.reduce(addFormIfFits, chosen.keepId ?? []).toSorted() }
}

/** Adds an entry for each group that the operator calls sessions, unless cached keys would match that entry. */
function withDeclared(
  lists: EvictionLists,
  declared: readonly SurveyedPrefix[],
  rows: readonly SurveyedPrefix[],
): EvictionLists {
  let { keep, keepId = [] } = lists
  for (const { prefix, form, isFormShared, isPrefixShared } of declared) {
    if (isFormShared || isPrefixShared) continue
    const coversOtherRows = rows.some(
      (row) =>
        row.prefix.startsWith(prefix) && !declared.includes(row) && fateOf(row, lists) !== 'keep',
    )
    if (form) keepId = addFormIfFits(keepId, form)
    else if (prefix !== '' && !coversOtherRows) keep = addIfFits(keep, prefix)
  }
  return { ...lists, keep, keepId }
}

function addFormIfFits(list: PrefixList, form: string): PrefixList {
  const longer = unionOf(list, withCompanions(form).map(escapeKey))
  return whyNoPrefixList(longer) === null && !UNFIT_FOR_FLAG.test(form) ? longer : list
}

/** Adds the logout indexes of kept sessions, and excepts the locks and cached sessions that share their prefix. */
function completed(
  lists: EvictionLists,
  survey: MemcachedSurvey,
  chosen: ChosenLists,
): EvictionLists {
  let { keep, except = [] } = lists
  for (const { prefix } of neededIndexes(lists, survey)) {
    if (!isKept(prefix, lists) && !coversPrefix(except, prefix)) keep = addIfFits(keep, prefix)
  }
  for (const { known, prefix } of survey.prefixes) {
    if (!known || needsKeeping(known) || coversPrefix(except, prefix)) continue
    const isCaught = coversPrefix(keep, prefix) && !prefixesOf(keep).includes(prefix)
    if (isCaught) except = addIfFits(except, prefix)
  }
  const sessions = [
    ...survey.prefixes.flatMap(({ known }) => known ?? []),
    ...prefixesOf(keep).flatMap((prefix) => recognizePrefix(prefix) ?? []),
  ].filter(({ prefix }) => coversPrefix(keep, prefix))
  const exceptSuffix = chosen.exceptSuffix ?? unionOf([], sessions.flatMap(lockSuffixesOf))
  return { ...lists, keep, except, exceptSuffix }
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

export function fateOf(row: SurveyedPrefix, lists: EvictionLists): Fate {
  const { prefix, form, known, mayBeSessions } = row
  if (known?.use === 'sessionLock') return 'cache'
  if (isKept(KeyForm.parse(form ?? '')?.example ?? prefix, lists)) return 'keep'
  const isValuable = known ? needsKeeping(known) : mayBeSessions
  return isValuable && !coversPrefix(namedCacheOf(lists), prefix) ? 'copy' : 'cache'
}

function warningsFor(rows: Recommendation['rows'], isAutomatic: boolean): string[] {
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
      `${keys} may be sessions, so --persist-sessions saves every key that looks like a session. ${evictable}. This can save half of a cache, such as its pages without the counter that purges them, and outdated pages then return after a restart`,
  )
  warnOf(
    ({ fate, known }) => fate === 'copy' && known,
    (keys) =>
      isAutomatic
        ? `not all prefixes fit into --keep, which leaves out ${keys}. ${evictable}. To keep them, use fewer or shorter prefixes; add one with a comma or a leading dash later, by raftcached config keep --add`
        : `the chosen prefixes leave out ${keys}, which look like sessions or other lasting data. ${evictable}. To keep them, add them to --keep or --keep-id`,
  )
  warnOf(
    ({ fate, known }) => fate === 'cache' && known?.use === 'session',
    (keys) => `the sessions in ${keys} would be lost, because --evict or --except names them`,
  )
  warnOf(
    ({ fate, partlyOf }) => fate === 'cache' && partlyOf,
    (keys) => `${keys} are treated as cache, although some of them are sessions`,
  )
  warnOf(
    ({ fate, known }) => fate === 'cache' && known?.use === 'lock',
    (keys) =>
      `the locks in ${keys} are neither copied nor kept, so that a restart or a flush frees the lock of a dead worker, as in memcached`,
  )
  return warnings
}

export function describeKeys(rows: readonly SurveyedPrefix[]): string {
  const names = rows
    .slice(0, NAMED_MAX)
    .map(({ prefix, form }) => textOf(form ?? prefix) || 'no common prefix')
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
