/** Checks that `store backup FILE` will not replace anything by mistake. */
import { basename, dirname } from 'node:path'
import type { Disk } from '../../../src/io/io.ts'
import { readOnlyDisk } from '../../../src/io/read-only-disk.ts'
import { isFile } from '../../../src/server/inspect/data-directory.ts'
import { readKeystoreHeader } from '../../../src/server/keystore/keystore-file.ts'
import { cantWrite } from '../../client/outcome.ts'

/** @throws Error if the backup cannot be written to `path`, or needs `--force`. */
export async function checkTarget(disk: Disk, path: string, isForced: boolean): Promise<void> {
  const names = await disk.list(dirname(path)).catch(cantWrite(path))
  const exists = names.includes(basename(path))
  if (exists && !(await isFile(disk, path).catch(() => true))) {
    throw new Error(`${path} is a directory: name a file, or use --to ${path}`)
  }
  if (isForced) return
  if (exists) throw new Error(`${path} is there already: add --force to replace it`)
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
