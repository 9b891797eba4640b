/**
 * Periodically rereads a group's log and keystore file at a throttled rate, to find corruption
 * while the lost data is still in memory. On `onCorruption` the caller writes a new keystore file,
 * after which compaction deletes the corrupt segment.
 */
import { type Disk, sleep, type Timer, type Timers } from '../../io/io.ts'
import { readOnlyDisk } from '../../io/read-only-disk.ts'
import { MIB } from '../../protocol/bytes.ts'
import { KeystoreCorruptError, readKeystore } from '../keystore/keystore-file.ts'
import type { LogStore } from '../log/log-store.ts'
import type { ReadableFile } from '../log/segment.ts'

/** The scrub pauses after this many bytes, to leave disk bandwidth for other work. */
const CHUNK_BYTES = MIB
const PAUSE_MS = 20

export interface ScrubberOptions {
  readonly timers: Timers
  readonly disk: Disk
  readonly store: LogStore
  /** The path of the keystore file. */
  readonly path: string
  readonly intervalMs: number
  readonly onCorruption: (what: string) => void
  readonly onFailure: (error: unknown) => void
}

export class Scrubber {
  readonly #options: ScrubberOptions
  #timer: Timer | null = null
  #isStopped = false
  #readBytes = 0
  #work: Promise<void> = Promise.resolve()

  constructor(options: ScrubberOptions) {
    this.#options = options
    this.#arm()
  }

  /** Resolves once no read is in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#work
  }

  /** Ends the effect of `stop`. */
  resume(): void {
    this.#isStopped = false
    this.#arm()
  }

  #arm(): void {
    if (this.#isStopped) return
    this.#timer = this.#options.timers.after(this.#options.intervalMs, () => {
      this.#work = this.#scrub().then(
        () => this.#arm(),
        (error) => {
          if (!(error instanceof StoppedError)) this.#options.onFailure(error)
        },
      )
    })
  }

  async #scrub(): Promise<void> {
    const { store, disk, path, onCorruption } = this.#options
    const corruption = await store.scrub((file) => this.#paced(file))
    if (corruption)
      onCorruption(
        `${corruption.path}: damaged at byte ${corruption.offset}, entry ${corruption.index}`,
      )
    try {
      await readKeystore(
        readOnlyDisk(disk, (bytes) => this.#pace(bytes)),
        path,
        () => {},
      )
    } catch (error) {
      if (!(error instanceof KeystoreCorruptError)) throw error
      onCorruption(error.message)
    }
  }

  #paced(file: ReadableFile): ReadableFile {
    return {
      size: () => file.size(),
      read: async (offset, length) => {
        await this.#pace(length)
        return file.read(offset, length)
      },
    }
  }

  async #pace(bytes: number): Promise<void> {
    this.#readBytes += bytes
    if (this.#readBytes >= CHUNK_BYTES) {
      this.#readBytes = 0
      await sleep(this.#options.timers, PAUSE_MS)
    }
    if (this.#isStopped) throw new StoppedError()
  }
}

class StoppedError extends Error {}
