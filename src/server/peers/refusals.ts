/** Refusal messages for clients and operators. Pure. */

import { OPEN, shardToOpenIn } from '../../protocol/commands/session-lines.ts'
import { errorLine, NO_DISK, NO_MEMORY, OLDER_SERVERS } from '../../protocol/memcached/replies.ts'
import type { Refusal } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import type { Lack, WriteOutcome } from './peer-outcomes.ts'

export const WHY_OLDER = `${OLDER_SERVERS} that do not know this: bring every server to this version`

export const WHY_RECOVERING =
  'shard 0 was recovered, and has not heard from all other shards yet: run raftcached shards to list the missing ones'

export const WHY_UNAWARE =
  'this server does not know yet that keys have moved between shards: try again, or ask another server'

/** Whether the sender retries after this refusal. Only the text is sent, so it must not change. */
export function isUnaware(outcome: WriteOutcome): boolean {
  return outcome.kind === 'notStored' && outcome.why === WHY_UNAWARE
}

/** The sender repeats the flush. Only the text is sent, so it must not change. */
export const WHY_COUNTING = 'the items are being counted after a change of the lists: flush again'

/** The key has migrated: retry on its new shard. Clients see this only if the retry times out. */
export const MOVED_OUTCOME: WriteOutcome = {
  kind: 'notStored',
  why: 'its key is on its way to another shard',
  hasMoved: true,
}

/** The outcome of a write that lacks memory or disk space, with memcached's error text. */
export function lackOutcome(lacks: Lack): WriteOutcome & { kind: 'notStored' } {
  const why = (lacks === 'disk' ? NO_DISK : NO_MEMORY).message
  return { kind: 'notStored', why, lacks }
}

/** The outcome of a write that lacks memory although eviction is on. */
export const NOTHING_TO_EVICT: WriteOutcome = {
  kind: 'notStored',
  why: `${NO_MEMORY.message}: the remaining items cannot be evicted`,
  lacks: 'memory',
}

const NO_MEMORY_LINE = errorLine(NO_MEMORY)
const NO_DISK_LINE = errorLine(NO_DISK)

/** A write that was replaced in the log for lack of space has the outcome of any such write. */
export function asRefusal(outcome: WriteOutcome): WriteOutcome {
  if (outcome.kind !== 'applied') return outcome
  if (outcome.reply === NO_DISK_LINE) return lackOutcome('disk')
  return outcome.reply === NO_MEMORY_LINE ? NOTHING_TO_EVICT : outcome
}

export function refusalText(refusal: Refusal['refused']): string {
  switch (refusal) {
    case 'tooFewVoters':
      return 'the cluster has one voter and needs two: start another server'
    case 'forming':
      return 'the cluster is forming, and needs three servers: start the other listed servers'
    case 'handingOver':
      return 'the leader is handing over'
    case 'configPending':
      return 'another change of the configuration is under way'
    case 'busy':
      return 'too many writes are in flight'
    default:
      return 'the server is not the leader'
  }
}

/**
 * @param command A command that opens a session.
 * @param count The number of shards. The client library parses it from the returned text.
 * @returns why the session cannot be opened; null if it can.
 */
export function whyNotOpen(command: Buffer, count: number): string | null {
  if (command.equals(OPEN)) return null
  const shard = shardToOpenIn(command)
  if (shard !== undefined && (shard?.count ?? 1) === count) return null
  if (count === 1) return 'the cluster has one shard: ask for a session without a shard'
  return `the cluster has ${count} shards, and a session belongs to one of them`
}

export function whyNotLeader(leaderId: ServerId | null): string {
  return leaderId ? `server ${leaderId} leads` : 'no leader is known'
}

/** Why a write is refused at once in a long outage. */
export function whyOutage(hasLeader: boolean, timeoutMs: number): string {
  return hasLeader
    ? `the log has stalled for over ${timeoutMs} ms: check the disks of the servers`
    : `no leader is known, waited ${timeoutMs} ms`
}

export function whyUnconfirmed(timeoutMs: number): string {
  return `no majority confirmed it within ${timeoutMs} ms`
}
