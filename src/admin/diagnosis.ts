/**
 * The one place that decides what is wrong with a cluster: an observation in, problems out. Pure.
 *
 * `raftcached status`, `/v1/status`, the web page, the log and the metrics only present the result.
 * To add a problem, define it in problems.ts. If a server reports a condition with the same code
 * (protocol/cluster/conditions.ts), nothing else is needed; otherwise add a rule here.
 */

import { addressText } from '../io/io.ts'
import { isSuccessor } from '../protocol/cluster/cluster-id.ts'
import type { HealthCondition } from '../protocol/cluster/conditions.ts'
import { describeConditions } from '../protocol/cluster/conditions.ts'
import { withoutShard } from '../protocol/cluster/shard-map.ts'
import {
  type ClusterStatus,
  describeEmptyStart,
  describeOpenPorts,
  describeUnusedData,
  isForming,
  type MemberStatus,
  quorumSize,
} from '../protocol/cluster/status.ts'
import { OLDEST_PEER_RELEASE } from '../protocol/cluster/versions.ts'
import { compareNumbered, listed } from '../protocol/words.ts'
import { describeLoginDifference } from './access-differences.ts'
import { backupOf, backupProblems } from './backup-status.ts'
import { accessOf } from './differences.ts'
import { describeAgo, describeLag, describeSpan, secondsText, shortSizeText } from './format.ts'
import { connectionsOf, isDiskFull, isDiskLow, mayBeStuck } from './gauges.ts'
import { memoryProblems, unkeptSessions } from './memory-problems.ts'
import { isJoining, lostServerProblems, unjoinedServerProblems } from './missing-servers.ts'
import { isUnresponsive, type Observation, ownStatusOf, whyOffline } from './observation.ts'
import {
  clientAddressText,
  faultsOf,
  isFarBehind,
  isMember,
  type MemberOverview,
  nameOf,
  type ObservedShard,
  observedShards,
  whyLeaderless,
} from './observed-shard.ts'
import { describeKeyMismatches, peerTransportsOf } from './peer-security.ts'
import {
  bySeriousness,
  type Details,
  PROBLEMS,
  type Problem,
  type ProblemCode,
  type ProblemDraft,
  problem,
  renderProblem,
} from './problems.ts'
import { isSingleServer, serverKindOf } from './single-server.ts'
import { toleranceOf } from './tolerance.ts'

const CERTIFICATE_WARNING_S = 14 * 86_400
/** Servers learn of a new leader of another shard within a second. */
const UNREACHABLE_MS = 2_000
const STALLED_MS = 60_000

const NO_PEER_ADDRESS: Details = {
  summary: 'This server has no peer address',
  advice: 'Check the network of this machine. The other machines may still have a leader.',
}

const CLUSTER_FORMING: Details = {
  summary: 'The cluster is forming',
  advice: 'Wait a few seconds. If this lasts, read the logs of the servers.',
}
const SERVER_JOINING: Details = {
  advice: 'Another server is joining, so wait for it. If this lasts, read its log.',
}

/** @returns the problems, the most serious first; none for a healthy cluster. */
export function diagnose(observation: Observation): Problem[] {
  const kind = serverKindOf(observation)
  const shards = observedShards(observation)
  const members = shards.flatMap((shard) => shard.members).filter(isMember)
  return [
    ...reportedProblems(observation, shards),
    ...shards.flatMap(shardProblems),
    ...shards.flatMap((shard) => lostServerProblems(shard, observation)),
    ...shards.flatMap(unjoinedServerProblems),
    ...shards.flatMap((shard) => unreachableShard(shard, observation, members)),
    ...stalledMigration(observation, shards),
    ...unusedData(observation, shards),
    ...certificateProblems(observation),
    ...backupProblems(backupOf(observation, shards)),
    ...describeKeyMismatches(peerTransportsOf(observation)).map((text) =>
      problem('clusterKeyMismatch', text),
    ),
    ...balancerProblems(observation, members),
    ...missingStats(observation, members),
    ...ownWarnings(observation, 'startedEmpty', ({ startedEmptyIn }) =>
      startedEmptyIn === undefined ? [] : [describeEmptyStart(startedEmptyIn)],
    ),
    ...describeLoginDifference(accessOf(observation)).map((text) => problem('loginsDiffer', text)),
    ...ignoredSettings(observation),
    ...openPorts(observation),
    ...shards.flatMap(twoVoters),
    ...shards.flatMap(oneDisk),
    ...unkeptSessions(observation, shards),
  ]
    .filter(({ code }) => code !== 'serverUnreachable' || !whyOffline(observation))
    .map((draft) => renderProblem(draft, kind))
    .sort(bySeriousness)
}

function shardProblems(shard: ObservedShard): ProblemDraft[] {
  const { isRelaying, leader, members, server } = shard.status
  if (isRelaying && (leader === null || members.every(({ id }) => id !== server)))
    return [relayingServer(shard)]
  const outage = shard.status.leader === null ? leaderless(shard) : outageWithLeader(shard)
  const ofMembers = shard.members.flatMap((member) => {
    return isMember(member) ? memberProblems(member, shard) : foreignData(member, shard)
  })
  return outage ? [outage, ...ofMembers] : ofMembers
}

// ---------------------------------------------------------------- availability of a shard

/** A server that relays has found a majority, although it does not know its cluster yet. */
function relayingServer({ status }: ObservedShard): ProblemDraft {
  const hasOwnReason = status.cluster !== null && status.reads === null
  const why = hasOwnReason ? status.whyNoLeader : 'this server is starting: it is catching up'
  return problem('serverStarting', `${why}; another member serves its clients meanwhile`, {
    summary: 'This server is still starting',
    advice: 'Run raftcached status --wait before you stop another server.',
  })
}

function leaderless(observed: ObservedShard): ProblemDraft {
  const { shard, status } = observed
  const who = shard === null ? 'no leader' : `shard ${shard} has no leader`
  const offline = whyOffline(observed.observation)
  const cause = offline ? NO_PEER_ADDRESS : {}
  const found = (
    code: ProblemCode,
    details?: Details,
    why = whyLeaderless(observed),
  ): ProblemDraft =>
    problem(code, `${who}: ${why}`, { shard, kind: 'noLeader', ...details, ...cause })
  if (observed.ranges?.length === 0) return found('shardNotReady')
  if (isDataMissing(observed)) return found('dataMissing')
  if (isForming(status)) return found('noCluster', CLUSTER_FORMING)
  if (shard === null && status.cluster === null) return found('noCluster')
  const { voters, live, spare } = toleranceOf(observed)
  if (voters.length === 0) return found('votersUnknown')
  if (spare < 0)
    return found('noQuorum', lostQuorum(observed), offline ?? describeShortfall(observed))
  const isStuck = live.filter(mayBeStuck).length > spare
  return isStuck
    ? found('noDiskQuorum', { impact: PROBLEMS.noLeader.impact ?? null })
    : found('noLeader')
}

/** Whether servers register with a load balancer, but none of them has this shard's data. */
function isDataMissing({ shard, status, members, observation }: ObservedShard): boolean {
  const registered = observation.balancers.flatMap((each) => each.status?.members ?? [])
  const hasData = ({ alive, lastIndex }: MemberStatus) => alive === true && lastIndex !== 0
  // Without shard 0 the cluster has no ID, and the shards are not observed separately.
  if (shard === null && status.cluster === null) return !!status.shards && registered.some(hasData)
  const isKnown = members.some((member) => member.voter || hasData(member))
  return !isKnown && !isForming(status) && registered.some(({ alive }) => alive)
}

/** A dead server is reported as alive for 3 s, so the status may still name it as the leader. */
function outageWithLeader(observed: ObservedShard): ProblemDraft | null {
  const { shard, status } = observed
  const whole = shard === null ? 'the cluster' : `shard ${shard}`
  const { voters, live, missing, spare } = toleranceOf(observed)
  const hasKeys = observed.ranges?.length !== 0
  if (voters.length === 1 && !status.isSingle && (spare >= 0 || !hasKeys)) {
    const text = `writes are refused: ${whole} has one server and needs two`
    const joining = status.members.some((member) => isJoining(member, status)) && SERVER_JOINING
    return problem(hasKeys ? 'singleVoter' : 'shardNotReady', text, { shard, ...joining })
  }
  if (!hasKeys) return null
  if (voters.length === 0)
    return problem('votersUnknown', `no member of ${whole} is known`, { shard })
  if (spare < 0) {
    const text = `${whole} may have lost its majority: ${describeShortfall(observed)}`
    const impact = 'reads and writes{keys} may fail'
    return problem('noQuorum', text, { shard, kind: 'condition', impact, ...lostQuorum(observed) })
  }
  // A new leader serves no read until a majority has stored its first entry.
  if (live.filter(mayBeStuck).length > spare) {
    const impact = 'writes{keys} are refused, and reads may fail'
    return noDiskQuorum(observed, whole, { impact })
  }
  if (missing.some(({ id }) => id === status.leader)) {
    const text = `the leader of ${whole}, server ${status.leader}, does not answer`
    return problem('leaderUnreachable', text, { shard })
  }
  return live.filter(isDiskFull).length > spare ? noDiskQuorum(observed, whole) : null
}

/** @param whole How the message refers to the shard. */
function noDiskQuorum(
  { shard, observation }: ObservedShard,
  whole: string,
  details?: Details,
): ProblemDraft {
  if (isSingleServer(observation)) {
    const summary = 'The disk is full'
    return problem('noDiskQuorum', 'the disk is full: writes are refused', { summary, ...details })
  }
  const text = `${whole} refuses writes: too few servers have disk space`
  return problem('noDiskQuorum', text, { shard, ...details })
}

function twoVoters(observed: ObservedShard): ProblemDraft[] {
  const { shard, status, ranges } = observed
  const { voters, missing } = toleranceOf(observed)
  if (voters.length !== 2 || missing.length > 0 || status.leader === null || ranges?.length === 0)
    return []
  const text = `${shard === null ? 'the cluster' : `shard ${shard}`} depends on two servers, and stops if either does`
  return [problem('twoVoters', text, { shard })]
}

function oneDisk(observed: ObservedShard): ProblemDraft[] {
  const [voter, ...others] = toleranceOf(observed).voters
  if (!observed.observation.status.hasToken || !voter || others.length > 0) return []
  const learner = observed.members.find(({ id }) => id !== voter.id)
  const caution = learner
    ? `; do not reboot ${voter.sip}, because ${learner.sip} serves nothing without it`
    : ''
  return [
    problem(
      'oneDisk',
      `only ${voter.sip} is sure to have the latest writes until there are three machines${caution}`,
    ),
  ]
}

function describeShortfall(shard: ObservedShard): string {
  const { voters, live } = toleranceOf(shard)
  const hasStandby = shard.members.some((each) => isMember(each) && each.alive && !each.voter)
  const count =
    voters.length === 1
      ? 'the main server does not answer'
      : `${live.length} of ${voters.length} servers ${live.length === 1 ? 'answers' : 'answer'}, and a majority is ${quorumSize(voters.length)}`
  return `${count}${hasStandby ? '; a standby does not count' : ''}`
}

function lostQuorum(shard: ObservedShard): Details {
  const { voters, live, missing, spare } = toleranceOf(shard)
  const count = live.length === 0 ? 'None' : `Only ${live.length}`
  const summary =
    voters.length === 1
      ? 'The main server{shard} does not answer'
      : `${count} of ${voters.length} servers{shard} ${live.length > 1 ? 'answer' : 'answers'}`
  const some = -spare < missing.length ? `at least ${-spare} of ` : ''
  return { summary, advice: startAgain(missing, some) }
}

function startAgain(servers: readonly MemberOverview[], some = ''): string {
  const names = servers.map((server) => `${server.id} at ${clientAddressText(server)}`)
  const running = servers.length === 1 ? 'it is running' : 'they are running'
  return `Start ${some}${listed(names)} again; if ${running}, check the log and the network.`
}

/** A shard whose leader is running, but out of reach of servers of other shards. */
function unreachableShard(
  { shard, status: { leader }, ranges }: ObservedShard,
  { told }: Observation,
  members: readonly MemberOverview[],
): ProblemDraft[] {
  if (shard === null || leader === null || ranges?.length === 0) return []
  const seenBy = (id: string) => told.get(id)?.shards?.[shard]
  const cutOff = members.filter(({ id }) => (seenBy(id)?.unreachableMs ?? 0) >= UNREACHABLE_MS)
  if (cutOff.length === 0 || seenBy(leader)?.leader !== leader) return []
  const text = `the leader of shard ${shard}, server ${leader}, cannot be reached from ${listed(cutOff.map(({ id }) => id))}`
  return [problem('shardUnreachable', text, { shard })]
}

/** Uses the status of shard 0's leader: a partitioned server would miss the progress. */
function stalledMigration(
  observation: Observation,
  [first]: readonly ObservedShard[],
): ProblemDraft[] {
  const { moving, stalledMs = 0 } = ownStatusOf(first?.status.leader ?? null, observation) ?? {}
  const text = `the migration has made no progress for ${describeSpan(stalledMs)}: ${moving}`
  return stalledMs < STALLED_MS ? [] : [problem('migrationStalled', text)]
}

/** While every shard has a leader, unused data is assumed to belong to removed servers. */
function unusedData({ status }: Observation, shards: readonly ObservedShard[]): ProblemDraft[] {
  const isUsed = (port: number) => status.members.some((each) => each.alive && each.cport === port)
  const ports = status.unusedDataPorts?.filter((port) => !isUsed(port)) ?? []
  if (ports.length === 0 || shards.every((shard) => shard.status.leader !== null)) return []
  return [problem('unusedData', describeUnusedData(ports))]
}

// ---------------------------------------------------------------- members

function memberProblems(member: MemberOverview, observed: ObservedShard): ProblemDraft[] {
  const { shard, observation } = observed
  const { id: server, lastHeardMsAgo, lag, lagBytes } = member
  const problems: ProblemDraft[] = []
  const add = (code: ProblemCode, text: string, details?: Details): void => {
    problems.push(problem(code, `${nameOf(member)} ${text}`, { server, shard, ...details }))
  }
  if (member.alive === false) {
    const silence = lastHeardMsAgo === null ? observation.silences.get(server)?.text : undefined
    const note = describeConditions(member.conditions ?? [])
    const why = note ?? silence ?? `last heard ${describeAgo(lastHeardMsAgo)}`
    const text = why.startsWith('did not answer') ? why : `does not answer: ${why}`
    add('serverUnreachable', text, { advice: startAgain([member]) })
    return problems
  }
  for (const fault of faultsOf(member)) add(problemCodeOf(fault), fault.text)
  if (isTooOld(member)) {
    add('serverTooOld', `runs version ${member.version}, but needs ${OLDEST_PEER_RELEASE} or later`)
  }
  if (isDiskLow(member) && !problems.some(({ code }) => code === 'diskFull')) {
    const { diskFreeBytes: free, diskKeptBytes: kept } = member
    add(
      'diskLow',
      `disk low: ${shortSizeText(free ?? 0)} free, writes are refused below ${shortSizeText(kept ?? 0)}`,
    )
  }
  problems.push(...memoryProblems(member, observed))
  const connections = connectionsOf(member, observation.samples.get(server))
  if (connections?.isNear) {
    add('connectionsLow', `is near its connection limit: ${connections.text}`)
  }
  if (member.voter && isFarBehind(member, observation) && !isUnresponsive(member, observation)) {
    add('followerBehind', `is ${describeLag(lag ?? 0, lagBytes)} behind the leader`)
  }
  return problems
}

function isTooOld({ version }: MemberOverview): boolean {
  return version !== null && compareNumbered(version, OLDEST_PEER_RELEASE) < 0
}

/** A server with data of another cluster, or of this one from before it was recovered. */
function foreignData(member: MemberOverview, { shard, status }: ObservedShard): ProblemDraft[] {
  const { id: server, cluster, alive } = member
  if (cluster === null || cluster === status.cluster || !alive) return []
  // If there is no leader, the load balancers are about to accept the recovered cluster.
  if (status.leader === null && isSuccessor(cluster, status.cluster ?? '')) return []
  const text = `${nameOf(member)} has data of cluster ${withoutShard(cluster)}: its log says what to do`
  return [problem('foreignData', text, { server, shard })]
}

/** A later version may report codes that this one does not know. */
function problemCodeOf({ code }: HealthCondition): ProblemCode {
  return Object.hasOwn(PROBLEMS, code) ? (code as ProblemCode) : 'unknownCondition'
}

/** Conditions reported by processes. Identical reports are merged into one problem. */
function reportedProblems(
  observation: Observation,
  shards: readonly ObservedShard[],
): ProblemDraft[] {
  const { status, told, balancers } = observation
  const full = shards.flatMap(({ members, status: { leader } }) => {
    return members.filter(isDiskFull).map(({ id }) => (id === leader ? 'leader' : 'follower'))
  })
  // A full follower refuses only its own clients' reads, which is part of its `diskFull` problem.
  const isOfFollowers = full.length > 0 && !full.includes('leader')
  const statuses = [status, ...told.values(), ...balancers.flatMap((each) => each.status ?? [])]
  const problems = new Map<string, ProblemDraft>()
  for (const from of statuses) {
    for (const condition of from.conditions ?? []) {
      const { code, text, shard } = condition
      if (code === 'diskRefusals' && isOfFollowers) continue
      const key = `${code} ${shard} ${text}`
      const isShared = problems.has(key) && problems.get(key)?.server !== from.server
      const server = isShared || code === 'historyDiffers' ? null : (from.server ?? null)
      problems.set(key, problem(problemCodeOf(condition), text, { server, shard }))
    }
  }
  return [...problems.values()]
}

/** What each server reports about its own start. */
function ownWarnings(
  observation: Observation,
  code: ProblemCode,
  textsOf: (own: ClusterStatus) => readonly string[],
): ProblemDraft[] {
  const { members } = observation.status
  return members.flatMap((member) => {
    const where = members.length > 1 ? `on ${clientAddressText(member)}, ` : ''
    const own = ownStatusOf(member.id, observation)
    return (own ? textsOf(own) : []).map((text) =>
      problem(code, where + text, { server: member.id }),
    )
  })
}

function ignoredSettings(observation: Observation): ProblemDraft[] {
  const ofServers = ownWarnings(observation, 'settingIgnored', (own) => own.settingWarnings ?? [])
  const ofBalancers = observation.balancers.flatMap((balancer) =>
    (balancer.status?.settingWarnings ?? []).map((text) =>
      problem('settingIgnored', `on load balancer ${addressText(balancer)}, ${text}`),
    ),
  )
  return [...ofServers, ...ofBalancers]
}

function openPorts({ status, told }: Observation): ProblemDraft[] {
  const ports = new Set([status, ...told.values()].flatMap((each) => each.openPorts ?? []))
  return ports.size === 0 ? [] : [problem('portOpen', describeOpenPorts([...ports]))]
}

/** Processes usually share a certificate, so there is one problem for all of them. */
function certificateProblems(observation: Observation): ProblemDraft[] {
  const due = accessOf(observation).flatMap(({ name, certificateLeftS: leftS }) => {
    return leftS !== undefined && leftS < CERTIFICATE_WARNING_S ? { name, leftS } : []
  })
  return [true, false].flatMap((isExpired) => {
    const those = due.filter(({ leftS }) => leftS < 0 === isExpired)
    if (those.length === 0) return []
    const whose = `the TLS certificate of ${listed(those.map(({ name }) => name))}`
    if (isExpired) return problem('certificateExpired', `${whose} has expired`)
    const left = secondsText(Math.min(...those.map(({ leftS }) => leftS)))
    return problem('certificateExpiring', `${whose} expires in ${left}`)
  })
}

/** Unreachable load balancers, and running members that are not registered with one. */
function balancerProblems(
  observation: Observation,
  members: readonly MemberOverview[],
): ProblemDraft[] {
  const { balancers, answering, samples } = observation
  return balancers.flatMap((balancer) => {
    const { status, failure } = balancer
    if (failure !== null) return problem('balancerUnreachable', failure)
    const unheard = members.filter(({ id }) => {
      return status && answering.has(id) && !status.members.find((each) => each.id === id)?.alive
    })
    return unheard.map((member) => {
      const list = samples.get(member.id)?.stats.get('load_balancers')
      const where = list === undefined ? '' : `: it registers with ${list}`
      const text = `${nameOf(member)} is running, but is not registered with load balancer ${addressText(balancer)}${where}; check its --lb (--join for raftcached serve)`
      return problem('serverUnregistered', text, { server: member.id })
    })
  })
}

/** Members that are reported as alive but sent no statistics: one problem per reason. */
function missingStats(
  { silences }: Observation,
  members: readonly MemberOverview[],
): ProblemDraft[] {
  const missing = members.filter(({ id, alive }) => alive !== false && silences.has(id))
  const reasons = new Map([...silences.values()].map((each) => [`${each.code} ${each.text}`, each]))
  return [...reasons.values()].flatMap(({ code, text: why }) => {
    const those = missing.filter(
      ({ id }) => silences.get(id)?.code === code && silences.get(id)?.text === why,
    )
    if (those.length === 0) return []
    const ids = those.map(({ id }) => id)
    const server = ids.length === 1 ? (ids[0] ?? null) : null
    const advice = code === 'serverUnreachable' ? startAgain(those) : PROBLEMS[code].advice
    const text = `no statistics from ${ids.join(', ')}: ${why}`
    return problem(code, text, { kind: 'figures', server, advice })
  })
}
