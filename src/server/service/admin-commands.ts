/**
 * The commands that change a server or its cluster, one row for each. Permissions are in
 * permission.ts.
 *
 * The reply to a change of the cluster begins with `done` or `removed`, with `refused`, or with
 * `waiting` if the client should ask again. Its last line is `end`.
 */

import { resultOfWords } from '../../protocol/cluster/backup-record.ts'
import {
  listNamed,
  listOfWords,
  protocolForLists,
  unionOf,
  whyNoList,
  withoutPrefixes,
} from '../../protocol/cluster/eviction-settings.ts'
import { settingNamed } from '../../protocol/cluster/settings.ts'
import type { Layout } from '../../protocol/cluster/shard-state.ts'
import { OLDEST_PEER_PROTOCOL } from '../../protocol/cluster/versions.ts'
import type { Request } from '../../protocol/memcached/requests.ts'
import { WHY_OLDER } from '../peers/refusals.ts'
import type { Replica } from '../replica/replica.ts'
import type { ReshardResult } from '../shards/migration/reshard.ts'
import type { ClientGateway } from './client-gateway.ts'

/** The server that a command acts on. */
export interface AdminTarget {
  readonly gateway: ClientGateway
  /** The number of running servers in all shards. */
  readonly runningCount: number
  verbosity: number
  setMemoryLimit(bytes: number): void
  reshard(wanted: number | Layout | null, submitted?: number): ReshardResult
}

type RequestOf<Kind> = Extract<Request, { readonly kind: Kind }>
type Command<Kind> = (request: RequestOf<Kind>, target: AdminTarget) => string

const COMMANDS = {
  verbosity: setVerbosity,
  memoryLimit: setMemoryLimit,
  remove: needsReplica(remove),
  transferLeadership: needsReplica(transferLeadership),
  setting: changeSetting,
  eviction: needsReplica(changeEviction),
  recordBackup: needsReplica(recordBackup),
  moveServer,
  reshard: needsReplica(changeShardCount),
} satisfies { readonly [Kind in Request['kind']]?: Command<Kind> }

export type AdminRequest = RequestOf<keyof typeof COMMANDS>

/** @returns the reply, which is empty if the request has `noreply`. */
export function runAdminCommand(request: AdminRequest, target: AdminTarget): string {
  return (COMMANDS[request.kind] as Command<AdminRequest['kind']>)(request, target)
}

/** Whether the reply says that a change of the cluster is complete. */
export function isCompleted(reply: string): boolean {
  return /^(done|removed) /.test(reply)
}

function needsReplica<T>(
  run: (request: T, replica: Replica, target: AdminTarget) => string,
): (request: T, target: AdminTarget) => string {
  return (request, target) => {
    const { replica, whyNoReplica } = target.gateway
    return replica ? run(request, replica, target) : failure(whyNoReplica)
  }
}

function failure(why: string): string {
  return `SERVER_ERROR ${why}\r\nend\r\n`
}

/** @param moreLines Complete lines that precede `end`. */
function progress(
  { isDone, isRefused, why }: Pick<ReshardResult, 'isDone' | 'isRefused' | 'why'>,
  moreLines = '',
): string {
  return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\n${moreLines}end\r\n`
}

function setVerbosity({ level, noreply }: RequestOf<'verbosity'>, target: AdminTarget): string {
  target.verbosity = level
  return noreply ? '' : 'OK\r\n'
}

function setMemoryLimit(request: RequestOf<'memoryLimit'>, target: AdminTarget): string {
  target.setMemoryLimit(request.limitBytes)
  return request.noreply ? '' : 'OK\r\n'
}

function remove({ server, isForced }: RequestOf<'remove'>, replica: Replica): string {
  const { isOut, why } = replica.admin.remove(server, isForced === true)
  return `${isOut ? 'removed' : 'waiting'} ${why}\r\nend\r\n`
}

function transferLeadership(request: RequestOf<'transferLeadership'>, replica: Replica): string {
  return progress(replica.admin.transferLeadershipFrom(request.server))
}

function changeSetting(request: RequestOf<'setting'>, { gateway }: AdminTarget): string {
  const { canonical, rule } = settingNamed(request.name)
  const word = canonical(request.word)
  if (word === null) return failure(rule)
  if (!gateway.replica) return failure(gateway.whyNoReplica)
  if (request.name === 'growth' && gateway.hasToken) {
    const why =
      'a token cluster sets growth itself: add or take out machines with raftcached join and leave'
    return progress({ isDone: false, isRefused: true, why })
  }
  return progress(gateway.replica.admin.changeSetting(request.name, word))
}

function changeEviction(
  { words }: RequestOf<'eviction'>,
  { admin, raft }: Replica,
  { gateway }: AdminTarget,
): string {
  if (/^version \d{1,15}$/.test(words.join(' ')))
    return progress(admin.awaitEviction(Number(words[1])))
  if (words.join(' ') === 'changes') return progress(admin.countReclassified())
  const edit = words[0] === 'add' || words[0] === 'remove' ? words[0] : null
  const [word, ...prefixes] = words.slice(edit ? 1 : 0)
  const name = listNamed(word)
  if (!name || prefixes.length === 0) {
    return failure(
      'expected evict LIST, keep LIST, keep-id LIST, except LIST or except-suffix LIST, which may follow add or remove; version N; or changes',
    )
  }
  const given = listOfWords(prefixes)
  const invalid = whyNoList(name, given)
  if (invalid !== null) return failure(invalid)
  const current = raft.config.eviction?.[name] ?? []
  const list = edit === null ? given : (edit === 'add' ? unionOf : withoutPrefixes)(current, given)
  // An older shard would adopt the new version with a form that it cannot read.
  const since = protocolForLists({ [name]: list })
  const isTooNew = since > OLDEST_PEER_PROTOCOL && !gateway.speaks(since)
  const why = isTooNew ? WHY_OLDER : whyNoList(name, list)
  if (why !== null) return progress({ isDone: false, isRefused: true, why })
  return progress(admin.changeEviction({ [name]: list }))
}

/** Without words, replies with the cluster's time. */
function recordBackup(
  { words }: RequestOf<'recordBackup'>,
  replica: Replica,
  { gateway }: AdminTarget,
): string {
  if (words.length === 0) return progress({ isDone: true, why: `${Math.floor(gateway.unixMs)}` })
  const result = resultOfWords(words)
  if (!result) return failure('expected TIME INTERVAL [FAILURE]')
  return progress(replica.admin.recordBackup(result))
}

function moveServer({ server, shard }: RequestOf<'moveServer'>, { gateway }: AdminTarget): string {
  const unsharded = { isDone: false, isRefused: true, why: 'the cluster has one shard' }
  return progress(gateway.shards?.moveServer(server, shard) ?? unsharded)
}

function changeShardCount(
  { wanted, plan }: RequestOf<'reshard'>,
  _replica: Replica,
  target: AdminTarget,
): string {
  const isCount = /^[1-9]\d{0,3}$/.test(wanted)
  if (!isCount && wanted !== 'stop') return failure('the argument must be a shard count or "stop"')
  if (Number(wanted) > 1 && target.gateway.hasToken) {
    const why =
      'a token cluster has one shard: for more, restore a backup into a cluster with a load balancer'
    return progress({ isDone: false, isRefused: true, why })
  }
  const result = target.reshard(isCount ? Number(wanted) : null, Number(plan) || 0)
  const hasPlan = plan !== undefined && result.number !== undefined
  return progress(result, hasPlan ? `plan ${result.number} ${target.runningCount}\r\n` : '')
}
