/**
 * The log's lines about sessions. With them writes are sent again whose outcome is not known, and each
 * takes effect once.
 *
 *     open\r\n                                  opens a session; its place in the log is its id
 *     by <session> <run> <heard> <count>\r\n    the next `count` commands are one run of that session
 *     void\r\n                                  stands for a command that is not to happen any more
 *
 * The runs of a session are numbered from 1 on. The sender knows the outcomes of all runs up to
 * `heard`. A line without commands only says that.
 *
 * Those are the sessions of servers. Clients have sessions too:
 *
 *     open client\r\n                           opens one
 *     open client <shard> <shards>\r\n          opens one in a cluster of several shards
 *     once <session> <number> <heard>\r\n       the next command is the one that has this number
 *
 * Where there are users, servers end an `open` with ` of <owner>`, a number that stands for the user, and the
 * `once` of a user who has only some keys too. That one counts only in a session of the same owner.
 *
 * A session belongs to one shard, and its id ends with that shard's number. So no two shards have
 * sessions with the same id, and a number that comes to the wrong shard is never taken for another one.
 */

import type { ShardPlace } from '../cluster/shard-map.ts'
import { hasVerb } from './table.ts'

const ZERO = 48
const NINE = 57
const SPACE = 32
const CR = 13
const DAMAGED = 'a line about a session is damaged'

export const OPEN = Buffer.from('open\r\n')
export const VOID = Buffer.from('void\r\n')

/** Replies that no client gets to see: why a run was not applied, or what it was. */
export const GAP = 'GAP'
export const NO_SESSION = 'NO_SESSION'
export const HEARD = 'HEARD'
export const VOIDED = 'VOID'
/** With the id behind it: a client has its session. */
export const SESSION_REPLY = 'SESSION'
/** A write with a number was not applied, as there is no such session any more. */
export const SESSION_OVER = 'SERVER_ERROR session over'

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

/** The last two digits of a session's id are for its shard. */
export const IDS_PER_SHARD = 100

export function shardOfSession(id: number): number {
  return id % IDS_PER_SHARD
}

const OPEN_CLIENT_LINE = /^open client(?: (0|[1-9]\d?) ([2-9]|[1-9]\d))?(?: of [1-9]\d{0,14})?\r\n$/

/**
 * Reads which shard a client's session is to be opened in.
 * @returns null if the client names none; undefined if the command does not open a client's session.
 */
export function shardToOpenIn(command: Buffer): ShardPlace | null | undefined {
  if (!isOpen(command)) return undefined
  const match = OPEN_CLIENT_LINE.exec(command.toString('latin1'))
  if (!match) return undefined
  if (match[1] === undefined) return null
  const place = { index: Number(match[1]), count: Number(match[2]) }
  return place.index < place.count ? place : undefined
}

/** A write of a client, under its number. */
export interface Once {
  readonly session: number
  readonly number: number
  readonly heard: number
  /** Absent for a user who may write every key. */
  readonly owner?: number
}

const OWNER = / of ([1-9]\d{0,14})$/

/** @param line One that opens a client's session, or has a client's number. */
export function withOwner(line: Buffer, owner: number): Buffer {
  return Buffer.from(`${line.toString('latin1', 0, line.length - 2)} of ${owner}\r\n`)
}

/** The owner that the first line names, which is one of those; undefined if it names none. */
export function ownerIn(bytes: Buffer): number | undefined {
  const [, owner] = OWNER.exec(bytes.toString('latin1', 0, bytes.indexOf(CR))) ?? []
  return owner === undefined ? undefined : Number(owner)
}

/** Whether the log may have this line before a command. @param line Without its end. */
export function isOnceLine(line: string): boolean {
  return ONCE_LINE.test(line.replace(OWNER, ''))
}

const ONCE_LINE = /^once( (0|[1-9]\d{0,15})){3}$/

/** @param line Without its end. @returns the whole line if it is one with a number; else null. */
export function onceOf(line: string): Buffer | null {
  return ONCE_LINE.test(line) ? Buffer.from(`${line}\r\n`) : null
}

/** Whether a command with a client's number begins here. */
export function isOnceAt(bytes: Buffer, start: number): boolean {
  return hasVerb(bytes, 'once', start)
}

export function onceLine({ session, number, heard }: Once): string {
  return `once ${session} ${number} ${heard}\r\n`
}

/** The command itself, if a client's number stands before it. */
export function withoutNumber(command: Buffer): Buffer {
  return isOnceAt(command, 0) ? command.subarray(readOnce(command, 0).end) : command
}

/** Reads the line that begins at `start`. @throws Error if it is none. */
export function readOnce(bytes: Buffer, start: number): Once & { readonly end: number } {
  const [[session, number, heard], end] = readNumbers(bytes, start + 4, 3)
  const once = { session, number, heard, end } as Once & { readonly end: number }
  if (bytes[end - 2] === CR) return once
  const owner = ownerIn(bytes.subarray(start))
  if (owner === undefined) throw new Error(DAMAGED)
  return { ...once, owner, end: bytes.indexOf(CR, start) + 2 }
}

/** Whether this is a line of the log that only servers write: a run begins, or a command is void. */
export function isRunLine(bytes: Buffer): boolean {
  return bytes.equals(VOID) || /^by( (0|[1-9]\d*)){4}\r\n$/.test(bytes.toString('latin1'))
}

export function runLine({ session, run, heard, count }: Run): string {
  return `by ${session} ${run} ${heard} ${count}\r\n`
}

/** Reads the line that begins at `start`. @throws Error if it is none. */
export function readRun(bytes: Buffer, start: number): Run & { readonly end: number } {
  const [[session, run, heard, count], end] = readNumbers(bytes, start + 2, 4)
  if (bytes[end - 2] !== CR) throw new Error(DAMAGED)
  return { session, run, heard, count, end } as Run & { readonly end: number }
}

/** Reads so many numbers, each with a space before it, and where the line ends if they are its last. */
function readNumbers(bytes: Buffer, start: number, count: number): [number[], end: number] {
  const numbers: number[] = []
  let at = start
  while (numbers.length < count) {
    if (bytes[at++] !== SPACE) throw new Error(DAMAGED)
    let value = 0
    for (let byte = bytes[at] ?? 0; byte >= ZERO && byte <= NINE; byte = bytes[++at] ?? 0) {
      value = 10 * value + byte - ZERO
    }
    numbers.push(value)
  }
  return [numbers, at + 2]
}
