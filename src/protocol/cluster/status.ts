/**
 * The reply to `status` from a load balancer or a server: one line of JSON. Pure.
 *
 * A load balancer receives reports from all servers. A server knows less about its peers and uses
 * null for unknown values. Property names are part of the public JSON format.
 */

import { WRONG_PROTOCOL } from '../words.ts'
import { BACKUP_STATUS } from './backup-record.ts'
import { areConditions, NOTED } from './conditions.ts'
import { areRanges } from './hash-ranges.ts'
import {
  extensible,
  fieldsOf,
  hasShape,
  isBoolean,
  isCount,
  isInteger,
  isName,
  isNumber,
  isPort,
  isText,
  listOf,
  optional,
  orNull,
  parseObject,
  type Shaped,
  shaped,
} from './shape.ts'
import { OLDEST_PEER_RELEASE } from './versions.ts'

/** How reads are confirmed: by a quorum each time, by leases, or by leases only for hits of cached keys. */
export const READ_MODES = ['quorum', 'lease', 'cache-lease'] as const
export type ReadMode = (typeof READ_MODES)[number]

/** The most members of a shard, voters and learners together. */
export const MEMBERS_MAX = 16
/** The bound on each list in a reply. */
const LISTED_MAX = 1_000

/** `mutual`: clients need a certificate. */
export type TlsMode = 'off' | 'optional' | 'required' | 'mutual'

export const CLIENT_ACCESS = {
  /** Absent for a load balancer, which has no users. */
  login: optional(isBoolean),
  tls: extensible<TlsMode>(),
  /** Seconds until its certificate chain expires; negative afterwards. */
  certificateLeftS: optional(isInteger),
}
/** What a process requires of its clients. */
export type ClientAccess = Shaped<typeof CLIENT_ACCESS>

/** Why a datagram or stream was dropped at a peer port: stable label and display text. */
export const DROP_REASONS = {
  plain: 'without a key',
  unknownKey: 'with an unknown key',
  forged: 'failing authentication',
  repeated: 'repeated',
  foreign: 'misaddressed',
  senseless: 'with invalid content',
  tooOld: `from a version before ${OLDEST_PEER_RELEASE}`,
} as const
export type DropReason = keyof typeof DROP_REASONS

const PEER_TRANSPORT_STATUS = {
  /** The IDs of the accepted cluster keys. The first key is used for sending. */
  keys: listOf(isName, LISTED_MAX),
  acceptsPlain: isBoolean,
  /** Counts since the process started; zero counts are omitted. */
  dropped: shaped(fieldsOf(Object.keys(DROP_REASONS) as DropReason[], optional(isCount))),
}
/** How a process authenticates its traffic with servers and load balancers. */
export type PeerTransportStatus = Shaped<typeof PEER_TRANSPORT_STATUS>

const SHARD_STATUS = {
  /** The shard's number, from 0. */
  shard: isCount,
  /** The group ID (shard-map.ts), for programs. Users are shown the cluster ID. */
  group: orNull(isName),
  /** As for a cluster. */
  leader: orNull(isName),
  whyNoLeader: orNull(isText),
  membership: orNull(isText),
  /** Server IDs. */
  members: listOf(isName, LISTED_MAX),
  /** The hash ranges that the shard owns; absent if unknown. */
  ranges: optional(areRanges),
  /** How long servers of other shards have had no contact with a leader of this shard. */
  unreachableMs: optional(isNumber),
}
export type ShardStatus = Shaped<typeof SHARD_STATUS>

export const RAFT_ROLES = ['follower', 'preCandidate', 'candidate', 'leader'] as const
export type Role = (typeof RAFT_ROLES)[number]

export const SERVER_ADDRESS = {
  /** The server's ID. */
  id: isName,
  /** The host and port for clients. */
  cip: isName,
  cport: isPort,
  /** The host and port for other servers and for load balancers. */
  sip: isName,
  sport: isPort,
}
export type ServerAddress = Shaped<typeof SERVER_ADDRESS>

/** Names a member of a token cluster by its peer address: its client address is usually loopback. */
export function atPeerAddress<Server extends ServerAddress>(server: Server): Server {
  return { ...server, cip: server.sip, cport: server.sport }
}

const LOST_SERVER_STATUS = {
  id: isName,
  cip: isName,
  cport: isPort,
  removedMsAgo: isNumber,
}
/** A server that was removed after it died without a graceful stop, and is not replaced yet. */
export type LostServerStatus = Shaped<typeof LOST_SERVER_STATUS>

const MEMBER_STATUS = {
  ...SERVER_ADDRESS,
  ...NOTED,
  /** The ID of its cluster; null before it joins. */
  cluster: orNull(isName),
  /** `leader`, `follower`, `candidate` or `preCandidate`. */
  role: orNull(extensible<Role>()),
  /** Whether it counts toward the majority. */
  voter: isBoolean,
  /** Its current Raft term. */
  term: orNull(isNumber),
  /** The term and the index of its last log entry. */
  lastTerm: orNull(isNumber),
  lastIndex: orNull(isNumber),
  /** The highest index that it knows to be committed, and the highest that it has applied. */
  commitIndex: orNull(isNumber),
  appliedIndex: orNull(isNumber),
  /** The time since the queried process last heard from it. */
  lastHeardMsAgo: orNull(isNumber),
  /** Whether it has answered in the last 3 s. */
  alive: orNull(isBoolean),
  /** Approximate size of the entries that the member lacks. Only its leader reports it. */
  lagBytes: optional(orNull(isNumber)),
  /** Whether it receives or loads a snapshot, and gets further. Only its leader reports it. */
  isCopying: optional(isBoolean),
  /** The failure domain; absent if unknown or if the cluster is unsharded. */
  zone: optional(isText),
  /** From a load balancer: the server's peer protocol version. */
  protocol: optional(isCount),
  /** From a load balancer: how long the server has run without its shard's leader adding it. */
  unjoinedMs: optional(isNumber),
  /** Reported only by load balancers. */
  access: optional(shaped(CLIENT_ACCESS)),
}
export type MemberStatus = Shaped<typeof MEMBER_STATUS>

const CLUSTER_STATUS = {
  /** The cluster's ID; null before the cluster has formed. */
  cluster: orNull(isName),
  /** The leader's ID; null if there is no leader. */
  leader: orNull(isName),
  /** Why there is no leader; null if every shard has a leader. */
  whyNoLeader: orNull(isText),
  /** The membership change in progress, or the reason why there is none. */
  membership: orNull(isText),
  /** How reads are confirmed: `quorum`, `cache-lease` or `lease`. */
  reads: optional(orNull(extensible<ReadMode>())),
  /** The members of all shards. */
  members: listOf(shaped(MEMBER_STATUS), LISTED_MAX),
  /** Absent in an unsharded cluster. If present, `leader` and `membership` describe shard 0. */
  shards: optional(listOf(shaped(SHARD_STATUS), LISTED_MAX)),
  /** Present if the replication factor is deliberately 1, so there is no failover. */
  isSingle: optional(isBoolean),
  /** Present in a token cluster. Every member then has the client address of the responding server. */
  hasToken: optional(isBoolean),
  /** Whether the responding server runs with `--peers`, and so has no file with a token. */
  hasPeerList: optional(isBoolean),
  /** Present while the responding server is starting, and another member executes its clients' requests. */
  isRelaying: optional(isBoolean),
  /** Why the answering member of a token cluster has no peer address; absent if it has an address. */
  whyNoAddress: optional(isText),
  /** In a token cluster: the responding server's `--max-voters` and `--evict-after`. */
  membershipRules: optional(shaped({ votersMax: isNumber, evictAfterMs: isNumber })),
  /** Present if the responding server has no peer port. */
  isStandalone: optional(isBoolean),
  /** Migration progress; absent if no migration is pending or the server does not know. */
  moving: optional(isText),
  /** With `moving`: how long the server has seen the migration make no progress. */
  stalledMs: optional(isNumber),
  /** Client ports for which `raftcached up` found server data but started no server. */
  unusedDataPorts: optional(listOf(isPort, LISTED_MAX)),
  /**
   * Once a backup is recorded: `ageMs` of the last good backup, `everyMs` of its schedule, and
   * `failure` of a later attempt. Only shard 0 records backups.
   */
  backup: optional(shaped(BACKUP_STATUS)),
  /** From a server: the lost servers of its own shard; absent if there are none. */
  lostServers: optional(listOf(shaped(LOST_SERVER_STATUS), LISTED_MAX)),
  /** The responding server's ID; absent for load balancers. */
  server: optional(isName),
  /** Conditions observed by the responding process. */
  conditions: optional(areConditions),
  /** The responding process's peer transport. */
  gate: optional(shaped(PEER_TRANSPORT_STATUS)),
  /** The responding process's client security requirements. */
  access: optional(shaped(CLIENT_ACCESS)),
  /** Where other machines need no login. It is no condition, because it is only advisory. */
  openPorts: optional(listOf(isText, Number.POSITIVE_INFINITY)),
  /** The responding process's settings that do not take effect as written; no condition either. */
  settingWarnings: optional(listOf(isText, Number.POSITIVE_INFINITY)),
  /** The data directory, if the responding server has found it empty, although its unit had data. */
  startedEmptyIn: optional(isText),
}
export type ClusterStatus = Shaped<typeof CLUSTER_STATUS>

/** In the data directory. */
export const EMPTY_START_MARKER = 'started-empty'

export function describeEmptyStart(directory: string): string {
  return `the server has started empty, although ${directory} had data: stop the server and its socket unit, mount its disk and start the server again, or end this warning with sudo rm ${directory}/${EMPTY_START_MARKER}`
}

export function describeOpenPorts(ports: readonly string[]): string {
  return `any machine that reaches ${ports.join(' or ')} can list, read and change all items, without a login`
}

/**
 * Parses and validates a reply, which may come from any program if the port was mistyped.
 * @param who Names the sender.
 */
export function parseStatus([line = '']: readonly string[], who: string): ClusterStatus {
  const status = parseObject(line)
  if (!hasShape(status, CLUSTER_STATUS)) throw new Error(`${who} ${WRONG_PROTOCOL}`)
  return status
}

export function quorumSize(voterCount: number): number {
  return Math.floor(voterCount / 2) + 1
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
  const majority = quorumSize(voters.length)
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
  return `${liveCount} of ${voters.length} voters answer, a majority is ${majority}: start ${which} ${names}; if the data of most voters seems lost, run "raftcached status" on another machine, and then see "raftcached recover --help"`
}

/** @param ports In ascending order; see `ClusterStatus.unusedDataPorts`. */
export function describeUnusedData(ports: readonly number[]): string {
  const names = ports.map((port) => `srv-${port}`).join(', ')
  return `raftcached up started no server for the data in ${names}: to use it, restart with a --cport and --servers that include port ${ports.join(', ')}`
}

/** The reason for having no leader while a load balancer is about to choose the first server. */
export const FORMING = 'forming a cluster'
const TO_FORM = ' to form the cluster'

/** The reason once it has chosen that server. */
export function describeAwaitedBootstrap(id: string): string {
  return `waiting for server ${id}${TO_FORM}`
}

/** Only the reason tells a new cluster, which needs just time, from one whose data is missing. */
export function isForming({ whyNoLeader }: ClusterStatus): boolean {
  return [FORMING, TO_FORM].some((ending) => whyNoLeader?.endsWith(ending))
}
