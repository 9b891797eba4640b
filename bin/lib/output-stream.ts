/** Writes a backup or an export to standard output, a pipe or a device. */
import fs from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { isatty } from 'node:tty'
import { promisify } from 'node:util'
import { type BackoffRange, retryDelayMs } from '../../src/protocol/backoff.ts'
import { cantWrite } from '../../src/transfer/errors.ts'
import { destinationOf, type OutputDestination } from './destination.ts'

/** The path that means standard input or output. */
export const PIPE = '-'

const STDOUT_FD = 1
/** The wait before a full pipe is tried again. */
const RETRY: BackoffRange = { firstMs: 1, maxMs: 100 }

export interface OutputStream {
  /** For messages. */
  readonly name: string
  readonly isTerminal: boolean
  /** Resolves once the chunk is accepted, however long that takes. @throws FileError */
  write(chunk: Buffer): Promise<void>
}

/** Like `destinationOf`, for a command's output argument. @throws FileError */
export function outputDestination(path: string): OutputDestination {
  if (path === PIPE) return { kind: 'stdout', path }
  try {
    return destinationOf(path)
  } catch (error) {
    return cantWrite(path)(error as NodeJS.ErrnoException)
  }
}

/**
 * Opening a named pipe waits for its reader. It comes first, so that the reader sees the end of its
 * input even if `use` fails. What was written to a disk is durable afterwards.
 */
export async function withOutputStream<T>(
  { kind, path }: OutputDestination,
  use: (output: OutputStream) => Promise<T>,
): Promise<T> {
  const isStdout = kind === 'stdout'
  const name = isStdout ? 'standard output' : path
  const fd = isStdout ? STDOUT_FD : await openExisting(path).catch(cantWrite(name))
  const stats = fs.fstatSync(fd)
  const isStored = stats.isFile() || stats.isBlockDevice()
  // For a regular file, process.stdout would ignore a partial write on a full disk.
  const write = (chunk: Buffer): Promise<void> =>
    isStdout && !isStored ? writeToStdout(chunk) : writeAll(fd, chunk)
  try {
    const result = await use({
      name,
      isTerminal: isatty(fd),
      write: (chunk) => write(chunk).catch(cantWrite(name)),
    })
    if (isStored) await promisify(fs.fsync)(fd).catch(cantWrite(name))
    return result
  } finally {
    if (!isStdout) fs.closeSync(fd)
  }
}

async function openExisting(path: string): Promise<number> {
  const { O_WRONLY, O_APPEND, O_NOCTTY, O_NONBLOCK } = fs.constants
  const stats = fs.statSync(path)
  // A file behind a path such as /dev/fd/3 is appended to: the shell has truncated it if asked.
  const fd = await promisify(fs.open)(path, O_WRONLY | O_NOCTTY | (stats.isFile() ? O_APPEND : 0))
  if (!stats.isFIFO()) return fd
  try {
    // A blocking write to a full pipe would keep a signal from ending the process.
    return fs.openSync(path, O_WRONLY | O_NONBLOCK)
  } finally {
    fs.closeSync(fd)
  }
}

async function writeAll(fd: number, chunk: Buffer): Promise<void> {
  for (let offset = 0, retryCount = 0; offset < chunk.length;) {
    try {
      offset += fs.writeSync(fd, chunk, offset)
      retryCount = 0
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
      await sleep(retryDelayMs(RETRY, retryCount++))
    }
  }
}

function writeToStdout(chunk: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    process.stdout.write(chunk, (error) => (error ? reject(error) : resolve()))
  })
}
