/** Adds machines to a token cluster and takes them out, as far as that needs no service manager. */

import { withLogin } from '../client/login.ts'
import { withClusterKey } from '../client/tunnels.ts'
import { type Io, type SharedKey, sleep } from '../io/io.ts'
import { DEFAULT_RULES } from '../options/defaults.ts'
import { DIRECTORY_HINT } from '../options/service-paths.ts'
import { originOf } from '../protocol/cluster/cluster-id.ts'
import { isStarting } from '../protocol/cluster/conditions.ts'
import type { ClusterStatus, MemberStatus } from '../protocol/cluster/status.ts'
import { peerAddressOf, type Token } from '../protocol/cluster/token.ts'
import { counted } from '../protocol/words.ts'
import { requestRemoval, waitUntil } from './ask-leader.ts'
import { type ClusterAccess, ioForMembers } from './cluster.ts'
import { fetchStatus } from './fetch-status.ts'
import { observationFrom } from './observation.ts'
import { type ObservedShard, observedShards } from './observed-shard.ts'
import { obstacleToLeaving, toleranceOf, type UnfitMember, unfitAmong } from './tolerance.ts'

/** Long enough for a dead voter to be replaced. Progress in catching up extends it. */
const SETTLE_MS = 45_000
const LEAVE_MS = 20_000
/** A member that lacks no more entries than this has the data. */
const LAG_MAX = 1_000
const BURST = { retries: 10, pauseMs: 200 } as const

/** Each is followed by the machine. */
const REMEDIES: Readonly<Record<UnfitMember['cause'], string>> = {
  unresponsive: 'start',
  diskFull: 'free space on',
  unhealthy: 'check',
  behind: 'wait for',
}

export function accessByKey(plain: Io, key: SharedKey, members: Token['members']): ClusterAccess {
  const io = withLogin(withClusterKey(plain, key), null)
  return { asked: members.map(peerAddressOf), whom: 'server', io, servers: io, hasKey: true }
}

/** @throws Error if the server answers clients already, but does not know the members yet. */
export function assertLoaded({ isRelaying, members }: ClusterStatus): void {
  if (isRelaying && members.length === 0)
    throw new Error('the server is still starting: run raftcached status --wait, and try again')
}

/** Only the leader knows which members answer. @throws Error if there is no leader. */
export async function leaderStatus(cluster: ClusterAccess): Promise<ClusterStatus> {
  const status = await fetchStatus(cluster.io, cluster.asked, cluster.whom)
  const leader = status.members.find(({ id }) => id === status.leader)
  if (!leader) throw new Error('the cluster has no leader')
  if (status.server === leader.id) return status
  return fetchStatus(ioForMembers(cluster, status), [peerAddressOf(leader)], 'server')
}

/** A machine that is merely cut off sees no majority either, so the advice begins with a second opinion. */
export function recoveryAdvice(survivor: string): string {
  return `run raftcached status on another machine; only if no machine has a leader, stop the server on ${survivor}, and run raftcached recover --data DIR there ${DIRECTORY_HINT}`
}

/** The members that a token should name: those that answer come first. */
export function tokenOf({ cluster, members }: ClusterStatus, key: string): Token {
  const ranked = members.toSorted((a, b) => Number(a.alive === false) - Number(b.alive === false))
  return { cluster: originOf(cluster ?? ''), key, members: ranked }
}

/** How many machines may fail now, and what to do next. @param status The leader's. */
export function describeTolerance(status: ClusterStatus): string {
  const shard = seenByLeader(status)
  const { members, observation } = shard
  const { voters, mayFail } = toleranceOf(shard)
  const tolerance = `The cluster has ${counted(members.length, 'machine')}, and ${describeSurvival(mayFail)}.`
  const unfit = unfitAmong(members, observation)
  const dead = unfit.find(({ cause }) => cause === 'unresponsive')?.member
  if (dead) {
    const replace = dead.voter ? ' replace it with raftcached join on a new machine,' : ''
    return `${tolerance}\nNext: start ${dead.sip}, which does not answer,${replace} or run raftcached remove ${dead.id}`
  }
  if (unfit[0]) {
    const { member, cause, text } = unfit[0]
    return `${tolerance}\nNext: ${REMEDIES[cause]} ${member.sip}, which ${text}.`
  }
  if (members.length >= 3)
    return `${tolerance}\nNext: check it with raftcached status on one of its machines`
  const reboot =
    members.length === 2 && voters.length === 1
      ? `\nDo not reboot ${voters[0]?.sip}: the other machine serves nothing without it.`
      : ''
  return `${tolerance}${reboot}\nNext: run sudo raftcached join on ${counted(3 - members.length, 'more machine')}, and paste the token there.`
}

function describeSurvival(mayFail: number): string {
  return mayFail > 0
    ? `can survive ${counted(mayFail, 'dead machine')}`
    : 'cannot survive a dead machine'
}

/** A token cluster has one shard. No member is queried, so a short silence counts as a failed query. */
export function seenByLeader(status: ClusterStatus): ObservedShard {
  const members = status.members.map((member) => ({
    ...member,
    alive: isAnswering(member) || isStarting(member),
  }))
  return observedShards(observationFrom({ ...status, members }))[0] as ObservedShard
}

/**
 * Asks again for a while if a member lags or has a slow disk, as it may after a burst of writes.
 * @param status The leader's. @returns the leader's latest status.
 */
export async function outlastBurst(
  cluster: ClusterAccess,
  status: ClusterStatus,
): Promise<ClusterStatus> {
  let latest = status
  for (let left = BURST.retries; left > 0 && mayRecoverSoon(latest); left--) {
    await sleep(cluster.io.timers, BURST.pauseMs)
    const next = await leaderStatus(cluster).catch(() => null)
    if (!next || next.leader !== next.server) break
    latest = next
  }
  return latest
}

function mayRecoverSoon(status: ClusterStatus): boolean {
  const { members, observation } = seenByLeader(status)
  return unfitAmong(members, observation).some(
    ({ cause }) => cause === 'behind' || cause === 'unhealthy',
  )
}

/** The leader hears from a running member many times a second. */
function isAnswering({ lastHeardMsAgo }: MemberStatus): boolean {
  return lastHeardMsAgo !== null && lastHeardMsAgo < 1_000
}

/**
 * Waits until the votes are where the rules put them.
 * @param joiner A server that must have caught up by then.
 * @returns the leader's status.
 */
export async function awaitSettled(
  cluster: ClusterAccess,
  joiner: string | (() => Promise<string>) | null,
  say: (line: string) => void,
): Promise<ClusterStatus> {
  let status: ClusterStatus | undefined
  const { clock } = cluster.io
  const startMs = clock.monotonicMs()
  const isCopying = (why: string): boolean => why.startsWith('copying')
  const ask = async (): Promise<string | null> => {
    status = await leaderStatus(cluster)
    const id = typeof joiner === 'function' ? await joiner() : joiner
    const why = whyUnsettled(status, id)
    const passedMs = clock.monotonicMs() - startMs
    // Without writes, the reason would not change while a snapshot of gigabytes arrives.
    const isAdvancing = status.members.some((each) => each.id === id && each.isCopying)
    if (why === null || !isCopying(why) || !isAdvancing || passedMs < 10_000) return why
    return `${why} (${10 * Math.floor(passedMs / 10_000)} s)`
  }
  await waitUntil(cluster, ask, SETTLE_MS, say, isCopying)
  return outlastBurst(cluster, status as ClusterStatus)
}

function whyUnsettled(
  { members, leader, server, membershipRules = DEFAULT_RULES }: ClusterStatus,
  joiner: string | null,
): string | null {
  if (leader !== server) return 'the leader has changed'
  const voters = members.filter(({ voter }) => voter)
  if (voters.length === 2 && members.length === 2) return 'the cluster is adjusting to two machines'
  if (joiner === null) return null
  const [own, leading] = [joiner, leader].map((each) => members.find(({ id }) => id === each))
  if (!own) return 'the cluster has not added this machine yet'
  const lag = (leading?.lastIndex ?? 0) - (own.lastIndex ?? 0)
  // Its lag grows with every write, which must not count as progress.
  if (!isAnswering(own)) return 'this machine does not answer the others'
  if (!own.lastIndex) return `copying the cluster's data, up to write ${leading?.lastIndex}`
  if (lag > LAG_MAX) return `copying the cluster's data: ${lag} writes to go`
  const liveCount = members.filter(isAnswering).length
  const { votersMax, evictAfterMs } = membershipRules
  if (liveCount < 3 || voters.filter(isAnswering).length >= votersMax) return null
  const dead = voters.find((member) => !isAnswering(member))
  if (dead) {
    // A voter that returns replaces nobody, and the silent machine may be the next to return.
    const isReplaced = dead.sip === own.sip || (dead.lastHeardMsAgo ?? 0) >= evictAfterMs
    if (own.voter && !isReplaced) return null
    const isDueSoon = evictAfterMs - (dead.lastHeardMsAgo ?? 0) <= DEFAULT_RULES.evictAfterMs
    return isDueSoon
      ? `${dead.sip} does not answer, and is replaced after ${Math.ceil(evictAfterMs / 1_000)} s`
      : null
  }
  return own.voter && voters.length >= 3
    ? null
    : 'this machine does not count toward the majority yet'
}

/** Why a member cannot be removed; null if it can. @param status The leader's. */
export function whyCannotLeave(status: ClusterStatus, id: string): string | null {
  const obstacle = obstacleToLeaving(seenByLeader(status), id)
  if (!obstacle) return null
  const { member, cause, text } = obstacle
  return `${member.sip} ${text}, so the others could not go on without this machine: ${REMEDIES[cause]} it, or run raftcached remove ${member.id} first`
}

/**
 * Why removing a fit voter would leave too few voters with disk space; null if it would not. The
 * leader itself waits for a majority that answers. @param status The leader's.
 */
export function whyCannotRemove(status: ClusterStatus, id: string): string | null {
  const shard = seenByLeader(status)
  const { unfit } = toleranceOf(shard)
  const full = unfit.find(({ cause }) => cause === 'diskFull')?.member
  if (!full || unfit.some(({ member }) => member.id === id)) return null
  if (!obstacleToLeaving(shard, id)) return null
  return `${full.sip} is out of disk space, so the others could not go on without server ${id}: free space on it, or run raftcached remove ${full.id} first`
}

/** @param cluster It must not depend on that member, which stops. @returns the leader's status. */
export async function removeMember(
  cluster: ClusterAccess,
  id: string,
  say: (line: string) => void,
): Promise<ClusterStatus> {
  await requestRemoval(cluster, id, LEAVE_MS, say)
  return awaitSettled(cluster, null, say)
}
