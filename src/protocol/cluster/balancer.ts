/**
 * The datagrams between load balancers and servers: their types, encoding and decoding.
 *
 * Each UDP datagram is one JSON object. A server sends from its peer port; the load balancer
 * answers to the address that a datagram came from.
 *
 *     server            load balancer
 *     register     ->                     every second, and at every change of role
 *                  <-   registered        the cluster, and the servers known
 *                  <-   form              this server shall form the cluster
 *                  <-   lbHeartbeat       to the leader
 *     lbHeartbeatResp ->
 *                  <-   status            when the leader is silent
 *     statusResp   ->
 *                  <-   campaign          stand for election; the voters decide
 */
import { areConditions, type Noted } from './conditions.ts'
import { type HashRange, isRange, RANGES_MAX } from './hash-ranges.ts'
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
import { ENDED_MAX, SHARDS_MAX, type ShardPlace } from './shard-map.ts'
import {
  type ClientAccess,
  isClientAccess,
  READ_MODES,
  type ReadMode,
  type Role,
  type ServerAddress,
} from './status.ts'

/** What a server reports about itself. */
export interface Report extends ServerAddress {
  /** The cluster's id; null until the server has joined one. */
  readonly cluster: string | null
  readonly role: Role
  readonly voter: boolean
  readonly term: number
  /** The id of the leader that it follows; null when it knows none. */
  readonly leader: string | null
  readonly lastTerm: number
  readonly lastIndex: number
  readonly commitIndex: number
  readonly appliedIndex: number
  /**
   * A random name of this process, which tells two processes with the same id apart. Servers of
   * earlier versions do not send it.
   */
  readonly life?: string | undefined
  /** The `life` of each other process that uses the same id, as load balancers told this one. */
  readonly others?: readonly string[] | undefined
  /** How long the process has run since it started, or since its machine woke from suspension. */
  readonly runsMs?: number | undefined
  /** The path of its data directory, shown to people. */
  readonly directory?: string | undefined
  /**
   * Why the server does not join the cluster that a load balancer knows, or takes no part in its
   * own.
   */
  readonly waits?: string | undefined
  /** The server has data of `cluster` and is still loading it; its term and indexes are 0 until then. */
  readonly isLoading?: boolean | undefined
  /** How many requests of clients it has taken since it started. */
  readonly requestCount: number
  /** The port on which it answers HTTP, at `cip`; absent if it does not. */
  readonly hport?: number | undefined
  /** The machine, rack or site whose failure would take it along; absent: its host. */
  readonly zone?: string | undefined
  /** What it requires of its clients; absent from earlier versions. */
  readonly access?: ClientAccess | undefined
  /** The shard that a server without a cluster will join, as the first load balancer said. */
  readonly joins?: number | undefined
  /** The id that this process had before it changed shards: that server is gone. */
  readonly was?: string | undefined
  /** How many shards its cluster has; absent if it does not know that, or has just one. */
  readonly shards?: number | undefined
  /** The hashes of its shard's keys; absent as long as it has the part with which it was founded. */
  readonly ranges?: readonly HashRange[] | undefined
  /** What is planned about the shards, as far as the server knows; absent as long as nothing was. */
  readonly division?: Division | undefined
  /** Load balancers in its list that don't know shards, as `host:port`. */
  readonly olderBalancers?: readonly string[] | undefined
  /**
   * The version of the protocol between servers (versions.ts); servers before version 3 do not send
   * it.
   */
  readonly protocol?: number | undefined
  /**
   * Only a leader sends these four: how reads are confirmed, what changes of the membership are
   * under way or why none are, who the members are, and whether there is one copy of each key.
   */
  readonly reads?: ReadMode | undefined
  readonly membership?: string | undefined
  readonly members?: readonly MemberNote[] | undefined
  /** Each key is on one server only: there is no failover. */
  readonly isSingle?: boolean | undefined
}

/** A part of the plan (shards.ts). */
export interface Division {
  /** The highest counts. */
  readonly number: number
  /** How many shards are to have keys. */
  readonly wanted: number
  /** The group of each shard that there is; null for one that has to be founded. */
  readonly groups: readonly (string | null)[]
  readonly ended: readonly string[]
}

export interface MemberNote extends ServerAddress, Noted {
  readonly voter: boolean
}

/** A server that a load balancer knows. */
export interface Registration extends ServerAddress {
  /** How long ago the balancer last heard from it. */
  readonly silentMs: number
  /** The version of the protocol between servers that it reported. */
  readonly protocol?: number | undefined
  readonly hport?: number | undefined
  readonly zone?: string | undefined
}

/** A server of another shard. */
export interface Neighbour extends ServerAddress {
  /** The id of its group. */
  readonly cluster: string
  readonly hport?: number | undefined
}

export interface BalancerHttp {
  readonly host?: string
  readonly port: number
}

export type ToBalancer =
  | {
      readonly type: 'register'
      readonly server: Report
      /** The position of this balancer in the server's list of balancers, from 0. */
      readonly place: number
      /** Whether there are others before it in that list, and all of them are silent. */
      readonly isNext?: boolean | undefined
    }
  | { readonly type: 'lbHeartbeatResp'; readonly server: Report }
  | { readonly type: 'statusResp'; readonly server: Report }

export type ToServer =
  | {
      readonly type: 'registered'
      readonly cluster: string | null
      readonly servers: readonly Registration[]
      /** The `place` that the server's `register` had. */
      readonly place: number
      /** Why the load balancer does not take this server into the cluster. */
      readonly refused?: string | undefined
      /** The `life` of each other process that uses this server's id. */
      readonly others?: readonly string[] | undefined
      /**
       * The `life` of the process that is refused because it runs on a copy of another one's data.
       * That process ends.
       */
      readonly copy?: string | undefined
      /**
       * Why a server without a cluster does not join this one yet. Servers of earlier versions
       * ignore it and join.
       */
      readonly waits?: string | undefined
      /** Which shard the server belongs to or is to join; absent if there is one. */
      readonly shard?: ShardPlace | undefined
      /** Servers of the other shards; absent from load balancers that don't know shards. */
      readonly neighbours?: readonly Neighbour[] | undefined
      /** Where the load balancer answers HTTP; without a host where it listens on all addresses. */
      readonly http?: BalancerHttp | undefined
      /** The load balancer's version (versions.ts); earlier ones than 10 do not say. */
      readonly protocol?: number | undefined
    }
  | {
      readonly type: 'form'
      /** The server that is meant: no other may form it. Earlier versions do not say. */
      readonly founder?: string | undefined
      readonly cluster: string
      /** The `place` that the server's `register` had. */
      readonly place?: number | undefined
      /** Which shard of its cluster the new group is; absent if there is one. */
      readonly shard?: ShardPlace | undefined
      /** Each key shall be on one server only. */
      readonly isSingle?: boolean | undefined
    }
  | { readonly type: 'lbHeartbeat' }
  | { readonly type: 'status' }
  | { readonly type: 'campaign' }

/** A load balancer knows at most this many servers; so many fit into one datagram. */
export const SERVERS_MAX = 64
/** The longest name of a zone: that datagram has one for each server. */
export const ZONE_LENGTH_MAX = 100
/** At most this many processes that use one id are told apart. */
export const LIVES_MAX = 8
/** At most this many of the load balancers in a server's list are named. */
export const BALANCERS_MAX = 8

const isText = (value: unknown): boolean => typeof value === 'string'
const isTextOrNull = (value: unknown): boolean => value === null || isText(value)

const ADDRESS: Shape = { id: isName, cip: isName, cport: isPort, sip: isName, sport: isPort }

const isShard = countWithin(0, SHARDS_MAX - 1)
const isShardCount = countWithin(1, SHARDS_MAX)

export const SHARD: Shape = { index: isShard, count: isShardCount }

const DIVISION: Shape = {
  number: isCount,
  wanted: isShardCount,
  groups: listOf(isNameOrNull, SHARDS_MAX, 1),
  ended: listOf(isName, ENDED_MAX),
}

const REPORT: Shape = {
  ...ADDRESS,
  cluster: isNameOrNull,
  role: oneOf('follower', 'preCandidate', 'candidate', 'leader'),
  voter: isBoolean,
  term: isCount,
  leader: isNameOrNull,
  lastTerm: isCount,
  lastIndex: isCount,
  commitIndex: isCount,
  appliedIndex: isCount,
  life: optional(isName),
  others: optional(listOf(isName, LIVES_MAX)),
  runsMs: optional(isCount),
  directory: optional(isText),
  waits: optional(isText),
  isLoading: optional(isBoolean),
  requestCount: isCount,
  hport: optional(isPort),
  zone: optional(isText),
  access: optional(isClientAccess),
  joins: optional(isShard),
  was: optional(isName),
  shards: optional(isShardCount),
  ranges: optional(listOf(isRange, RANGES_MAX)),
  division: optional(shaped(DIVISION)),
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
}

const TO_BALANCER: Readonly<Record<string, Shape>> = {
  register: { server: shaped(REPORT), place: isCount, isNext: optional(isBoolean) },
  lbHeartbeatResp: { server: shaped(REPORT) },
  statusResp: { server: shaped(REPORT) },
}

const TO_SERVER: Readonly<Record<string, Shape>> = {
  registered: {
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
    others: optional(listOf(isName, LIVES_MAX)),
    copy: optional(isName),
    waits: optional(isText),
    shard: optional(shaped(SHARD)),
    neighbours: optional(
      listOf(shaped({ ...ADDRESS, cluster: isName, hport: optional(isPort) }), SERVERS_MAX),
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
  lbHeartbeat: {},
  status: {},
  campaign: {},
}

export function encodeDatagram(message: ToBalancer | ToServer): Buffer {
  return Buffer.from(JSON.stringify(message))
}

export function decodeToBalancer(bytes: Buffer): ToBalancer | null {
  return decode(parseObject(bytes.toString()), TO_BALANCER) as ToBalancer | null
}

/** @param object The datagram as `parseObject` read it. */
export function decodeToServer(object: Record<string, unknown> | null): ToServer | null {
  return decode(object, TO_SERVER) as ToServer | null
}

function decode(object: Record<string, unknown> | null, shapes: Readonly<Record<string, Shape>>) {
  const type = object?.type
  if (typeof type !== 'string' || !Object.hasOwn(shapes, type)) return null
  return hasShape(object, shapes[type] ?? {}) ? object : null
}
