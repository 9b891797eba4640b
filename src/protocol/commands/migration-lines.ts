/**
 * Log lines for key migration between shards. Only leaders write them.
 *
 *     moved\r\n                     replaces a command whose key now belongs to another shard
 *     wipe <first> <last>\r\n       deletes up to `WIPED_MAX` items in this hash range
 *     load <key> <flags> <ms left, 0 for ever> <bytes> <cas unique> <marks> <flush>\r\n<value>\r\n
 *                                   imports an item from the source shard
 *
 * `marks` holds the item's state bits, and `flush` the sequence number of the last `flush_all` that
 * the source had applied. As in other commands, an encoded key adds a final `base64`.
 */

import { LF } from '../bytes.ts'
import { type CasUnique, parseCas } from '../cas-unique.ts'
import type { HashRange } from '../cluster/hash-ranges.ts'
import { keyCommand } from './commands.ts'

export const MOVED = Buffer.from('moved\r\n')
/** The internal reply to `moved`; never sent to clients. */
export const MOVED_REPLY = 'MOVED'
/**
 * The reply to an idempotent write whose key has migrated: nothing was stored, but its sequence
 * number is consumed. The index of the owning shard follows, if it is known.
 */
export const KEY_MOVED_ERROR = 'SERVER_ERROR not stored: its key has moved to another shard'

/** The maximum number of items that one `wipe` deletes. */
export const WIPED_MAX = 1_000

export interface LoadedItem {
  readonly key: string
  readonly flags: number
  readonly leftMs: number
  readonly casUnique: CasUnique
  readonly marks: number
  readonly flush: number
  readonly value: Buffer
}

export function wipeLine([first, last]: HashRange): Buffer {
  return Buffer.from(`wipe ${first} ${last}\r\n`)
}

export function loadLine(item: LoadedItem): Buffer {
  const { key, flags, leftMs, value, casUnique, marks, flush } = item
  return keyCommand('load', key, [flags, leftMs, value.length, casUnique, marks, flush], value)
}

/** A key may contain bytes that count as white space, such as a tab or the 0xa0 in UTF-8 text. */
const LINE = /^(?:wipe \d+ \d+|load [^ ]+ \d+ \d+ \d+ \d+ \d+ \d+(?: base64)?)\r\n/

/** Whether this version knows the line. */
export function isKnownMigrationLine(command: Buffer): boolean {
  if (command.equals(MOVED)) return true
  const lineEnd = command.indexOf(LF) + 1
  return LINE.test(command.toString('latin1', 0, lineEnd))
}

/** @param command A `wipe`. */
export function rangeToWipe(command: Buffer): HashRange {
  const [, first, last] = command.toString('latin1').split(' ')
  return [Number(first), Number(last)]
}

/** @param command A `load`. The returned value is a view of it, not a copy. */
export function itemToLoad(command: Buffer): LoadedItem {
  const lineEnd = command.indexOf(LF) + 1
  const words = command.toString('latin1', 0, lineEnd - 2).split(' ')
  const [, word = '', flags, leftMs, bytes, cas = '', marks, flush] = words
  const isBase64 = words.length === 9
  return {
    key: isBase64 ? Buffer.from(word, 'base64').toString('latin1') : word,
    flags: Number(flags),
    leftMs: Number(leftMs),
    casUnique: parseCas(cas) ?? 0,
    marks: Number(marks),
    flush: Number(flush),
    value: command.subarray(lineEnd, lineEnd + Number(bytes)),
  }
}
