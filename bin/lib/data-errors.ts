/** Explains data directory errors in one line: what is wrong with which path, and what to do. */
import { existsSync, lstatSync, readlinkSync } from 'node:fs'
import { constants } from 'node:os'

/** System calls on open files, whose errors do not name a path. Sockets use other calls. */
const OF_OPEN_FILES = ['close', 'fdatasync', 'fsync', 'ftruncate', 'write']

const READ_ONLY = "can't be written: check its owner and its permissions, or choose another --data"
const NO_DIRECTORY = 'is not a directory: choose another --data'

const REASONS: Readonly<Record<string, string>> = {
  EACCES: READ_ONLY,
  EPERM: READ_ONLY,
  EROFS:
    "can't be written, its file system is read-only: make it writable, or choose another --data",
  ENOTDIR: NO_DIRECTORY,
  EEXIST: NO_DIRECTORY,
  ENOSPC: "can't be written, its disk is full: make room, or choose a --data on another disk",
  EDQUOT: "can't be written, the quota is used up: make room or raise it, or choose another --data",
  EIO: "can't be read or written, its disk fails: see the system's log, and choose a --data on another disk",
  ESTALE: "can't be reached any more: mount its file system again, or choose another --data",
  ENAMETOOLONG: 'is too long a name: choose a shorter --data',
  ELOOP: 'contains a symbolic link loop: fix the link, or choose another --data',
  // Creating a directory with its parents also fails with ENOENT when the disk is full.
  ENOENT:
    "can't be created, a symbolic link is broken or the disk is full: mount the disk or make room, or choose another --data",
}

const NO_SYNC = ['EINVAL', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS']

/**
 * @param directory The data directory, named in the message if the error has no path.
 * @returns the same error if it is not about the data directory.
 */
export function explainData(directory: string, error: unknown): unknown {
  if (!(error instanceof Error)) return error
  const { syscall = '', path = OF_OPEN_FILES.includes(syscall) ? directory : undefined } =
    error as NodeJS.ErrnoException
  if (path === undefined || !path.startsWith(directory)) return error
  const code = errorName(error)
  if (code === 'ENOENT' && isBrokenLink(directory)) {
    const message = `${directory} is a symbolic link to ${readlinkSync(directory)}, which is missing: mount that disk, or remove the link if you have deleted the data (${code})`
    return new Error(message, { cause: error })
  }
  const reason =
    syscall === 'fsync' && NO_SYNC.includes(code)
      ? "can't be synced, so a power cut could lose what is there: choose a --data on another file system"
      : REASONS[code]
  if (reason === undefined) return error
  return new Error(`${path} ${reason} (${code})`, { cause: error })
}

function isBrokenLink(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true && !existsSync(path)
}

/** Node gives EDQUOT no name in `code`. */
function errorName({ code = '', errno = 0 }: NodeJS.ErrnoException): string {
  return errno === -constants.errno.EDQUOT ? 'EDQUOT' : code
}
