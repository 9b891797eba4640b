/**
 * Listens on a Unix socket.
 *
 * A dead process leaves its socket file behind, which blocks the next listener, so a socket that
 * refuses connections is removed. A live socket, or a file of any other kind, is left alone.
 */

import { accessSync, chmodSync, constants, lstatSync, statSync, unlinkSync } from 'node:fs'
import net from 'node:net'
import { dirname } from 'node:path'
import type { SocketFile } from './io.ts'
import { BACKLOG } from './io.ts'

/** The maximum length of a socket path, excluding the terminating NUL. */
export const SOCKET_PATH_BYTES_MAX = process.platform === 'linux' ? 107 : 103

/** Removes a stale socket. @throws Error if no socket can be created at this path. */
export async function prepareSocketFile(path: string): Promise<void> {
  assertSocketPath(path)
  await removeLeftover(path)
  assertWritableBeside(path)
}

/** @throws Error if no socket could be created at this path, even once an existing one is gone. */
export function assertSocketPath(path: string): void {
  const bytes = Buffer.byteLength(path)
  if (bytes > SOCKET_PATH_BYTES_MAX) {
    throw new Error(
      `${path} is too long for a Unix socket, with ${bytes} bytes: choose a path of ${SOCKET_PATH_BYTES_MAX} at most`,
    )
  }
  const directory = dirname(path)
  if (!statSync(directory, { throwIfNoEntry: false })?.isDirectory()) {
    throw new Error(
      `the Unix socket ${path} can't be created because there is no directory ${directory}: create it, or choose another path`,
    )
  }
  const found = fileAt(path)
  if (!found) assertWritableBeside(path)
  else if (!found.isSocket()) throw otherFileError(path)
}

function otherFileError(path: string): Error {
  return new Error(`${path} exists and is not a Unix socket: choose another path, or remove it`)
}

function assertWritableBeside(path: string): void {
  try {
    accessSync(dirname(path), constants.W_OK)
  } catch (error) {
    throw creationError(path, error as NodeJS.ErrnoException)
  }
}

function creationError(path: string, { code }: NodeJS.ErrnoException): Error {
  return new Error(`the Unix socket ${path} can't be created (${code}): choose another path`)
}

/**
 * Makes `server` listen at a Unix socket. The file is removed when the server closes.
 * @throws Error with a message that says what to do.
 */
export async function listenAtFile(
  server: net.Server,
  { path, mode, backlog = BACKLOG }: SocketFile,
): Promise<void> {
  await prepareSocketFile(path)
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error) => reject(creationError(path, error)))
    // Keep other users from connecting before the file has its mode.
    const umask = process.umask(0o077)
    try {
      server.listen({ path, backlog }, resolve)
    } finally {
      process.umask(umask)
    }
  })
  server.removeAllListeners('error')
  chmodSync(path, mode)
}

/** Removes a stale socket. @throws Error if the path is in use or is not a socket. */
async function removeLeftover(path: string): Promise<void> {
  for (;;) {
    const found = fileAt(path)
    if (!found) return
    if (!found.isSocket()) throw otherFileError(path)
    const refusal = await connectTo(path)
    if (refusal === null) {
      throw new Error(
        `another process listens at the Unix socket ${path}: stop it, or choose another path`,
      )
    }
    if (refusal !== 'ECONNREFUSED' && refusal !== 'ENOENT') {
      throw new Error(
        `the Unix socket ${path} exists and may be in use (${refusal}): remove it if it is not, or choose another path`,
      )
    }
    // Another process may have replaced the socket in the meantime.
    const now = fileAt(path)
    if (now?.ino === found.ino && now.ctimeNs === found.ctimeNs) return unlinkSync(path)
  }
}

function fileAt(path: string) {
  return lstatSync(path, { bigint: true, throwIfNoEntry: false })
}

/** @returns null if a process listens on the socket; otherwise the error code. */
function connectTo(path: string): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = net.connect({ path })
    socket.once('connect', () => {
      socket.destroy()
      resolve(null)
    })
    socket.once('error', ({ code = 'failed' }: NodeJS.ErrnoException) => resolve(code))
  })
}
