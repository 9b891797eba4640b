/**
 * Keeps a process from changing a directory that has taken the place of the directory that it locked.
 *
 * A lock belongs to an inode, but files are opened, renamed and removed by path. After a mount or a
 * rename, that path can lead to the only copy of other data, which the next snapshot would replace.
 * So each such change first checks the directory, and fails as if the directory had been deleted.
 *
 * Known gap: Node.js has no openat(2), so a mount can come between the check and its change. That
 * cannot replace a snapshot, which takes two changes: a creation and a rename.
 */
import { stat } from 'node:fs/promises'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { codeOf, type FileLock } from './io.ts'
import { DIRECTORY_LOCK, lockFile } from './lock.ts'

/** Either may change alone: an operator can delete the lock file, or move all files to a new directory. */
interface Inodes {
  readonly directory: string | null
  readonly lock: string | null
}

export class LockedDirectories {
  /** By absolute path. */
  readonly #locked = new Map<string, { inodes: Inodes }>()

  /** Like `lockFile`, and guards the directory of a directory lock until the release. */
  async lock(path: string): Promise<FileLock | null> {
    const lock = await lockFile(path)
    if (!lock || basename(path) !== DIRECTORY_LOCK) return lock
    const directory = resolve(dirname(path))
    const inodes = await inodesOf(directory).catch(async (error) => {
      await lock.release()
      throw error
    })
    const entry = { inodes }
    this.#locked.set(directory, entry)
    return {
      release: () => {
        if (this.#locked.get(directory) === entry) this.#locked.delete(directory)
        return lock.release()
      },
    }
  }

  /** Accepts the directory that is now at this path as the locked directory. */
  async adopt(directory: string): Promise<void> {
    const entry = this.#locked.get(resolve(directory))
    if (entry) entry.inodes = await inodesOf(directory)
  }

  /** @throws Error with the code ENOENT if the path is below a locked directory that is not in place. */
  async check(path: string): Promise<void> {
    for (const [directory, { inodes }] of this.#locked) {
      if (!resolve(path).startsWith(directory + sep)) continue
      if (await hasInode(directory, inodes.directory)) continue
      if (await hasInode(join(directory, DIRECTORY_LOCK), inodes.lock)) continue
      const message = `${path} cannot be written, because ${directory} was deleted, replaced or unmounted`
      throw Object.assign(new Error(message), { code: 'ENOENT' })
    }
  }
}

async function hasInode(path: string, inode: string | null): Promise<boolean> {
  return inode !== null && (await inodeOf(path)) === inode
}

async function inodesOf(directory: string): Promise<Inodes> {
  return {
    directory: await inodeOf(directory),
    lock: await inodeOf(join(directory, DIRECTORY_LOCK)),
  }
}

/** @returns the device and inode numbers; null if there is no such file. */
async function inodeOf(path: string): Promise<string | null> {
  try {
    const { dev, ino } = await stat(path, { bigint: true })
    return `${dev}:${ino}`
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return null
    throw error
  }
}
