/** Replaces a file atomically. */
import type { Disk } from './io.ts'

/** A long file is synced in steps of this size, because one large sync stalls the log's syncs. */
const SYNC_BYTES = 4 * 1024 * 1024

/** The functions of a disk that are needed to replace a file. */
export type ReplacingDisk = Pick<Disk, 'open' | 'rename' | 'syncDirectory'>

/**
 * After a crash the file is either the old one or the complete new one. The contents are written
 * under a temporary name and synced; then the file is renamed and the directory synced.
 * @param chunks The contents. Each chunk is written before the next is requested.
 * @returns the file's size in bytes.
 */
export async function replaceFile(
  disk: ReplacingDisk,
  directory: string,
  name: string,
  chunks: Iterable<Buffer>,
): Promise<number> {
  const path = `${directory}/${name}`
  const file = await disk.open(`${path}.tmp`, { create: true })
  let offset = 0
  let syncedBytes = 0
  try {
    for (const chunk of chunks) {
      if (offset - syncedBytes >= SYNC_BYTES) {
        await file.datasync()
        syncedBytes = offset
      }
      await file.write([chunk], offset)
      offset += chunk.length
    }
    await file.datasync()
  } finally {
    await file.close()
  }
  await disk.rename(`${path}.tmp`, path)
  await disk.syncDirectory(directory)
  return offset
}
