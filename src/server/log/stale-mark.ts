/**
 * Empty files whose names say whether invalidations of evictable items may be missing from the log.
 * Each is created in advance, because a rename needs neither space nor an inode.
 */
import type { Disk } from '../../io/io.ts'

export interface StaleMark {
  readonly stale: string
  readonly current: string
}

/** For invalidations that wait for disk space; see cache/stale-cache.ts. */
export const DISK_MARK: StaleMark = { stale: 'stale-cache', current: 'current-cache' }
/**
 * For invalidations that have failed; see lifecycle/port-watch.ts. Either name shows that a server has
 * served, or is about to.
 */
export const PORT_MARK: StaleMark = { stale: 'served-with-gaps', current: 'served' }

/** @returns null if neither name exists. */
export async function isMarkedStale(
  disk: Disk,
  directory: string,
  mark: StaleMark,
): Promise<boolean | null> {
  if (await disk.fileId(`${directory}/${mark.stale}`)) return true
  return (await disk.fileId(`${directory}/${mark.current}`)) ? false : null
}

/** Durably sets or clears the mark. */
export async function markStale(
  disk: Disk,
  directory: string,
  { stale, current }: StaleMark,
  isStale: boolean,
): Promise<void> {
  const from = `${directory}/${isStale ? current : stale}`
  const to = `${directory}/${isStale ? stale : current}`
  if (await disk.fileId(from)) await disk.rename(from, to)
  else await (await disk.open(to, { create: true })).close()
  await disk.syncDirectory(directory)
}
