/** An empty file, which needs no space: invalidations of evictable items may be missing from the log. */
import type { Disk } from '../../io/io.ts'

const NAME = 'stale-cache'

export async function isMarkedStale(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.fileId(`${directory}/${NAME}`)) !== null
}

/** Durably creates or removes the mark. */
export async function markStale(disk: Disk, directory: string, isStale: boolean): Promise<void> {
  const path = `${directory}/${NAME}`
  if (isStale) await (await disk.open(path, { create: true })).close()
  else if (await isMarkedStale(disk, directory)) await disk.remove(path)
  await disk.syncDirectory(directory)
}
