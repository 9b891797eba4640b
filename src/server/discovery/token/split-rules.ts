/**
 * Decides which side stops when a recovery or a restored image has split a token cluster in two. Pure.
 *
 * Each server judges only itself, from its own report and the other server's. Where clocks or memories
 * could disagree, the recovered server decides for both sides: while it is alone, an old member other
 * than a sole voter stops only when it is dismissed.
 *
 * See docs/internals/design/token-clusters.md#when-two-clusters-meet.
 */
import { epochOf } from '../../../protocol/cluster/cluster-id.ts'
import {
  isBoolean,
  isCount,
  isName,
  listOf,
  orNull,
  type Shaped,
  shaped,
} from '../../../protocol/cluster/shape.ts'
import { MEMBERS_MAX, quorumSize } from '../../../protocol/cluster/status.ts'
import { LONE_RECOVERY, type LoneRecovery, PEER_ADDRESS } from '../../log/split-files.ts'
import { LINEAGE_MAX, missedChangeMs } from '../../members/lineage.ts'

/** What a server reports about its data. The field names are wire format. */
export const STANDING = {
  id: isName,
  /** The server's estimate of the present log time. */
  nowMs: isCount,
  members: listOf(shaped(PEER_ADDRESS), MEMBERS_MAX),
  /** These three describe the applied state, which is committed. */
  voters: listOf(isName, MEMBERS_MAX),
  lineage: listOf(isCount, LINEAGE_MAX),
  appliedMs: isCount,
  /** The lineage in the server's log, if that log is whole and makes the server the only voter. */
  soleLineage: orNull(listOf(isCount, LINEAGE_MAX)),
  /** Whether the server is the leader, and a quorum answers it. */
  leads: isBoolean,
  recovery: orNull(shaped(LONE_RECOVERY)),
  /**
   * In the answer to a lone recovered server: whether this cluster had a leader and two or more voters
   * at the time of that recovery. null in other messages, and while an election leaves that open.
   */
  hadMajority: orNull(isBoolean),
}
export type Standing = Shaped<typeof STANDING>

export interface Side {
  readonly cluster: string
  /** Whether the server has yet to open its client port. */
  readonly isStarting: boolean
  readonly hasLeader: boolean
  readonly standing: Standing
}

/** Why a server stops. Every reason but `needless` is recorded, and prevents further starts. */
export type StopReason =
  /** The server was recovered and has never served, but the old cluster has not lost its majority. */
  | 'needless'
  /** The same for a server that has served. */
  | 'mistaken'
  /** The cluster was recovered without the server. */
  | 'outdated'
  /** The server's data comes from an old image. */
  | 'restored'

export type SplitVerdict =
  | StopReason
  | 'continue'
  /** The other server is about to decide. Until then, a server that is starting serves nothing. */
  | 'wait'
  /** The server goes on, and tells the other server to stop. */
  | 'dismiss'

export function judgeSplit(own: Side, other: Side): SplitVerdict {
  if (own.cluster === other.cluster)
    return isRestored(own.standing, other.standing) ? 'restored' : 'continue'
  const { recovery } = own.standing
  const isOtherServing = other.hasLeader && !other.isStarting
  if (recovery?.hasServed === false && isOtherServing) return 'needless'
  if (!outranks(own.cluster, other.cluster)) return judgeOldMember(own, other)
  return recovery ? judgeLoneServer(own, recovery, other) : 'continue'
}

/** Survivors that were recovered separately have the same epoch. Their IDs then choose who decides. */
function outranks(cluster: string, other: string): boolean {
  return isSameEpoch(cluster, other) ? cluster > other : epochOf(cluster) > epochOf(other)
}

function isSameEpoch(cluster: string, other: string): boolean {
  return epochOf(cluster) === epochOf(other)
}

function judgeOldMember(own: Side, { standing }: Side): SplitVerdict {
  const { recovery } = standing
  if (!recovery || recovery.dismissed.includes(own.standing.id)) return 'outdated'
  const { id, voters, hadMajority } = own.standing
  if (hadMajority) return 'continue'
  // No other member could object, so a sole voter need not await its dismissal.
  const isCertain = recovery.hasServed && hadMajority === false && !isSeparate(own, recovery)
  return isCertain && voters.length === 1 && voters[0] === id ? 'outdated' : 'wait'
}

/** Whether a side comes from another recovery, which this recovery was not meant to replace. */
function isSeparate({ cluster }: Side, { replacedEpoch }: LoneRecovery): boolean {
  return epochOf(cluster) > replacedEpoch
}

function judgeLoneServer(own: Side, recovery: LoneRecovery, other: Side): SplitVerdict {
  const { standing } = other
  const { hasServed, dismissed } = recovery
  if (standing.hadMajority === null || dismissed.includes(standing.id)) return 'continue'
  // Dismissed members stop. If this server yielded to a majority that needs them, both sides would.
  const remaining = standing.voters.filter(
    (id) => id !== own.standing.id && !dismissed.includes(id),
  )
  if (remaining.length >= quorumSize(standing.voters.length)) {
    // A sole voter speaks for its learners, because it may have stopped already.
    const isSpokenFor = standing.voters.length === 1 && standing.voters[0] !== standing.id
    if (standing.hadMajority && isSpokenFor) return 'continue'
    if (standing.hadMajority) return hasServed ? 'mistaken' : 'needless'
    if (isSeparate(other, recovery) && isPreferred(standing.recovery, recovery)) return 'outdated'
  }
  return hasServed ? 'dismiss' : 'continue'
}

/** Of two separate recoveries, a cluster that has grown prevails, and otherwise the later recovery. */
function isPreferred(other: LoneRecovery | null, own: LoneRecovery): boolean {
  return other === null || (other.hasServed && other.timeMs > own.timeMs)
}

/** Whether the other server, and so all members of its side, may have to stop for this server. */
export function isRival(own: Side, { cluster, standing }: Side): boolean {
  if (own.cluster !== cluster) return outranks(own.cluster, cluster)
  return isRestored(standing, own.standing)
}

function isRestored(own: Standing, other: Standing): boolean {
  const missedMs = missedChangeMs(own.soleLineage ?? own.lineage, other.lineage)
  if (missedMs === null) return false
  // Nothing is committed without the only voter, so that server cannot simply be behind.
  if (own.soleLineage) return true
  // Nor can a server that has applied an entry from after the change.
  if (own.appliedMs <= missedMs) return false
  // Otherwise images of the present majority prevail, and so do images that have grown since, because
  // the rest can elect no leader (history-checks.ts).
  const isUnchanged = own.lineage.every((ms) => ms < missedMs)
  const hasLeft = isUnchanged && own.voters.includes(own.id) && !other.voters.includes(own.id)
  return other.leads || hasLeft
}
