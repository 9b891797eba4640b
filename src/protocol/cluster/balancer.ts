/**
 * Datagrams between load balancers and servers: types, encoding and decoding.
 *
 * Each message is one JSON object, so all property names here are wire format. A server sends from
 * its peer port, and the load balancer replies to the source address. A large message is sent in
 * parts (parts.ts).
 *
 *     server            load balancer
 *     register     ->                     every second, and on every role change
 *                  <-   registered        the cluster ID and the known servers
 *                  <-   form              bootstrap the cluster
 *                  <-   lbHeartbeat       sent to the leader
 *     lbHeartbeatResp ->                  or, from a leader, the shorter lbAck
 *                  <-   status            sent when the leader is unresponsive
 *     statusResp   ->
 *                  <-   campaign          start an election
 */
import { crc32 } from 'node:zlib'
import { NOTED } from './conditions.ts'
import { areRanges } from './hash-ranges.ts'
import {
  isBoolean,
  isCount,
  isMessageOf,
  isName,
  isPort,
  isText,
  listOf,
  type MessageOf,
  oneOf,
  optional,
  orNull,
  parseObject,
  type Shaped,
  shaped,
} from './shape.ts'
import { isShardCount, isShardIndex, PLAN, SHARD_POSITION } from './shard-state.ts'
import { CLIENT_ACCESS, RAFT_ROLES, SERVER_ADDRESS } from './status.ts'

/** The maximum number of servers that a load balancer tracks per shard. */
export const SERVERS_MAX = 64
/** The maximum number of neighbours in a message. */
export const NEIGHBOURS_MAX = 256
/** The maximum length of a zone name. */
export const ZONE_LENGTH_MAX = 100
/** The maximum number of processes tracked per server ID. */
export const INCARNATIONS_MAX = 8

const RESHARDING_PLAN = {
  /** The plan with the highest number wins. */
  number: isCount,
  /** The target number of shards that own keys. */
  wanted: isShardCount,
  /** The group ID of each shard; null for a shard that is not bootstrapped yet. */
  groups: PLAN.groups,
  ended: PLAN.ended,
  /** An operator has paused migration. */
  isHeld: optional(isBoolean),
}
/** The part of a `Plan` (shard-state.ts) that load balancers need. */
export type ReshardingPlan = Shaped<typeof RESHARDING_PLAN>

const MEMBER_NOTE = {
  ...SERVER_ADDRESS,
  ...NOTED,
  voter: isBoolean,
}

/** The fields of a report that change between registrations, and those that identify it. */
const ACK = {
  id: isName,
  role: oneOf(...RAFT_ROLES),
  term: isCount,
  /** The leader's ID; null if unknown. */
  leader: orNull(isName),
  lastTerm: isCount,
  lastIndex: isCount,
  commitIndex: isCount,
  appliedIndex: isCount,
  /** Random incarnation ID; distinguishes processes with one server ID. */
  life: optional(isName),
  /** Time since the process started or its machine resumed from suspension. */
  runsMs: optional(isCount),
  /** Client requests accepted since the process started. */
  requestCount: isCount,
}

const REPORT = {
  ...SERVER_ADDRESS,
  ...ACK,
  /** The cluster ID; null until the server has joined a cluster. */
  cluster: orNull(isName),
  voter: isBoolean,
  /** Incarnation IDs of other processes with this server ID, as reported by load balancers. */
  others: optional(listOf(isName, INCARNATIONS_MAX)),
  /** The path of the data directory, for display. */
  directory: optional(isText),
  /** Why the server is not joining the load balancer's cluster, or is inactive in its own. */
  waits: optional(isText),
  /** The server is still loading its data for `cluster`; until then, term and indexes are 0. */
  isLoading: optional(isBoolean),
  /** The HTTP port at `cip`; absent if HTTP is disabled. */
  hport: optional(isPort),
  /** The failure domain (machine, rack or site); defaults to the host. */
  zone: optional(isText),
  /** Client security requirements. */
  access: optional(shaped(CLIENT_ACCESS)),
  /** The shard that the first load balancer assigned to a server that has not joined yet. */
  joins: optional(isShardIndex),
  /** The server ID that this process gave up when it changed shards. */
  was: optional(isName),
  /** The shard count; absent if unknown or if the cluster is unsharded. */
  shards: optional(isShardCount),
  /** The hash ranges that its shard owns; absent while the shard has its initial range. */
  ranges: optional(areRanges),
  /** The latest resharding plan known to the server, if any. */
  division: optional(shaped(RESHARDING_PLAN)),
  /** The peer protocol version (versions.ts). */
  protocol: optional(isCount),
  /** Only a leader sends this field and the next four. */
  reads: optional(oneOf('quorum', 'lease')),
  /** With `quorum`: the read mode is `cache-lease`. */
  hasCacheLeases: optional(isBoolean),
  /** The membership change in progress, or the reason why there is none. */
  membership: optional(isText),
  members: optional(listOf(shaped(MEMBER_NOTE), SERVERS_MAX)),
  /** The replication factor is 1, so there is no failover. */
  isSingle: optional(isBoolean),
  /** Omits the fields in `DETAILS`. Protocol 18 registers so until a load balancer has answered. */
  isBrief: optional(isBoolean),
}
/** What a server reports about itself. */
export type Report = Shaped<typeof REPORT>

const DETAILS = [
  'members',
  'membership',
  'ranges',
  'division',
  'directory',
  'zone',
  'access',
  'reads',
  'hasCacheLeases',
  'was',
] as const

/** Completes a brief report from the same process's previous one. */
export function withDetails(report: Report, before: Report): Report {
  if (!report.isBrief || report.life !== before.life) return report
  const details = Object.fromEntries(DETAILS.map((name) => [name, before[name]]))
  const hasLedSince = report.role === 'leader' && report.term === before.term
  return { ...report, ...details, ...(!hasLedSince && { members: undefined }) }
}

/** A leader's answer to a heartbeat: the fields of its report that change between registrations. */
export type Ack = MessageOf<typeof TO_BALANCER, 'lbAck'>

export function ackOf(report: Ack['server']): Ack {
  const fields = Object.keys(ACK).map((name) => [name, report[name as keyof typeof ACK]])
  return { type: 'lbAck', server: Object.fromEntries(fields) }
}

/** Completes an `Ack` from the last report; null if that came from another process. */
export function expandAck({ server }: Ack, known: Report | undefined): ToBalancer | null {
  if (!known || known.life !== server.life) return null
  return { type: 'lbHeartbeatResp', server: { ...known, ...ackOf(server).server } }
}

const REGISTRATION = {
  ...SERVER_ADDRESS,
  /** Time since the load balancer last received a datagram from the server. */
  silentMs: isCount,
  /** The server's peer protocol version. */
  protocol: optional(isCount),
  hport: optional(isPort),
  zone: optional(isText),
}
/** A server registered with a load balancer. */
export type Registration = Shaped<typeof REGISTRATION>

const NEIGHBOUR = {
  ...SERVER_ADDRESS,
  /** Its group ID. */
  cluster: isName,
  hport: optional(isPort),
  zone: optional(isText),
}
/** A server of another shard. */
export type Neighbour = Shaped<typeof NEIGHBOUR>

export function digestOf(neighbours: readonly Neighbour[]): number {
  return crc32(JSON.stringify(neighbours))
}

const BALANCER_HTTP = {
  host: optional(isName),
  port: isPort,
}
export type BalancerHttp = Shaped<typeof BALANCER_HTTP>

const TO_BALANCER = {
  register: {
    server: shaped(REPORT),
    /** This load balancer's rank: its zero-based position in the server's `--lb` list. */
    place: isCount,
    /** This load balancer is not first in that list, and all before it are unresponsive. */
    isNext: optional(isBoolean),
    /** The digest of the last `neighbours` received from this load balancer. */
    digest: optional(isCount),
  },
  lbHeartbeatResp: { server: shaped(REPORT) },
  lbAck: { server: shaped(ACK) },
  statusResp: { server: shaped(REPORT) },
}
export type ToBalancer = Exclude<MessageOf<typeof TO_BALANCER>, Ack>

const TO_SERVER = {
  registered: {
    /** The server ID that it answers. A process gets a new ID when it changes shards. */
    id: optional(isName),
    cluster: orNull(isName),
    servers: listOf(shaped(REGISTRATION), SERVERS_MAX),
    /** Echoes `place` from `register`. */
    place: isCount,
    /** Why the load balancer refuses to admit this server. */
    refused: optional(isText),
    /** Incarnation IDs of other processes with this server ID. */
    others: optional(listOf(isName, INCARNATIONS_MAX)),
    /** Incarnation ID of a process that must exit because it runs on a copy of another's data. */
    copy: optional(isName),
    /** Why a new server must not join yet. */
    waits: optional(isText),
    /** The server's current or assigned shard; absent in an unsharded cluster. */
    shard: optional(shaped(SHARD_POSITION)),
    /** Live servers of the other shards; absent if they match the `digest` of `register`. */
    neighbours: optional(listOf(shaped(NEIGHBOUR), NEIGHBOURS_MAX)),
    /** The load balancer's HTTP address; has no host if it listens on all addresses. */
    http: optional(shaped(BALANCER_HTTP)),
    /** The load balancer's protocol version (versions.ts). */
    protocol: optional(isCount),
  },
  form: {
    /** The only server that may bootstrap the group. */
    founder: isName,
    cluster: isName,
    /** Echoes `place` from `register`. */
    place: isCount,
    /** The new group's shard; absent in an unsharded cluster. */
    shard: optional(shaped(SHARD_POSITION)),
    /** Bootstrap with a replication factor of 1. */
    isSingle: optional(isBoolean),
  },
  lbHeartbeat: { protocol: optional(isCount) },
  status: { protocol: optional(isCount) },
  campaign: {},
}
export type ToServer = MessageOf<typeof TO_SERVER>

export function encodeDatagram(message: ToBalancer | Ack | ToServer): Buffer {
  return Buffer.from(JSON.stringify(message))
}

export function decodeToBalancer(bytes: Buffer): ToBalancer | Ack | null {
  const object = parseObject(bytes.toString())
  return isMessageOf(object, TO_BALANCER) ? object : null
}

/** @param object The datagram, as returned by `parseObject`. */
export function decodeToServer(object: Record<string, unknown> | null): ToServer | null {
  return isMessageOf(object, TO_SERVER) ? object : null
}

/** Parameters for bootstrapping a group, besides its ID. */
export type BootstrapParams = Pick<Extract<ToServer, { type: 'form' }>, 'shard' | 'isSingle'>
