/** Reads a file in order into two alternating buffers, so that the disk works while a chunk is parsed. */
import type { DiskFile } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'

const CHUNK_BYTES = MIB
/** Space before each chunk for the unparsed end of the previous one. */
const HEAD_BYTES = 256 * 1024

export class ReadAhead {
  readonly #file: DiskFile
  readonly #chunkBytes: number
  #idle: Buffer
  #filling: Buffer
  #offset = 0
  #pending: Promise<Buffer> | null = null

  constructor(file: DiskFile, size: number) {
    this.#file = file
    this.#chunkBytes = Math.min(CHUNK_BYTES, size + 1)
    const bytes = Math.min(HEAD_BYTES, size) + this.#chunkBytes
    this.#idle = Buffer.allocUnsafeSlow(bytes)
    this.#filling = Buffer.allocUnsafeSlow(bytes)
  }

  /** @returns `rest` and the next chunk, if any. The result is valid until the next call. */
  async after(rest: Buffer): Promise<Buffer> {
    const { length } = await (this.#pending ?? this.#read())
    const filled = this.#filling
    const start = filled.length - this.#chunkBytes
    const chunk = filled.subarray(Math.max(0, start - rest.length), start + length)
    const joined = rest.length > start ? Buffer.concat([rest, chunk.subarray(start)]) : chunk
    if (joined === chunk) rest.copy(chunk)
    this.#offset += length
    this.#filling = this.#idle
    this.#idle = filled
    this.#pending = this.#read()
    this.#pending.catch(() => {}) // the next call reports it
    return joined
  }

  /** Call it before closing the file. */
  async settled(): Promise<void> {
    await this.#pending?.catch(() => {})
  }

  async #read(): Promise<Buffer> {
    const into = this.#filling.subarray(-this.#chunkBytes)
    const read = await this.#file.read(this.#offset, into.length, into)
    if (read.buffer !== into.buffer) read.copy(into)
    return read
  }
}
