/** What the dry run and the takeover print about memcached's keys. Pure. */

import { textOf } from '../../protocol/latin1.ts'
import { withCompanions } from '../../protocol/programs/session-values.ts'
import { counted, sizeText } from '../../protocol/words.ts'
import type { Fate, JudgedRow } from './fates.ts'
import type { SurveyedPrefix } from './key-groups.ts'
import type { Recommendation } from './recommendation.ts'
import type { MemcachedSurvey } from './survey.ts'
import { groupByUser, sumOf } from './user-groups.ts'

/** Smaller groups of cached items are omitted. */
const ROWS_MAX = 30
const USES = {
  session: 'sessions',
  logoutIndex: 'logout index',
  cachedSession: 'cached sessions',
  sessionLock: 'session locks',
  lock: 'locks',
  rateLimit: 'rate limits',
  result: 'task results',
} as const
const FATES: Readonly<Record<Fate, { readonly label: string; readonly meaning: string }>> = {
  keep: {
    label: 'kept',
    meaning: 'Kept keys move to raftcached, and survive a restart and a crash.',
  },
  copy: {
    label: 'copied',
    meaning:
      'Copied keys move to raftcached, but a flush or a full memory removes them, as in memcached.',
  },
  cache: {
    label: 'cached',
    meaning: 'Cached keys stay behind, and your application fills the cache again.',
  },
}

const FORMS = 'Braces stand for an ID, with its alphabet and its length.'

export function surveyReport(survey: MemcachedSurvey, recommendation: Recommendation): string[] {
  const { limitBytes, evictionCount } = survey
  const { keptBytes, sessionsWithoutExpiry } = recommendation
  const line = (items: string, bytes: string, fate: string, prefix: string): string =>
    `${items.padStart(10)} ${bytes.padStart(10)}  ${fate.padEnd(6)}  ${prefix}`
  const labelled = recommendation.rows.map((row) => ({
    ...row,
    mayBeSessions: row.mayBeSessions || row.hasShortIds === true,
  }))
  const rows = joinedByUser(labelled).filter(
    ({ known, fate }, at) => known || fate !== 'cache' || at < ROWS_MAX,
  )
  const share = Math.round((100 * keptBytes) / limitBytes)
  return [
    `${counted(survey.items, 'item')}, ${sizeText(survey.bytes)}`,
    line('items', 'bytes', '', 'prefix'),
    ...rows.map((row) =>
      line(
        String(row.items),
        sizeText(row.bytes),
        FATES[row.fate].label,
        nameOfRow({ ...row, mayBeSessions: row.mayBeSessions && row.fate !== 'keep' }),
      ),
    ),
    ...Object.entries(FATES)
      .filter(([fate]) => rows.some((row) => row.fate === fate))
      .map(([, { meaning }]) => meaning),
    ...(rows.some(({ form }) => form) ? [FORMS] : []),
    ...rows.flatMap(({ form, fate }) => {
      const [, ...companions] = form && fate === 'keep' ? withCompanions(form) : []
      return companions.length === 0
        ? []
        : `These keys are kept with their sessions: ${textOf(companions.join(' '))}`
    }),
    ...recommendation.keptIndexes.map(
      ({ software, prefix }) =>
        `${textOf(prefix)} is kept with the sessions of ${software}, because a logout needs it.`,
    ),
    `Kept keys take ${share}% of the memory limit of ${sizeText(limitBytes)}.`,
    ...(sessionsWithoutExpiry > 0 ? [`Sessions that never expire: ${sessionsWithoutExpiry}.`] : []),
    ...describeEvictions(evictionCount),
  ]
}

/** Kept rows stay apart, because each has its own entry. @returns the largest first. */
function joinedByUser(rows: readonly JudgedRow[]): JudgedRow[] {
  const joined = (fate: Fate, mayBeSessions: boolean): JudgedRow[] =>
    groupByUser(rows.filter((row) => row.fate === fate && row.mayBeSessions === mayBeSessions)).map(
      ({ name, rows: members }) => ({
        ...(members[0] as JudgedRow),
        [members[0]?.form ? 'form' : 'prefix']: name,
        items: sumOf(members, 'items'),
        bytes: sumOf(members, 'bytes'),
      }),
    )
  return [
    ...rows.filter(({ fate }) => fate === 'keep'),
    ...[true, false].flatMap((may) => [...joined('copy', may), ...joined('cache', may)]),
  ].sort((a, b) => b.bytes - a.bytes)
}

function describeEvictions(count: number | null): string[] {
  if (count === null)
    return [
      'memcached runs with -M, so nothing is evicted, and writes fail once the memory is full.',
    ]
  return count > 0 ? [`memcached has evicted ${counted(count, 'item')} since it started.`] : []
}

export function nameOfRow({
  prefix,
  form,
  known,
  mayBeSessions,
  partlyOf,
}: SurveyedPrefix): string {
  const name = textOf(form ?? prefix) || '(other keys)'
  if (known) return `${name}  (${USES[known.use]} of ${known.software})`
  if (partlyOf) return `${name}  (sessions of ${partlyOf}, and other values)`
  return mayBeSessions ? `${name}  (may be sessions)` : name
}
