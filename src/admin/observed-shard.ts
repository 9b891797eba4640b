/**
 * Merges the answers of load balancers and servers into one view of each shard. Pure.
 *
 * Lag comes from the leader's `status`: followers report to load balancers only once a second,
 * during which a busy leader writes 20,000 entries. If load balancers know no leader, the leader
 * and the voters are taken from the reachable server with the most recent log.
 */
import { addressText } from '../io/io.ts'
import { MIB } from '../protocol/bytes.ts'
import {
  forDisplay,
  type HealthCondition,
  NORMAL_STATES,
  NOT_MEMBER,
  type Noted,
  noted,
} from '../protocol/cluster/conditions.ts'
import type { HashRange } from '../protocol/cluster/hash-ranges.ts'
import { withoutShard } from '../protocol/cluster/shard-map.ts'
import {
  type ClusterStatus,
  lackOfVoters,
  type MemberStatus,
  quorumSize,
} from '../protocol/cluster/status.ts'
import { byShard, type ShardPart } from './by-shard.ts'
import { type MemberStats, statsOf } from './member-stats.ts'
import { isLoginRequired, isUnresponsive, type Observation, whyOffline } from './observation.ts'

/** One shard, or a whole unsharded cluster. */
export interface ObservedShard {
  /** null in an unsharded cluster. */
  readonly shard: number | null
  readonly observation: Observation
  /** The queried status, corrected by what the servers report. */
  readonly status: ClusterStatus
  readonly members: readonly MemberOverview[]
  /** The hash ranges that the shard owns; absent if they are unknown. */
  readonly ranges?: readonly HashRange[] | undefined
}

export interface MemberOverview extends Omit<MemberStatus, 'lagBytes'>, MemberStats {
  /** How many of the leader's entries the member is not known to have. */
  readonly lag: number | null
  /** The approximate size of those entries. */
  readonly lagBytes: number | null
  /** Its shard; absent in an unsharded cluster. */
  readonly shard?: number
}

export function observedShards(observation: Observation): ObservedShard[] {
  return byShard(observation).map(merge)
}

function merge({ shard, observation, ranges }: ShardPart): ObservedShard {
  const newest = newestLog(observation) ?? leaderOfAsked(observation)
  const status = newest ? correctedStatus(observation, newest) : observation.status
  const leaderStatus = leading(observation.told, status.leader)
  const lastIndex = leaderIndex(status, leaderStatus)
  const members = status.members.map((told): MemberOverview => {
    const known = leaderStatus?.members.find(({ id }) => id === told.id)
    const member = filled(told, known, observation)
    const position = positionOf(member, known)
    const hasLag = position !== null && lastIndex !== null && isMember(member)
    const lag = hasLag ? Math.max(0, lastIndex - position) : null
    const lagBytes = (known ?? told).lagBytes ?? null
    return { ...member, lastIndex: position, lag, lagBytes, ...statsOf(observation, member.id) }
  })
  // If no server has the cluster's data, the load balancers' message gives better advice.
  const isLacking = newest !== null && status.leader === null
  const whyCutOff = status.leader === null && whyOffline(observation)
  const isSingle = [status, leaderStatus, newest].some((one) => one?.isSingle)
  return {
    shard,
    observation,
    members,
    ranges,
    status: {
      ...status,
      whyNoLeader: whyCutOff || (isLacking && lackOfVoters(members)) || status.whyNoLeader,
      membership: status.membership ?? leaderStatus?.membership ?? null,
      reads: status.reads ?? leaderStatus?.reads ?? null,
      ...(isSingle ? { isSingle } : {}),
    },
  }
}

export interface Votes {
  readonly voters: number
  readonly alive: number
  readonly majority: number
}

/** The counts as reported. tolerance.ts decides how many voters may fail. */
export function votesOf(members: readonly MemberStatus[]): Votes {
  const all = members.filter(({ voter }) => voter)
  const alive = all.filter((member) => member.alive === true).length
  return { voters: all.length, alive, majority: quorumSize(all.length) }
}

/** A message that explains why a shard has no leader. */
export function whyLeaderless({
  status: { cluster, leader, whyNoLeader },
}: ObservedShard): string | null {
  if (leader !== null) return null
  const why = whyNoLeader ?? 'no reason was reported'
  return cluster === null ? why : why.replaceAll(cluster, withoutShard(cluster))
}

function memberConditions({ conditions = [] }: Noted): readonly HealthCondition[] {
  return conditions.map(forDisplay)
}

/** False for a server that has registered but is in no configuration. */
export function isMember(member: Noted): boolean {
  return memberConditions(member).every(({ code }) => code !== 'notMember')
}

/** The conditions of a member that are problems. */
export function faultsOf(member: Noted): HealthCondition[] {
  return memberConditions(member).filter(({ code }) => !NORMAL_STATES.some((is) => is === code))
}

/** A smaller lag is normal, because some entries are always in flight. */
const FAR_BEHIND = { entries: 1_000, bytes: 64 * MIB } as const

export function isLagging({ lag, lagBytes }: MemberOverview): boolean {
  return (lag ?? 0) >= FAR_BEHIND.entries || (lagBytes ?? 0) >= FAR_BEHIND.bytes
}

/**
 * The lag is unreliable without a login, because the leader cannot be asked, and for an unreachable
 * server whose log a new leader assumes to be empty.
 */
export function isLagReliable(member: MemberOverview, observation: Observation): boolean {
  return (
    !isLoginRequired(observation) &&
    !(member.lastIndex === 0 && isUnresponsive(member, observation))
  )
}

export function isFarBehind(member: MemberOverview, observation: Observation): boolean {
  return isLagging(member) && isLagReliable(member, observation)
}

export function clientAddressText({ cip, cport }: MemberStatus): string {
  return addressText({ host: cip, port: cport })
}

/** The subject of a message about a member. */
export function nameOf(member: MemberStatus): string {
  return `server ${member.id}, ${clientAddressText(member)},`
}

/** The leader's own status; null if it is no longer the leader. */
function leading(told: Observation['told'], leader: string | null): ClusterStatus | null {
  const own = leader === null ? undefined : told.get(leader)
  return own?.leader === leader ? own : null
}

/**
 * The status of the server with the most recent log. That server would win an election, so its
 * configuration is authoritative.
 * @returns null if a leader is known, or if no server of this cluster replied.
 */
function newestLog({ status, told }: Observation): ClusterStatus | null {
  if (status.leader !== null) return null
  let newest: { readonly self: MemberStatus; readonly own: ClusterStatus } | null = null
  for (const [id, own] of told) {
    const self = selfOf(own, id)
    if (!self || own.cluster !== status.cluster) continue
    if (!newest || compareLogs(self, newest.self) > 0) newest = { self, own }
  }
  return newest?.own ?? null
}

/** The queried server may lack the newest configuration, for example while its disk is full. */
function leaderOfAsked({ status, balancers, told }: Observation): ClusterStatus | null {
  return balancers.length === 0 ? leading(told, status.leader) : null
}

export function selfOf(own: ClusterStatus | undefined, id: string): MemberStatus | undefined {
  return own?.members.find((member) => member.id === id)
}

/**
 * Corrects the status with that of a better-informed server. Without a leader, load balancers may
 * not know the voters, and a single load balancer may be partitioned from an existing leader.
 */
function correctedStatus({ status, told }: Observation, newest: ClusterStatus): ClusterStatus {
  const members = status.members.map((member) => {
    const known = newest.members.find(({ id }) => id === member.id)
    const reported = isMember(member) ? memberConditions(member) : []
    const conditions = known || reported.length > 0 ? reported : [NOT_MEMBER]
    return { ...member, voter: known?.voter ?? false, conditions, ...noted(conditions) }
  })
  const others = newest.members.filter(({ id }) => members.every((member) => member.id !== id))
  const all = { ...status, members: [...members, ...others] }
  const isLed = leading(told, newest.leader) !== null
  return isLed ? { ...all, leader: newest.leader, whyNoLeader: null } : all
}

function compareLogs(a: MemberStatus, b: MemberStatus): number {
  return (a.lastTerm ?? 0) - (b.lastTerm ?? 0) || (a.lastIndex ?? 0) - (b.lastIndex ?? 0)
}

function leaderIndex(status: ClusterStatus, leaderStatus: ClusterStatus | null): number | null {
  const { members } = leaderStatus ?? status
  return members.find(({ id }) => id === status.leader)?.lastIndex ?? null
}

/**
 * Fills in a member's missing fields from the leader's status and the member's own, which takes
 * precedence unless the member is reported as alive. Unknown fields are dropped.
 */
function filled(
  heard: MemberStatus,
  known: MemberStatus | undefined,
  observation: Observation,
): MemberStatus {
  const { answering, silences, samples, told } = observation
  const { id, cip, cport, sip, sport, voter } = heard
  const self = selfOf(told.get(id), id)
  const own = self && { ...self, lastHeardMsAgo: null, note: null }
  const sources = heard.alive === true ? [heard, known, own] : [own, heard, known]
  const fill = <K extends keyof MemberStatus>(name: K): MemberStatus[K] | null =>
    sources.find((source) => (source?.[name] ?? null) !== null)?.[name] ?? null
  const withNote = sources.find((source) => source?.note)
  // A process that only refused the login may be another server at the member's address.
  const isIdentified = answering.has(id) && (told.has(id) || samples.has(id))
  const isSilent = silences.has(id) && silences.get(id)?.code !== 'serverSlow'
  const isAnswering = answering.has(id) || (isSilent && !whyOffline(observation) ? false : null)
  // A new leader initially counts every voter as alive, even before the voter has replied.
  const isUnheard = voter && isAnswering === false && fill('lastIndex') === 0
  const zone = heard.zone ?? self?.zone
  return {
    id,
    cip,
    cport,
    sip,
    sport,
    voter,
    cluster: fill('cluster'),
    role: fill('role'),
    term: fill('term'),
    lastTerm: fill('lastTerm'),
    lastIndex: fill('lastIndex'),
    commitIndex: fill('commitIndex'),
    appliedIndex: fill('appliedIndex'),
    lastHeardMsAgo: fill('lastHeardMsAgo'),
    alive: isIdentified || (!isUnheard && (fill('alive') ?? isAnswering)),
    note: withNote?.note ?? null,
    conditions: withNote ? memberConditions(withNote) : [],
    ...(zone === undefined ? {} : { zone }),
  }
}

/**
 * The last entry that a member is known to have. A new leader does not know this for an
 * unreachable server, but that server has at least the entries that it reported as committed.
 * Without such a report, its position is unknown.
 */
function positionOf(told: MemberStatus, known: MemberStatus | undefined): number | null {
  if (!known || known.lastIndex === null) return told.lastIndex
  const position = Math.max(known.lastIndex, told.commitIndex ?? 0)
  return position === 0 && known.alive === false ? null : position
}
