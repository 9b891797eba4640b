/**
 * Decides what becomes of a token member whose data directory is a detected copy. Pure.
 *
 * The copy may be a clone, whose original must be left alone, or a moved directory, which may have the only
 * data. A cluster that works without the copy needs no such distinction, so the copy becomes a new member.
 *
 * See "Clones" in docs/internals/token-clusters.md.
 */
import { isSuccessor } from '../../../protocol/cluster/cluster-id.ts'
import {
  isBoolean,
  isCount,
  isName,
  isPort,
  listOf,
  oneOf,
  type Shaped,
  shaped,
} from '../../../protocol/cluster/shape.ts'
import { MEMBERS_MAX, quorumSize } from '../../../protocol/cluster/status.ts'
import { AppliedHistory, HISTORY } from '../../keystore/history.ts'
import { LINEAGE_MAX, missedChangeMs } from '../../members/lineage.ts'
import { isUpToDate } from '../../raft/term-runs.ts'
import type { ServerId } from '../../raft/types.ts'

/** What a server tells a copy about its own data. The field names are wire format. */
export const HOLDINGS = {
  id: isName,
  cluster: isName,
  /**
   * `leading`: a quorum has answered this leader since the copy started. `running`: any other server with a
   * whole log. `repairing`: the log lacks entries. `copy`: the server is an unconfirmed copy itself.
   */
  state: oneOf('leading', 'running', 'repairing', 'copy'),
  /** These two describe the end of the log. */
  last: shaped({ term: isCount, index: isCount }),
  members: listOf(
    shaped({ id: isName, voter: isBoolean, sip: isName, sport: isPort }),
    MEMBERS_MAX,
  ),
  /** These two describe the applied state, which is committed. */
  history: shaped(HISTORY),
  lineage: listOf(isCount, LINEAGE_MAX),
}
export type Holdings = Shaped<typeof HOLDINGS>

export type CopyVerdict =
  /** `join`: delete the data, and become a new member. `stop`: keep the data, and never serve it. */
  | { readonly kind: 'join' | 'stop'; readonly leader: Holdings }
  /** `claim`: ask for the original's ID, as a moved directory does (discovery/relocation/confirmation.ts). */
  | { readonly kind: 'claim' | 'wait' }

/** @param answers The recent answers of other servers. */
export function judgeCopy(copy: Holdings, answers: readonly Holdings[]): CopyVerdict {
  const leaders = answers.filter(({ state }) => state === 'leading')
  const holder = leaders.find((leader) => holdsAll(leader, copy))
  if (holder) return { kind: 'join', leader: holder }
  const rival = leaders.find((leader) => prevailsOver(leader, copy))
  if (rival) return { kind: 'stop', leader: rival }
  const peers = answers.filter(({ cluster }) => cluster === copy.cluster)
  return { kind: mayBeNeeded(copy, peers) ? 'claim' : 'wait' }
}

/** A learner whose writes would be lost if an operator confirmed this copy of a sole voter. */
export function newerLearnerOf(copy: Holdings, answers: readonly Holdings[]): ServerId | undefined {
  return answers.find(
    (peer) =>
      peer.id !== copy.id && votersIn(peer).join() === copy.id && !isUpToDate(copy.last, peer.last),
  )?.id
}

/** A leader has every committed entry, unless the cluster was recovered or its machines were rolled back. */
function holdsAll(leader: Holdings, copy: Holdings): boolean {
  if (leader.cluster !== copy.cluster || leader.history.index < copy.history.index) return false
  return !hasForked(leader, copy) && !lacksChange(leader, copy)
}

function hasForked({ history }: Holdings, copy: Holdings): boolean {
  return new AppliedHistory(history.index, history).differsFrom(copy.history)
}

function lacksChange(leader: Holdings, copy: Holdings): boolean {
  return missedChangeMs(leader.lineage, copy.lineage) !== null
}

/** A lone recovered server, or the old image of a sole voter, may itself have to stop (split-rules.ts). */
function prevailsOver(leader: Holdings, copy: Holdings): boolean {
  if (leader.cluster !== copy.cluster)
    return isSuccessor(leader.cluster, copy.cluster) && leader.members.length > 1
  if (!lacksChange(leader, copy)) return hasForked(leader, copy)
  const isMerelyBehind = leader.history.index < copy.history.index && !hasForked(leader, copy)
  return !isMerelyBehind && votersIn(leader).length > 1
}

/** Whether the cluster may be unable to elect a leader unless the copy votes, and the peers may allow that vote. */
function mayBeNeeded(copy: Holdings, peers: readonly Holdings[]): boolean {
  if (peers.some(({ id, state }) => id === copy.id && state !== 'copy')) return false
  if (peers.some((peer) => peer.state === 'leading' && !lacksChange(peer, copy))) return false
  const newest = peers.reduce((a, b) => (isUpToDate(a.last, b.last) ? a : b), copy)
  const voters = votersIn(newest)
  if (!voters.includes(copy.id)) return false
  // A sole voter leads without its peers, and one of two voters can make itself the sole voter.
  // No peer can stop such an original, so only the operator may replace it.
  if (voters.length <= 2) return false
  const able = peers.filter(
    ({ id, state }) => voters.includes(id) && (state === 'running' || state === 'leading'),
  )
  return able.length < quorumSize(voters.length)
}

function votersIn({ members }: Holdings): ServerId[] {
  return members.filter(({ voter }) => voter).map(({ id }) => id)
}
