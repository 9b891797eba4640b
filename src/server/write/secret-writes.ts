/**
 * Keeps the secrets that web servers cache out of the log. Pure.
 *
 * A disk image with the master secret of a TLS session decrypts recorded traffic, even after the item has
 * expired. So in cache mode, such an item is evicted as it is stored: the log gets the same command with no
 * value and a past expiry. That command has the same reply, and removes any earlier item of its key.
 */
import { NO_BYTES, SPACE } from '../../protocol/bytes.ts'
import { commandEnd, keyCommand, parseCommand } from '../../protocol/commands/commands.ts'
import { isStoreVerb, verbAt } from '../../protocol/commands/table.ts'
import { SECRET_PREFIXES } from '../../protocol/programs/secret-caches.ts'
import type { StateMachine } from '../keystore/state-machine.ts'

const EXPIRED = -1

/** @returns the command to log, which is the same buffer unless it stores a cached secret. */
export function withoutSecret({ config, items }: StateMachine, bytes: Buffer): Buffer {
  if (!config.cacheMode || !namesSecret(bytes, 0) || !isStoreVerb(verbAt(bytes))) return bytes
  const { verb, key, casUnique, options } = parseCommand(bytes)
  if (!items.isEvictableKey(key) || options.has('pin')) return bytes
  const operands = [0, EXPIRED, 0]
  if (verb === 'cas') return keyCommand(verb, key, [...operands, casUnique], NO_BYTES)
  if (verb !== 'append' && verb !== 'prepend')
    return keyCommand(
      verb,
      key,
      options.has('replaced') ? [...operands, 'replaced'] : operands,
      NO_BYTES,
    )
  // These two ignore their expiry, and would leave the earlier value.
  return keyCommand(options.has('vivify') ? 'set' : 'replace', key, operands, NO_BYTES)
}

/** Whether `withoutSecret` may change any of these plain sets. */
export function mayHaveSecret({ config }: StateMachine, commands: Buffer): boolean {
  if (!config.cacheMode) return false
  for (let at = 0; at >= 0 && at < commands.length; at = commandEnd(commands, at, commands.length))
    if (namesSecret(commands, at)) return true
  return false
}

/** Runs for every write, and allocates nothing. */
function namesSecret(bytes: Buffer, start: number): boolean {
  let keyStart = start
  while (keyStart < bytes.length && bytes[keyStart++] !== SPACE);
  for (const prefix of SECRET_PREFIXES) {
    let at = 0
    while (at < prefix.length && bytes[keyStart + at] === prefix.charCodeAt(at)) at++
    if (at === prefix.length) return true
  }
  return false
}
