/** Routes canonical commands to shards. Pure. */

import { LF, SPACE } from '../bytes.ts'
import { hashOf, hashOfBytes } from '../key-hash.ts'
import { isFlushRange, rangeToFlush } from './flush-lines.ts'
import { isOnceAt, isOpen, readOnce, shardOfSession, shardToOpenIn } from './session-lines.ts'
import { specAt } from './table.ts'

const BASE64 = Buffer.from(' base64\r\n')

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
  const start = offsetAfter(command, SPACE, 0)
  let end = start
  while (command[end] !== SPACE && command[end] !== LF) end++
  if (command[end] === LF) return hashOfBytes(command, start, end - 1)
  if (!endsWithBase64(command, offsetAfter(command, LF, end)))
    return hashOfBytes(command, start, end)
  const encoded = command.toString('latin1', start, end)
  return hashOf(Buffer.from(encoded, 'base64').toString('latin1'))
}

/** For short distances, a loop is faster than `indexOf`. */
function offsetAfter(bytes: Buffer, byte: number, start: number): number {
  let at = start
  while (at < bytes.length && bytes[at] !== byte) at++
  return at + 1
}

function endsWithBase64(command: Buffer, lineEnd: number): boolean {
  const start = lineEnd - BASE64.length
  for (let at = 0; at < BASE64.length; at++) if (command[start + at] !== BASE64[at]) return false
  return true
}

export function hasKey(bytes: Buffer, start: number): boolean {
  return specAt(bytes, start)?.operands[0] === 'key'
}
