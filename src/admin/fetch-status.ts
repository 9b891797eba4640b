/** Fetches the status of a cluster from a load balancer or a server. */

import { askBalancers, type ProcessKind, type QueryReply } from '../client/balancer-client.ts'
import { withReachableMembers, withResolvedHosts } from '../client/reachable-members.ts'
import { type Address, addressText, type Io } from '../io/io.ts'
import { type ClusterStatus, parseStatus } from '../protocol/cluster/status.ts'

/** Every member is listed at its own address. */
export async function fetchStatus(
  io: Io,
  addresses: readonly Address[],
  whom: ProcessKind = 'load balancer',
  timeoutMs?: number,
): Promise<ClusterStatus> {
  const read = (lines: string[], reply: QueryReply) =>
    withResolvedHosts(parseStatus(lines, senderOf(reply, addresses, whom)), reply)
  return askBalancers(io, addresses, 'status', read, whom, timeoutMs)
}

/** Every member is listed at the address to which requests for that member should be sent. */
export async function fetchRoutedStatus(
  io: Io,
  addresses: readonly Address[],
  whom: ProcessKind,
): Promise<ClusterStatus> {
  const read = (lines: string[], reply: QueryReply) =>
    withReachableMembers(io, parseStatus(lines, senderOf(reply, addresses, whom)), reply)
  return askBalancers(io, addresses, 'status', read, whom)
}

function senderOf(reply: QueryReply, addresses: readonly Address[], whom: ProcessKind): string {
  return addresses.length === 1 ? `${whom} ${addressText(reply.asked)}` : `a ${whom}`
}
