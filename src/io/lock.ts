/**
 * The lock of a data directory: only one process at a time can use the directory.
 *
 * The system releases the lock however the process ends, so no stale lock is ever left.
 *
 * Linux has two kinds of lock that do not see each other, fcntl(2) and flock(2), and not every
 * process can take both: the addon for fcntl has no build for musl, and some machines lack the
 * program `flock`. So each kind that is available is taken, and one is enough. For a kind that is
 * not available, the system's list of locks shows whether another process has it. The two are on
 * different files, the directory and `lock` in it, because some network file systems treat both
 * kinds as one, and a process would lock itself out.
 *
 * One case remains: a process that can take only fcntl(2) does not notice one that could take only
 * flock(2), if that one is an older version or runs in another container.
 */
import { spawnSync } from 'node:child_process'
import { type FileHandle, open, readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Lock } from './io.ts'

/**
 * The result for one kind of lock: this process holds it, another one does, or why it is not
 * available.
 */
type Outcome = 'held' | 'taken' | Error

/**
 * How long the program `flock` may take. Local disks answer at once; network file systems may never
 * answer.
 */
const PROGRAM_MS = 10_000

/**
 * Takes the lock of a directory.
 * @param path The path of the file `lock` in the directory; it is created if it is missing.
 * @returns null if another process uses the directory.
 * @throws Error if neither kind of lock is available.
 */
export async function lockFile(path: string): Promise<Lock | null> {
  const file = await open(path, 'a+')
  const directory = await open(dirname(path), 'r')
  const release = async () => {
    await file.close()
    await directory.close()
  }
  // The order matters if several processes start at once. Only the one that has the lock of the
  // directory goes on to `lock`, so none finds `lock` taken by a process that is about to give up.
  const byFlock = runFlock(['-n'], directory)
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
    (byFlock instanceof Error && (await isListed(directory, file))) ||
    (byFcntl instanceof Error && (await isListed(file, directory)))
  if (!isTaken) return { release }
  await release()
  return null
}

/** Takes the fcntl(2) lock, which every version of this program takes. */
async function lockByFcntl(file: FileHandle): Promise<Outcome> {
  try {
    // Loaded only when it is needed: clients take no locks, and should start fast.
    const { tryLock } = await import('fs-native-extensions')
    return tryLock(file.fd) ? 'held' : 'taken'
  } catch (error) {
    const outcome = runFlock(['--fcntl', '-n'], file) // util-linux has --fcntl since 2.41
    const [why] = (error as Error).message.split('\n')
    return outcome instanceof Error ? new Error(`fs-native-extensions: ${why}`) : outcome
  }
}

/**
 * Takes a lock with the program `flock`. The lock belongs to the open file, which both processes
 * share, so it remains when the program has ended.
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
 * Whether any process has a lock on a file, by the system's list of locks.
 * @param held A file on the same disk that this process has locked. Its own entry shows how the
 * list names the disk, which is not always what stat says.
 */
async function isListed(file: FileHandle, held: FileHandle): Promise<boolean> {
  const own = await readFile(`/proc/self/fdinfo/${held.fd}`, 'latin1').catch(() => '')
  const [, disk] = /^lock:.* (\w+:\w+):\d+ /m.exec(own) ?? []
  if (disk === undefined) return false // another system than Linux
  const { ino } = await file.stat({ bigint: true })
  return (await readFile('/proc/locks', 'latin1').catch(() => '')).includes(` ${disk}:${ino} `)
}
