/**
 * An import's checkpoint, stored next to the imported file and replaced atomically. It holds the
 * cluster ID and a checksum of the imported bytes, so an import never resumes in another cluster or
 * with a modified file.
 */
import { basename, dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import type { Disk, DiskFile } from '../io/io.ts'
import { replaceFile } from '../io/replace-file.ts'
import { MIB } from '../protocol/bytes.ts'
import { cantWrite, FileError } from './errors.ts'

export interface Checkpoint {
  readonly cluster: string | null
  /** The number of leading lines that are durably stored, and their size in bytes. */
  readonly lines: number
  readonly bytes: number
  readonly crc: number
  /** How many of these lines were skipped because their item had expired. */
  readonly expired: number
  /** Only for multi-line objects: the newlines in these bytes. `lines` then counts objects. */
  readonly lineEnds?: number
}

const CHUNK_BYTES = MIB

export class CheckpointFile {
  readonly #disk: Disk
  readonly #path: string

  constructor(disk: Disk, importedPath: string) {
    this.#disk = disk
    this.#path = `${importedPath}.progress`
  }

  get path(): string {
    return this.#path
  }

  /**
   * Reads the checkpoint, if there is one.
   * @throws FileError if it is for another cluster, or for another file.
   */
  async read(cluster: string | null, file: Pick<DiskFile, 'read'>): Promise<Checkpoint | null> {
    const text = await this.#disk.readFile(this.#path)
    if (!text) return null
    const found = this.#parse(String(text))
    const remedy = `remove ${this.#path} to start over`
    if (found.cluster !== cluster) {
      throw new FileError(`${this.#path} belongs to cluster ${found.cluster}: ${remedy}`)
    }
    if ((await crcOf(file, found.bytes)) !== found.crc) {
      throw new FileError(`the file has changed since ${this.#path} was written: ${remedy}`)
    }
    return found
  }

  async write(checkpoint: Checkpoint): Promise<void> {
    const text = Buffer.from(`${JSON.stringify(checkpoint)}\n`)
    const [directory, name] = [dirname(this.#path), basename(this.#path)]
    await replaceFile(this.#disk, directory, name, [text]).catch(cantWrite(this.#path))
  }

  async remove(): Promise<void> {
    if (await this.#disk.readFile(this.#path)) await this.#disk.remove(this.#path)
  }

  #parse(text: string): Checkpoint {
    try {
      const found = JSON.parse(text) as Checkpoint
      const { lines, bytes, crc, expired, lineEnds = 0 } = found
      if ([lines, bytes, crc, expired, lineEnds].every(Number.isSafeInteger)) return found
    } catch {
      // Not JSON: reported below.
    }
    throw new FileError(`${this.#path} is corrupt: remove it to start over`)
  }
}

/** The checksum of the first `length` bytes; null if the file is shorter. */
async function crcOf(file: Pick<DiskFile, 'read'>, length: number): Promise<number | null> {
  let crc = 0
  for (let offset = 0; offset < length;) {
    const chunk = await file.read(offset, Math.min(CHUNK_BYTES, length - offset))
    if (chunk.length === 0) return null
    crc = crc32(chunk, crc)
    offset += chunk.length
  }
  return crc
}
