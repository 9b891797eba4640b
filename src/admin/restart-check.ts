/** Decides when `raftcached status --wait` lets a rolling restart continue. Pure. */

import { describeConditions } from '../protocol/cluster/conditions.ts'
import { diagnose } from './diagnosis.ts'
import { isUnjoined } from './missing-servers.ts'
import type { Observation } from './observation.ts'
import {
  type MemberOverview,
  nameOf,
  type ObservedShard,
  observedShards,
  selfOf,
} from './observed-shard.ts'
import { PROBLEMS } from './problems.ts'
import { toleranceOf } from './tolerance.ts'

/**
 * Why no server may be stopped now; null if any single server may be. Only the voters' own reports
 * count, because peers still report a server as alive just after it exits or while it loads data.
 */
export function whyNoneMayStop(observation: Observation): string | null {
  // Missing statistics matter only for voters, which are checked below.
  const problems = diagnose(observation).filter(({ kind }) => kind !== 'figures')
  const blocking = problems.find(({ code }) => PROBLEMS[code].blocksRestart)
  if (blocking) return blocking.text
  for (const state of observedShards(observation)) {
    const why = whyNoneMayStopIn(state)
    if (why !== null) return state.shard === null ? why : `shard ${state.shard}: ${why}`
  }
  return null
}

function whyNoneMayStopIn(shard: ObservedShard): string | null {
  const { observation, status, members } = shard
  const { cluster, leader } = status
  const { voters, unfit } = toleranceOf(shard)
  const unjoined = new Set(status.members.filter(isUnjoined).map(({ id }) => id))
  const isComing = (member: MemberOverview) =>
    !member.voter &&
    member.alive === true &&
    !unjoined.has(member.id) &&
    [null, cluster].includes(member.cluster)
  const next = status.isSingle ? undefined : members.find(isComing)
  // Writes pause if one of two voters stops. That is avoidable only if a third is about to join.
  if (next && voters.length < 3) return `server ${next.id} is about to become the third voter`
  for (const voter of voters) {
    const { id, lag } = voter
    const name = nameOf(voter)
    const own = observation.told.get(id)
    if (!own) return `${name} did not report its status: ${observation.silences.get(id)?.text}`
    if (own.leader !== leader) {
      return `${name} does not follow the leader: ${own.whyNoLeader ?? `it follows ${own.leader}`}`
    }
    // The member detects a corrupt log shortly before its leader learns of it.
    const self = selfOf(own, id)
    const note = self && describeConditions(self.conditions ?? [])
    if (note) return `${name} ${note}`
    if (lag === null) return `the replication lag of ${name} is unknown`
  }
  const [first] = unfit
  return first ? `${nameOf(first.member)} ${first.text}` : null
}
