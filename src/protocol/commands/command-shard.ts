/** Finds out which shard a canonical command is for. Pure. */

import { hashOf, hashOfBytes } from '../key-hash.ts'
import { isOnceAt, isOpen, readOnce, shardOfSession, shardToOpenIn } from './session-lines.ts'
import { specAt } from './table.ts'

const SPACE = 32
const LF = 10
const BASE64 = Buffer.from(' base64\r\n')

/** Where a command goes: to the shard that has this hash, to a shard by its number, or to all of them. */
export type CommandGoal =
  | { readonly hash: number }
  | { readonly shard: number }
  | { readonly shard: null }

const TO_ALL: CommandGoal = { shard: null }

/**
 * A command with a client's number is for the shard that the number's session belongs to: it knows whether
 * the command was applied before. One that opens a session is for the shard that it names. A `flush_all` is for all.
 */
export function goalOf(command: Buffer): CommandGoal {
  if (isOnceAt(command, 0)) {
    const { session, end } = readOnce(command, 0)
    return hasKey(command, end) ? { shard: shardOfSession(session) } : TO_ALL
  }
  if (isOpen(command)) return { shard: shardToOpenIn(command)?.index ?? 0 }
  const hash = hashOfCommand(command)
  return hash === null ? TO_ALL : { hash }
}

/** @param command Without a client's number. @returns the hash of its key; null if it has none. */
export function hashOfCommand(command: Buffer): number | null {
  if (!hasKey(command, 0)) return null
  const start = command.indexOf(SPACE) + 1
  let end = start
  while (command[end] !== SPACE && command[end] !== LF) end++
  if (command[end] === LF) return hashOfBytes(command, start, end - 1)
  const lineEnd = command.indexOf(LF, end) + 1
  const isCoded = command.subarray(lineEnd - BASE64.length, lineEnd).equals(BASE64)
  if (!isCoded) return hashOfBytes(command, start, end)
  const coded = command.toString('latin1', start, end)
  return hashOf(Buffer.from(coded, 'base64').toString('latin1'))
}

function hasKey(bytes: Buffer, start: number): boolean {
  return specAt(bytes, start)?.operands[0] === 'key'
}
