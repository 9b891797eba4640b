/** Routes canonical commands to shards. Pure. */

import { Command } from './commands.ts'
import { isFlushRange, rangeToFlush } from './flush-lines.ts'
import { isOnceAt, isOpen, readOnce, shardOfSession, shardToOpenIn } from './session-lines.ts'
import { specAt } from './table.ts'

const parsed = new Command()

/** The shard that owns a hash, a shard by its index, or all shards (null). */
export type CommandRoute =
  { readonly hash: number } | { readonly shard: number } | { readonly shard: null }

const TO_ALL: CommandRoute = { shard: null }

/**
 * An idempotent write goes to its session's shard, which knows whether it was already applied. An
 * `open` goes to the shard that it names, and a `flush_all` to all shards.
 */
export function routeOfCommand(command: Buffer): CommandRoute {
  if (isOnceAt(command, 0)) {
    const { session, end } = readOnce(command, 0)
    return hasKey(command, end) ? { shard: shardOfSession(session) } : TO_ALL
  }
  if (isOpen(command)) return { shard: shardToOpenIn(command)?.index ?? 0 }
  const hash = hashOfCommand(command)
  return hash === null ? TO_ALL : { hash }
}

/**
 * @param command Without a `once` line.
 * @returns the hash of its key, or the first hash of a `flush_range`; null if it has neither.
 */
export function hashOfCommand(command: Buffer): number | null {
  if (!hasKey(command, 0)) return isFlushRange(command) ? rangeToFlush(command)[0] : null
  parsed.read(command, 0, command.length)
  return parsed.hash
}

export function hasKey(bytes: Buffer, start: number): boolean {
  return specAt(bytes, start)?.operands[0] === 'key'
}
