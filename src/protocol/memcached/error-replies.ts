/**
 * Classifies a server's error lines (docs/reference/protocol.md). Clients decide by the result, so
 * only this file depends on the texts. Released clients match them too, so they are frozen. Pure.
 */
import { KEY_MOVED_ERROR } from '../commands/migration-lines.ts'
import { OUT_OF_ORDER, SESSION_OVER } from '../commands/session-lines.ts'
import { DENIED, WOULD_CHANGE } from './replies.ts'

/** The request was not applied, and never will be. */
export const NOT_STORED = 'SERVER_ERROR not stored'
export const OUTCOME_UNKNOWN = 'SERVER_ERROR outcome unknown'
/** The only line on a connection to a server that has not started. No request was read. */
export const CANNOT_START = 'SERVER_ERROR cannot start'
/** Begins the reason of a server that lacks the users which its data requires. It closes the connection. */
export const REFUSES_CLIENTS = 'this server refuses clients'
/** The reason that a numbered flush gets while its scan makes progress. */
export const FLUSH_IS_RUNNING = 'the flush is still running'

/** The first matching prefix decides. */
const KINDS = [
  [KEY_MOVED_ERROR, 'moved'],
  [OUT_OF_ORDER, 'outOfOrder'],
  [WOULD_CHANGE, 'wouldChange'],
  [NOT_STORED, 'notStored'],
  [SESSION_OVER, 'sessionOver'],
  [OUTCOME_UNKNOWN, 'unknown'],
  ['SERVER_ERROR object too large', 'tooLarge'],
  ['SERVER_ERROR out of memory writing', 'replyTooLarge'],
  ['SERVER_ERROR out of memory storing object', 'noMemory'],
  ['SERVER_ERROR out of disk space', 'noDisk'],
  ['SERVER_ERROR out of', 'exhausted'],
  ['SERVER_ERROR too many', 'exhausted'],
  ['SERVER_ERROR', 'unavailable'],
  ['CLIENT_ERROR cannot increment or decrement', 'notNumber'],
  ['CLIENT_ERROR unauthenticated', 'unauthenticated'],
  ['CLIENT_ERROR authentication failure', 'wrongLogin'],
  [DENIED, 'denied'],
  ['CLIENT_ERROR', 'invalid'],
  ['ERROR Too many open connections', 'connectionsFull'],
  ['ERROR', 'unknownCommand'],
] as const

export type ErrorKind = (typeof KINDS)[number][1]

export interface ErrorReply {
  readonly kind: ErrorKind
  readonly line: string
  /** The line without its first word. */
  readonly message: string
  /** The message without its summary, such as `not stored: `. */
  readonly reason: string
  /** Whether the server blames the request or its sender, and not its own state. */
  readonly isClientError: boolean
  /** Whether the reply says that the write was not applied, and never will be. */
  readonly isNotStored: boolean
}

const ERROR_START = /^(?:(?:SERVER_|CLIENT_)ERROR|ERROR(?: |$))/

/** @returns null if the line is not an error. */
export function errorReplyOf(line: string): ErrorReply | null {
  // Nearly all replies are one of these two.
  if (line === 'END' || line === 'STORED' || !ERROR_START.test(line)) return null
  const [, kind] = KINDS.find(([start]) => line.startsWith(start)) as (typeof KINDS)[number]
  const message = line.slice(line.indexOf(' ') + 1)
  return {
    kind,
    line,
    message,
    reason: message.replace(/^[^:]*: /, ''),
    isClientError: line.startsWith('CLIENT_ERROR'),
    isNotStored: line.startsWith(NOT_STORED),
  }
}

/** Whether the reply reports progress, so that the timeout of its request may begin again. */
export function isProgress({ kind, reason }: ErrorReply): boolean {
  return kind === 'unknown' && reason === FLUSH_IS_RUNNING
}

/** The shard that a `moved` reply names as the key's owner; null if the server knew none. */
export function newShardIn({ line }: ErrorReply): number | null {
  const shard = line.slice(KEY_MOVED_ERROR.length + 1)
  return /^\d{1,2}$/.test(shard) ? Number(shard) : null
}

/** The shard count in the refusal of a session; null if it has another reason. */
export function shardCountIn({ message }: ErrorReply): number | null {
  const [, count] = /the cluster has (one|\d+) shard/.exec(message) ?? []
  if (count === undefined) return null
  return count === 'one' ? 1 : Number(count)
}
