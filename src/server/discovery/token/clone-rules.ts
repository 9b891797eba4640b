/**
 * Decides what becomes of a token member whose data directory is a detected copy. Pure.
 *
 * The copy may be a clone, whose original must be left alone, or a moved directory, which may have the only
 * data. A cluster that works without the copy needs no such distinction. The copy then goes on only in the place
 * of its original, or if it is meant to join: a machine that is booted for a test must not reach the real data.
 *
 * See docs/internals/design/token-clusters.md#clones.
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
import type { Token } from '../../../protocol/cluster/token.ts'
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
  /** Keep the data, and exit: the cluster does not need this copy, and nobody has asked it to join. */
  | { readonly kind: 'stayOut' }
  /** `claim`: ask for the original's ID, as a moved directory does (discovery/relocation/confirmation.ts). */
  | { readonly kind: 'claim' | 'wait' }

/** Where a copy runs, and what it has observed there. */
export interface CopyPlace {
  /** The peer address that it advertises. */
  readonly self: Token['members'][number]
  /** Whether a member has sought it unasked. Behind NAT, a clone advertises an address that leads elsewhere. */
  readonly isSought: boolean
  /** Whether every running member has had the time to answer, and to seek it. */
  readonly isOverdue: boolean
  /** Whether the machine itself has that address. */
  readonly isDirect: boolean
  /** Whether a name in `--peers` leads to this process. */
  readonly isListed: boolean
  /** Whether it has `--join-as-copy`. */
  readonly isMeantToJoin: boolean
}

/** @param answers The recent answers of other servers. */
export function judgeCopy(
  copy: Holdings,
  answers: readonly Holdings[],
  place: CopyPlace,
): CopyVerdict {
  const peers = answers.filter(({ cluster }) => cluster === copy.cluster)
  const leaders = answers.filter(({ state }) => state === 'leading')
  const holder = leaders.find((leader) => holdsAll(leader, copy))
  if (holder) return judgeRedundant(copy, holder, peers, place)
  const rival = leaders.find((leader) => prevailsOver(leader, copy))
  if (rival) return { kind: 'stop', leader: rival }
  return { kind: mayBeNeeded(copy, peers) ? 'claim' : 'wait' }
}

/**
 * A copy in its original's place keeps its ID. As a new member, it would leave a voter behind that never answers
 * again. If another of three directories moved during its download, nobody could lead or confirm that move.
 *
 * The address only chooses between two safe outcomes. A claim still needs the word of every other voter, each
 * of which then refuses the original. The leader has all of the copy's committed entries, so the copy is no
 * fork, and if it is outdated, the confirmation gives it a repair target. Members confirm each other even
 * while they are copies or under repair, so moves may overlap.
 */
function judgeRedundant(
  copy: Holdings,
  leader: Holdings,
  peers: readonly Holdings[],
  place: CopyPlace,
): CopyVerdict {
  if (!isInPlace(copy, leader, place) || hasOriginal(copy, peers))
    return judgeNewMember(copy, leader, peers, place)
  const voters = votersIn(leader)
  const allAnswer = voters.every((voter) => [copy, ...peers].some(({ id }) => id === voter))
  // No `seek` has arrived, or a voter is down and cannot confirm. A new ID needs neither.
  const isStuck = place.isOverdue && !(place.isSought && allAnswer)
  // The leader's answer may be from before the next member stopped.
  if (isStuck && canElect(voters, peers)) return judgeNewMember(copy, leader, peers, place)
  return { kind: place.isSought ? 'claim' : 'wait' }
}

/** Unless it is meant to join, a copy must have taken over the address or the listed name of a stopped server. */
function judgeNewMember(
  copy: Holdings,
  leader: Holdings,
  peers: readonly Holdings[],
  place: CopyPlace,
): CopyVerdict {
  if (place.isMeantToJoin) return { kind: 'join', leader }
  if (hasOriginal(copy, peers)) return { kind: 'stayOut' }
  const hasAddress = [leader, copy].some((witness) => isAtListedAddress(copy, witness, place))
  if (hasAddress && (place.isDirect || place.isSought)) return { kind: 'join', leader }
  // A clone may resolve its original's name to itself, so the original must have had the time to answer.
  if (!place.isOverdue) return { kind: 'wait' }
  return place.isListed ? { kind: 'join', leader } : { kind: 'stayOut' }
}

/** Whether the log of `witness` has the copy's ID at the copy's address, and the peers could confirm a move. */
export function isInPlace(copy: Holdings, witness: Holdings, place: CopyPlace): boolean {
  const hasThree = [copy, witness].every((each) => votersIn(each).length >= 3)
  return hasThree && isAtListedAddress(copy, witness, place)
}

function isAtListedAddress(copy: Holdings, witness: Holdings, { self }: CopyPlace): boolean {
  const listed = witness.members.find(({ id }) => id === copy.id)
  return listed?.sip === self.sip && listed.sport === self.sport
}

/** A learner whose writes would be lost if an operator confirmed this copy of a sole voter. */
export function newerLearnerOf(copy: Holdings, answers: readonly Holdings[]): ServerId | undefined {
  return answers.find(
    (peer) =>
      peer.id !== copy.id && votersIn(peer).join() === copy.id && !isUpToDate(copy.last, peer.last),
  )?.id
}

/**
 * A leader has every committed entry, unless the cluster was recovered or its machines were rolled
 * back. Once its log is compacted, only the checksums of the last terms and the lineage show a
 * rollback.
 */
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

/**
 * Whether the cluster may be unable to elect a leader unless the copy votes, and the peers may allow
 * that vote. Copies of a majority thus confirm each other, even if their originals are only cut off.
 */
function mayBeNeeded(copy: Holdings, peers: readonly Holdings[]): boolean {
  if (hasOriginal(copy, peers)) return false
  if (peers.some((peer) => peer.state === 'leading' && !lacksChange(peer, copy))) return false
  const newest = peers.reduce((a, b) => (isUpToDate(a.last, b.last) ? a : b), copy)
  const voters = votersIn(newest)
  if (!voters.includes(copy.id)) return false
  // A sole voter leads without its peers, and one of two voters can make itself the sole voter.
  // No peer can stop such an original, so only the operator may replace it.
  if (voters.length <= 2) return false
  return !canElect(voters, peers)
}

function hasOriginal(copy: Holdings, peers: readonly Holdings[]): boolean {
  return peers.some(({ id, state }) => id === copy.id && state !== 'copy')
}

function canElect(voters: readonly ServerId[], peers: readonly Holdings[]): boolean {
  const able = peers.filter(
    ({ id, state }) => voters.includes(id) && (state === 'running' || state === 'leading'),
  )
  return able.length >= quorumSize(voters.length)
}

function votersIn({ members }: Holdings): ServerId[] {
  return members.filter(({ voter }) => voter).map(({ id }) => id)
}
