/** Finds the servers that the operator provided, but that are not members. Pure. */
import { addressText } from '../io/io.ts'
import {
  type ClusterStatus,
  type LostServerStatus,
  MEMBERS_MAX,
  type MemberStatus,
} from '../protocol/cluster/status.ts'
import { describeAgo, describeSpan } from './format.ts'
import { type Observation, ownStatusOf } from './observation.ts'
import { faultsOf, isMember, nameOf, type ObservedShard } from './observed-shard.ts'
import { type ProblemDraft, problem } from './problems.ts'

/** A leader adds a registered server within about a second. */
const JOIN_MS = 5_000

/** Asks the shard's leader, or else another of its members. */
export function lostServersOf(
  { status, members }: ObservedShard,
  observation: Observation,
): readonly LostServerStatus[] {
  const informed = [status.leader, ...members.filter(isMember).map(({ id }) => id)]
    .map((id) => ownStatusOf(id, observation))
    .find((own) => own !== undefined)
  return informed?.lostServers ?? []
}

export function lostServerProblems(
  observed: ObservedShard,
  observation: Observation,
): ProblemDraft[] {
  return lostServersOf(observed, observation).map(({ id, cip, cport, removedMsAgo }) => {
    const name = `server ${id}, ${addressText({ host: cip, port: cport })},`
    const text = `${name} failed and was removed ${describeAgo(removedMsAgo)}: start it again, replace it, or confirm with "raftcached remove ${id}"`
    return problem('serverLost', text, { server: id, shard: observed.shard })
  })
}

/** Whether a leader should have added this running server by now, whatever prevents it. */
export function isUnjoined({ alive, unjoinedMs = 0 }: MemberStatus): boolean {
  return alive === true && unjoinedMs >= JOIN_MS
}

/** Whether a running server can be expected to become a voter without the operator's help. */
export function isJoining(server: MemberStatus, status: ClusterStatus): boolean {
  if (server.voter || server.alive !== true || isUnjoined(server)) return false
  return (
    !isForeign(server, status) && faultsOf(server).every(({ code }) => code === 'serverStarting')
  )
}

function isForeign({ cluster }: MemberStatus, status: ClusterStatus): boolean {
  return cluster !== null && cluster !== status.cluster
}

export function unjoinedServerProblems({ shard, status }: ObservedShard): ProblemDraft[] {
  // A server with another cluster's data has a problem of its own.
  const ours = status.members.filter(isUnjoined).filter((server) => !isForeign(server, status))
  return ours.map((server) => {
    const why = whyNotJoined(server, status)
    const text = `${nameOf(server)} has been unable to join for ${describeSpan(server.unjoinedMs ?? 0)}: ${why}`
    return problem('serverNotJoined', text, { server: server.id, shard })
  })
}

function whyNotJoined({ protocol = 0 }: MemberStatus, { leader, members }: ClusterStatus): string {
  if (members.filter(isMember).length >= MEMBERS_MAX) {
    return `a shard has at most ${MEMBERS_MAX} members`
  }
  const leaderProtocol = members.find(({ id }) => id === leader)?.protocol ?? 0
  if (protocol < leaderProtocol) return 'it is older than the members: upgrade it'
  return 'see its log and that of the leader'
}
