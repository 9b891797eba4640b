/**
 * Streams the server's snapshot to a client as an online backup.
 *
 *     backup [kept]\r\n   ->
 *                         <-   BACKUP <bytes>\r\n, the file, \r\nEND\r\n
 *
 * The file is consistent at one log index and contains every write that any server acknowledged
 * before the request: a read barrier comes first, then a new snapshot is written unless the latest
 * is recent enough. The file stays open, so a newer snapshot that replaces it has no effect.
 * With `kept`, a store in cache mode sends a file without its cache instead (kept-backup.ts).
 *
 * A backup holds one chunk in memory and reads the next only after sending it, so a slow client
 * delays no other client. A backup that does not end with `END` is incomplete.
 */

import { asError, type Stream, type Timers } from '../../io/io.ts'
import type { Backup } from '../snapshots/memory-backup.ts'

/** The maximum number of concurrent backups per server. */
const BACKUPS_MAX = 2
const CHUNK_BYTES = 256 * 1024
/** A client that reads nothing for this long is disconnected. */
const STALL_MS = 30_000
/**
 * A client that averages less than this is disconnected. It would occupy one of the few backup
 * slots, and pin the disk space of a snapshot that was replaced long ago.
 */
const BYTES_PER_MS_MIN = 64

export interface BackupSource {
  /** Calls back once local reads are linearizable, or with the reason for the failure. */
  barrier(done: (failure: string | null) => void): void
  /** Opens a snapshot that contains everything applied so far. */
  openSnapshot(omitsCache: boolean): Promise<Backup>
}

/** Opens backups and limits their concurrency. */
export class Backups {
  readonly #source: BackupSource
  #count = 0

  constructor(source: BackupSource) {
    this.#source = source
  }

  /** @throws Error with a one-line reason. */
  async open(omitsCache = false): Promise<Backup> {
    if (this.#count >= BACKUPS_MAX) throw new Error(`busy: ${this.#count} backups are under way`)
    this.#count++
    try {
      return await this.#open(omitsCache)
    } catch (error) {
      this.#count--
      throw error
    }
  }

  async #open(omitsCache: boolean): Promise<Backup> {
    await new Promise<void>((resolve, reject) => {
      this.#source.barrier((failure) => (failure === null ? resolve() : reject(new Error(failure))))
    })
    const snapshot = await this.#source.openSnapshot(omitsCache)
    const close = () => {
      this.#count--
      return snapshot.close()
    }
    return { ...snapshot, close }
  }
}

/** Sends one backup to a client. */
export class BackupReply {
  readonly #stream: Stream
  readonly #timers: Timers
  #isClosed = false
  #onRoom: (() => void) | null = null

  constructor(stream: Stream, timers: Timers) {
    this.#stream = stream
    this.#timers = timers
  }

  /** Resolves with the outcome when everything is written, or the client has disconnected. */
  async send(open: () => Promise<Backup>): Promise<string> {
    let backup: Backup
    try {
      backup = await open()
    } catch (error) {
      this.#stream.write(`SERVER_ERROR no backup: ${firstLine(error)}\r\n`)
      return `failed: ${firstLine(error)}`
    }
    const lateMs = STALL_MS + backup.bytes / BYTES_PER_MS_MIN
    const late = this.#timers.after(lateMs, () => this.#stream.destroy())
    try {
      await this.#sendFile(backup)
      return this.#isClosed ? 'failed: the connection closed' : `sent ${backup.bytes} bytes`
    } catch (error) {
      this.#stream.destroy() // the client would mistake an error line for file contents
      return `failed: ${firstLine(error)}`
    } finally {
      late.cancel()
      await backup.close().catch(() => {})
    }
  }

  /** Call when the stream accepts writes again. */
  drained(): void {
    this.#onRoom?.()
  }

  /** Call when the stream has closed. */
  closed(): void {
    this.#isClosed = true
    this.#onRoom?.()
  }

  async #sendFile({ file, bytes }: Backup): Promise<void> {
    await this.#deliver(`BACKUP ${bytes}\r\n`)
    for (let offset = 0; offset < bytes && !this.#isClosed;) {
      const chunk = await file.read(offset, Math.min(CHUNK_BYTES, bytes - offset))
      if (chunk.length === 0) throw new Error('the file is shorter than it was')
      offset += chunk.length
      await this.#deliver(chunk)
    }
    await this.#deliver('\r\nEND\r\n')
  }

  /** Resolves when the stream accepts more data or has closed. */
  async #deliver(chunk: Buffer | string): Promise<void> {
    if (this.#isClosed || this.#stream.write(chunk)) return
    const room = new Promise<void>((resolve) => {
      this.#onRoom = resolve
    })
    const timer = this.#timers.after(STALL_MS, () => this.#stream.destroy())
    await room
    timer.cancel()
    this.#onRoom = null
  }
}

function firstLine(error: unknown): string {
  const text = asError(error).message
  return text.split(/[\r\n]/)[0] ?? ''
}
