/** Whether a server makes its shard safe to lose another one. Pure. */
import type { Config, ServerId } from '../raft/types.ts'
import { isSameAddress } from './membership.ts'

/** The fewest voters that tolerate a failure. */
const VOTERS_MIN = 3

/** @returns null for a voter, and for a standby that no vote is waiting for. */
export function whyNoVote(
  id: ServerId,
  { members, isForming }: Pick<Config, 'members' | 'isForming'>,
  isSilent: (id: ServerId) => boolean,
): string | null {
  const self = members.find((member) => member.id === id)
  if (!self) return 'this server is not a member yet'
  if (isForming) return 'the cluster is forming, and does not have three voters yet'
  if (self.voter) return null
  const voters = members.filter(({ voter }) => voter)
  // A predecessor that has lost its disk may have had another address.
  const absent = voters.find((voter) => isSameAddress(voter, self) || isSilent(voter.id))
  if (absent) return `this server has not replaced the voter ${absent.id} yet`
  return voters.length < VOTERS_MIN ? 'this server is not a voter yet' : null
}
