/**
 * The reply to `config get cluster`, with which clients written for ElastiCache and Memorystore
 * discover a cluster's members. Pure.
 *
 * Source: AWS's guide "Adding Auto Discovery to your client library".
 */
import { type Packet, valueHeadPacket } from './binary-replies.ts'

export interface DiscoveredNode {
  readonly host: string
  /** Some clients use only this field, and skip a node unless it holds an IP address. */
  readonly ip: string
  readonly port: number
}

export interface Discovered {
  readonly version: number
  readonly nodes: readonly DiscoveredNode[]
}

/**
 * @param version Must rise whenever the nodes change.
 * @param packet Present for clients of the binary protocol.
 */
export function discoveryReply(
  version: number,
  nodes: readonly DiscoveredNode[],
  packet?: Packet,
): string {
  const list = nodes.map(({ host, ip, port }) => `${host}|${ip}|${port}`).join(' ')
  const value = `${version}\n${list}\n`
  if (packet) return valueHeadPacket(packet, { flags: 0, casUnique: 0 }, value.length) + value
  return `CONFIG cluster 0 ${value.length}\r\n${value}\r\nEND\r\n`
}
