/**
 * An empty file whose name says whether invalidations of evictable items may be missing from the log.
 * It is created in advance, because a rename needs neither space nor an inode.
 */
import type { Disk } from '../../io/io.ts'

const STALE = 'stale-cache'
const CURRENT = 'current-cache'

export async function isMarkedStale(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.fileId(`${directory}/${STALE}`)) !== null
}

/** Durably sets or clears the mark. */
export async function markStale(disk: Disk, directory: string, isStale: boolean): Promise<void> {
  const from = `${directory}/${isStale ? CURRENT : STALE}`
  const to = `${directory}/${isStale ? STALE : CURRENT}`
  if (await disk.fileId(from)) await disk.rename(from, to)
  else await (await disk.open(to, { create: true })).close()
  await disk.syncDirectory(directory)
}
