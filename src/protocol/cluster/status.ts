/**
 * The reply to `status` from a load balancer or a server: one line of JSON. Pure.
 *
 * A load balancer receives reports from all servers. A server knows less about its peers and uses
 * null for unknown values. Property names are part of the public JSON format.
 */

import type { BackupStatus } from './backup-record.ts'
import type { HealthCondition, Noted } from './conditions.ts'
import type { HashRange } from './hash-ranges.ts'
import { isBoolean, oneOf, optional, shaped } from './shape.ts'

/** How reads are confirmed: by a quorum each time, or by the leader alone under a lease. */
export const READ_MODES = ['quorum', 'lease'] as const
export type ReadMode = (typeof READ_MODES)[number]

/** The most members of a shard, voters and learners together. */
export const MEMBERS_MAX = 16

export interface ClusterStatus {
  readonly cluster: string | null
  /** The leader's ID; null if there is no leader. */
  readonly leader: string | null
  readonly whyNoLeader: string | null
  /** The membership change in progress, or the reason why there is none. */
  readonly membership: string | null
  readonly reads: ReadMode | null
  /** The members of all shards. */
  readonly members: readonly MemberStatus[]
  /** Absent in an unsharded cluster. If present, `leader` and `membership` describe shard 0. */
  readonly shards?: readonly ShardStatus[]
  /** Present if the replication factor is deliberately 1, so there is no failover. */
  readonly isSingle?: boolean
  /** Migration progress; absent if no migration is pending or the server does not know. */
  readonly moving?: string
  /** With `moving`: how long the server has seen the migration make no progress. */
  readonly stalledMs?: number
  /** Client ports for which `store up` found server data but started no server. */
  readonly unusedDataPorts?: readonly number[] | undefined
  /** From the servers of shard 0, once a backup is recorded. */
  readonly backup?: BackupStatus
  /** From a server: the lost servers of its own shard; absent if there are none. */
  readonly lostServers?: readonly LostServerStatus[]
  /** The responding server's ID; absent for load balancers and old versions. */
  readonly server?: string
  /** Conditions observed by the responding process; absent in old versions. */
  readonly conditions?: readonly HealthCondition[]
  /** The responding process's peer transport; absent in old versions. */
  readonly gate?: PeerTransportStatus
  /** The responding process's client security requirements; absent in old versions. */
  readonly access?: ClientAccess
}

/** `mutual`: clients need a certificate. */
const TLS_MODES = ['off', 'optional', 'required', 'mutual'] as const
export type TlsMode = (typeof TLS_MODES)[number]

/** What a process requires of its clients. */
export interface ClientAccess {
  /** Absent for a load balancer, which has no users. */
  readonly login?: boolean
  readonly tls: TlsMode
  /** Seconds until its certificate chain expires; negative afterwards. */
  readonly certificateLeftS?: number
}

export const isClientAccess = shaped({
  login: optional(isBoolean),
  tls: oneOf(...TLS_MODES),
  certificateLeftS: optional(Number.isSafeInteger),
})

/** Why a datagram or stream was dropped at a peer port: stable label and display text. */
export const DROP_REASONS = {
  plain: 'without a key',
  unknownKey: 'with an unknown key',
  forged: 'failing authentication',
  repeated: 'repeated',
  foreign: 'misaddressed',
  senseless: 'with invalid content',
} as const
export type DropReason = keyof typeof DROP_REASONS

/** How a process authenticates its traffic with servers and load balancers. */
export interface PeerTransportStatus {
  /** The IDs of the accepted cluster keys. The first key is used for sending. */
  readonly keys: readonly string[]
  readonly acceptsPlain: boolean
  /** Counts since the process started; zero counts are omitted. */
  readonly dropped: Readonly<Partial<Record<DropReason, number>>>
}

export interface ShardStatus {
  /** Zero-based. */
  readonly shard: number
  /** The group ID (shard-map.ts), for programs. Users are shown the cluster ID. */
  readonly group: string | null
  readonly leader: string | null
  readonly whyNoLeader: string | null
  readonly membership: string | null
  /** Server IDs. */
  readonly members: readonly string[]
  /** The hash ranges that the shard owns; absent if unknown. */
  readonly ranges?: readonly HashRange[]
  /** How long servers of other shards have had no contact with a leader of this shard. */
  readonly unreachableMs?: number | undefined
}

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

export interface ServerAddress {
  readonly id: string
  /** The host and port for clients. */
  readonly cip: string
  readonly cport: number
  /** The host and port for other servers and for load balancers. */
  readonly sip: string
  readonly sport: number
}

/** A server that was removed after it died without a graceful stop, and is not replaced yet. */
export interface LostServerStatus extends Pick<ServerAddress, 'id' | 'cip' | 'cport'> {
  readonly removedMsAgo: number
}

export interface MemberStatus extends ServerAddress, Noted {
  readonly cluster: string | null
  readonly role: Role | null
  readonly voter: boolean
  readonly term: number | null
  readonly lastTerm: number | null
  readonly lastIndex: number | null
  readonly commitIndex: number | null
  readonly appliedIndex: number | null
  readonly lastHeardMsAgo: number | null
  readonly alive: boolean | null
  /** Approximate size of the entries that the member lacks. Only its leader reports it. */
  readonly lagBytes?: number | null
  /** The failure domain; absent if unknown or if the cluster is unsharded. */
  readonly zone?: string
  /** From a load balancer: the server's peer protocol version. */
  readonly protocol?: number | undefined
  /** From a load balancer: how long the server has run without its shard's leader adding it. */
  readonly unjoinedMs?: number
  /** Reported only by load balancers, for servers that send it. */
  readonly access?: ClientAccess | undefined
}

/**
 * Describes which servers must be started before a leader can be elected.
 * @param members With `voter` taken from the cluster's own configuration.
 * @returns null if a quorum of voters is responding.
 */
export function lackOfVoters(members: readonly MemberStatus[]): string | null {
  const voters = members.filter(({ voter }) => voter)
  const unresponsive = voters.filter(({ alive }) => alive !== true)
  const liveCount = voters.length - unresponsive.length
  const majority = Math.floor(voters.length / 2) + 1
  const missing = majority - liveCount
  if (voters.length === 0 || missing <= 0) return null
  const names = unresponsive
    .map(({ id, cip, cport }) => `${id} at ${cip.includes(':') ? `[${cip}]` : cip}:${cport}`)
    .join(', ')
  const which =
    unresponsive.length === 1
      ? 'server'
      : missing === unresponsive.length
        ? 'the servers'
        : `${missing} of the servers`
  return `${liveCount} of ${voters.length} voters answer, a majority is ${majority}: start ${which} ${names}; if the data of most voters is lost see "store recover --help"`
}

/** @param ports In ascending order; see `ClusterStatus.unusedDataPorts`. */
export function describeUnusedData(ports: readonly number[]): string {
  const names = ports.map((port) => `srv-${port}`).join(', ')
  return `store up started no server for the data in ${names}: to use it, restart with a --cport and --servers that include port ${ports.join(', ')}`
}
