/**
 * Finds out what an output path names. Renaming a file onto a path replaces whatever is there, so
 * commands do that only to regular files, and never to a pipe, a device or a link such as
 * /dev/stdout.
 */
import { lstatSync, readlinkSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname, isAbsolute, join } from 'node:path'
import type { ClusterAccess } from '../../src/admin/cluster.ts'
import type { Disk } from '../../src/io/io.ts'
import { FileError } from '../../src/transfer/errors.ts'

export interface OutputDestination {
  /** A `stream` is a pipe, a device, a socket, or another open file of the process. */
  readonly kind: 'absent' | 'file' | 'directory' | 'stream' | 'stdout'
  /**
   * For a symbolic link to a file or to nothing, where it leads, so `--force` replaces the link's
   * target. Otherwise the given path.
   */
  readonly path: string
}

/** The directories whose entries are a process's open files. */
const DESCRIPTORS = /^\/(dev|proc\/\d+(\/task\/\d+)?)\/fd$/
const LINKS_MAX = 40

/** @throws Error with a `code` if the path cannot be examined. */
export function destinationOf(given: string): OutputDestination {
  // The system follows the links first, and so rejects loops and links that it does not trust.
  const stats = statSync(given, { throwIfNoEntry: false })
  let path = given
  for (let count = 0; count < LINKS_MAX; count++) {
    const entry = lstatSync(path, { throwIfNoEntry: false })
    if (!entry) break
    const directory = realpathSync.native(dirname(path))
    if (DESCRIPTORS.test(directory)) {
      return { kind: basename(path) === '1' ? 'stdout' : 'stream', path: given }
    }
    if (!entry.isSymbolicLink()) break
    const target = readlinkSync(path)
    // `join` would drop a `..` without following the link before it.
    path = isAbsolute(target) ? target : `${directory}/${target}`
  }
  if (!stats) return { kind: 'absent', path }
  if (!stats.isFile()) return { kind: stats.isDirectory() ? 'directory' : 'stream', path: given }
  if (path === given) return { kind: 'file', path }
  return { kind: 'file', path: join(realpathSync.native(dirname(path)), basename(path)) }
}

export function isStream({ kind }: OutputDestination): boolean {
  return kind === 'stream' || kind === 'stdout'
}

/** @throws FileError if replacing or removing the path would destroy a pipe or a device. */
export function assertNoStream(path: string): void {
  if (isStream(destinationOf(path))) {
    throw new FileError(`${path} is not a regular file: move it, or choose another path`)
  }
}

/** A disk that refuses to touch pipes and devices, also under the name of a temporary file. */
export function regularFilesOnly(disk: Disk): Disk {
  return {
    ...disk,
    async open(path, options) {
      assertNoStream(path)
      return disk.open(path, options)
    },
    async readFile(path) {
      assertNoStream(path)
      return disk.readFile(path)
    },
    async rename(from, to) {
      assertNoStream(to)
      return disk.rename(from, to)
    },
    async remove(path) {
      assertNoStream(path)
      return disk.remove(path)
    },
  }
}

/** Applies `regularFilesOnly` to the files that a backup of the cluster writes. */
export function withRegularFiles(cluster: ClusterAccess): ClusterAccess {
  const { io, servers } = cluster
  const disk = regularFilesOnly(io.disk)
  return { ...cluster, io: { ...io, disk }, servers: { ...servers, disk } }
}
