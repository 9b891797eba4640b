/**
 * Sends a client a backup: the server's keystore file, while everything else goes on.
 *
 *     backup\r\n   ->
 *                  <-   BACKUP <bytes>\r\n, the file, \r\nEND\r\n
 *
 * The file holds everything that was acknowledged before the request, by whichever server, as of
 * one log index. For this a barrier comes first, and then a new keystore file is written, unless
 * the newest one holds all of that already. The file is read through one open handle, so it stays
 * the same when a newer keystore file replaces it.
 *
 * Each backup needs the memory of one piece. The next piece is read when the one before has left,
 * so a slow client slows down nobody but itself. A client that takes nothing for a while, or less
 * than 64 KiB a second on average, is disconnected. A client that does not see `END` must take the
 * backup for incomplete.
 */
import { asError, type Disk, type DiskFile, type Stream, type Timers } from '../../io/io.ts'

/** How many backups one server sends at the same time. */
const BACKUPS_MAX = 2
const PIECE_BYTES = 256 * 1024
/** A client that takes nothing for this long is disconnected. */
const STALL_MS = 30_000
/**
 * A client that takes less than this on average is disconnected: it would keep one of the few
 * places, and the disk space of a keystore file that was replaced long ago.
 */
const BYTES_PER_MS_MIN = 64

/** A complete keystore file, opened for reading. Whoever gets it has to call `close`. */
export interface Backup {
  readonly file: DiskFile
  readonly bytes: number
  close(): Promise<void>
}

export interface BackupSource {
  readonly disk: Disk
  /** Calls back once reads here are linearizable, or with the reason why they can't be made. */
  barrier(done: (failure: string | null) => void): void
  /** @returns the path of a keystore file that holds everything that is applied by now. */
  writeKeystore(): Promise<string>
}

/** Opens backups, no more than a few at a time. */
export class Backups {
  readonly #source: BackupSource
  #count = 0

  constructor(source: BackupSource) {
    this.#source = source
  }

  /** @throws Error with the reason, in one line. */
  async open(): Promise<Backup> {
    if (this.#count >= BACKUPS_MAX) throw new Error(`busy: ${this.#count} backups are under way`)
    this.#count++
    try {
      return await this.#open()
    } catch (error) {
      this.#count--
      throw error
    }
  }

  async #open(): Promise<Backup> {
    await new Promise<void>((resolve, reject) => {
      this.#source.barrier((failure) => (failure === null ? resolve() : reject(new Error(failure))))
    })
    const path = await this.#source.writeKeystore()
    const file = await this.#source.disk.open(path, { create: false, readOnly: true })
    const close = () => {
      this.#count--
      return file.close()
    }
    try {
      return { file, bytes: await file.size(), close }
    } catch (error) {
      await file.close()
      throw error
    }
  }
}

/** One backup on its way to a client. */
export class BackupReply {
  readonly #stream: Stream
  readonly #timers: Timers
  #isClosed = false
  #onRoom: (() => void) | null = null

  constructor(stream: Stream, timers: Timers) {
    this.#stream = stream
    this.#timers = timers
  }

  /** Resolves when all has been handed to the stream, or the client is gone. */
  async send(open: () => Promise<Backup>): Promise<void> {
    let backup: Backup
    try {
      backup = await open()
    } catch (error) {
      this.#stream.write(`SERVER_ERROR no backup: ${firstLine(error)}\r\n`)
      return
    }
    const lateMs = STALL_MS + backup.bytes / BYTES_PER_MS_MIN
    const late = this.#timers.after(lateMs, () => this.#stream.destroy())
    try {
      await this.#sendFile(backup)
    } catch {
      this.#stream.destroy() // the client would take an error line for part of the file
    } finally {
      late.cancel()
      await backup.close().catch(() => {})
    }
  }

  /** To be called when the stream has room again. */
  drained(): void {
    this.#onRoom?.()
  }

  /** To be called when the stream has closed. */
  closed(): void {
    this.#isClosed = true
    this.#onRoom?.()
  }

  async #sendFile({ file, bytes }: Backup): Promise<void> {
    await this.#deliver(`BACKUP ${bytes}\r\n`)
    for (let offset = 0; offset < bytes && !this.#isClosed; ) {
      const piece = await file.read(offset, Math.min(PIECE_BYTES, bytes - offset))
      if (piece.length === 0) throw new Error('the file is shorter than it was')
      offset += piece.length
      await this.#deliver(piece)
    }
    await this.#deliver('\r\nEND\r\n')
  }

  /** Resolves when the stream has room for more, or has closed. */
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
