/**
 * Presents a text file as UTF-8 without a byte order mark. Offsets refer to that text, so only
 * sequential reads are fast. A read may return fewer bytes than remain.
 */
import type { DiskFile } from '../io/io.ts'
import { asUtf8, EncodingError, isUtf16 } from '../options/text-file.ts'
import { NO_BYTES } from '../protocol/bytes.ts'
import { FileError } from './errors.ts'

export type ReadFile = Pick<DiskFile, 'read' | 'size'>

const CHUNK_BYTES = 256 * 1024

export class Utf8File implements ReadFile {
  readonly #file: ReadFile
  readonly #path: string
  #chunks: AsyncGenerator<Buffer> | null = null
  /** The latest chunk of the text, and its offset. */
  #chunk: Buffer = NO_BYTES
  #offset = 0

  constructor(file: ReadFile, path: string) {
    this.#file = file
    this.#path = path
  }

  /** @throws FileError if the file is invalid UTF-16. */
  async read(offset: number, length: number): Promise<Buffer> {
    if (this.#chunks === null || offset < this.#offset) {
      this.#chunks = asUtf8(chunksOf(this.#file), this.#path)
      this.#chunk = NO_BYTES
      this.#offset = 0
    }
    while (offset >= this.#offset + this.#chunk.length) {
      const { done, value } = await this.#chunks.next().catch((error) => {
        throw error instanceof EncodingError ? new FileError(error.message) : error
      })
      if (done) break
      this.#offset += this.#chunk.length
      this.#chunk = value
    }
    return this.#chunk.subarray(offset - this.#offset).subarray(0, length)
  }

  /** An estimate that assumes ASCII text; used only to show progress. */
  async size(): Promise<number> {
    const size = await this.#file.size()
    return isUtf16(await this.#file.read(0, CHUNK_BYTES)) ? Math.floor(size / 2) - 1 : size
  }
}

async function* chunksOf(file: ReadFile): AsyncGenerator<Buffer> {
  for (let offset = 0; ;) {
    const chunk = await file.read(offset, CHUNK_BYTES)
    if (chunk.length === 0) return
    offset += chunk.length
    yield chunk
  }
}
