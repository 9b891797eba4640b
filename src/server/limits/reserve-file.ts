/**
 * The reserve file only occupies disk space. When the log runs out of space, the file becomes its
 * next segment, so no other program can take the space. For any other write, the file is deleted.
 *
 * Reported free space ignores quotas and allocation units, but the space of this file is certain.
 * It suffices to finish writes in flight, to vote, to empty the cache, and to elect a leader that
 * can serve reads. A copy-on-write file system may refuse even that, so preallocating the whole log
 * would guarantee nothing more.
 */
import { type Disk, isOutOfSpace } from '../../io/io.ts'

const NAME = 'reserve'
const CHUNK_BYTES = 256 * 1024
/** Incompressible filler: some file systems use little or no space for compressible data. */
const NOISE = createNoise(CHUNK_BYTES)

export class ReserveFile {
  readonly bytes: number
  readonly #disk: Disk
  readonly #directory: string
  readonly #path: string
  #isWanted = false
  /** Resolves when the last operation on the file has ended, however it ends. */
  #idle: Promise<unknown> | null = null
  /** How much of the file has been written. */
  #writtenBytes = 0

  constructor(disk: Disk, directory: string, bytes: number) {
    this.#disk = disk
    this.#directory = directory
    this.#path = `${directory}/${NAME}`
    this.bytes = bytes
  }

  /** Keeps the complete file of an earlier process. Any other is deleted. */
  async adopt(): Promise<void> {
    if ((await this.#disk.fileId(this.#path)) === null) return
    const file = await this.#disk.open(this.#path, { create: false })
    const size = await file.size().finally(() => file.close())
    this.#isWanted = true
    this.#writtenBytes = size
    if (size !== this.bytes) await this.release()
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
    try {
      await this.#inTurn(() => this.#write())
      return this.#writtenBytes
    } catch (error) {
      const foundBytes = await this.release()
      return isOutOfSpace(error) ? foundBytes : null
    }
  }

  /** Deletes the file. @returns the number of bytes freed. */
  release(): Promise<number> {
    this.#isWanted = false
    return this.#inTurn(async () => {
      const bytes = this.#writtenBytes
      this.#writtenBytes = 0
      await this.#disk.remove(this.#path).catch(() => {}) // it may not exist
      return bytes
    })
  }

  /** Durably renames the complete file. @returns whether there was one. */
  async moveTo(path: string): Promise<boolean> {
    if (!this.isAllocated || this.bytes === 0) return false
    this.#isWanted = false
    this.#writtenBytes = 0
    await this.#inTurn(async () => {
      await this.#disk.rename(this.#path, path)
      // If the old name returned after a crash, rewriting the reserve would destroy the segment.
      await this.#disk.syncDirectory(this.#directory)
    })
    return true
  }

  /** Stops writing; the file stays. */
  stop(): void {
    this.#isWanted = false
  }

  /** The disk may reorder concurrent operations, and one would then remove the file of another. */
  #inTurn<T>(operation: () => Promise<T>): Promise<T> {
    const done = this.#idle ? this.#idle.then(operation) : operation()
    this.#idle = done.catch(() => {})
    return done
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
    await this.#disk.syncDirectory(this.#directory)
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
