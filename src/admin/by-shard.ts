/**
 * Divides what was heard of a cluster by its shards. Pure.
 *
 * Each part looks like an observation of a cluster of its own, with one leader and one log, so the
 * rules of overview.ts need to know only that.
 */
import { ALL_HASHES, difference, type HashRange } from '../protocol/cluster/hash-ranges.ts'
import type { ClusterStatus, ShardStatus } from '../protocol/cluster/status.ts'
import type { Observation } from './observation.ts'

export interface Part {
  /** null if the cluster is not divided. */
  readonly shard: number | null
  readonly observation: Observation
  /** The hashes of its keys; absent if nobody has told. */
  readonly ranges?: readonly HashRange[]
}

export function byShard(observation: Observation): readonly Part[] {
  const { status, told } = observation
  // Before there is a cluster nobody knows which shard a server will join.
  if (!status.shards || status.cluster === null) return [{ shard: null, observation }]
  const taken = status.shards.flatMap((known) => rangesIn(told, known) ?? [])
  // Nobody tells of a shard that is being founded, but the others have all keys then.
  const untold = difference([ALL_HASHES], taken).length === 0 ? [] : undefined
  return status.shards.map((known): Part => {
    const { shard } = known
    const inShard = { ...observation, status: statusIn(status, known), told: toldIn(told, known) }
    const ranges = rangesIn(told, known) ?? untold
    return { shard, observation: inShard, ...(ranges ? { ranges } : {}) }
  })
}

/** What the shard's own leader says of its keys, or else another server, or a load balancer. */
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
    ...{ cluster, leader, whyNoLeader, membership },
    reads: null, // only the shard's own leader knows it
    members: status.members.filter(({ id }) => known.members.includes(id)),
    ...(isSingle ? { isSingle } : {}),
  }
}

/** What the servers of this shard tell of it. A server that has not joined tells of no shards. */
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
