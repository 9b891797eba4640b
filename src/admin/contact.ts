/** Decides from the statuses of other members whether a server that missed a timeout is running. Pure. */

import { isStarting } from '../protocol/cluster/conditions.ts'
import type { ClusterStatus } from '../protocol/cluster/status.ts'

/**
 * A leader hears all members of its shard. A follower hears only its leader, and stops naming that
 * leader after an election timeout of silence.
 * @returns `unknown` if the shard has a leader, but only followers have answered.
 */
export function contactWith(
  id: string,
  witnesses: readonly ClusterStatus[],
  withinMs: number,
): 'heard' | 'unknown' | 'lost' {
  const reports = witnesses.flatMap((status) => {
    const { server = '', members, shards } = status
    const member = members.find((each) => each.id === id)
    const shard = shards
      ? shards.find((each) => each.members.includes(id) && each.members.includes(server))
      : status
    return member && shard ? { server, member, leader: shard.leader } : []
  })
  if (reports.some(({ server, member }) => server === id || isStarting(member))) return 'heard'
  const ofLeader = reports.find(({ server, leader }) => server === leader)
  if (ofLeader) {
    const { lastHeardMsAgo, lastIndex } = ofLeader.member
    // A new leader reports every member as just heard, even the dead leader before it.
    return lastIndex && (lastHeardMsAgo ?? withinMs) < withinMs ? 'heard' : 'lost'
  }
  if (reports.some(({ leader }) => leader === id)) return 'heard'
  return reports.some(({ leader }) => leader !== null) ? 'unknown' : 'lost'
}
