/**
 * The one rule for how many voters of a shard may fail, and whether a member may leave. Pure.
 *
 * A write needs a majority of fit voters, so only the fit voters beyond that majority may fail.
 * Learners never count: promoting a learner is itself a write. Commands and the web page only
 * present the result.
 */
import type { ConditionCode } from '../protocol/cluster/conditions.ts'
import { quorumSize } from '../protocol/cluster/status.ts'
import { describeLag } from './format.ts'
import { isDiskFull } from './gauges.ts'
import { isUnresponsive, type Observation } from './observation.ts'
import {
  faultsOf,
  isFarBehind,
  isMember,
  type MemberOverview,
  type ObservedShard,
} from './observed-shard.ts'

/** A member that cannot be relied on to store the next write. */
export interface UnfitMember {
  readonly member: MemberOverview
  readonly cause: 'unresponsive' | 'diskFull' | 'unhealthy' | 'behind'
  /** Follows the member's name in a message. */
  readonly text: string
}

export interface Tolerance {
  readonly voters: readonly MemberOverview[]
  /** The voters that are reported as dead, or have just failed to answer. */
  readonly missing: readonly MemberOverview[]
  readonly live: readonly MemberOverview[]
  /** How many of the live voters are known to answer. */
  readonly votersAlive: number
  /** The live voters beyond a majority, fit or not; negative if the majority is lost. */
  readonly spare: number
  /** The voters that do not count, including the missing voters. */
  readonly unfit: readonly UnfitMember[]
  /** Writes continue after any voters of this number have failed. */
  readonly mayFail: number
}

/** A shard as it is observed, or as it would be after a change. */
interface Membership extends Pick<ObservedShard, 'members' | 'observation'> {
  readonly status: { readonly leader: string | null }
}

/** These do not delay writes; `diskCorrupt` reports corruption that is already repaired. */
const HARMLESS: readonly ConditionCode[] = ['diskCorrupt', 'removalBlocked']

export function toleranceOf({ members, observation, status }: Membership): Tolerance {
  const voters = members.filter((member) => isMember(member) && member.voter)
  const missing = voters.filter((voter) => isUnresponsive(voter, observation))
  const live = voters.filter((voter) => !missing.includes(voter))
  const unfit = unfitAmong(voters, observation)
  const spare = spareVoters(voters.length, missing.length)
  const mayFail = status.leader === null ? 0 : Math.max(0, spareVoters(voters.length, unfit.length))
  const votersAlive = live.filter(({ alive }) => alive === true).length
  return { voters, missing, live, votersAlive, spare, unfit, mayFail }
}

/** The tolerance of the weakest shard that owns keys. */
export function mayFailInEach(shards: readonly ObservedShard[]): number {
  const counts = shards.filter(ownsKeys).map((shard) => toleranceOf(shard).mayFail)
  return counts.length === 0 ? 0 : Math.min(...counts)
}

export function ownsKeys({ ranges }: ObservedShard): boolean {
  return ranges?.length !== 0
}

/** How many voters are left beyond a majority; negative if too few are left. */
export function spareVoters(voterCount: number, lostCount = 0): number {
  return voterCount - lostCount - quorumSize(voterCount)
}

/** A member because of which writes would stop once `id` has left; null if `id` may leave. */
export function obstacleToLeaving(shard: ObservedShard, id: string): UnfitMember | null {
  const { voters } = toleranceOf(shard)
  if (voters.every((voter) => voter.id !== id)) return null
  // The learners take over from a sole voter.
  const others = (voters.length > 1 ? voters : shard.members).filter((other) => other.id !== id)
  const unfit = unfitAmong(others, shard.observation)
  return spareVoters(others.length, unfit.length) < 0 ? (unfit[0] ?? null) : null
}

export function unfitAmong(
  members: readonly MemberOverview[],
  observation: Observation,
): UnfitMember[] {
  return members.flatMap((member) => unfitnessOf(member, observation) ?? [])
}

function unfitnessOf(member: MemberOverview, observation: Observation): UnfitMember | null {
  // This comes first, because a follower that cannot store entries also seems silent to its leader.
  if (isDiskFull(member)) return { member, cause: 'diskFull', text: 'is out of disk space' }
  if (member.alive !== true || isUnresponsive(member, observation))
    return { member, cause: 'unresponsive', text: 'does not answer' }
  const fault = faultsOf(member).find(({ code }) => !HARMLESS.includes(code))
  if (fault) return { member, cause: 'unhealthy', text: `is unhealthy (${fault.text})` }
  // A new leader reports every member as just heard, even the dead leader before it.
  if (member.lastIndex === 0)
    return { member, cause: 'behind', text: 'has acknowledged no entry to the leader yet' }
  if (!isFarBehind(member, observation)) return null
  const lag = describeLag(member.lag ?? 0, member.lagBytes)
  return { member, cause: 'behind', text: `is ${lag} behind the leader` }
}
