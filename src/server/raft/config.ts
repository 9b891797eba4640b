/** Pure functions on a configuration: voters, quorums and allowed changes. */

import { suitsCacheLeases } from '../../protocol/cluster/settings.ts'
import { quorumSize } from '../../protocol/cluster/status.ts'
import type { Config, ConfigMember, ServerId } from './types.ts'

export const EMPTY_CONFIG: Config = { members: [], floor: 2 }

/** The peer protocol version that the log may use. The first stored configurations record none. */
export function configProtocol({ protocol = 0 }: Config): number {
  return protocol
}

/** The reads that a lease may confirm. */
export type LeaseScope = 'none' | 'cachedHits' | 'all'

export function leaseScopeOf(config: Config): LeaseScope {
  const { reads, shard, members } = config
  if (reads === 'lease') return 'all'
  // A server without peers needs no lease, and would wait for its promise at each start.
  const isUseful = reads === 'cache-lease' && !shard && members.length > 1
  return isUseful && suitsCacheLeases(config) ? 'cachedHits' : 'none'
}

export function voterIds(config: Config): ServerId[] {
  return config.members.filter((member) => member.voter).map((member) => member.id)
}

export function voterCount({ members }: Config): number {
  let count = 0
  for (const { voter } of members) if (voter) count++
  return count
}

export function memberOf(config: Config, id: ServerId): ConfigMember | undefined {
  return config.members.find((member) => member.id === id)
}

/** The largest value that a quorum of the voters has reached. */
export function quorumValue(config: Config, reachedBy: (id: ServerId) => number): number {
  const { members } = config
  const needed = quorumSize(voterCount(config))
  // Called often with few voters: pairwise comparison avoids allocating an array.
  let largest: number | null = null
  for (const { id, voter } of members) {
    if (!voter) continue
    const value = reachedBy(id)
    if (largest !== null && value <= largest) continue
    let count = 0
    for (const other of members) if (other.voter && reachedBy(other.id) >= value) count++
    if (count >= needed) largest = value
  }
  return largest ?? 0
}

/** Whether the voters that satisfy `test` form a quorum. */
export function isQuorum(config: Config, test: (id: ServerId) => boolean): boolean {
  let count = 0
  for (const { id, voter } of config.members) if (voter && test(id)) count++
  return count >= quorumSize(voterCount(config))
}

/**
 * Whether `next` may follow `current`: at most one server gains or loses its vote, so old and new
 * quorums overlap (Ongaro's thesis, 4.1); neither the minimum voter count nor the protocol version
 * decreases; and at least one voter remains.
 */
export function isSingleChange(current: Config, next: Config): boolean {
  const before = new Set(voterIds(current))
  const after = new Set(voterIds(next))
  const ids = new Set(next.members.map((member) => member.id))
  return (
    before.symmetricDifference(after).size <= 1 &&
    after.size > 0 &&
    next.floor >= current.floor &&
    configProtocol(next) >= configProtocol(current) &&
    ids.size === next.members.length
  )
}
