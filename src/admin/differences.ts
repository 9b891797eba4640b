/**
 * Finds settings in which servers differ, that have no effect, or that leave sessions evictable. They
 * may be intended, so they are not problems, although diagnosis.ts warns of a few too. Pure.
 */

import { addressText } from '../io/io.ts'
import { describeList, listsIn } from '../protocol/cluster/eviction-settings.ts'
import {
  keepAdviceFor,
  lockAdviceFor,
  readUnprotected,
  type Unprotected,
} from '../protocol/cluster/unprotected-keys.ts'
import { describeAccessDifferences, type NamedAccess } from './access-differences.ts'
import { limitText } from './format.ts'
import { type Observation, ownStatusOf } from './observation.ts'
import { isMember, type MemberOverview, nameOf, type ObservedShard } from './observed-shard.ts'
import type { Problem } from './problems.ts'

export interface Difference extends Pick<Problem, 'server' | 'text' | 'shard'> {
  /** The command lines that `text` recommends. */
  readonly commands?: readonly string[]
}

/** The default limit, half of the memory, differs a little even between equal machines. */
const LOWER_LIMIT_RATIO = 0.9

export function differencesOf(
  observation: Observation,
  shards: readonly ObservedShard[],
): Difference[] {
  const access = describeAccessDifferences(accessOf(observation))
  const isShown = (member: MemberOverview) => isMember(member) && observation.samples.has(member.id)
  const limits = shards.flatMap(({ shard, members }) => {
    const lower = lowerLimits(members.filter(isShown), shard === null ? 'the cluster' : 'its shard')
    return shard === null ? lower : lower.map((difference) => ({ ...difference, shard }))
  })
  const versions = byVersion(shards.flatMap(({ members }) => members).filter(isShown))
  const ids = (those: readonly MemberOverview[]) => those.map(({ id }) => id).join(', ')
  const texts = versions.map(([version, those]) => `${ids(those)} ${version}`)
  const mixed = versions.length < 2 ? [] : [`versions differ: ${texts.join('; ')}`]
  const general = (text: string): Difference => ({ server: null, text })
  return [
    ...unprotectedKeys(observation, shards),
    ...keptLocks(observation),
    ...access.map(general),
    ...limits,
    ...mixed.map(general),
    ...unmatchedKeep(observation, shards).map(general),
  ]
}

function unprotectedKeys(observation: Observation, shards: readonly ObservedShard[]): Difference[] {
  const unprotected = unprotectedOf(observation, shards)
  const advice = unprotected && keepAdviceFor(unprotected)
  return advice ? [{ server: null, text: advice.text, commands: advice.commands }] : []
}

function keptLocks({ settings }: Observation): Difference[] {
  const advice = settings && lockAdviceFor(listsIn(settings))
  return advice ? [{ server: null, ...advice }] : []
}

/** The differences that no problem reports too. */
export function besides(
  problems: readonly Problem[],
  differences: readonly Difference[],
): Difference[] {
  return differences.filter(({ text }) => !problems.some((each) => each.text === text))
}

/** Only leaders are asked, because a follower may have old lists. */
export function unprotectedOf(
  { samples }: Observation,
  shards: readonly ObservedShard[],
): Unprotected | null {
  const reports = shards
    .flatMap(({ status }) => samples.get(status.leader ?? '') ?? [])
    .map(({ stats }) => readUnprotected(stats))
    .filter(({ found }) => found.length > 0)
  const [first] = reports
  return first ? { ...first, found: reports.flatMap(({ found }) => found) } : null
}

/** A prefix of `keep` that no shard has a key for may be mistyped, which matters once items are evicted. */
function unmatchedKeep({ samples }: Observation, shards: readonly ObservedShard[]): string[] {
  const reports = shards.map(({ members }) =>
    members.flatMap(({ id }) => samples.get(id)?.stats ?? []),
  )
  const isEvicting = reports.flat().some((stats) => Number(stats.get('evictions')) > 0)
  if (!isEvicting || reports.some(({ length }) => length === 0)) return []
  const [first = [], ...others] = reports
    .flat()
    .map((stats) => stats.get('unmatched_keep_prefixes')?.split(',') ?? [])
  return first
    .filter((prefix) => others.every((list) => list.includes(prefix)))
    .map(
      (prefix) =>
        `the keep prefix ${describeList([prefix])} matches no key, while items are being evicted: compare it with raftcached usage`,
    )
}

/** Load balancers also report the access settings of servers that refused the login. */
export function accessOf(observation: Observation): NamedAccess[] {
  const { status, told, balancers, silences, peerLogins } = observation
  const loginOf = (id: string) => {
    if (silences.get(id)?.hasNoUsers) return { login: false }
    const login = silences.get(id)?.code === 'loginRequired' || peerLogins?.get(id)
    return login === undefined ? undefined : { login }
  }
  const live = status.members.filter(({ id, alive }) => alive !== false || told.has(id))
  return [
    ...live.map(
      ({ id, access }) =>
        [id, ownStatusOf(id, observation)?.access ?? access ?? loginOf(id)] as const,
    ),
    ...balancers.map((each) => [addressText(each), each.status?.access] as const),
  ].flatMap(([name, access]) => (access ? [{ ...access, name }] : []))
}

/** @param whole How the message refers to these members as a group. */
function lowerLimits(members: readonly MemberOverview[], whole: string): Difference[] {
  const limitOf = ({ memoryLimitBytes: bytes }: MemberOverview) => bytes || Number.POSITIVE_INFINITY
  const highest = Math.max(...members.map(limitOf))
  const lower = members.filter((member) => limitOf(member) < LOWER_LIMIT_RATIO * highest)
  return lower.map((member): Difference => {
    const text = `${nameOf(member)} has a lower --memory-limit, ${limitText(limitOf(member))} instead of ${limitText(highest)}: while it is the leader, that limit applies to ${whole}`
    return { server: member.id, text }
  })
}

/** Groups the members that report a version by that version. */
export function byVersion(
  members: readonly MemberOverview[],
): readonly (readonly [version: string, members: readonly MemberOverview[]])[] {
  const groups = Map.groupBy(
    members.filter(({ version }) => version !== null),
    ({ version }) => `version ${version}`,
  )
  return [...groups]
}
