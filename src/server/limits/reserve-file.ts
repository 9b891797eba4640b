/**
 * The reserve file only occupies disk space, and is deleted when a write runs out of space.
 *
 * Reported free space ignores quotas and allocation units, but the space of this file is certain.
 * It suffices to finish writes in flight, to vote, and to elect a leader that can serve reads.
 */
import { type Disk, isOutOfSpace } from '../../io/io.ts'

const NAME = 'reserve'
const CHUNK_BYTES = 256 * 1024
/** Incompressible filler: some file systems use little or no space for compressible data. */
const NOISE = createNoise(CHUNK_BYTES)

export class ReserveFile {
  readonly bytes: number
  readonly #disk: Disk
  readonly #path: string
  #isWanted = false
  #writing: Promise<void> | null = null
  /** How much of the file has been written. */
  #writtenBytes = 0

  constructor(disk: Disk, directory: string, bytes: number) {
    this.#disk = disk
    this.#path = `${directory}/${NAME}`
    this.bytes = bytes
  }

  /** Whether the file exists or is being written. */
  get isWanted(): boolean {
    return this.#isWanted
  }

  get isAllocated(): boolean {
    return this.#isWanted && this.#writtenBytes >= this.bytes
  }

  /**
   * Writes the file, and deletes it if it does not fit completely.
   * @returns how many bytes fit; null on any other error, which the log will detect.
   */
  async allocate(): Promise<number | null> {
    this.#isWanted = true
    this.#writing = this.#write()
    try {
      await this.#writing
      return this.#writtenBytes
    } catch (error) {
      const foundBytes = await this.release()
      return isOutOfSpace(error) ? foundBytes : null
    }
  }

  /** Deletes the file. @returns the number of bytes freed. */
  async release(): Promise<number> {
    this.#isWanted = false
    await this.#writing?.catch(() => {})
    const bytes = this.#writtenBytes
    this.#writtenBytes = 0
    await this.#disk.remove(this.#path).catch(() => {}) // it may not exist
    return bytes
  }

  /** Stops writing; the file stays. */
  stop(): void {
    this.#isWanted = false
  }

  async #write(): Promise<void> {
    if (this.bytes === 0) return
    const file = await this.#disk.open(this.#path, { create: true, isDurable: true })
    try {
      while (this.#isWanted && this.#writtenBytes < this.bytes) {
        const chunk = NOISE.subarray(0, Math.min(CHUNK_BYTES, this.bytes - this.#writtenBytes))
        await file.write([chunk], this.#writtenBytes)
        this.#writtenBytes += chunk.length
      }
    } finally {
      await file.close()
    }
  }
}

/** Deterministic pseudorandom bytes from a 32-bit xorshift generator. */
function createNoise(byteCount: number): Buffer {
  const noise = Buffer.alloc(byteCount)
  let state = 1
  for (let at = 0; at < byteCount; at += 4) {
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    noise.writeInt32LE(state, at)
  }
  return noise
}
