/**
 * The answer to `status`, from a load balancer or from a server: one line of JSON. Pure.
 *
 * A load balancer hears all servers. A server knows less about the others, and says null for what
 * it does not know.
 */

import type { HealthCondition, Noted } from './conditions.ts'
import type { HashRange } from './hash-ranges.ts'
import { isBoolean, oneOf, optional, shaped } from './shape.ts'

/** How a read is confirmed: by a quorum each time, or by the leader alone while it has a lease. */
export const READ_MODES = ['quorum', 'lease'] as const
export type ReadMode = (typeof READ_MODES)[number]

export interface ClusterStatus {
  readonly cluster: string | null
  /** The id of the server that leads; null when none does. */
  readonly leader: string | null
  readonly whyNoLeader: string | null
  /** What the leader is changing about the membership, or why it changes nothing. */
  readonly membership: string | null
  /** How reads are confirmed, as far as the process that answers knows. */
  readonly reads: ReadMode | null
  /** Of all shards. */
  readonly members: readonly MemberStatus[]
  /** Absent if there is one: `leader` and `membership` are those of the first. */
  readonly shards?: readonly ShardStatus[]
  /** Each key is on one server only, by choice: there is no failover. Absent otherwise. */
  readonly isSingle?: boolean
  /** How far the keys are from where they shall be; absent if all are there, or the server does not know. */
  readonly moving?: string
  /** With `moving`: how long the server has seen the migration make no progress. */
  readonly stalledMs?: number
  /** Client ports for which `store up` found server data but started no server. */
  readonly unusedDataPorts?: readonly number[] | undefined
  /** The id of the server that answers; absent from load balancers and old versions. */
  readonly server?: string
  /** What the process that answers has observed itself; absent from old versions. */
  readonly conditions?: readonly HealthCondition[]
  /** Of the process that answers; absent from earlier versions. */
  readonly gate?: GateStatus
  /** Likewise. */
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

/** Why a datagram or a stream was dropped at a port for members, and the words for that. */
export const DROP_REASONS = {
  plain: 'without a key',
  unknownKey: 'with an unknown key',
  forged: 'with a broken seal',
  repeated: 'repeated',
  foreign: 'not meant for it',
  senseless: 'without sense',
} as const
export type DropReason = keyof typeof DROP_REASONS

/** How a process talks to servers and load balancers. */
export interface GateStatus {
  /** The ids of the cluster keys that it accepts; it sends with the first. */
  readonly keys: readonly string[]
  readonly acceptsPlain: boolean
  /** Since its start; reasons that never were are absent. */
  readonly dropped: Readonly<Partial<Record<DropReason, number>>>
}

export interface ShardStatus {
  /** From 0 on. */
  readonly shard: number
  /** The id of its group (shards.ts), for programs; people are shown the cluster's. */
  readonly group: string | null
  readonly leader: string | null
  readonly whyNoLeader: string | null
  readonly membership: string | null
  /** The ids of its servers. */
  readonly members: readonly string[]
  /** The hashes of its keys, as pairs of the first and the last one; absent if that is not known. */
  readonly ranges?: readonly HashRange[]
  /** Reported by servers of other shards: how long they have had no contact with a leader of it. */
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
  /** The approximate size of the entries that it lacks; only its leader reports it. */
  readonly lagBytes?: number | null
  /** What fails together with it; absent if there is one shard, or it is not known. */
  readonly zone?: string
  /** Only load balancers know it, and only of servers that report it. */
  readonly access?: ClientAccess | undefined
}

/**
 * Says which servers have to be started before there can be a leader.
 * @param members With `voter` as the cluster's own configuration has it.
 * @returns null if enough voters answer.
 */
export function lackOfVoters(members: readonly MemberStatus[]): string | null {
  const voters = members.filter(({ voter }) => voter)
  const silent = voters.filter(({ alive }) => alive !== true)
  const liveCount = voters.length - silent.length
  const majority = Math.floor(voters.length / 2) + 1
  const missing = majority - liveCount
  if (voters.length === 0 || missing <= 0) return null
  const names = silent
    .map(({ id, cip, cport }) => `${id} at ${cip.includes(':') ? `[${cip}]` : cip}:${cport}`)
    .join(', ')
  const which =
    silent.length === 1
      ? 'server'
      : missing === silent.length
        ? 'the servers'
        : `${missing} of the servers`
  return `${liveCount} of ${voters.length} voters answer, a majority is ${majority}: start ${which} ${names}; if the data of most voters is lost see "store recover --help"`
}

/** @param ports In ascending order; see `ClusterStatus.unusedDataPorts`. */
export function describeUnusedData(ports: readonly number[]): string {
  const names = ports.map((port) => `srv-${port}`).join(', ')
  return `store up started no server for the data in ${names}: to use it, restart with a --cport and --servers that include port ${ports.join(', ')}`
}
