/** Describes the roles and votes of members for people. Pure. */

import { quorumSize } from '../protocol/cluster/status.ts'
import { counted, listed } from '../protocol/words.ts'
import { isMember, type MemberOverview, votesOf } from './observed-shard.ts'

/** How many voters there are, and how many of them may fail. */
export function describeVotes({
  voters,
  votersAlive: alive,
  mayFail,
}: Readonly<Record<'voters' | 'votersAlive' | 'mayFail', number>>): string {
  const those = counted(voters, 'voter')
  const answering =
    alive === voters ? '' : `, of which ${alive} ${alive === 1 ? 'answers' : 'answer'}`
  const isMajority = alive >= quorumSize(voters)
  const left = isMajority
    ? `${mayFail === 0 ? 'none' : mayFail} may fail`
    : 'too few for a majority'
  return `${those}${answering}, ${left}`
}

/** Such as `1 machine may fail now`. @param members Those of one shard. */
export function describeMayFail(
  { mayFail, votersAlive }: Readonly<Record<'votersAlive' | 'mayFail', number>>,
  members: readonly MemberOverview[],
  noun: 'machine' | 'server',
): string {
  if (mayFail > 0) return `${counted(mayFail, noun)} may fail now`
  if (votesOf(members).voters !== 1 || votersAlive === 0) return `no ${noun} may fail now`
  const standbys = members
    .filter((member) => isMember(member) && !member.voter)
    .map(({ sip, id }) => (noun === 'machine' ? sip : id))
  return `no ${noun} may fail${standbys.length > 0 ? ` except ${listed(standbys)}` : ''}`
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
