/**
 * Does the work of a start that grows with the items, while the previous process still has the data
 * directory. It only reads. Under the lock, restore.ts uses the result if the snapshot is still the same.
 */
import type { Io } from '../../io/io.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { restoreUses } from '../cache/eviction/use-file.ts'
import { LoggedCache } from '../cache/volatile/logged-cache.ts'
import { ItemStore } from '../keystore/item-store.ts'
import { GROUP, groupDirectory } from '../log/group-directory.ts'
import { identityIn } from '../log/identity.ts'
import { KEYSTORE, type LoadedKeystore, loadKeystore } from '../snapshots/restore.ts'

export interface Preloaded extends LoadedKeystore {
  /** Present if the start will remove the cache, but not the possible sessions. */
  readonly loggedCache: LoggedCache | undefined
}

/** @returns undefined if there is no snapshot. @throws Error if the snapshot cannot be read, or on the signal. */
export async function preload(
  io: Io,
  directory: string,
  persistsSessions: boolean,
  signal?: AbortSignal,
): Promise<Preloaded | undefined> {
  const disk = readOnlyDisk(io.disk, () => signal?.throwIfAborted())
  const clusterId = (await identityIn(disk, directory))?.clusterId
  if (!clusterId) return undefined
  const at = groupDirectory(directory, GROUP, clusterId)
  const items = new ItemStore()
  const loaded = await loadKeystore(disk, `${at}/${KEYSTORE}`, clusterId, items)
  if (!loaded.header) return undefined
  await restoreUses({ ...io, disk }, at, items)
  while (items.evictable?.isCounting) items.countEvictable()
  return { ...loaded, loggedCache: persistsSessions ? new LoggedCache(items) : undefined }
}
