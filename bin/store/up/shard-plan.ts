/** How `raftcached up` divides its servers into shards. Pure. */

import { spareVoters } from '../../../src/admin/tolerance.ts'
import { SHARDS_MAX } from '../../../src/protocol/cluster/shard-state.ts'

export interface ShardLayout {
  readonly shards: number
  /** The replication factor. Additional servers in a shard are standbys. */
  readonly copies: number
}

interface Wanted {
  readonly servers: number
  readonly shards?: number
  readonly copies?: number
}

/**
 * The number of voters per shard. It is odd, because one more would tolerate no more failures.
 * @returns null for the server's default.
 */
export function votersMaxOf({ copies }: Wanted): number | null {
  if (copies === undefined || copies === 1) return null
  return Math.max(3, copies - 1 + (copies % 2))
}

/** @throws Error if there are too few servers for the requested layout. */
export function shardLayoutOf({ servers, shards, copies }: Wanted): ShardLayout {
  const count = shards ?? (copies === undefined ? 1 : Math.floor(servers / copies))
  const each = copies ?? Math.floor(servers / count)
  if (count < 1 || servers < count * each || each < 1) {
    const needed = (shards ?? 1) * (copies ?? 1)
    throw new Error(`${servers} servers are too few: that needs ${needed}, see --servers`)
  }
  if (each === 1 && copies !== 1) {
    throw new Error(
      `${shards} shards need ${2 * count} servers, two each; with --replicas 1 each key is on one server, and there is no failover`,
    )
  }
  if (count > SHARDS_MAX) {
    throw new Error(`that makes ${count} shards, and a cluster has ${SHARDS_MAX} at most`)
  }
  return { shards: count, copies: each }
}

/** Describes a shard's fault tolerance. */
export function describeSafety({ copies }: ShardLayout): string {
  if (copies === 1) {
    return 'each key is on one server, and there is no failover: when it fails, its keys can be used again only once it is back'
  }
  const spare = spareVoters(copies)
  if (spare === 0)
    return 'each key is on two servers: if one fails, no data is lost, but writes fail until it is back or replaced'
  const failing = spare === 1 ? 'one failure' : `${spare} failures`
  const odd = copies % 2 === 0 ? `, the same as with ${copies - 1}` : ''
  return `each key is on ${copies} servers: this tolerates ${failing}${odd}`
}
