/** How `store up` divides its servers into shards. Pure. */
import { SHARDS_MAX } from '../../../src/protocol/cluster/shard-map.ts'

export interface Division {
  readonly shards: number
  /** How many servers have each key; shards with more have others that stand by. */
  readonly copies: number
}

interface Wanted {
  readonly servers: number
  readonly shards?: number
  readonly copies?: number
}

/**
 * How many servers of a shard vote; others stand by. An even number of voters would not survive more
 * than one less.
 * @returns null for as many as a server's own default.
 */
export function votersMaxOf({ copies }: Wanted): number | null {
  if (copies === undefined || copies === 1) return null
  return Math.max(3, copies - 1 + (copies % 2))
}

/** @throws Error if there are too few servers for what is wanted. */
export function divisionOf({ servers, shards, copies }: Wanted): Division {
  const count = shards ?? (copies === undefined ? 1 : Math.floor(servers / copies))
  const each = copies ?? Math.floor(servers / count)
  if (count < 1 || servers < count * each || each < 1) {
    const needed = (shards ?? 1) * (copies ?? 1)
    throw new Error(`${servers} servers are too few: that needs ${needed}, see --servers`)
  }
  if (each === 1 && copies !== 1) {
    throw new Error(
      `${shards} shards need ${2 * count} servers, two each; with --copies 1 each key is on one server, and there is no failover`,
    )
  }
  if (count > SHARDS_MAX) {
    throw new Error(`that makes ${count} shards, and a cluster has ${SHARDS_MAX} at most`)
  }
  return { shards: count, copies: each }
}

/** What a shard survives, for people. */
export function describeSafety({ copies }: Division): string {
  if (copies === 1) {
    return 'each key is on one server, and there is no failover: when it fails, its keys can be used again only once it is back'
  }
  const spare = Math.ceil(copies / 2) - 1
  if (spare === 0)
    return 'each key is on two servers: none is lost with one, but no write succeeds until it is back or replaced'
  const failing = spare === 1 ? 'one of them fails' : `${spare} of them fail`
  const odd = copies % 2 === 0 ? `, no more than with ${copies - 1}` : ''
  return `each key is on ${copies} servers: all goes on while ${failing}${odd}`
}
