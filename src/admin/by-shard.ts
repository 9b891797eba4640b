/** Splits an observation by shard, so that each part looks like a single Raft group. Pure. */
import { ALL_HASHES, difference, type HashRange } from '../protocol/cluster/hash-ranges.ts'
import type { ClusterStatus, ShardStatus } from '../protocol/cluster/status.ts'
import type { Observation } from './observation.ts'

export interface ShardPart {
  /** null in an unsharded cluster. */
  readonly shard: number | null
  readonly observation: Observation
  /** The hash ranges that the shard owns; absent if no process reported them. */
  readonly ranges?: readonly HashRange[]
}

export function byShard(observation: Observation): readonly ShardPart[] {
  const { status, told } = observation
  // Before bootstrap, servers are not yet assigned to shards.
  if (!status.shards || status.cluster === null) return [{ shard: null, observation }]
  const taken = status.shards.flatMap((known) => rangesIn(told, known) ?? [])
  // A bootstrapping shard reports no ranges; it owns none if the other shards cover all hashes.
  const untold = difference([ALL_HASHES], taken).length === 0 ? [] : undefined
  return status.shards.map((known): ShardPart => {
    const { shard } = known
    const inShard = { ...observation, status: statusIn(status, known), told: toldIn(told, known) }
    const ranges = rangesIn(told, known) ?? untold
    return { shard, observation: inShard, ...(ranges ? { ranges } : {}) }
  })
}

/** A shard's ranges as reported by its leader, or else by another server or a load balancer. */
function rangesIn(told: Observation['told'], known: ShardStatus): readonly HashRange[] | undefined {
  const leaderStatus = known.leader === null ? undefined : told.get(known.leader)
  const all = [leaderStatus, ...told.values()].map(
    (status) => status?.shards?.[known.shard]?.ranges,
  )
  return all.find((ranges) => ranges !== undefined) ?? known.ranges
}

function statusIn(status: ClusterStatus, known: ShardStatus): ClusterStatus {
  const { group: cluster, leader, whyNoLeader, membership } = known
  const { isSingle = false } = status
  return {
    cluster,
    leader,
    whyNoLeader,
    membership,
    reads: null, // only the shard's own leader knows it
    members: status.members.filter(({ id }) => known.members.includes(id)),
    ...(isSingle ? { isSingle } : {}),
  }
}

/** The statuses of this shard's own servers. A server that has not joined reports no shards. */
function toldIn(told: Observation['told'], known: ShardStatus): Observation['told'] {
  const own = [...told].flatMap(([id, status]) => {
    const theirs = status.shards?.[known.shard]
    const { members } = theirs ?? known
    if (!members.includes(id) || (status.shards && !theirs)) return []
    const { reads } = status
    return [[id, theirs ? { ...statusIn(status, theirs), reads } : status] as const]
  })
  return new Map(own)
}
