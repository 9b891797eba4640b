/** Reads files with passwords, keys or certificates. No error has anything of their contents in it. */
import { statSync } from 'node:fs'
import type { Disk } from '../src/io/io.ts'

/** @param flag The one that names the file. @throws Error with a message of one line. */
export async function readSecretFile(disk: Disk, path: string, flag: string): Promise<Buffer> {
  const bytes = await disk.readFile(path).catch((error) => {
    throw new Error(`${path} can't be read (${error.code}): check ${flag}`)
  })
  if (!bytes) throw new Error(`${path} is not there: check ${flag}`)
  return bytes
}

export function linesOf(bytes: Buffer, path: string): string[] {
  try {
    const lines = new TextDecoder('utf-8', { fatal: true }).decode(bytes).split(/\r?\n/)
    return lines.at(-1) === '' ? lines.slice(0, -1) : lines
  } catch {
    throw new Error(`${path} is not text in UTF-8`)
  }
}

/** Whether a line is empty, or a comment. */
export function saysNothing(line: string): boolean {
  return /^\s*(#|$)/.test(line)
}

/** @returns a warning if every user of this machine can read the file. */
export function warningAbout(path: string, what = 'passwords'): string | null {
  const file = statSync(path, { throwIfNoEntry: false })
  const isOpen = file?.isFile() === true && (file.mode & 0o004) !== 0
  return isOpen ? `others can read the ${what} in ${path}: chmod o-r removes that` : null
}
