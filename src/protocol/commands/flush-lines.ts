/**
 * Log lines for flushes in cache mode, where `flush_all` removes nothing by itself.
 *
 *     flush_all <exptime> all\r\n      removes all items, as `flush_all` does without cache mode
 *     flush_range <first> <last>\r\n   removes the evictable items at the start of this hash range
 *     flushed <time>\r\n               the delayed flush that began at this log time is complete
 *
 * The shard that owns `first` applies a `flush_range`, and replies with the hash to continue at.
 */
import type { HashRange } from '../cluster/hash-ranges.ts'
import { hasVerb } from './table.ts'

/** The word in place of the sequence number of a `flush_all`. */
export const ALL = 'all'
const ALL_END = ` ${ALL}\r\n`
const NEXT = 'NEXT '

/**
 * The internal reply to a `flush_all` whose server has to remove the evictable items. Only a server
 * that does not know it passes it on to the client.
 */
export const FLUSH_IS_SELECTIVE = 'SERVER_ERROR cache mode is on: upgrade this server to flush'

/** The same for a delayed flush, which the leader of shard 0 begins when it is due. */
export const FLUSH_IS_SCHEDULED = `${FLUSH_IS_SELECTIVE} with a delay`

/** @param command A `flush_all`, which may be numbered. */
export function isFlushOfAll(command: Buffer): boolean {
  return command.toString('latin1').endsWith(ALL_END)
}

export function withoutAll(command: Buffer): Buffer {
  return Buffer.from(command.toString('latin1').replace(ALL_END, '\r\n'))
}

export function flushRangeLine([first, last]: HashRange): Buffer {
  return Buffer.from(`flush_range ${first} ${last}\r\n`)
}

export function isFlushRange(command: Buffer): boolean {
  return hasVerb(command, 'flush_range')
}

/** @param command A `flush_range`. */
export function rangeToFlush(command: Buffer): HashRange {
  const [, first, last] = command.toString('latin1').split(' ')
  return [Number(first), Number(last)]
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
