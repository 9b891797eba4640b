/** Shows the keys of memcached, and lets the operator say which of them are sessions. It changes nothing. */

import { formsOf, prefixesIn } from '../protocol/cluster/eviction-settings.ts'
import { mayBeKeptUnasked } from '../protocol/cluster/known-sessions.ts'
import { printableMessage } from '../protocol/printable.ts'
import { KeyForm } from '../protocol/programs/key-forms.ts'
import { mustSurvive } from '../protocol/programs/possible-sessions.ts'
import type { FoundSession } from '../transfer/cookie/search.ts'
import { retrying } from '../transfer/memcached/copy.ts'
import { fateOf, type GroupVerdict, type JudgedRow } from '../transfer/memcached/fates.ts'
import type { SurveyedPrefix } from '../transfer/memcached/key-groups.ts'
import type { Peer } from '../transfer/memcached/peer.ts'
import type {
  ChosenLists,
  ProvenEntry,
  Recommendation,
} from '../transfer/memcached/recommendation.ts'
import { recommend } from '../transfer/memcached/recommendation.ts'
import { type MemcachedSurvey, survey } from '../transfer/memcached/survey.ts'
import { surveyReport } from '../transfer/memcached/survey-report.ts'
import { describeNames, groupByUser, sumOf } from '../transfer/memcached/user-groups.ts'
import type { ProcedureRun } from './run.ts'
import { askCookies } from './takeover-cookies.ts'

const ABOUT_QUESTIONS = `Some programs store sessions under random keys, and others store their cache that way. Say what these keys are:
  sessions  are kept, so that neither a restart nor a flush removes them
  cache     is lost now and at each restart, as with memcached
  both      if sessions and cache have the same form; such keys survive a restart, but not a flush
  unsure    likewise`
/** The first is the default, which guesses nothing. */
const VERDICTS = ['cache', 'sessions', 'both', 'unsure'] as const
/** The last question covers all smaller groups. */
const QUESTIONS_MAX = 10

export interface KeyRequest {
  readonly memcached: Peer
  readonly chosen: ChosenLists
  /** Whether the keys that only look like sessions persist; absent unless an option says so. */
  readonly possibleSessions: boolean | undefined
  /** The memory limit of the new server. */
  readonly limitBytes: number
  /** The session cookie, if the operator has given one already. */
  readonly cookie?: string | undefined
}

export interface KeyChoice {
  readonly found: MemcachedSurvey
  readonly recommendation: Recommendation
  /** The keys of the operator's cookie. */
  readonly sessions: readonly FoundSession[]
}

export async function chooseKeys(run: ProcedureRun, request: KeyRequest): Promise<KeyChoice> {
  const { operator } = run
  const { chosen, possibleSessions } = request
  const isGuessWanted = possibleSessions === true
  const verdicts = new Map<SurveyedPrefix, GroupVerdict>()
  const proven: ProvenEntry[] = []
  let isCookieFound = false
  let found = await surveyWith(run, request, proven)
  const current = (): Recommendation =>
    recommend(found, chosen, { isGuessWanted, verdicts, proven, isCookieFound })
  let shown = ''
  const showIfChanged = (): void => {
    const report = surveyReport(found, current())
    if (String(report) !== shown) for (const line of report) operator.say(line)
    shown = String(report)
  }
  showIfChanged()

  const { answers, entries } = await askCookies(run, request, current())
  const sessions = [...answers.keys()]
  proven.push(...entries)
  isCookieFound = sessions.length > 0
  if (proven.length > 0) found = await surveyWith(run, request, proven)
  for (const [{ key }, verdict] of answers) {
    const row = possibleRowOf(key, found)
    if (row && verdict && possibleSessions !== false) verdicts.set(row, verdict)
  }
  showIfChanged()

  const { lists } = current()
  const undecided = found.prefixes.filter(
    (row) => !row.known && fateOf(row, lists) === 'copy' && !verdicts.has(row),
  )
  for (const [at, rows] of questionsFor(
    possibleSessions === undefined ? undecided : [],
  ).entries()) {
    const introduction = at === 0 ? `${ABOUT_QUESTIONS}\n` : ''
    const verdict = await operator.choose(introduction + questionOn(rows), VERDICTS)
    if (verdict !== 'cache') for (const row of rows) verdicts.set(row, verdict)
  }
  showIfChanged()

  const recommendation = current()
  for (const warning of recommendation.warnings) operator.warn(warning)
  const isDeclined =
    possibleSessions === false || [chosen.keep, chosen.keepId].some((list) => list?.length === 0)
  if (isDeclined || !recommendation.rows.some(isCrowdedOut))
    return { found, recommendation, sessions }
  throw new Error(
    'the lists have no room for all recognized sessions: cover several with a shorter prefix in --keep, or add --possible-sessions to save them by their look, or --no-possible-sessions to lose them',
  )
}

/** A key that a visitor may have shaped must not stop the takeover. */
function isCrowdedOut({ known, fate, verdict }: JudgedRow): boolean {
  if (fate !== 'cache' || !verdict || known?.use !== 'session') return false
  return known.form !== undefined || mayBeKeptUnasked(known)
}

async function surveyWith(
  { io }: ProcedureRun,
  { memcached, chosen, limitBytes }: KeyRequest,
  proven: readonly ProvenEntry[],
): Promise<MemcachedSurvey> {
  const prefixes = [
    ...prefixesIn(chosen),
    ...proven.flatMap((each) => (each.form ? [] : each.prefix)),
  ]
  const forms = [
    ...formsOf(chosen.keepId),
    ...proven.flatMap(({ form = '' }) => KeyForm.parse(form) ?? []),
  ]
  const found = await retrying(io, [memcached], () => survey(io, [memcached], prefixes, forms))
  return { ...found, limitBytes }
}

/** The row that has counted this key as a possible session. */
function possibleRowOf(key: string, { prefixes }: MemcachedSurvey): SurveyedPrefix | undefined {
  const rows = mustSurvive(key) ? prefixes.filter(({ mayBeSessions }) => mayBeSessions) : []
  const byPrefix = rows.filter(({ prefix, form }) => !form && key.startsWith(prefix))
  return (
    rows.find(({ form = '' }) => KeyForm.parse(form)?.matches(key)) ??
    byPrefix.sort((a, b) => b.prefix.length - a.prefix.length)[0]
  )
}

/** The likely sessions come first, so that they get a question of their own. */
function questionsFor(rows: readonly SurveyedPrefix[]): (readonly SurveyedPrefix[])[] {
  const isLikely = (row: SurveyedPrefix): boolean => Boolean(row.isNamedSessions || row.partlyOf)
  const groups = [rows.filter(isLikely), rows.filter((row) => !isLikely(row))]
    .flatMap((those) => groupByUser(those))
    .map((group) => group.rows)
  const rest = groups.splice(QUESTIONS_MAX - 1).flat()
  return rest.length > 0 ? [...groups, rest] : groups
}

function questionOn(rows: readonly SurveyedPrefix[]): string {
  const software = rows.find(({ partlyOf }) => partlyOf)?.partlyOf
  const hint = software ? ` Some of them are sessions of ${software}.` : ''
  const count = sumOf(rows, 'items')
  const names = printableMessage(describeNames(rows))
  return `What ${count === 1 ? 'is this key' : `are these ${count} keys`} (${names})?${hint}`
}
