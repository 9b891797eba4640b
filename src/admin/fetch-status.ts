/** Fetches the status of a cluster from a load balancer or a server. */

import { askBalancers, type ProcessKind, type Reply } from '../client/balancer-client.ts'
import { withReachableMembers, withResolvedHosts } from '../client/reachable-members.ts'
import { type Address, addressText, type Io } from '../io/io.ts'
import { isBackupStatus } from '../protocol/cluster/backup-record.ts'
import { areConditions } from '../protocol/cluster/conditions.ts'
import {
  type Check,
  hasShape,
  isBoolean,
  isCount,
  isName,
  isNameOrNull,
  isPort,
  listOf,
  optional,
  parseObject,
  shaped,
} from '../protocol/cluster/shape.ts'
import { SHARDS_MAX } from '../protocol/cluster/shard-map.ts'
import { type ClusterStatus, DROP_REASONS, isClientAccess } from '../protocol/cluster/status.ts'

/** Every member is listed at its own address. */
export async function fetchStatus(
  io: Io,
  addresses: readonly Address[],
  whom: ProcessKind = 'load balancer',
  timeoutMs?: number,
): Promise<ClusterStatus> {
  const read = (lines: string[], reply: Reply) =>
    withResolvedHosts(readStatus(lines, senderOf(reply, addresses, whom)), reply)
  return askBalancers(io, addresses, 'status', read, whom, timeoutMs)
}

/** Every member is listed at the address to which requests for that member should be sent. */
export async function fetchRoutedStatus(
  io: Io,
  addresses: readonly Address[],
  whom: ProcessKind,
): Promise<ClusterStatus> {
  const read = (lines: string[], reply: Reply) =>
    withReachableMembers(io, readStatus(lines, senderOf(reply, addresses, whom)), reply)
  return askBalancers(io, addresses, 'status', read, whom)
}

function senderOf(reply: Reply, addresses: readonly Address[], whom: ProcessKind): string {
  return addresses.length === 1 ? `${whom} ${addressText(reply.asked)}` : `a ${whom}`
}

const MEMBERS_MAX = 1_000

const isTextOrNull: Check = (value) => value === null || typeof value === 'string'
const isNumberOrNull: Check = (value) => value === null || Number.isFinite(value)

const isMember = shaped({
  id: isName,
  cip: isName,
  cport: isPort,
  cluster: isNameOrNull,
  role: isTextOrNull,
  voter: isBoolean,
  alive: (value) => value === null || isBoolean(value),
  note: isTextOrNull,
  conditions: areConditions,
  lagBytes: optional(isNumberOrNull),
  term: isNumberOrNull,
  lastIndex: isNumberOrNull,
  commitIndex: isNumberOrNull,
  appliedIndex: isNumberOrNull,
  lastHeardMsAgo: isNumberOrNull,
  zone: optional(isTextOrNull),
  unjoinedMs: optional(isCount),
  access: optional(isClientAccess),
})

const isShard = shaped({
  shard: isCount,
  group: isNameOrNull,
  leader: isNameOrNull,
  whyNoLeader: isTextOrNull,
  membership: isTextOrNull,
  members: listOf(isName, MEMBERS_MAX),
  unreachableMs: optional(isCount),
})

const isGate = shaped({
  keys: listOf(isName, MEMBERS_MAX),
  acceptsPlain: isBoolean,
  dropped: shaped(
    Object.fromEntries(Object.keys(DROP_REASONS).map((why) => [why, optional(isCount)])),
  ),
})

/** The fields that are used here; there may be more. */
const STATUS_SHAPE = {
  cluster: isNameOrNull,
  leader: isNameOrNull,
  whyNoLeader: isTextOrNull,
  membership: isTextOrNull,
  reads: optional(isTextOrNull),
  members: listOf(isMember, MEMBERS_MAX),
  server: optional(isName),
  conditions: areConditions,
  gate: optional(isGate),
  access: optional(isClientAccess),
  shards: optional(listOf(isShard, SHARDS_MAX)),
  stalledMs: optional(isCount),
  backup: optional(isBackupStatus),
  lostServers: optional(
    listOf(shaped({ id: isName, cip: isName, cport: isPort, removedMsAgo: isCount }), MEMBERS_MAX),
  ),
  unusedDataPorts: optional(listOf(isPort, MEMBERS_MAX)),
}

/** Parses and validates a reply, which may come from any program if the port was mistyped. */
function readStatus([line = '']: readonly string[], who: string): ClusterStatus {
  const object = parseObject(line)
  if (!hasShape(object, STATUS_SHAPE)) throw new Error(`${who} does not speak this protocol`)
  return object as unknown as ClusterStatus
}
