/**
 * Remembers, from one process to the next, since when the starts of a server have been failing.
 *
 * The disk may be the cause, so the record is in the timestamps of the first inherited socket. Only the
 * owner may set those. The packaged unit, whose sockets belong to root, names a file in /run instead.
 */
import fs from 'node:fs'
import { FIRST_FD } from '../../src/io/inherited-sockets.ts'

/** This modification time says that the access time is the beginning of the first failed start. */
const FAILING = new Date(1_000)

/** @returns for how long starts have been failing; infinity if that cannot be recorded. */
export function recordFailedStart(attemptMs: number): number {
  const sinceMs = withRecord((fd) => {
    if (failingSinceMs(fd) === null) fs.futimesSync(fd, new Date(Date.now() - attemptMs), FAILING)
    return failingSinceMs(fd)
  })
  return sinceMs === null || sinceMs > Date.now() ? Number.POSITIVE_INFINITY : Date.now() - sinceMs
}

export function hasFailedStart(): boolean {
  return withRecord(failingSinceMs) !== null
}

export function forgetFailedStarts(): void {
  withRecord((fd) => fs.futimesSync(fd, 0, 0))
}

function failingSinceMs(fd: number): number | null {
  const { atimeMs, mtimeMs } = fs.fstatSync(fd)
  return mtimeMs === FAILING.getTime() ? atimeMs : null
}

/** @returns null if the record is not accessible. */
function withRecord<T>(use: (fd: number) => T): T | null {
  const { RAFTCACHED_STARTS_FILE: path } = process.env
  try {
    // A server that has listened may have closed the socket, whose number a file may have now.
    if (!path) return fs.fstatSync(FIRST_FD).isSocket() ? use(FIRST_FD) : null
    const fd = fs.openSync(path, 'a')
    try {
      return use(fd)
    } finally {
      fs.closeSync(fd)
    }
  } catch {
    return null
  }
}
