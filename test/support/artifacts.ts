/**
 * Builds what several test files need, such as a Debian system or a package, once for each run.
 * The users of an artifact must not change its files.
 */
import { existsSync, mkdirSync, mkdtempSync, renameSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { tryLock } from 'fs-native-extensions'
import { removeTree, runDirectory } from './runner/run-directory.ts'

type Build = (directory: string) => Promise<unknown>

/** @returns the directory that `build` has filled, in this process or in another process of the run. */
export function buildOnce(name: string, build: Build): Promise<string> {
  return buildIn(runDirectory(), name, build)
}

/**
 * Like `buildOnce`, for an artifact that does not depend on the checkout. IMAGES=DIR keeps such
 * artifacts for the next run. DIR must be on the file system of the temporary directory.
 */
export function buildOrReuse(name: string, build: Build): Promise<string> {
  return buildIn(process.env.IMAGES ?? runDirectory(), name, build)
}

async function buildIn(parent: string, name: string, build: Build): Promise<string> {
  const directory = join(parent, name)
  mkdirSync(parent, { recursive: true })
  const lock = await open(`${directory}.lock`, 'w')
  try {
    while (!tryLock(lock.fd)) await sleep(200)
    if (existsSync(directory)) return directory
    const partial = mkdtempSync(`${directory}-`)
    try {
      await build(partial)
      renameSync(partial, directory)
    } finally {
      removeTree(partial)
    }
    return directory
  } finally {
    await lock.close()
  }
}
