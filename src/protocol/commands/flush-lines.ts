/**
 * Log lines for flushes in cache mode. With shards, or in a log before protocol 18, `flush_all` removes nothing by itself.
 *
 *     flush_all <exptime> all\r\n                removes all items, as without cache mode
 *     flush_range <first> <last> <version>\r\n   removes the evictable items at the range's start
 *     flushed <time>\r\n                         ends the delayed flush that began at this time
 *                                                (in protocol 18 without shards, it also removes the items)
 *
 * The shard that owns `first` applies a `flush_range`, and replies with the hash to continue at.
 * It refuses the command if its eviction settings are older than `version`.
 */
import type { HashRange } from '../cluster/hash-ranges.ts'
import { hasVerb } from './table.ts'

/** The word in place of the sequence number of a `flush_all`. */
export const ALL = 'all'
const ALL_END = ` ${ALL}\r\n`
const NEXT = 'NEXT '

/** Begins the internal replies, which no client sees. The previous release parses this text. */
const UPGRADE = 'SERVER_ERROR cache mode is on: upgrade this server to flush'
const SELECTIVE = `${UPGRADE}; the eviction settings have version `

/** The internal reply to a delayed flush, which the leader of shard 0 begins when it is due. */
export const FLUSH_IS_SCHEDULED = `${UPGRADE} with a delay`

/** The internal reply to a flush that needs no steps. `OK` would mean that the kept items are gone too. */
export const CACHE_IS_FLUSHED = `${UPGRADE} at once`

/** The reply to a refused `flush_range`. If the flush times out, its error ends with this text. */
export const SETTINGS_ARE_OUTDATED = 'a shard has not received the eviction settings: flush again'

/**
 * The internal reply to a `flush_all` whose server has to remove the evictable items.
 * @param version Of shard 0's eviction settings.
 */
export function selectiveReply(version: number): string {
  return `${SELECTIVE}${version}`
}

/** @returns null unless this is a `selectiveReply`. */
export function versionInReply(reply: string): number | null {
  return reply.startsWith(SELECTIVE) ? Number(reply.slice(SELECTIVE.length)) : null
}

/** @param command A `flush_all`, which may be numbered. */
export function isFlushOfAll(command: Buffer): boolean {
  return command.toString('latin1').endsWith(ALL_END)
}

export function withoutAll(command: Buffer): Buffer {
  return Buffer.from(command.toString('latin1').replace(ALL_END, '\r\n'))
}

export function flushRangeLine([first, last]: HashRange, version: number): Buffer {
  return Buffer.from(`flush_range ${first} ${last} ${version}\r\n`)
}

export function isFlushRange(command: Buffer): boolean {
  return hasVerb(command, 'flush_range')
}

/** @param command A `flush_range`. */
export function rangeToFlush(command: Buffer): HashRange {
  const [, first, last] = command.toString('latin1').split(' ')
  return [Number(first), Number(last)]
}

/** @param command A `flush_range`. */
export function versionToFlush(command: Buffer): number {
  return Number(command.toString('latin1').split(' ')[3])
}

export function nextHashReply(hash: number): string {
  return `${NEXT}${hash}`
}

/** @returns null for any other reply. */
export function nextHashIn(reply: string): number | null {
  return reply.startsWith(NEXT) ? Number(reply.slice(NEXT.length)) : null
}

export function flushedLine(dueMs: number): Buffer {
  return Buffer.from(`flushed ${dueMs}\r\n`)
}

/** @param command A `flushed`. */
export function flushedTimeIn(command: Buffer): number {
  return Number(command.toString('latin1').split(' ')[1])
}
