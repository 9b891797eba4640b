/**
 * Chooses the settings of a server that replaces memcached, for the dry run and the takeover. Pure.
 *
 * 1. If memcached runs with `-M`, nothing is evicted.
 * 2. Otherwise, recognized sessions are kept, by their prefix or their form, with cache mode and
 *    `when-full evict`. So are the groups that the operator calls sessions, but nothing on a guess.
 *    Kept sessions bring their companion keys along, but not their locks.
 * 3. The other keys are cache, and the cache is volatile. That is the only mode that is never worse than
 *    memcached: it can miss sessions, but saves no half of a cache.
 * 4. Possible sessions persist only if the operator asks for that, by an option or by an answer.
 */
import {
  ALL_KEYS,
  coversPrefix,
  type EvictionLists,
  LIST_NAMES,
  LISTS,
  type ListName,
  NO_EVICTION,
  type PrefixList,
  prefixesOf,
  unionOf,
  whyNoPrefixList,
} from '../../protocol/cluster/eviction-settings.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import {
  type KnownKey,
  lockPrefixesOf,
  lockSuffixesOf,
  needsKeeping,
  recognizePrefix,
} from '../../protocol/programs/known-keys.ts'
import { type LogoutIndex, logoutIndexesOf } from '../../protocol/programs/logout-indexes.ts'
import { withCompanions } from '../../protocol/programs/session-values.ts'
import { fateOf, type GroupVerdict, isKept, type JudgedRow, judge } from './fates.ts'
import type { SurveyedPrefix } from './key-groups.ts'
import { warningsFor } from './recommendation-warnings.ts'
import type { MemcachedSurvey } from './survey.ts'
import { sumOf } from './user-groups.ts'

/** In a flag, a comma or a space would separate two prefixes, and a hyphen would begin a flag. */
const UNFIT_FOR_FLAG = /^-|[,\s]/

/** A prefix or a form whose keys are sessions, as a cookie has shown. */
export type ProvenEntry = Pick<SurveyedPrefix, 'prefix' | 'form'>

export interface Decisions {
  /** Whether an option asks for `--persist-sessions`. */
  readonly isGuessWanted?: boolean
  /** For rows of the survey. */
  readonly verdicts?: ReadonlyMap<SurveyedPrefix, GroupVerdict>
  readonly proven?: readonly ProvenEntry[]
  /** Whether a cookie has found a key, with or without an entry. */
  readonly isCookieFound?: boolean
}

export interface Recommendation {
  /** Cache mode and `when-full evict` are on unless these evict nothing. */
  readonly lists: EvictionLists
  readonly isVolatile: boolean
  readonly persistsSessions: boolean
  /** In the order of the survey's. */
  readonly rows: readonly JudgedRow[]
  /** Whether any key is known to be a session, or looks like a session and is kept. */
  readonly hasFoundSessions: boolean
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
  {
    isGuessWanted = false,
    verdicts = new Map(),
    proven = [],
    isCookieFound = false,
  }: Decisions = {},
): Recommendation {
  const declared = survey.prefixes.filter((row) => verdicts.get(row) === 'sessions')
  const recognized = proven.reduce(withEntry, listsFor(survey, chosen))
  const lists =
    survey.evictionCount === null
      ? NO_EVICTION
      : completed(withDeclared(recognized, declared, survey.prefixes), survey, chosen)
  const provenLists = proven.reduce(withEntry, { evict: [ALL_KEYS], keep: [] })
  const isSessions = (row: SurveyedPrefix): boolean =>
    row.known
      ? row.known.use === 'session'
      : declared.includes(row) || fateOf(row, provenLists) === 'keep'
  const rows = judge(survey.prefixes, lists, verdicts, isGuessWanted)

  const isEvicting = lists.evict.length > 0
  const persistsSessions = isEvicting && (isGuessWanted || rows.some(({ fate }) => fate === 'copy'))
  const indexes = neededIndexes(lists, survey)
  const kept = rows.filter(({ fate }) => fate === 'keep')
  const recommendation = {
    lists,
    isVolatile: isEvicting && !persistsSessions,
    persistsSessions,
    rows,
    hasFoundSessions:
      survey.prefixes.some((row) => isSessions(row) || row.partlyOf) ||
      isCookieFound ||
      [...verdicts.values()].includes('both') ||
      kept.some(({ mayBeSessions, hasShortIds }) => mayBeSessions || hasShortIds),
    keptIndexes: indexes.filter(({ prefix }) => isKept(prefix, lists)),
    keptBytes: sumOf(kept, 'bytes'),
    sessionsWithoutExpiry: sumOf(survey.prefixes.filter(isSessions), 'itemsWithoutExpiry'),
  }
  const isAutomatic = !chosen.keep && !chosen.evict && chosen.keepId?.length !== 0
  const unkeptIndexes = indexes.filter(({ prefix }) => !isKept(prefix, lists))
  const warnings = isEvicting ? warningsFor({ ...recommendation, isAutomatic, unkeptIndexes }) : []
  return { ...recommendation, warnings }
}

/**
 * The arguments of `raftcached serve` for a recommendation without chosen lists, as latin1 strings.
 */
export function modeFlagsOf({ lists, persistsSessions }: Recommendation): string[] {
  if (lists.evict.length === 0) return ['-M']
  const given = LIST_NAMES.filter((name) => name !== 'evict' && lists[name]?.length)
  return [
    ...given.flatMap((name) => [`--${LISTS[name].word}`, ...prefixesOf(lists[name] ?? [])]),
    '--cache-mode',
    persistsSessions ? '--persist-sessions' : '--volatile-cache',
    '--when-full',
    'evict',
  ]
}

function listsFor({ prefixes }: MemcachedSurvey, chosen: ChosenLists): EvictionLists {
  const { evict = [ALL_KEYS] } = chosen
  if (!evict.includes(ALL_KEYS))
    return { ...chosen, evict, keep: chosen.keep ?? [], except: chosen.except ?? [] }
  const isSession = ({ known }: SurveyedPrefix): number => Number(known?.use === 'session')
  const wanted = prefixes
    .filter(({ known }) => known && needsKeeping(known))
    .sort((a, b) => isSession(b) - isSession(a) || b.items - a.items)
  let [keep, except]: [PrefixList, PrefixList] = [[], []]
  // An operator who names one more prefix does not mean to lose the recognized keys.
  const isAdded = ({ prefix }: KnownKey): boolean =>
    !chosen.keep || (chosen.keep.length > 0 && !coversPrefix(chosen.except ?? [], prefix))
  for (const { known } of wanted) {
    if (!known || known.form || UNFIT_FOR_FLAG.test(known.prefix) || !isAdded(known)) continue
    const together = [known, ...logoutIndexesOf([known.prefix])]
    const missing = together.filter(({ prefix }) => !coversPrefix(chosen.keep ?? [], prefix))
    const moreKept = unionOf(
      keep,
      missing.map(({ prefix }) => escapeKey(prefix)),
    )
    // A session's lock exists only during a request, so the listing may have none.
    const moreExcepted = unionOf(except, lockPrefixesOf(known).map(escapeKey))
    if (whyNoPrefixList(unionOf(chosen.keep ?? [], moreKept)) ?? whyNoPrefixList(moreExcepted))
      continue
    keep = moreKept
    except = moreExcepted
  }
  const lists = {
    evict,
    keep: unionOf(chosen.keep ?? [], keep.toSorted()),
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
  const coversOtherRows = (prefix: string): boolean =>
    rows.some(
      (row) =>
        row.prefix.startsWith(prefix) && !declared.includes(row) && fateOf(row, lists) !== 'keep',
    )
  return declared
    .filter(({ isFormShared, isPrefixShared }) => !isFormShared && !isPrefixShared)
    .filter(({ prefix, form }) => form || (prefix !== '' && !coversOtherRows(prefix)))
    .reduce(withEntry, { keepId: [], ...lists })
}

function withEntry(lists: EvictionLists, { prefix, form }: ProvenEntry): EvictionLists {
  return form
    ? { ...lists, keepId: addFormIfFits(lists.keepId ?? [], form) }
    : { ...lists, keep: addIfFits(lists.keep, prefix) }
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
