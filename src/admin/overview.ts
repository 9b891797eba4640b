/**
 * Computes what `store status` shows, from the answers of load balancers and servers. Pure.
 *
 * `--json` prints this overview; docs/STATUS.md describes each field.
 *
 * What only a member itself knows (items, disk, requests, version) comes from its own `stats`. How
 * far it is behind comes from the leader's `status`: load balancers hear a follower only once a
 * second, in which a busy leader writes 20,000 entries. So reports between servers and load
 * balancers stay small, and servers of any version can be shown; what one does not report is null.
 * Requests a second are computed from two samples.
 *
 * If load balancers hear no leader, the server with the newest log among those that answer says who
 * leads and who has a vote.
 *
 * Each shard has a leader, voters and a log of its own, so all of this is found out for each by
 * itself (by-shard.ts).
 */

import { addressText } from '../io/io.ts'
import { isSuccessor } from '../protocol/cluster/cluster-id.ts'
import type { HashRange } from '../protocol/cluster/hash-ranges.ts'
import { rangeOf, withoutShard } from '../protocol/cluster/shard-map.ts'
import {
  type ClusterStatus,
  lackOfVoters,
  type MemberStatus,
  type ReadMode,
  type ShardStatus,
} from '../protocol/cluster/status.ts'
import { COMMANDS } from '../protocol/commands/table.ts'
import { describeAccessDifferences, type NamedAccess } from './access-differences.ts'
import { byShard, type Part } from './by-shard.ts'
import { countText, describeAgo, limitText, sizeText } from './format.ts'
import type { BalancerAnswer, Observation, Sample } from './observation.ts'
import { type NamedGate, unheardSenders } from './peer-security.ts'

/** The kinds of problems, in the order in which they are shown. */
export const PROBLEM_KINDS = [
  'noLeader',
  'silent',
  'condition',
  'disk',
  'balancer',
  'figures',
] as const

export interface Problem {
  readonly kind: (typeof PROBLEM_KINDS)[number]
  /** The server that it is about; null if it is about none, or about several. */
  readonly server: string | null
  /** The text for people. */
  readonly text: string
  /** The shard that it is about; absent if it is about none, or if there is one. */
  readonly shard?: number
}

export type Difference = Omit<Problem, 'kind'>

export interface Overview extends Omit<ClusterStatus, 'members' | 'shards' | 'gate' | 'access'> {
  /** The cluster keys of servers, by their ids, and of load balancers, and what each has dropped. */
  readonly gates: readonly NamedGate[]
  readonly problems: readonly Problem[]
  /** How servers differ in a way that may be wrong, but need not be. */
  readonly differences: readonly Difference[]
  readonly balancers: readonly Omit<BalancerAnswer, 'status'>[]
  /** The sum over all servers that report it. */
  readonly readsPerSecond: number | null
  readonly writesPerSecond: number | null
  readonly members: readonly MemberOverview[]
  /** Absent if there is one: `leader` and `membership` are those of the first. */
  readonly shards?: readonly ShardOverview[]
}

export interface ShardOverview extends Omit<ShardStatus, 'group'> {
  /** The hashes of its keys. */
  readonly ranges: readonly HashRange[]
  readonly reads: ReadMode | null
  readonly voters: number
  /** How many of its voters answer. */
  readonly votersAlive: number
  /** How many of those can still fail without an end of its reads and writes. */
  readonly mayFail: number
}

export interface MemberOverview extends MemberStatus, Figures {
  /** How many of the leader's entries the member is not known to have. */
  readonly lag: number | null
  /** Absent if there is one. */
  readonly shard?: number
}

/** What only the server itself can tell. */
export interface Figures {
  /** The version of the program; null if it is too old to tell. */
  readonly version: string | null
  /** Seconds since the server started. */
  readonly uptimeS: number | null
  readonly items: number | null
  readonly itemBytes: number | null
  /** 0 if there is no limit. */
  readonly memoryLimitBytes: number | null
  readonly diskFreeBytes: number | null
  /** Writes are refused when less than this is free; 0 if nothing is reserved. */
  readonly diskKeptBytes: number | null
  /** The size of the log entries that are not in the keystore file. */
  readonly logBytes: number | null
  readonly keystoreBytes: number | null
  readonly connections: number | null
  /** Requests of the clients that are connected to this server. */
  readonly readsPerSecond: number | null
  readonly writesPerSecond: number | null
}

/** The note that load balancers give to a server that has registered but is in no configuration. */
const NO_MEMBER = 'no member'

/** What is known of one shard, or of a cluster that is not divided. */
interface State {
  /** null if the cluster is not divided. */
  readonly shard: number | null
  readonly observation: Observation
  /** As servers correct it. */
  readonly status: ClusterStatus
  readonly members: readonly MemberOverview[]
  /** The hashes of the shard's keys; absent if nobody has told. */
  readonly ranges?: readonly HashRange[] | undefined
}

export function overviewOf(observation: Observation): Overview {
  const states = byShard(observation).map(stateOf)
  const { balancers, status } = observation
  const first = states[0]?.status ?? status
  const members = states.flatMap(shownMembers)
  const isDivided = states.some(({ shard }) => shard !== null)
  return {
    cluster: first.cluster ?? status.cluster,
    leader: first.leader,
    whyNoLeader: whyNotAllLead(states),
    membership: first.membership,
    reads: first.reads ?? status.reads ?? null, // older versions have only one mode
    problems: problemsOf(observation, states),
    differences: [
      ...describeAccessDifferences(accessOf(observation)).map((text) => ({ server: null, text })),
      ...differencesOf(states, observation.samples),
    ],
    balancers: balancers.map(({ host, port, failure }) => ({ host, port, failure })),
    readsPerSecond: sum(members.map((member) => member.readsPerSecond)),
    writesPerSecond: sum(members.map((member) => member.writesPerSecond)),
    members,
    gates: gatesOf(observation),
    ...(isDivided ? { shards: states.map(shardOverview) } : {}),
    ...(isSingle(states) ? { isSingle: true } : {}),
  }
}

/** Earlier versions say nothing of it, and have no key. */
const OPEN_GATE = { keys: [], acceptsPlain: true, dropped: {} }

function gatesOf({ told, balancers }: Observation): NamedGate[] {
  const servers = [...told].sort(([a], [b]) => a.localeCompare(b))
  const others = balancers.map((each) => [addressText(each), each.status] as const)
  return [...servers, ...others].flatMap(([name, status]) => {
    return status ? [{ name, gate: status.gate ?? OPEN_GATE }] : []
  })
}

/** Load balancers also know it of servers that did not let the asker in. */
function accessOf({ status, told, balancers }: Observation): NamedAccess[] {
  const live = status.members.filter(({ id, alive }) => alive !== false || told.has(id))
  return [
    ...live.map(({ id, access }) => [id, told.get(id)?.access ?? access] as const),
    ...balancers.map((each) => [addressText(each), each.status?.access] as const),
  ].flatMap(([name, access]) => (access ? [{ ...access, name }] : []))
}

function stateOf({ shard, observation, ranges }: Part): State {
  const newest = newestLog(observation) ?? leaderOfAsked(observation)
  const status = newest ? asServersTell(observation, newest) : observation.status
  const leaderStatus = leading(observation.told, status.leader)
  const lastIndex = leaderIndex(status, leaderStatus)
  const members = status.members.map((told): MemberOverview => {
    const known = leaderStatus?.members.find(({ id }) => id === told.id)
    const member = filled(told, known, observation)
    const position = positionOf(member, known)
    const isMeant = position !== null && lastIndex !== null && isMember(member)
    const lag = isMeant ? Math.max(0, lastIndex - position) : null
    return { ...member, lastIndex: position, lag, ...figuresOf(observation, member.id) }
  })
  // If no server has the cluster's data, the load balancers' own text says more about what to do.
  const isLacking = newest !== null && status.leader === null
  const isSingle = [status, leaderStatus, newest].some((one) => one?.isSingle)
  return {
    shard,
    observation,
    members,
    ranges,
    status: {
      ...status,
      whyNoLeader: (isLacking && lackOfVoters(members)) || status.whyNoLeader,
      membership: status.membership ?? leaderStatus?.membership ?? null,
      reads: status.reads ?? leaderStatus?.reads ?? null,
      ...(isSingle ? { isSingle } : {}),
    },
  }
}

/** The members with their shard. The ids of its group are for programs. */
function shownMembers({ shard, members }: State): readonly MemberOverview[] {
  if (shard === null) return members
  return members.map((member) => {
    const { cluster } = member
    return { ...member, cluster: cluster === null ? null : withoutShard(cluster), shard }
  })
}

/** What is known of each shard; also if there is only one. */
export function shardsOf(observation: Observation): ShardOverview[] {
  return byShard(observation).map(stateOf).map(shardOverview)
}

function shardOverview(state: State, _: number, { length: count }: readonly State[]) {
  const { shard: index, status, members } = state
  const shard = index ?? 0
  const { ranges = [rangeOf({ index: shard, count })] } = state
  const { leader, membership, reads } = status
  const { voters, alive, mayFail } = votesOf(members)
  return {
    ...{ shard, ranges, leader, whyNoLeader: whyNotLed(state), membership, reads },
    ...{ voters, votersAlive: alive, mayFail: leader === null ? 0 : mayFail },
    members: members.map(({ id }) => id),
  } satisfies ShardOverview
}

export interface Votes {
  readonly voters: number
  readonly alive: number
  readonly majority: number
  readonly mayFail: number
}

export function votesOf(members: readonly MemberStatus[]): Votes {
  const all = members.filter(({ voter }) => voter)
  const alive = all.filter((member) => member.alive === true).length
  const majority = Math.floor(all.length / 2) + 1
  return { voters: all.length, alive, majority, mayFail: Math.max(0, alive - majority) }
}

/** Why a shard has no leader, for people. */
function whyNotLed({ status: { cluster, leader, whyNoLeader } }: State): string | null {
  if (leader !== null) return null
  const why = whyNoLeader ?? 'nobody says why'
  return cluster === null ? why : why.replaceAll(cluster, withoutShard(cluster))
}

/** Why not every shard has a leader. */
function whyNotAllLead(states: readonly State[]): string | null {
  const [first] = states
  if (first && first.shard === null) return first.status.whyNoLeader
  const whys = states.flatMap((state) => {
    const why = whyNotLed(state)
    return why === null ? [] : [`shard ${state.shard}: ${why}`]
  })
  return whys.length === 0 ? null : whys.join('; ')
}

function isSingle(states: readonly State[]): boolean {
  return states.some(({ status }) => status.isSingle)
}

export function isMember({ note }: MemberStatus): boolean {
  return note !== NO_MEMBER
}

/** The leader's own status; null if it does not lead any more. */
function leading(told: Observation['told'], leader: string | null): ClusterStatus | null {
  const own = leader === null ? undefined : told.get(leader)
  return own?.leader === leader ? own : null
}

/**
 * Used when no leader is heard: the status of the server whose log goes furthest. That server would
 * win an election, and its configuration is the one that counts.
 * @returns null if a leader is heard, which knows best, or if no server of this cluster answered.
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

/** A server that was asked may lack the newest configuration, for example while its disk is full. */
function leaderOfAsked({ status, balancers, told }: Observation): ClusterStatus | null {
  return balancers.length === 0 ? leading(told, status.leader) : null
}

function selfOf(own: ClusterStatus | undefined, id: string): MemberStatus | undefined {
  return own?.members.find((member) => member.id === id)
}

/**
 * Corrects the status by that of a server that knows better. Without a leader, load balancers may
 * not know who has a vote, and one of them alone may not hear a leader that exists.
 */
function asServersTell({ status, told }: Observation, newest: ClusterStatus): ClusterStatus {
  const members = status.members.map((member) => {
    const known = newest.members.find(({ id }) => id === member.id)
    const note = isMember(member) ? member.note : null
    return { ...member, voter: known?.voter ?? false, note: known ? note : (note ?? NO_MEMBER) }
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
 * Completes what was heard of a member, from the leader's status and the member's own. If the
 * member was not heard lately, its own comes first. No other fields are added.
 */
function filled(
  heard: MemberStatus,
  known: MemberStatus | undefined,
  { answering, silences, told }: Observation,
): MemberStatus {
  const { id, cip, cport, sip, sport, voter } = heard
  const self = selfOf(told.get(id), id)
  const own = self && { ...self, lastHeardMsAgo: null, note: null }
  const sources = heard.alive === true ? [heard, known, own] : [own, heard, known]
  const fill = <K extends keyof MemberStatus>(name: K): MemberStatus[K] | null =>
    sources.find((source) => (source?.[name] ?? null) !== null)?.[name] ?? null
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
    alive: answering.has(id) || (fill('alive') ?? (silences.has(id) ? false : null)),
    note: fill('note'),
    ...(zone === undefined ? {} : { zone }),
  }
}

/**
 * The last entry that a member is known to have. A new leader does not know this yet for a silent
 * server, but that one has at least what it reported as committed.
 */
function positionOf(told: MemberStatus, known: MemberStatus | undefined): number | null {
  if (!known || known.lastIndex === null) return told.lastIndex
  return Math.max(known.lastIndex, told.commitIndex ?? 0)
}

// ---------------------------------------------------------------- figures

export const READS = ['cmd_get']
/** The counters whose sum is the number of writes. */
export const WRITES = [
  ...new Set([...COMMANDS.values()].flatMap(({ counters: c }) => c.total ?? Object.values(c))),
]

function figuresOf({ samples, before }: Observation, id: string): Figures {
  const sample = samples.get(id)
  const stat = (name: string) => (sample ? countOf(sample, name) : null)
  return {
    version: sample?.stats.get('store_version') ?? null,
    uptimeS: stat('uptime'),
    items: stat('curr_items'),
    itemBytes: stat('bytes'),
    memoryLimitBytes: stat('limit_maxbytes'),
    diskFreeBytes: stat('disk_free'),
    diskKeptBytes: stat('disk_kept_free'),
    logBytes: stat('log_bytes'),
    keystoreBytes: stat('keystore_bytes'),
    connections: stat('curr_connections'),
    readsPerSecond: rateOf(before.get(id), sample, READS),
    writesPerSecond: rateOf(before.get(id), sample, WRITES),
  }
}

function countOf({ stats }: Sample, name: string): number | null {
  const text = stats.get(name)
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : null
}

/**
 * The rate of requests; null if the server was restarted between the samples, or its counters were
 * reset.
 */
function rateOf(
  before: Sample | undefined,
  now: Sample | undefined,
  names: readonly string[],
): number | null {
  if (!before || !now || now.atMs <= before.atMs) return null
  if (before.stats.get('pid') !== now.stats.get('pid')) return null
  const total = (sample: Sample) => sum(names.map((name) => countOf(sample, name))) ?? 0
  const count = total(now) - total(before)
  return count < 0 ? null : (1_000 * count) / (now.atMs - before.atMs)
}

/** The sum of the known values; null if none is known. */
function sum(values: readonly (number | null)[]): number | null {
  const known = values.filter((value) => value !== null)
  return known.length === 0 ? null : known.reduce((total, value) => total + value, 0)
}

// ---------------------------------------------------------------- problems

function problemsOf(observation: Observation, states: readonly State[]): Problem[] {
  const { balancers, silences } = observation
  const problems = states.flatMap((state) => problemsInShard(state, silences))
  const members = states.flatMap((state) => state.members)
  for (const { failure } of balancers) {
    if (failure !== null) problems.push({ kind: 'balancer', server: null, text: failure })
  }
  for (const text of unheardSenders(gatesOf(observation))) {
    problems.push({ kind: 'condition', server: null, text })
  }
  problems.push(...unregistered(observation, members))
  problems.push(...withoutFigures(silences, members))
  const rank = ({ kind }: Problem) => PROBLEM_KINDS.indexOf(kind)
  return problems.sort((a, b) => rank(a) - rank(b))
}

function problemsInShard(state: State, silences: Observation['silences']): Problem[] {
  const { shard, status, members } = state
  const problems = members.filter(isMember).flatMap((member) => {
    return problemsOfMember(member, silences.get(member.id))
  })
  problems.push(...members.flatMap((member) => strangeness(member, status)))
  if (status.leader === null) {
    const who = shard === null ? 'no leader' : `shard ${shard} has no leader`
    const text = `${who}: ${whyNotLed(state)}`
    problems.push({ kind: 'noLeader', server: null, text })
  }
  const voters = members.filter((member) => isMember(member) && member.voter)
  if (status.leader !== null && voters.length === 1 && !status.isSingle) {
    const who = shard === null ? 'the cluster' : `shard ${shard}`
    const text = `no write is taken: ${who} has one voter and needs two: start another server, with an empty data directory`
    problems.push({ kind: 'condition', server: null, text })
  }
  return shard === null ? problems : problems.map((problem) => ({ ...problem, shard }))
}

/** @param silence Why the member did not answer, if it was asked. */
function problemsOfMember(member: MemberOverview, silence: string | undefined): Problem[] {
  const { id: server, alive, note } = member
  const name = `server ${server}, ${addressText({ host: member.cip, port: member.cport })},`
  if (alive === false) {
    const heard = `last heard ${describeAgo(member.lastHeardMsAgo)}`
    const why = note ?? (member.lastHeardMsAgo === null ? (silence ?? heard) : heard)
    return [{ kind: 'silent', server, text: `${name} does not answer: ${why}` }]
  }
  const condition = conditionIn(member)
  if (condition) return [{ kind: 'condition', server, text: `${name} ${condition}` }]
  const { diskFreeBytes: free, diskKeptBytes: kept } = member
  if (free === null || kept === null || free >= 2 * kept) return []
  const sizes = `${sizeText(free)} free, writes end at ${sizeText(kept)}`
  return [{ kind: 'disk', server, text: `${name} disk low: ${sizes}` }]
}

/** Reports a server with data of another cluster, or of this one before it was recovered. */
function strangeness(member: MemberOverview, { cluster, leader }: ClusterStatus): Problem[] {
  const isStranger = member.cluster !== null && member.cluster !== cluster
  if (isMember(member) || !isStranger || !member.alive) return []
  // If there is no leader, the load balancers are about to accept the recovered cluster.
  if (leader === null && isSuccessor(member.cluster ?? '', cluster ?? '')) return []
  const { id: server, cip, cport } = member
  const text = `server ${server}, ${addressText({ host: cip, port: cport })}, has data of cluster ${withoutShard(member.cluster ?? '')}: its log says what to do`
  return [{ kind: 'condition', server, text }]
}

/**
 * The part of a member's note that is a problem. A learner's note begins with its normal state, and
 * keeps that for a moment after the learner has become a voter.
 */
export function conditionIn({ note }: MemberStatus): string {
  return note?.replace(/^learner, [^;]*(; )?/, '') ?? ''
}

/**
 * Reports members that work, but that a load balancer does not hear, for example because it is not
 * in their list.
 */
function unregistered(
  { balancers, answering, samples }: Observation,
  members: readonly MemberOverview[],
): Problem[] {
  return balancers.flatMap(({ host, port, status }) => {
    const unheard = members.filter((member) => {
      const heard = status?.members.find(({ id }) => id === member.id)
      return status && isMember(member) && answering.has(member.id) && !heard?.alive
    })
    return unheard.map(({ id: server, cip, cport }): Problem => {
      const list = samples.get(server)?.stats.get('load_balancers')
      const where = list === undefined ? '' : `: it registers with ${list}`
      const text = `server ${server}, ${addressText({ host: cip, port: cport })}, serves, but load balancer ${addressText({ host, port })} does not hear it${where}; check its --lb`
      return { kind: 'balancer', server, text }
    })
  })
}

/**
 * Reports servers whose figures are missing. Those with the same reason, such as a login, are named
 * together.
 */
function withoutFigures(
  silences: ReadonlyMap<string, string>,
  members: readonly MemberOverview[],
): Problem[] {
  const byWhy = new Map<string, string[]>()
  for (const [id, why] of silences) {
    // Silent members are reported already, and other servers need not answer.
    const isMissed = (member: MemberOverview) => isMember(member) && member.alive !== false
    if (!members.some((member) => member.id === id && isMissed(member))) continue
    const ids = byWhy.get(why)
    if (ids) ids.push(id)
    else byWhy.set(why, [id])
  }
  return [...byWhy].map(([why, ids]) => ({
    kind: 'figures',
    server: ids.length === 1 ? (ids[0] ?? null) : null,
    text: `no figures of ${ids.join(', ')}: ${why}`,
  }))
}

/** While there is such a problem, no other server should be stopped. */
const GRAVE: readonly Problem['kind'][] = ['noLeader', 'silent', 'condition']
/** A smaller lag is normal, as some entries are always under way. */
export const LAG_SHOWN = 1_000

/**
 * Why no server may be stopped now, for example to restart it; null if any one may be. Only what
 * the voters themselves report counts: other servers take one that has just ended, or that still
 * reads its data, for alive.
 */
export function whyNoneMayStop(observation: Observation): string | null {
  const { problems } = overviewOf(observation)
  const grave = problems.find(({ kind }) => GRAVE.includes(kind))
  if (grave) return grave.text
  for (const state of byShard(observation).map(stateOf)) {
    const why = whyNoneMayStopIn(state)
    if (why !== null) return state.shard === null ? why : `shard ${state.shard}: ${why}`
  }
  return null
}

function whyNoneMayStopIn({ observation, status, members }: State): string | null {
  const { cluster, leader } = status
  const voters = members.filter((member) => isMember(member) && member.voter)
  const isComing = (member: MemberOverview) =>
    !member.voter && member.alive === true && [null, cluster].includes(member.cluster)
  const next = status.isSingle ? undefined : members.find(isComing)
  // If one of two voters stops, writes pause. If no third one is about to join, that can't be
  // avoided.
  if (next && voters.length < 3) return `server ${next.id} is about to become the third voter`
  for (const { id, cip, cport, lag } of voters) {
    const name = `server ${id}, ${addressText({ host: cip, port: cport })},`
    const own = observation.told.get(id)
    if (!own) return `${name} does not tell how it is: ${observation.silences.get(id)}`
    if (own.leader !== leader) {
      return `${name} does not follow the leader: ${own.whyNoLeader ?? `it follows ${own.leader}`}`
    }
    // The member itself knows of a damaged log a moment before its leader.
    const note = selfOf(own, id)?.note
    if (note) return `${name} ${note}`
    if (lag === null) return `how far ${name} is behind the leader is not known`
    if (lag >= LAG_SHOWN) return `${name} is ${countText(lag)} entries behind the leader`
  }
  return null
}

// ---------------------------------------------------------------- differences

/** The default limit, half of the memory, differs a little even between equal machines. */
const LOWER_LIMIT_RATIO = 0.9

function differencesOf(
  states: readonly State[],
  samples: ReadonlyMap<string, Sample>,
): Difference[] {
  const isShown = (member: MemberOverview) => isMember(member) && samples.has(member.id)
  const limits = states.flatMap(({ shard, members }) => {
    const lower = lowerLimits(members.filter(isShown), shard === null ? 'the cluster' : 'its shard')
    return shard === null ? lower : lower.map((difference) => ({ ...difference, shard }))
  })
  const versions = byVersion(states.flatMap(({ members }) => members).filter(isShown))
  if (versions.length < 2) return limits
  const ids = (those: readonly MemberOverview[]) => those.map(({ id }) => id).join(', ')
  const texts = versions.map(([version, those]) => `${ids(those)} ${version}`)
  return [...limits, { server: null, text: `not all have the same version: ${texts.join('; ')}` }]
}

/** @param whole What these members are. */
function lowerLimits(members: readonly MemberOverview[], whole: string): Difference[] {
  const limitOf = ({ memoryLimitBytes: bytes }: MemberOverview) => bytes || Number.POSITIVE_INFINITY
  const highest = Math.max(...members.map(limitOf))
  const lower = members.filter((member) => limitOf(member) < LOWER_LIMIT_RATIO * highest)
  return lower.map((member): Difference => {
    const { id: server, cip, cport } = member
    const text = `server ${server}, ${addressText({ host: cip, port: cport })}, has a lower --memory-limit, ${limitText(limitOf(member))} beside ${limitText(highest)}: while it leads ${whole} takes no more than that`
    return { server, text }
  })
}

/** Groups the members that report an uptime by their version. */
export function byVersion(
  members: readonly MemberOverview[],
): readonly (readonly [version: string, members: readonly MemberOverview[]])[] {
  const groups = new Map<string, MemberOverview[]>()
  for (const member of members) {
    if (member.uptimeS === null) continue
    const version = member.version === null ? 'an older version' : `version ${member.version}`
    groups.set(version, [...(groups.get(version) ?? []), member])
  }
  return [...groups]
}
