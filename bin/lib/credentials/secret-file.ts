/** Reads and writes files of passwords, keys or certificates. Errors never quote their contents. */
import { chownSync, existsSync, statSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { Disk } from '../../../src/io/io.ts'
import { replaceFile } from '../../../src/io/replace-file.ts'
import { linesOf } from '../../../src/options/text-file.ts'
import { printableMessage } from '../../../src/protocol/printable.ts'
import { destinationOf, regularFilesOnly } from '../destination.ts'

/** @param flag The flag that names the file. @throws Error with a one-line message. */
export async function readSecretFile(disk: Disk, path: string, flag: string): Promise<Buffer> {
  const bytes = await disk.readFile(path).catch((error) => {
    throw new Error(`${path} can't be read (${error.code}): check ${flag}`)
  })
  if (!bytes) throw new Error(`${path} is not there: check ${flag}`)
  return bytes
}

/**
 * Replaces a file atomically. A new file is readable only by its owner; an existing file keeps its
 * owner and mode, so that servers can still read it.
 * @param parse Validates the new contents, and supplies the result. If it throws, nothing changes.
 */
export async function changeSecretFile<T>(
  disk: Disk,
  given: string,
  parse: (bytes: Buffer, path: string) => T,
  change: (lines: string[]) => string[] | Promise<string[]>,
): Promise<T> {
  try {
    const { kind, path } = destinationOf(given)
    if (kind !== 'file' && kind !== 'absent') {
      throw new Error(`${given} is not a regular file: choose another path`)
    }
    const before = statSync(path, { throwIfNoEntry: false })
    const lines = await change(linesOf((await disk.readFile(path)) ?? Buffer.alloc(0), given))
    const bytes = Buffer.from(`${lines.join('\n')}\n`)
    const parsed = parse(bytes, given)
    const rename = (from: string, to: string) => {
      if (before) chownSync(from, before.uid, before.gid)
      return disk.rename(from, to)
    }
    await replaceFile(regularFilesOnly({ ...disk, rename }), dirname(path), basename(path), [bytes])
    return parsed
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw code
      ? new Error(`${given} can't be written (${code}): check it and its directory`)
      : error
  }
}

/** @returns a warning if every user of this machine can read the file. */
export function warningAbout(path: string, what = 'passwords'): string | null {
  const file = existsSync(path) ? statSync(path, { throwIfNoEntry: false }) : null
  const isOpen = file?.isFile() === true && (file.mode & 0o004) !== 0
  return isOpen ? `others can read the ${what} in ${path}: chmod o-r removes that` : null
}

export function printWarning(warning: string): void {
  process.stderr.write(`warning: ${printableMessage(warning)}\n`)
}
