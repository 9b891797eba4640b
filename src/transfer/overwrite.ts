/**
 * Overwrites a key unless it is a held lock, for `raftcached client import` and
 * `raftcached restore --live`.
 *
 * No command does that in one step. `add` and `cas` make the write depend on the item that was
 * inspected, so a lock that is acquired meanwhile survives too.
 */

import type { Client, WriteOptions } from '../client/api.ts'
import { StoreError } from '../client/errors.ts'
import { INSPECT, type Inspector } from '../client/inspect.ts'
import { IS_LISTED } from '../client/list-keys.ts'
import { isLibraryKey } from '../client/requests.ts'
import type { TransferItem } from './item-line.ts'

export type TransferClient = Pick<Client, 'add' | 'cas' | 'replace' | 'set'> & Inspector

/**
 * After this many lost races, the key is taken for a busy value such as a counter, and replaced.
 * That can overwrite a lock that was acquired just after the last inspection.
 */
const CONFLICTS_MAX = 10
const ATTEMPTS_MAX = 100

/** @returns false if the key is a held lock, which is left alone. */
export async function overwrite(
  client: TransferClient,
  { key, value, isEncoded }: TransferItem,
  options: WriteOptions,
): Promise<boolean> {
  if (isEncoded && !isLibraryKey(key)) {
    const listed = { ...options, [IS_LISTED]: true }
    await client.set(key, value, listed) // no lock can have such a key
    return true
  }
  const { flags: _flags, expiresAt: _expiresAt, ...callOptions } = options
  for (let conflicts = 0; ; conflicts++) {
    if (await client.add(key, value, options)) return true
    const occupant = await client[INSPECT](key, callOptions)
    if (occupant?.isLock) return false
    if (conflicts === ATTEMPTS_MAX) {
      throw new StoreError(
        'conflict',
        'other clients keep creating and deleting the key: try again',
      )
    }
    if (!occupant) continue
    const isStored =
      conflicts < CONFLICTS_MAX
        ? (await client.cas(key, value, occupant.casUnique, options)) === 'stored'
        : await client.replace(key, value, options)
    if (isStored) return true
  }
}
