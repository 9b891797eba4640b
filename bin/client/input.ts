/** Reads standard input: a script, or a value given as `-`. */
import { fstatSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { ITEM_SIZE_BOUNDS } from '../../src/protocol/bounds.ts'
import { FileError } from '../../src/transfer/errors.ts'

export function openInput(): Readable {
  assertNoDirectory(process.stdin.fd)
  return process.stdin
}

/** @throws FileError if standard input is a directory, which Node would read as an empty stream. */
export function assertNoDirectory(fd: number): void {
  if (fstatSync(fd).isDirectory()) throw new FileError("standard input can't be read (EISDIR)")
}

/** Reads standard input, but stops beyond the maximum item size: the library refuses such a value. */
export async function readValue(input: Readable): Promise<Buffer> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of input) {
    bytes += chunk.length
    chunks.push(chunk)
    if (bytes > ITEM_SIZE_BOUNDS.max) break
  }
  return Buffer.concat(chunks)
}
