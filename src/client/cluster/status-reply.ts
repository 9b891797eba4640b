/** Reads the servers of a shard from a reply to `status`. Pure. */
import { type Address, addressText } from '../../io/io.ts'
import type { ShardPosition } from '../../protocol/cluster/shard-state.ts'
import {
  type ClusterStatus,
  type MemberStatus,
  parseStatus,
} from '../../protocol/cluster/status.ts'

export interface ShardServers {
  /** The shard's servers, those most likely to respond first. */
  readonly servers: readonly Address[]
  /** Servers of other shards, in the same order. They forward requests. */
  readonly others: readonly Address[]
  /** The servers that may become its leader. */
  readonly voters: readonly Address[]
  readonly leader: Address | null
}

/** @param who Names the sender. @throws Error if the reply offers no server. */
export function readStatus(lines: readonly string[], who: string): ClusterStatus {
  const status = parseStatus(lines, who)
  const { members, whyNoLeader, isRelaying } = status
  if (members.length === 0 && !isRelaying)
    throw new Error(`${who} knows no server: ${whyNoLeader ?? 'start one'}`)
  return status
}

/**
 * @param seeds Added to the servers. If the addresses that members advertise are unreachable from
 * this machine, the seeds are the only route to the cluster.
 */
export function serversIn(
  status: ClusterStatus,
  { index, count }: ShardPosition,
  seeds: readonly Address[],
): ShardServers {
  const { members, shards = [] } = status
  const shard = shards.length === count ? shards[index] : undefined
  const { leader } = shard ?? status
  const named = members.find(({ id }) => id === leader)
  // Servers that are down or have not joined a cluster accept no requests, so they come last.
  const rank = ({ cluster, alive }: MemberStatus) =>
    (alive === false ? 2 : 0) + (cluster === null ? 1 : 0)
  const ranked = [...members].sort((a, b) => rank(a) - rank(b))
  const isOwn = ({ id }: MemberStatus) => !shard || shard.members.includes(id)
  const own = ranked.filter(isOwn)
  const listed = new Set(members.map((member) => addressText(addressOf(member))))
  return {
    servers: [...own.map(addressOf), ...seeds.filter((seed) => !listed.has(addressText(seed)))],
    others: ranked.filter((member) => !isOwn(member)).map(addressOf),
    voters: own.filter(({ voter }) => voter).map(addressOf),
    leader: named ? addressOf(named) : null,
  }
}

/** A text that changes whenever `serversIn` or the owner of a key may. */
export function routingOf({ leader, members, shards = [] }: ClusterStatus): string {
  return JSON.stringify([
    leader,
    members.map((each) => [each.id, each.cip, each.cport, each.voter, each.alive, each.cluster]),
    shards.map((shard) => [shard.leader, shard.members, shard.ranges]),
  ])
}

export function addressOf({ cip, cport }: MemberStatus): Address {
  return { host: cip, port: cport }
}
