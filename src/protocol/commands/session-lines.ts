/**
 * Log lines for sessions, which deduplicate retried writes so that each takes effect once.
 *
 * A server forwards writes in runs: batches with a sequence number that starts at 1.
 *
 *     open\r\n                                  opens a session; its log position is its ID
 *     by <session> <run> <heard> <count>\r\n    the next `count` commands are one run
 *     void\r\n                                  replaces a cancelled command
 *
 * `heard` acknowledges the outcomes of all runs up to that number. A `by` line without commands is
 * only an acknowledgement. Clients have sessions too:
 *
 *     open client\r\n                           opens a client session
 *     open client <shard> <shards>\r\n          the same in a sharded cluster
 *     open client as <session>\r\n              logs a session of a volatile cache (protocol 13)
 *     once <session> <number> <heard>\r\n       the sequence number of the next command
 *
 * With ` after <number>`, a `once` is applied only if the write with that number was. This keeps
 * pipelined writes in order, whichever of their attempts reach the log.
 *
 * If users are configured, servers append ` of <owner>`, a number that identifies the user, to each
 * `open`, and to the `once` of a user restricted to some keys. Such a `once` is valid only in a
 * session with the same owner. A server without users appends it to the `open` of a client that has
 * sent a login anyway (client/login.ts), so that the session stays valid when users are added.
 *
 * A session belongs to one shard, and its ID ends with that shard's index. IDs are thus unique
 * across shards, and a misrouted write is never mistaken for one of another session.
 */

import { CR, LF, NINE, SPACE, ZERO } from '../bytes.ts'
import type { ShardPosition } from '../cluster/shard-state.ts'
import { hasVerb } from './table.ts'

const CORRUPT = 'a session line in the log is corrupt'

export const OPEN = Buffer.from('open\r\n')
export const VOID = Buffer.from('void\r\n')

/** Internal replies that report the outcome of a run; never sent to clients. */
export const GAP = 'GAP'
export const NO_SESSION = 'NO_SESSION'
export const HEARD = 'HEARD'
export const VOIDED = 'VOID'
/** The reply to `open client`, followed by the session ID. */
export const SESSION_REPLY = 'SESSION'
/** An idempotent write was not applied because its session no longer exists. */
export const SESSION_OVER = 'SERVER_ERROR session over'

/** The write named by `after` was not applied, so neither was this one. Its number stays unused. */
export const OUT_OF_ORDER = 'SERVER_ERROR not stored: the write before it was not applied'

export interface Run {
  readonly session: number
  readonly run: number
  readonly heard: number
  readonly count: number
}

export function isVoid(command: Buffer): boolean {
  return hasVerb(command, 'void')
}

export function isOpen(command: Buffer): boolean {
  return hasVerb(command, 'open')
}

/** The last two digits of a session ID are the shard index. */
export const IDS_PER_SHARD = 100

export function shardOfSession(id: number): number {
  return id % IDS_PER_SHARD
}

const OPEN_CLIENT_LINE =
  /^open client(?: (0|[1-9]\d?) ([2-9]|[1-9]\d)| as ([1-9]\d{0,15}))?(?: of [1-9]\d{0,14})?\r\n$/

/**
 * Parses the shard of an `open client` line.
 * @returns null if the line names no shard; undefined for any other command.
 */
export function shardToOpenIn(command: Buffer): ShardPosition | null | undefined {
  if (!isOpen(command)) return undefined
  const match = OPEN_CLIENT_LINE.exec(command.toString('latin1'))
  if (!match) return undefined
  if (match[1] === undefined) return null
  const position = { index: Number(match[1]), count: Number(match[2]) }
  return position.index < position.count ? position : undefined
}

export function openAsLine(session: number, owner: number | undefined): Buffer {
  const line = Buffer.from(`open client as ${session}\r\n`)
  return owner === undefined ? line : withOwner(line, owner)
}

/** The session that an `open client as` line names; null for any other line. */
export function sessionToOpenIn(command: Buffer): number | null {
  const id = OPEN_CLIENT_LINE.exec(command.toString('latin1'))?.[3]
  return id === undefined ? null : Number(id)
}

/** Identifies a client's idempotent write. */
export interface Once {
  readonly session: number
  readonly number: number
  readonly heard: number
  /** The number of the write that must have been applied before; absent or 0 if there is none. */
  readonly after?: number
  /** Absent for a user who may write every key. */
  readonly owner?: number
}

const OWNER = / of ([1-9]\d{0,14})$/

/** @param line An `open client` or `once` line. */
export function withOwner(line: Buffer, owner: number): Buffer {
  return Buffer.from(`${line.toString('latin1', 0, line.length - 2)} of ${owner}\r\n`)
}

/** The owner named by the leading `open client` or `once` line, if any. */
export function ownerIn(bytes: Buffer): number | undefined {
  const [, owner] = OWNER.exec(bytes.toString('latin1', 0, bytes.indexOf(CR))) ?? []
  return owner === undefined ? undefined : Number(owner)
}

/** Replaces the predecessor that a numbered write names. @param after 0 for none. */
export function withAfter(bytes: Buffer, after: number): Buffer {
  const end = bytes.indexOf(CR)
  const line = bytes
    .toString('latin1', 0, end)
    .replace(/ after \d+/, after ? `${AFTER} ${after}` : '')
  return Buffer.concat([Buffer.from(line), bytes.subarray(end)])
}

/** Whether this is a valid `once` line for the log. @param line Without its line ending. */
export function isOnceLine(line: string): boolean {
  return ONCE_LINE.test(line.replace(OWNER, ''))
}

const ONCE_LINE = /^once( (0|[1-9]\d{0,15})){3}( after [1-9]\d{0,15})?$/
const AFTER = ' after'

/** @param line Without its line ending. @returns the terminated `once` line; null if invalid. */
export function onceOf(line: string): Buffer | null {
  return ONCE_LINE.test(line) ? Buffer.from(`${line}\r\n`) : null
}

export function isOnceAt(bytes: Buffer, start: number): boolean {
  return hasVerb(bytes, 'once', start)
}

export function onceLine({ session, number, heard, after }: Once): string {
  return `once ${session} ${number} ${heard}${after ? `${AFTER} ${after}` : ''}\r\n`
}

/** The command without its `once` line, if it has one. */
export function withoutNumber(command: Buffer): Buffer {
  return isOnceAt(command, 0) ? command.subarray(readOnce(command, 0).end) : command
}

/** Parses the `once` line at `start`. @throws Error if it is malformed. */
export function readOnce(bytes: Buffer, start: number): Once & { readonly end: number } {
  cursor = start + 'once'.length
  const session = nextNumber(bytes)
  const number = nextNumber(bytes)
  const heard = nextNumber(bytes)
  const hasAfter = bytes[cursor] === SPACE && bytes[cursor + 1] === AFTER.charCodeAt(1)
  if (hasAfter) cursor += AFTER.length
  const after = hasAfter ? nextNumber(bytes) : 0
  if (bytes[cursor] === CR) return { session, number, heard, after, end: cursor + 2 }
  const owner = ownerIn(bytes.subarray(start))
  if (owner === undefined) throw new Error(CORRUPT)
  return { session, number, heard, after, owner, end: bytes.indexOf(CR, start) + 2 }
}

/**
 * The fast path for a client's `once` line. Allocates nothing.
 * @returns the offset after a valid line at `start`; -1 if there is none before `end`.
 */
export function plainOnceEnd(bytes: Buffer, start: number, end: number): number {
  if (!isOnceAt(bytes, start)) return -1
  let at = start + 'once'.length
  for (let count = 0; count < 3 && at !== -1; count++) at = numberEnd(bytes, at)
  if (at !== -1 && bytes[at] === SPACE) {
    for (let each = 0; each < AFTER.length; each++) {
      if (bytes[at++] !== AFTER.charCodeAt(each)) return -1
    }
    at = bytes[at + 1] === ZERO ? -1 : numberEnd(bytes, at)
  }
  return at !== -1 && at + 2 <= end && bytes[at] === CR && bytes[at + 1] === LF ? at + 2 : -1
}

/** The offset after a space and a number in canonical form; -1 if they are not at `start`. */
function numberEnd(bytes: Buffer, start: number): number {
  if (bytes[start] !== SPACE) return -1
  let at = start + 1
  while (at < bytes.length && (bytes[at] as number) >= ZERO && (bytes[at] as number) <= NINE) at++
  const digits = at - start - 1
  return digits < 1 || digits > 16 || (digits > 1 && bytes[start + 1] === ZERO) ? -1 : at
}

/** Whether this is a `by` or `void` line, which only servers write. */
export function isRunLine(bytes: Buffer): boolean {
  return bytes.equals(VOID) || /^by( (0|[1-9]\d*)){4}\r\n$/.test(bytes.toString('latin1'))
}

export function runLine({ session, run, heard, count }: Run): string {
  return `by ${session} ${run} ${heard} ${count}\r\n`
}

/** Parses the `by` line at `start`. @throws Error if it is malformed. */
export function readRun(bytes: Buffer, start: number): Run & { readonly end: number } {
  cursor = start + 'by'.length
  const session = nextNumber(bytes)
  const run = nextNumber(bytes)
  const heard = nextNumber(bytes)
  const count = nextNumber(bytes)
  if (bytes[cursor] !== CR) throw new Error(CORRUPT)
  return { session, run, heard, count, end: cursor + 2 }
}

/** The offset of the next byte of the line that is being parsed. */
let cursor = 0

/** Parses a space and the digits after it. */
function nextNumber(bytes: Buffer): number {
  let at = cursor
  if (bytes[at++] !== SPACE) throw new Error(CORRUPT)
  let value = 0
  for (let byte = bytes[at] ?? 0; byte >= ZERO && byte <= NINE; byte = bytes[++at] ?? 0) {
    value = 10 * value + byte - ZERO
  }
  cursor = at
  return value
}
