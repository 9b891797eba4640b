/**
 * Datagrams between load balancers and servers: types, encoding and decoding.
 *
 * Each message is one JSON object, so all property names here are wire format. A server sends from
 * its peer port, and the load balancer replies to the source address. A large message is sent in
 * parts (parts.ts), except to an older version, which needs it in one datagram.
 *
 *     server            load balancer
 *     register     ->                     every second, and on every role change
 *                  <-   registered        the cluster ID and the known servers
 *                  <-   form              bootstrap the cluster
 *                  <-   lbHeartbeat       sent to the leader
 *     lbHeartbeatResp ->                  or the shorter lbAck, if both are of this version
 *                  <-   status            sent when the leader is unresponsive
 *     statusResp   ->
 *                  <-   campaign          start an election
 */
import { crc32 } from 'node:zlib'
import { areConditions, type Noted } from './conditions.ts'
import { type HashRange, isRange, RANGES_MAX } from './hash-ranges.ts'
import { inParts } from './parts.ts'
import {
  countWithin,
  hasShape,
  isBoolean,
  isCount,
  isName,
  isNameOrNull,
  isPort,
  listOf,
  oneOf,
  optional,
  parseObject,
  type Shape,
  shaped,
} from './shape.ts'
import { ENDED_MAX, SHARDS_MAX, type ShardPosition } from './shard-map.ts'
import {
  type ClientAccess,
  isClientAccess,
  READ_MODES,
  type ReadMode,
  type Role,
  type ServerAddress,
} from './status.ts'
import { SINCE } from './versions.ts'

/** What a server reports about itself. */
export interface Report extends ServerAddress {
  /** The cluster ID; null until the server has joined a cluster. */
  readonly cluster: string | null
  readonly role: Role
  readonly voter: boolean
  readonly term: number
  /** The leader's ID; null if unknown. */
  readonly leader: string | null
  readonly lastTerm: number
  readonly lastIndex: number
  readonly commitIndex: number
  readonly appliedIndex: number
  /** Random incarnation ID; distinguishes processes with one server ID. Absent in old versions. */
  readonly life?: string | undefined
  /** Incarnation IDs of other processes with this server ID, as reported by load balancers. */
  readonly others?: readonly string[] | undefined
  /** Time since the process started or its machine resumed from suspension. */
  readonly runsMs?: number | undefined
  /** The path of the data directory, for display. */
  readonly directory?: string | undefined
  /** Why the server is not joining the load balancer's cluster, or is inactive in its own. */
  readonly waits?: string | undefined
  /** The server is still loading its data for `cluster`; until then, term and indexes are 0. */
  readonly isLoading?: boolean | undefined
  /** Client requests accepted since the process started. */
  readonly requestCount: number
  /** The HTTP port at `cip`; absent if HTTP is disabled. */
  readonly hport?: number | undefined
  /** The failure domain (machine, rack or site); defaults to the host. */
  readonly zone?: string | undefined
  /** Client security requirements; absent in old versions. */
  readonly access?: ClientAccess | undefined
  /** The shard that the first load balancer assigned to a server that has not joined yet. */
  readonly joins?: number | undefined
  /** The server ID that this process gave up when it changed shards. */
  readonly was?: string | undefined
  /** The shard count; absent if unknown or if the cluster is unsharded. */
  readonly shards?: number | undefined
  /** The hash ranges that its shard owns; absent while the shard has its initial range. */
  readonly ranges?: readonly HashRange[] | undefined
  /** The latest resharding plan known to the server, if any. */
  readonly division?: ReshardingPlan | undefined
  /** Its load balancers that do not support shards, as `host:port`. */
  readonly olderBalancers?: readonly string[] | undefined
  /** The peer protocol version (versions.ts); absent before version 3. */
  readonly protocol?: number | undefined
  /** Only a leader sends this field and the next three. */
  readonly reads?: ReadMode | undefined
  /** The membership change in progress, or the reason why there is none. */
  readonly membership?: string | undefined
  readonly members?: readonly MemberNote[] | undefined
  /** The replication factor is 1, so there is no failover. */
  readonly isSingle?: boolean | undefined
  /** Omits the fields that are long and rarely change; see `briefOf`. */
  readonly isBrief?: boolean | undefined
}

const DETAILS = [
  'members',
  'membership',
  'ranges',
  'division',
  'directory',
  'zone',
  'access',
  'olderBalancers',
  'reads',
  'was',
] as const
const BRIEF_WAITS_MAX = 60

/** A report that fits in one datagram, even with the longest host names. */
export function briefOf(report: Report): Report {
  const brief = { ...report, waits: report.waits?.slice(0, BRIEF_WAITS_MAX), isBrief: true }
  for (const name of DETAILS) brief[name] = undefined
  return brief
}

/** Completes a brief report from the same process's previous one. */
export function withDetails(report: Report, before: Report): Report {
  if (!report.isBrief || report.life !== before.life) return report
  const details = Object.fromEntries(DETAILS.map((name) => [name, before[name]]))
  const hasLedSince = report.role === 'leader' && report.term === before.term
  return { ...report, ...details, ...(!hasLedSince && { members: undefined }) }
}

/** A leader's answer to a heartbeat: the fields of its report that change between registrations. */
export interface Ack {
  readonly type: 'lbAck'
  readonly server: Partial<Report> & Pick<Report, 'id'>
}

export function ackOf(report: Report): Ack {
  const fields = Object.keys(ACK).map((name) => [name, report[name as keyof Report]])
  return { type: 'lbAck', server: Object.fromEntries(fields) }
}

/** Completes an `Ack` from the last report; null if that came from another process. */
export function expandAck({ server }: Ack, known: Report | undefined): ToBalancer | null {
  if (!known || known.life !== server.life) return null
  return { type: 'lbHeartbeatResp', server: { ...known, ...ackOf(server as Report).server } }
}

/** The part of a `Plan` (shard-map.ts) that load balancers need. */
export interface ReshardingPlan {
  /** The plan with the highest number wins. */
  readonly number: number
  /** The target number of shards that own keys. */
  readonly wanted: number
  /** The group ID of each shard; null for a shard that is not bootstrapped yet. */
  readonly groups: readonly (string | null)[]
  readonly ended: readonly string[]
  /** An operator has paused migration. */
  readonly isHeld?: boolean | undefined
}

export interface MemberNote extends ServerAddress, Noted {
  readonly voter: boolean
}

/** A server registered with a load balancer. */
export interface Registration extends ServerAddress {
  /** Time since the load balancer last received a datagram from the server. */
  readonly silentMs: number
  /** The server's peer protocol version. */
  readonly protocol?: number | undefined
  readonly hport?: number | undefined
  readonly zone?: string | undefined
}

/** A server of another shard. */
export interface Neighbour extends ServerAddress {
  /** Its group ID. */
  readonly cluster: string
  readonly hport?: number | undefined
  readonly zone?: string | undefined
}

export function digestOf(neighbours: readonly Neighbour[]): number {
  return crc32(JSON.stringify(neighbours))
}

export interface BalancerHttp {
  readonly host?: string
  readonly port: number
}

export type ToBalancer =
  | {
      readonly type: 'register'
      readonly server: Report
      /** This load balancer's zero-based position in the server's `--lb` list. */
      readonly place: number
      /** This load balancer is not first in that list, and all before it are unresponsive. */
      readonly isNext?: boolean | undefined
      /** The digest of the last `neighbours` received from this load balancer. */
      readonly digest?: number | undefined
    }
  | { readonly type: 'lbHeartbeatResp'; readonly server: Report }
  | { readonly type: 'statusResp'; readonly server: Report }

export type ToServer =
  | {
      readonly type: 'registered'
      /** The server ID that it answers. A process gets a new ID when it changes shards. */
      readonly id?: string | undefined
      readonly cluster: string | null
      readonly servers: readonly Registration[]
      /** Echoes `place` from `register`. */
      readonly place: number
      /** Why the load balancer refuses to admit this server. */
      readonly refused?: string | undefined
      /** Incarnation IDs of other processes with this server ID. */
      readonly others?: readonly string[] | undefined
      /** Incarnation ID of a process that must exit because it runs on a copy of another's data. */
      readonly copy?: string | undefined
      /** Why a new server must not join yet. Old versions ignore this and join. */
      readonly waits?: string | undefined
      /** The server's current or assigned shard; absent in an unsharded cluster. */
      readonly shard?: ShardPosition | undefined
      /** Live servers of the other shards; absent if they match the `digest` of `register`. */
      readonly neighbours?: readonly Neighbour[] | undefined
      /** The load balancer's HTTP address; has no host if it listens on all addresses. */
      readonly http?: BalancerHttp | undefined
      /** The load balancer's protocol version (versions.ts); absent before version 10. */
      readonly protocol?: number | undefined
    }
  | {
      readonly type: 'form'
      /** The only server that may bootstrap the group. Absent in old versions. */
      readonly founder?: string | undefined
      readonly cluster: string
      /** Echoes `place` from `register`. */
      readonly place?: number | undefined
      /** The new group's shard; absent in an unsharded cluster. */
      readonly shard?: ShardPosition | undefined
      /** Bootstrap with a replication factor of 1. */
      readonly isSingle?: boolean | undefined
    }
  | { readonly type: 'lbHeartbeat' | 'status'; readonly protocol?: number | undefined }
  | { readonly type: 'campaign' }

/** The maximum number of servers that a load balancer tracks per shard. */
export const SERVERS_MAX = 64
/** The maximum number of neighbours in a message. Older servers reject more than `SERVERS_MAX`. */
export const NEIGHBOURS_MAX = 256
/** The maximum length of a zone name. */
export const ZONE_LENGTH_MAX = 100
/** The maximum number of processes tracked per server ID. */
export const INCARNATIONS_MAX = 8
/** The maximum number of load balancers listed in a report. */
export const BALANCERS_MAX = 8

const isText = (value: unknown): boolean => typeof value === 'string'
const isTextOrNull = (value: unknown): boolean => value === null || isText(value)

const ADDRESS: Shape = { id: isName, cip: isName, cport: isPort, sip: isName, sport: isPort }

const isShard = countWithin(0, SHARDS_MAX - 1)
const isShardCount = countWithin(1, SHARDS_MAX)

export const SHARD: Shape = { index: isShard, count: isShardCount }

const RESHARDING_PLAN: Shape = {
  number: isCount,
  wanted: isShardCount,
  groups: listOf(isNameOrNull, SHARDS_MAX, 1),
  ended: listOf(isName, ENDED_MAX),
  isHeld: optional(isBoolean),
}

const ACK: Shape = {
  id: isName,
  role: oneOf('follower', 'preCandidate', 'candidate', 'leader'),
  term: isCount,
  leader: isNameOrNull,
  lastTerm: isCount,
  lastIndex: isCount,
  commitIndex: isCount,
  appliedIndex: isCount,
  life: optional(isName),
  runsMs: optional(isCount),
  requestCount: isCount,
}

const REPORT: Shape = {
  ...ADDRESS,
  ...ACK,
  cluster: isNameOrNull,
  voter: isBoolean,
  others: optional(listOf(isName, INCARNATIONS_MAX)),
  directory: optional(isText),
  waits: optional(isText),
  isLoading: optional(isBoolean),
  hport: optional(isPort),
  zone: optional(isText),
  access: optional(isClientAccess),
  joins: optional(isShard),
  was: optional(isName),
  shards: optional(isShardCount),
  ranges: optional(listOf(isRange, RANGES_MAX)),
  division: optional(shaped(RESHARDING_PLAN)),
  olderBalancers: optional(listOf(isName, BALANCERS_MAX)),
  protocol: optional(isCount),
  reads: optional(oneOf(...READ_MODES)),
  membership: optional(isText),
  members: optional(
    listOf(
      shaped({ ...ADDRESS, voter: isBoolean, note: isTextOrNull, conditions: areConditions }),
      SERVERS_MAX,
    ),
  ),
  isSingle: optional(isBoolean),
  isBrief: optional(isBoolean),
}

const TO_BALANCER: Readonly<Record<string, Shape>> = {
  register: {
    server: shaped(REPORT),
    place: isCount,
    isNext: optional(isBoolean),
    digest: optional(isCount),
  },
  lbHeartbeatResp: { server: shaped(REPORT) },
  lbAck: { server: shaped(ACK) },
  statusResp: { server: shaped(REPORT) },
}

const TO_SERVER: Readonly<Record<string, Shape>> = {
  registered: {
    id: optional(isName),
    cluster: isNameOrNull,
    servers: listOf(
      shaped({
        ...ADDRESS,
        silentMs: isCount,
        protocol: optional(isCount),
        hport: optional(isPort),
        zone: optional(isText),
      }),
      SERVERS_MAX,
    ),
    place: isCount,
    refused: optional(isText),
    others: optional(listOf(isName, INCARNATIONS_MAX)),
    copy: optional(isName),
    waits: optional(isText),
    shard: optional(shaped(SHARD)),
    neighbours: optional(
      // An older load balancer names every server that it tracks.
      listOf(
        shaped({ ...ADDRESS, cluster: isName, hport: optional(isPort), zone: optional(isText) }),
        SHARDS_MAX * SERVERS_MAX,
      ),
    ),
    http: optional(shaped({ host: optional(isName), port: isPort })),
    protocol: optional(isCount),
  },
  form: {
    founder: optional(isName),
    cluster: isName,
    place: optional(isCount),
    shard: optional(shaped(SHARD)),
    isSingle: optional(isBoolean),
  },
  lbHeartbeat: { protocol: optional(isCount) },
  status: { protocol: optional(isCount) },
  campaign: {},
}

export function encodeDatagram(message: ToBalancer | Ack | ToServer): Buffer {
  return Buffer.from(JSON.stringify(message))
}

/** @param protocol The receiver's version. */
export function datagramsFor(protocol: number, message: Buffer): Buffer[] {
  return protocol >= SINCE.smallDatagrams ? inParts(message) : [message]
}

export function decodeToBalancer(bytes: Buffer): ToBalancer | Ack | null {
  return decode(parseObject(bytes.toString()), TO_BALANCER) as ToBalancer | Ack | null
}

/** @param object The datagram, as returned by `parseObject`. */
export function decodeToServer(object: Record<string, unknown> | null): ToServer | null {
  return decode(object, TO_SERVER) as ToServer | null
}

function decode(object: Record<string, unknown> | null, shapes: Readonly<Record<string, Shape>>) {
  const type = object?.type
  if (typeof type !== 'string' || !Object.hasOwn(shapes, type)) return null
  return hasShape(object, shapes[type] ?? {}) ? object : null
}
