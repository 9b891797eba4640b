/** A backup that is encoded while it is sent, for a server that has no data directory any more. */
import type { DiskFile } from '../../io/io.ts'

/** A complete snapshot, open for reading. The caller must `close` it. */
export interface Backup {
  /** Has to be read in order. A read may return more or fewer bytes than it asks for. */
  readonly file: Pick<DiskFile, 'read'>
  readonly bytes: number
  close(): Promise<void>
}

/** The chunks of a keystore file. Each is valid until the next is requested. */
export interface Encoding {
  readonly chunks: Iterator<Buffer>
  close(): void
}

/** @param encode Is called twice, first to find the size. Nothing runs in between, because items may be removed. */
export async function memoryBackup(encode: () => Encoding): Promise<Backup> {
  const measured = encode()
  let bytes = 0
  try {
    for (let next = measured.chunks.next(); !next.done; next = measured.chunks.next()) {
      bytes += next.value.length
    }
  } finally {
    measured.close()
  }
  const { chunks, close } = encode()
  const read = async (): Promise<Buffer> => {
    let next = chunks.next()
    while (!next.done && next.value.length === 0) next = chunks.next()
    return Buffer.from(next.done ? [] : next.value)
  }
  return { bytes, file: { read }, close: async () => close() }
}
