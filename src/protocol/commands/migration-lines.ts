/**
 * The log's lines about keys that move between shards. Only leaders write them.
 *
 *     moved\r\n                     stands for a command whose key is another shard's by now
 *     wipe <first> <last>\r\n       removes items with hashes in this range, so many at a time
 *     load <key> <flags> <ms left, 0 for ever> <bytes> <cas unique> <marks> <flush>\r\n<value>\r\n
 *                                   an item that comes from another shard
 *
 * `flush` is the number of the newest `flush_all` that the other shard had carried out. A key that no
 * line can have is in base64, as in other commands, and `base64` stands at the end of the line.
 */
import { type CasUnique, parseCas } from '../cas-unique.ts'
import type { HashRange } from '../cluster/hash-ranges.ts'
import { keyCommand } from './commands.ts'

const LF = 10

export const MOVED = Buffer.from('moved\r\n')
/** The reply to it, which no client gets to see. */
export const MOVED_REPLY = 'MOVED'
/**
 * What a client is told whose write had a number: that is used up, and nothing was stored. Where the shard is
 * known that has the key, its number stands behind it.
 */
export const MOVED_NUMBER = 'SERVER_ERROR not stored: its key has moved to another shard'

/** @returns the shard to ask; null if that is not known yet; undefined if the reply is another one. */
export function shardMovedTo(reply: string): number | null | undefined {
  if (!reply.startsWith(MOVED_NUMBER)) return undefined
  const shard = reply.slice(MOVED_NUMBER.length + 1)
  return /^\d{1,2}$/.test(shard) ? Number(shard) : null
}
/** So many items one line removes at most. */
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

const LINE = /^(?:wipe \d+ \d+|load \S+ \d+ \d+ \d+ \d+ \d+ \d+(?: base64)?)\r\n/

/** Whether this version knows the line. */
export function isKnownMovingLine(command: Buffer): boolean {
  if (command.equals(MOVED)) return true
  const lineEnd = command.indexOf(LF) + 1
  return LINE.test(command.toString('latin1', 0, lineEnd))
}

/** @param command A `wipe`. */
export function rangeToWipe(command: Buffer): HashRange {
  const [, first, last] = command.toString('latin1').split(' ')
  return [Number(first), Number(last)]
}

/** @param command A `load`. The value is a part of it, and no copy. */
export function itemToLoad(command: Buffer): LoadedItem {
  const lineEnd = command.indexOf(LF) + 1
  const words = command.toString('latin1', 0, lineEnd - 2).split(' ')
  const [, word = '', flags, leftMs, bytes, cas = '', marks, flush] = words
  const isCoded = words.length === 9
  return {
    key: isCoded ? Buffer.from(word, 'base64').toString('latin1') : word,
    flags: Number(flags),
    leftMs: Number(leftMs),
    casUnique: parseCas(cas) ?? 0,
    marks: Number(marks),
    flush: Number(flush),
    value: command.subarray(lineEnd, lineEnd + Number(bytes)),
  }
}
