/** Adds machines to a token cluster and takes them out, as far as that needs no service manager. */

import { withLogin } from '../client/login.ts'
import { withClusterKey } from '../client/relay.ts'
import type { Io, SharedKey } from '../io/io.ts'
import { originOf } from '../protocol/cluster/cluster-id.ts'
import type { ClusterStatus, MemberStatus } from '../protocol/cluster/status.ts'
import { peerAddressOf, type Token } from '../protocol/cluster/token.ts'
import { counted } from '../protocol/words.ts'
import { changeShardOf, waitUntil } from './ask-leader.ts'
import { type ClusterAccess, ioForMembers } from './cluster.ts'
import { fetchStatus } from './fetch-status.ts'

/** Long enough for a dead voter to be replaced. Progress in catching up extends it. */
const SETTLE_MS = 45_000
const LEAVE_MS = 20_000
/** A member that lacks no more entries than this has the data. */
const LAG_MAX = 1_000

export function accessByKey(plain: Io, key: SharedKey, members: Token['members']): ClusterAccess {
  const io = withLogin(withClusterKey(plain, key), null)
  return { asked: members.map(peerAddressOf), whom: 'server', io, servers: io, hasKey: true }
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
export function recoveryAdvice(survivor: string, witness = 'another machine'): string {
  return `run raftcached status on ${witness}; only if no machine has a leader, stop the server on ${survivor}, and run raftcached recover there`
}

/** The members that a token should name: those that answer come first. */
export function tokenOf({ cluster, members }: ClusterStatus, key: string): Token {
  const ranked = members.toSorted((a, b) => Number(a.alive === false) - Number(b.alive === false))
  return { cluster: originOf(cluster ?? ''), key, members: ranked }
}

/** How many machines may fail now, and what to do next. @param status The leader's. */
export function describeTolerance({ members }: ClusterStatus): string {
  const voters = members.filter(({ voter }) => voter)
  const spare = voters.filter(isAnswering).length - Math.floor(voters.length / 2) - 1
  const size = `The cluster has ${counted(members.length, 'machine')}`
  const tolerance =
    voters.length === 1
      ? `${size}, and writes rest on the disk of ${voters[0]?.sip}: no machine may fail${members.length > 1 ? ' except a learner' : ''}.`
      : `${size}: ${spare > 0 ? counted(spare, 'machine') : 'no machine'} may fail now.`
  const dead = members.find((member) => !isAnswering(member))
  if (dead) {
    const replace = dead.voter ? ' replace it with raftcached join TOKEN on a new machine,' : ''
    return `${tolerance}\nNext: start ${dead.sip}, which does not answer,${replace} or run raftcached remove ${dead.id}`
  }
  if (members.length >= 3) return `${tolerance}\nNext: check it with raftcached status`
  return `${tolerance}\nNext: run raftcached join TOKEN on ${counted(3 - members.length, 'more machine')}; raftcached invite prints the token.`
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
  joiner: string | null,
  say: (line: string) => void,
): Promise<ClusterStatus> {
  let status: ClusterStatus | undefined
  const ask = async (): Promise<string | null> => {
    status = await leaderStatus(cluster)
    return whyUnsettled(status, joiner)
  }
  await waitUntil(cluster, ask, SETTLE_MS, say, (why) => why.startsWith('copying'))
  return status as ClusterStatus
}

function whyUnsettled(
  { members, leader, server }: ClusterStatus,
  joiner: string | null,
): string | null {
  if (leader !== server) return 'the leader has changed'
  const voters = members.filter(({ voter }) => voter)
  if (voters.length === 2 && members.length === 2) return 'one of the two voters becomes a learner'
  if (joiner === null) return null
  const [own, leading] = [joiner, leader].map((each) => members.find(({ id }) => id === each))
  if (!own) return 'the leader has not added this server yet'
  const lag = (leading?.lastIndex ?? 0) - (own.lastIndex ?? 0)
  // Its lag grows with every write, which must not count as progress.
  if (!isAnswering(own)) return 'this server does not answer the leader'
  if (!own.lastIndex) return `copying the cluster's data, up to log entry ${leading?.lastIndex}`
  if (lag > LAG_MAX) return `copying the cluster's data: ${lag} log entries to go`
  const liveCount = members.filter(isAnswering).length
  if (liveCount < 3 || voters.filter(isAnswering).length >= 5) return null
  const dead = voters.find((member) => !isAnswering(member))
  if (dead) return `${dead.sip} does not answer, and is replaced after 30 s`
  return own.voter && voters.length >= 3 ? null : 'this server is about to become a voter'
}

/** Why a member cannot be removed; null if it can. @param status The leader's. */
export function whyCannotLeave({ members }: ClusterStatus, id: string): string | null {
  const others = members.filter((member) => member.id !== id)
  const voters = others.filter(({ voter }) => voter)
  const needed = voters.length > 0 ? voters : others
  const dead = needed.filter((member) => !isAnswering(member))
  if (!dead[0] || 2 * dead.length < needed.length) return null
  return `${dead[0].sip} does not answer, so the others could not go on without this machine: start it, or run raftcached remove ${dead[0].id} first`
}

/** @param cluster It must not depend on that member, which stops. @returns the leader's status. */
export async function removeMember(
  cluster: ClusterAccess,
  id: string,
  say: (line: string) => void,
): Promise<ClusterStatus> {
  await changeShardOf(cluster, id, `remove-server ${id}`, LEAVE_MS, say)
  return awaitSettled(cluster, null, say)
}
