/** What an operator must know about the settings that recommendation.ts has chosen. Pure. */
import { textOf } from '../../protocol/latin1.ts'
import type { LogoutIndex } from '../../protocol/programs/logout-indexes.ts'
import { GIVE_A_PREFIX } from '../cookie/report.ts'
import type { JudgedRow } from './fates.ts'
import { describeKeys, groupByUser } from './user-groups.ts'

const EVICTABLE =
  'Copied keys survive a restart, but as in memcached a flush or an eviction removes them'
const FIND_SESSIONS =
  'To find your sessions, log in to the site, and give its cookie to raftcached takeover --cookie. After the switch, use raftcached usage --cookie or raftcached usage --scan'

export interface Circumstances {
  readonly rows: readonly JudgedRow[]
  readonly hasFoundSessions: boolean
  /** Whether the operator has left the choice of the keys to us. */
  readonly isAutomatic: boolean
  /** The logout indexes of kept sessions that are not kept themselves. */
  readonly unkeptIndexes: readonly LogoutIndex[]
}

export function warningsFor(circumstances: Circumstances): string[] {
  const { rows, hasFoundSessions, isAutomatic, unkeptIndexes } = circumstances
  const warnOf = (
    isMeant: (row: JudgedRow) => unknown,
    textFor: (keys: string) => string,
  ): string[] => {
    const those = rows.filter(isMeant)
    return those.length > 0 ? [textFor(describeKeys(those))] : []
  }
  const declared = rows.filter(({ fate, verdict }) => fate === 'keep' && verdict === 'sessions')
  const perUser = groupByUser(declared).flatMap((group) =>
    group.rows.length > 1 ? group.rows : [],
  )
  return [
    ...warnOf(
      ({ fate, verdict }) => fate === 'copy' && (verdict === 'sessions' || verdict === 'both'),
      (keys) =>
        `no entry can keep the sessions among ${keys} without cached keys: ${GIVE_A_PREFIX}`,
    ),
    ...warnOf(
      (row) => perUser.includes(row),
      (keys) =>
        `an entry has no wildcard, so the entries for ${keys} miss a key with a new name or number in place of the *: ${GIVE_A_PREFIX}`,
    ),
    ...warnOf(
      ({ fate, known, verdict }) => fate === 'copy' && !known && verdict !== 'cache',
      (keys) =>
        `there may be sessions among ${keys}, so --persist-sessions saves every key that looks like a session. ${EVICTABLE}. This can save half of a cache, such as its pages without the counter that purges them, and outdated pages then return after a restart`,
    ),
    ...warnOf(
      ({ fate, known, verdict }) => fate === 'copy' && !known && verdict === 'cache',
      (keys) => `--persist-sessions cannot tell one group from another, so it saves ${keys} too`,
    ),
    ...warnOf(
      ({ fate, known, verdict }) => fate !== 'keep' && known && verdict,
      (keys) =>
        isAutomatic
          ? `not all prefixes fit into --keep, so ${keys} stay cache. To keep them, use fewer or shorter prefixes; add one with a comma or a leading dash later, by raftcached config keep --add`
          : `the chosen prefixes leave out ${keys}, which we take for sessions or other lasting data, so they stay cache. To keep them, add them to --keep or --keep-id`,
    ),
    ...warnOf(
      ({ fate, known, verdict }) => fate === 'cache' && known?.use === 'session' && !verdict,
      (keys) => `the sessions in ${keys} would be lost, because --evict or --except names them`,
    ),
    ...warnOf(
      ({ fate, partlyOf }) => fate === 'cache' && partlyOf,
      (keys) =>
        `there are sessions among ${keys}, but they are treated as cache: ${GIVE_A_PREFIX}, or add --possible-sessions to raftcached takeover`,
    ),
    ...warnOf(
      ({ fate, known, verdict, mayBeSessions, hasShortIds, partlyOf }) =>
        hasFoundSessions &&
        !known &&
        fate === 'cache' &&
        (hasShortIds || (verdict === 'cache' && mayBeSessions && !partlyOf)),
      (keys) =>
        `there may be another program's sessions among ${keys}. Those keys are treated as cache, so they are lost now and at each restart, as with memcached. To find out, give the cookies of all your programs to raftcached takeover --cookie, or later to raftcached usage --cookie`,
    ),
    ...warnOf(
      ({ fate, known }) => fate === 'cache' && known?.use === 'lock',
      (keys) =>
        `the locks in ${keys} are neither copied nor kept, so that a restart or a flush frees the lock of a dead worker, as in memcached`,
    ),
    ...(hasFoundSessions ? [] : [noSessionsWarning(isAutomatic)]),
    ...unkeptIndexes.map(
      ({ software, prefix }) =>
        `the sessions of ${software} are kept without their logout index, so a logout can leave the user logged in: name ${textOf(prefix)} in --keep, and not in --except`,
    ),
  ]
}

function noSessionsWarning(isAutomatic: boolean): string {
  const unless = isAutomatic ? '' : ', unless your entries cover them'
  return `no key looks like a session of a known program, so your sessions may be lost now and at each restart${unless}. ${FIND_SESSIONS}`
}
