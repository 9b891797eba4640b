/** Describes the roles and votes of members for people. Pure. */

import { counted } from '../protocol/words.ts'
import { isMember, type MemberOverview } from './observed-shard.ts'
import type { ShardOverview } from './overview.ts'

/** How many voters there are, and how many of them may fail. */
export function describeVotes({
  voters,
  votersAlive: alive,
  mayFail,
}: Pick<ShardOverview, 'voters' | 'votersAlive' | 'mayFail'>): string {
  const those = counted(voters, 'voter')
  const answering =
    alive === voters ? '' : `, of which ${alive} ${alive === 1 ? 'answers' : 'answer'}`
  const isMajority = 2 * alive > voters
  const left = isMajority
    ? `${mayFail === 0 ? 'none' : mayFail} may fail`
    : 'too few for a majority'
  return `${those}${answering}, ${left}`
}

/** Like `roleText`, for a server that may not be a member. */
export function roleOf(member: MemberOverview): string {
  if (member.cluster === null && member.alive !== false) return 'new'
  return isMember(member) ? roleText(member) : 'no member'
}

export function roleText({
  alive,
  voter,
  role,
}: Pick<MemberOverview, 'alive' | 'voter' | 'role'>): string {
  if (alive === false) return 'dead'
  if (!voter) return 'learner'
  return role === 'preCandidate' ? 'candidate' : (role ?? 'voter')
}
