/**
 * Preallocates space after the last record of the newest segment by writing and syncing newlines. A
 * batch that overwrites them changes neither the file's size nor its blocks, so its sync does not
 * have to flush metadata. A newline is neither a record nor a seal, so the log ends there.
 *
 * Preallocation never overlaps a batch being written (`isExtendingBefore`) and never exceeds the
 * segment size. PostgreSQL and etcd preallocate whole segments; here the space grows with the
 * segment, so that a small log stays small.
 *
 * The price is that each byte is written twice. Recycling old segments, as PostgreSQL does, would be
 * faster, but old records could be mistaken for new records, and files would change under their
 * readers.
 */
import { type DiskFile, isOutOfSpace } from '../../io/io.ts'

/** Maximum bytes preallocated at a time; also limited to the segment's current size. */
const STEP_BYTES_MAX = 256 * 1024
/** Preallocation starts at this share of the segment size, which a quiet server rarely reaches. */
const SHARE_MIN = 1 / 1024
/** No preallocation after a larger batch: its metadata sync is negligible by comparison. */
const BATCH_BYTES_MAX = 128 * 1024

const EMPTY_LINES = Buffer.alloc(STEP_BYTES_MAX, '\n')

export class Preallocation {
  readonly #file: DiskFile
  readonly #segmentBytes: number
  readonly #sync: () => Promise<void>
  readonly #onFailure: (error: unknown) => void
  /** End offset of the preallocated space. */
  #end: number
  #making: Promise<void> | null = null
  /** Set after a failure, usually a full disk; disables further preallocation. */
  #isDisabled = false

  /**
   * @param sync Makes the whole file durable.
   * @param end The file's size, if it has preallocated space already.
   */
  constructor(
    file: DiskFile,
    segmentBytes: number,
    sync: () => Promise<void>,
    onFailure: (error: unknown) => void,
    end = 0,
  ) {
    this.#end = end
    this.#file = file
    this.#segmentBytes = segmentBytes
    this.#sync = sync
    this.#onFailure = onFailure
  }

  /** The preallocated space after this offset. */
  bytesAfter(offset: number): number {
    return Math.max(0, this.#end - offset)
  }

  /** Whether a write up to `end` would overlap a preallocation and must wait for `settled`. */
  isExtendingBefore(end: number): boolean {
    return this.#making !== null && end > this.#end
  }

  /** Resolves once no preallocation is in flight. */
  async settled(): Promise<void> {
    await this.#making
  }

  /**
   * Preallocates more in the background once half of the space is used.
   * @param size End offset of the segment's records.
   * @param batchBytes Size of the last batch written.
   */
  keep(size: number, batchBytes: number): void {
    if (this.#making || this.#isDisabled || size < SHARE_MIN * this.#segmentBytes) return
    const from = Math.max(size, this.#end)
    const wanted = Math.min(size, STEP_BYTES_MAX)
    const length = Math.min(wanted, this.#segmentBytes - from)
    if (length <= 0 || from - size > wanted / 2 || batchBytes > BATCH_BYTES_MAX) return
    this.#end = from
    this.#making = this.#make(from, length)
      .catch((error) => {
        this.#isDisabled = true
        // On a full disk the log continues without preallocation.
        if (!isOutOfSpace(error)) this.#onFailure(error)
      })
      .finally(() => {
        this.#making = null
      })
  }

  async #make(from: number, length: number): Promise<void> {
    await this.#file.write([EMPTY_LINES.subarray(0, length)], from)
    await this.#sync()
    this.#end = from + length
  }
}

/** Turns the rest of a file into preallocated space, without syncing it. @returns its size. */
export async function blankFrom(file: DiskFile, offset: number): Promise<number> {
  const size = await file.size()
  for (let position = offset; position < size; position += EMPTY_LINES.length) {
    await file.write([EMPTY_LINES.subarray(0, size - position)], position)
  }
  return size
}

/** Writes the start of a file again, so that a sync covers bytes whose earlier sync has failed. */
export async function rewriteUpTo(file: DiskFile, end: number): Promise<void> {
  for (let position = 0; position < end; position += STEP_BYTES_MAX) {
    await file.write(
      [await file.read(position, Math.min(STEP_BYTES_MAX, end - position))],
      position,
    )
  }
}

/** Whether a file contains only preallocated newlines from `offset` on. */
export async function isPreallocatedFrom(
  file: Pick<DiskFile, 'read'>,
  offset: number,
): Promise<boolean> {
  for (let position = offset; ;) {
    const bytes = await file.read(position, EMPTY_LINES.length)
    if (!bytes.equals(EMPTY_LINES.subarray(0, bytes.length))) return false
    if (bytes.length < EMPTY_LINES.length) return true
    position += bytes.length
  }
}
