/**
 * Locks a data directory against other processes. The system releases the lock however the process
 * exits, so it is never stale.
 *
 * Linux has two independent kinds of lock, fcntl(2) and flock(2), and not every process can take
 * both: the fcntl addon has no musl build, and some machines lack the `flock` program. So every
 * available kind is taken, and one suffices. For an unavailable kind, /proc/locks shows whether
 * another process holds it. The two kinds lock different files, the directory and its `lock` file,
 * because some network file systems conflate them and a process would lock itself out.
 *
 * Known gap: a process limited to fcntl(2) does not detect one limited to flock(2) if the latter is
 * an older version or runs in another container.
 */
import { spawnSync } from 'node:child_process'
import { type FileHandle, open, readFile } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import type { FileLock } from './io.ts'

/** `held` by this process, `taken` by another, or why this kind of lock is unavailable. */
type Outcome = 'held' | 'taken' | Error

/** The name of the lock file that locks its directory. */
export const DIRECTORY_LOCK = 'lock'

/** Timeout of the `flock` program, which may hang on a network file system. */
const PROGRAM_MS = 10_000

/**
 * Takes a lock. A file named `lock` locks its directory. Any other name is a lock of its own, for
 * which `PATH.flock` takes the place of the directory.
 * @param path The file is created if it is missing.
 * @returns null if another process holds the lock.
 * @throws Error if neither kind of lock is available.
 */
export async function lockFile(path: string): Promise<FileLock | null> {
  const file = await open(path, 'a+')
  const isOfDirectory = basename(path) === DIRECTORY_LOCK
  const companion = await (isOfDirectory ? open(dirname(path), 'r') : open(`${path}.flock`, 'a+'))
  const release = async () => {
    await file.close()
    await companion.close()
  }
  // The order matters if several processes start at once. Only the holder of the companion's lock
  // tries the file, so no process finds the file held by one that is about to give up.
  const byFlock = runFlock(['-n'], companion)
  const byFcntl = byFlock === 'taken' ? 'taken' : await lockByFcntl(file)
  if (byFlock instanceof Error && byFcntl instanceof Error) {
    await release()
    const why = `${byFlock.message}; ${byFcntl.message}`
    throw new Error(
      `${dirname(path)} can't be locked against a second process (${why}): install util-linux, which has flock, or use a file system that supports locks`,
    )
  }
  const isTaken =
    byFlock === 'taken' ||
    byFcntl === 'taken' ||
    (byFlock instanceof Error && (await isListed(companion, file))) ||
    (byFcntl instanceof Error && (await isListed(file, companion)))
  if (!isTaken) return { release }
  await release()
  return null
}

/** Loads the addon ahead of a moment at which clients wait for the lock. */
export async function prepareLocking(): Promise<void> {
  await import('fs-native-extensions').catch(() => {})
}

/** Takes the fcntl(2) lock, which every version of this program takes. */
async function lockByFcntl(file: FileHandle): Promise<Outcome> {
  try {
    // Loaded lazily: clients take no locks, and should start fast.
    const { tryLock } = await import('fs-native-extensions')
    return tryLock(file.fd) ? 'held' : 'taken'
  } catch (error) {
    const outcome = runFlock(['--fcntl', '-n'], file) // util-linux has --fcntl since 2.41
    const [why] = (error as Error).message.split('\n')
    return outcome instanceof Error ? new Error(`fs-native-extensions: ${why}`) : outcome
  }
}

/**
 * Takes a lock with the `flock` program. The lock belongs to the open file description, which both
 * processes share, so it outlives the program.
 */
function runFlock(flags: readonly string[], { fd }: FileHandle): Outcome {
  const { status, stderr, error } = spawnSync('flock', [...flags, '3'], {
    stdio: ['ignore', 'ignore', 'pipe', fd],
    encoding: 'utf8',
    timeout: PROGRAM_MS,
  })
  if (status === 0) return 'held'
  if (status === 1 && stderr === '') return 'taken' // every failure writes a message
  const isMissing = error && 'code' in error && error.code === 'ENOENT'
  if (isMissing) return new Error('the flock program is not installed')
  return new Error(error?.message ?? `flock: ${stderr.split('\n')[0]}`)
}

/**
 * Whether /proc/locks lists a lock on `file`.
 * @param held A file on the same disk that this process has locked. Its entry shows how /proc/locks
 * names the device, which can differ from what stat reports.
 */
async function isListed(file: FileHandle, held: FileHandle): Promise<boolean> {
  const own = await readFile(`/proc/self/fdinfo/${held.fd}`, 'latin1').catch(() => '')
  const [, disk] = /^lock:.* (\w+:\w+):\d+ /m.exec(own) ?? []
  if (disk === undefined) return false // not Linux
  const { ino } = await file.stat({ bigint: true })
  return (await readFile('/proc/locks', 'latin1').catch(() => '')).includes(` ${disk}:${ino} `)
}
