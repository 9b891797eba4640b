/** Checks that `raftcached backup FILE` will not replace anything by mistake. */
import { basename, dirname } from 'node:path'
import type { Disk } from '../../../src/io/io.ts'
import { readOnlyDisk } from '../../../src/io/read-only-disk.ts'
import { readKeystoreHeader } from '../../../src/server/keystore/keystore-file.ts'
import { cantWrite } from '../../../src/transfer/errors.ts'
import type { OutputDestination } from '../../lib/destination.ts'

/** @throws Error if the backup cannot be written there, or needs `--force`. */
export async function checkTarget(
  disk: Disk,
  { kind, path }: OutputDestination,
  isForced: boolean,
): Promise<void> {
  if (kind === 'directory')
    throw new Error(`${path} is a directory: name a file, or use --to ${path}`)
  if (isForced || kind === 'stdout') return
  if (kind === 'stream')
    throw new Error(`${path} is a pipe or a device: add --force to write to it`)
  if (kind === 'file') throw new Error(`${path} is there already: add --force to replace it`)
  const names = await disk.list(dirname(path)).catch(cantWrite(path))
  const temporary = `${path}.tmp`
  if (names.includes(basename(temporary)) && !(await isUnfinishedBackup(disk, temporary))) {
    throw new Error(
      `${temporary} exists, and would be overwritten as the temporary file: move it, or add --force`,
    )
  }
}

/** Whether the file is what a killed backup leaves behind: empty, or the start of a snapshot. */
async function isUnfinishedBackup(disk: Disk, path: string): Promise<boolean> {
  const file = await readOnlyDisk(disk).open(path, { create: false }).catch(cantWrite(path))
  if ((await file.size().finally(() => file.close())) === 0) return true
  return (await readKeystoreHeader(readOnlyDisk(disk), path).catch(() => null)) !== null
}
