import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** The top of the checkout. Found by searching, because this module also runs from dist-test. */
export const ROOT = findRoot(import.meta.dirname)

function findRoot(directory: string): string {
  if (existsSync(join(directory, 'package.json'))) return directory
  if (directory === dirname(directory)) {
    throw new Error(`no package.json above ${import.meta.dirname}`)
  }
  return findRoot(dirname(directory))
}
