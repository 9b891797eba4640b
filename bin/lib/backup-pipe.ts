/**
 * Backups on standard input and output.
 *
 * A backup begins with its item count and ends with a checksum of all preceding bytes, so a reader
 * detects a truncated stream just as it detects a truncated file. A piped backup counts as good once
 * the next program has read it, because the failure of a later program is not visible here.
 */
import { createReadStream } from 'node:fs'
import { stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { asError, type Disk, type DiskFile } from '../../src/io/io.ts'
import { type OutputStream, PIPE } from './output-stream.ts'
import { withTemporaryDirectory } from './temporary-directory.ts'

export const INPUT_NAME = 'standard input'

const CHUNK_BYTES = 256 * 1024

/** Resolves once the output has accepted the whole file. */
export async function copyToOutput(path: string, output: OutputStream): Promise<void> {
  for await (const chunk of createReadStream(path, { highWaterMark: CHUNK_BYTES })) {
    await output.write(chunk)
  }
}

/** @throws Error if standard input is a terminal, or empty. */
async function* inputChunks(): AsyncGenerator<Buffer> {
  if (process.stdin.isTTY) {
    throw new Error(`${INPUT_NAME} is a terminal: pipe a backup into this command, or name a file`)
  }
  let isEmpty = true
  for await (const chunk of process.stdin) {
    isEmpty = false
    yield chunk
  }
  if (isEmpty) throw new Error(`${INPUT_NAME} is empty: check the command that writes the backup`)
}

/** A disk with one file, INPUT_NAME, which can be read once, from start to end. */
export function inputDisk(
  onRead: (byteCount: number) => void,
  chunks: AsyncGenerator<Buffer> = inputChunks(),
): Pick<Disk, 'list' | 'open'> {
  let rest: Buffer = Buffer.alloc(0)
  const refuse = (): Promise<never> => Promise.reject(new Error(`${INPUT_NAME} is read-only`))
  const file: DiskFile = {
    async read(_offset, length) {
      const parts = [rest]
      for (let have = rest.length; have < length;) {
        const next = await chunks.next()
        if (next.done) break
        parts.push(next.value)
        have += next.value.length
        onRead(next.value.length)
      }
      const bytes = Buffer.concat(parts)
      rest = bytes.subarray(length)
      return bytes.subarray(0, length)
    },
    size: async () => Number.POSITIVE_INFINITY,
    close: async () => void (await chunks.return(undefined)),
    write: refuse,
    datasync: refuse,
  }
  return { list: async () => [INPUT_NAME], open: async () => file }
}

/** Calls `use` with a path that can be read repeatedly: for PIPE, a copy of standard input. */
export async function withBackupFile<T>(
  path: string,
  use: (path: string) => Promise<T>,
): Promise<T> {
  if (path !== PIPE) {
    const isDirectory = (await stat(path).catch(() => null))?.isDirectory()
    if (isDirectory) throw new Error(`${path} is a directory: name one backup file`)
    return use(path)
  }
  return withTemporaryDirectory('restore', async (directory) => {
    const copy = join(directory, 'backup')
    await writeFile(copy, inputChunks()).catch((error) => {
      if (error.syscall !== 'write') throw error
      throw new Error(`${copy} can't be written (${error.code}): set TMPDIR to a larger disk`)
    })
    return use(copy).catch((thrown) => {
      const error = asError(thrown)
      error.message = error.message.replaceAll(copy, INPUT_NAME)
      throw error
    })
  })
}
