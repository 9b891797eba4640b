/**
 * Replaces the advertised addresses in a status reply by addresses that work from this machine.
 *
 * A loopback or wildcard address names the reader's own machine, and a tunnel or a published port
 * changes an address. A client that used such an address could reach another store, so the address
 * that it asked takes precedence.
 */
import { type Address, addressText, type Io, isLoopback, isWildcardAddress } from '../io/io.ts'
import { parseObject } from '../protocol/cluster/shape.ts'
import { atPeerAddress, type ClusterStatus, type MemberStatus } from '../protocol/cluster/status.ts'
import { ask, type QueryReply } from './balancer-client.ts'

/** Short, because the asked address is a working fallback. */
const IDENTIFY_MS = 500

/** Corrects only the hosts, so that every member keeps an address of its own: in a token cluster, its peer address. */
export function withResolvedHosts(status: ClusterStatus, reply: QueryReply): ClusterStatus {
  const members = status.members.map((member) => {
    if (status.hasToken) return atPeerAddress(member)
    return { ...member, cip: hostOf(member, member.id === status.server, reply) }
  })
  return { ...status, members }
}

/**
 * For sending requests, not for display: several members may be routed through the asked address.
 * @param io The Io that received the reply.
 */
export async function withReachableMembers(
  io: Io,
  status: ClusterStatus,
  reply: QueryReply,
  signal?: AbortSignal,
): Promise<ClusterStatus> {
  const { asked } = reply
  if (status.hasToken) {
    return {
      ...status,
      members: status.members.map((member) => ({ ...member, cip: asked.host, cport: asked.port })),
    }
  }
  const { members } = withResolvedHosts(status, reply)
  const sender = members.find(({ id }) => id === status.server)
  const advertised: Address = sender ? { host: sender.cip, port: sender.cport } : asked
  if (addressText(advertised) === addressText(asked)) return { ...status, members }
  // The asked address may be a proxy or an alias, in which case the advertised addresses are right.
  const found = await identify(io, advertised, signal)
  if (found === status.server) return { ...status, members }
  // The sender forwards requests for the members whose addresses cannot be trusted.
  const isSuspect = ({ id, cip }: MemberStatus) =>
    found !== null || id === status.server || isLoopback(cip) || isWildcardAddress(cip)
  const routed = members.map((member, at) => {
    const isRouted = isSuspect(status.members[at] ?? member)
    return isRouted ? { ...member, cip: asked.host, cport: asked.port } : member
  })
  return { ...status, members: routed }
}

function hostOf({ cip, sip }: MemberStatus, isSender: boolean, reply: QueryReply): string {
  const { asked, isLocal, localHost } = reply
  // A server that advertises all addresses shares a machine with the sender, as under
  // `raftcached up`.
  if (isWildcardAddress(cip)) return asked.host
  if (!isLoopback(cip) || isLocal || (localHost && sip === localHost)) return cip
  // The peer address tells which machine the loopback address belongs to.
  const isElsewhere = !isSender && typeof sip === 'string' && !isLoopback(sip)
  return isElsewhere ? sip : asked.host
}

/** @returns the ID of the server at this address; null if none answers. */
async function identify(io: Io, address: Address, signal?: AbortSignal): Promise<unknown> {
  const [line = ''] = await ask(io, address, 'status', 'server', IDENTIFY_MS, signal).catch(
    () => [],
  )
  return parseObject(line)?.server ?? null
}
