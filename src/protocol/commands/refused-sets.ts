/**
 * The command that takes the place of a refused `set`. As in memcached, the key's old value must
 * not be served afterwards: an application that could not replace a cached page does not delete it.
 *
 *     delete <key> compare=0 <reason>
 *
 * It removes the item only if that is evictable, and its reply is the error of the `set`. Under a
 * configuration before protocol 13 it changes nothing, because no CAS unique is 0.
 *
 * For lack of disk space it takes the place of any write that would have outdated a value. With the
 * option `evict_all`, it removes all evictable items.
 */
import { NO_DISK, NO_MEMORY, type ReplyError, TOO_LARGE } from '../memcached/replies.ts'
import { keyCommand, type Options } from './commands.ts'
import { specAt, verbAt } from './table.ts'

/** By option, the error that it stands for. */
export const REFUSALS = { too_large: TOO_LARGE, no_memory: NO_MEMORY, no_disk: NO_DISK } as const
export type RefusalName = keyof typeof REFUSALS

/** With this flag and `C0`, an `md` stands for a refused `set`. A proxy sends it. */
export const REFUSED_FLAG = 'Prefused'

export function refusedSet(key: string, reason: RefusalName): Buffer {
  return keyCommand('delete', key, ['compare=0', reason])
}

/** Its key has no meaning. */
export const EVICT_ALL = keyCommand('delete', '-', ['compare=0', 'no_disk', 'evict_all'])

/** Whether a value may be outdated because this command was refused. New expiry times do not count. */
export function mayInvalidate(command: Buffer): boolean {
  const verb = verbAt(command)
  if (verb === 'flush_range') return true
  const spec = specAt(command)
  return spec !== undefined && spec.effect !== 'keeps' && verb !== 'add'
}

/** The error of the `set` that a `delete` stands for; null for an ordinary `delete`. */
export function refusalIn(options: Options): ReplyError | null {
  if (options.size < 2) return null
  const name = (Object.keys(REFUSALS) as RefusalName[]).find((each) => options.has(each))
  return name ? REFUSALS[name] : null
}
