/**
 * Watches how much room this server's disk has. It asks the disk again and again, and subtracts
 * what is appended meanwhile, so that it is never behind this server's own writes. `capacity-rules.ts`
 * judges the result.
 *
 * A disk may report free space and still take nothing, because it counts in other units or there is
 * a quota. So a write that finds no space is repeated until it finds some (`withRoom`), as if the
 * disk hung meanwhile. The reserve file is deleted for such a write, and also when the disk reports
 * that nothing is left. Until there is room for that file again, the space that it took counts as
 * all there is.
 */
import { type Disk, type Io, isOutOfSpace, type Timer } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { ReplacingDisk } from '../../io/replace-file.ts'
import type { LogEntry } from '../log/record.ts'
import {
  defaultReserveBytes,
  FILE_SHARES,
  growthUntilFile,
  keptBytes,
  leavesFileRoom,
  type Room,
  reserveFileBytes,
  roomOf,
  type Space,
  spareBytes,
  takesEntries,
} from './capacity-rules.ts'
import { ReserveFile } from './reserve-file.ts'

/** How often the disk is asked: another process may fill it quickly. */
const INTERVAL_MS = 250
/** The reserve file is written this long after a start, or after the last attempt. */
const TAKE_MS = 5_000
/** After a keystore file found no room, none is begun for this long. */
const LACK_MS = 10_000

export interface DiskFacts {
  /** null if the disk is not watched: without a reserve nothing is kept free. */
  readonly freeBytes: number | null
  /** Writes are refused before less than this is free. */
  readonly keptBytes: number
  /** The size of the log's entries that the keystore file does not have. */
  readonly logBytes: number
  readonly keystoreBytes: number
}

export interface DiskWatchOptions {
  readonly io: Io
  readonly logger: Logger
  readonly directory: string
  /** null for the default. */
  readonly reserveBytes: number | null
  /** The size of the items. */
  readonly dataBytes: () => number
}

export class DiskWatch {
  /** Called when `room` has changed. */
  onChange: () => void = () => {}
  /**
   * The log was cut before the keystore file with the deleted entries was written. Until it is, the
   * room is `low` at best.
   */
  isFileOwed = false
  #room: Room = 'enough'
  readonly #options: DiskWatchOptions
  readonly #reserveBytes: number
  readonly #file: ReserveFile
  #heardBytes = Number.MAX_SAFE_INTEGER
  /**
   * How much was appended since the disk was asked last, and how much between that and the time
   * before. Some of the latter may not have reached the disk when it answered.
   */
  #newBytes = 0
  #recentBytes = 0
  /** Whether a keystore file is being written, its size, and its size when the disk was asked. */
  #isFileUnderWay = false
  #fileBytes = 0
  #heardFileBytes = 0
  /** How much was appended since there was room for writes. */
  #scarceBytes = 0
  /**
   * What is left of the space of the reserve file, once that was deleted for a write that found
   * none; otherwise null.
   */
  #leftBytes: number | null = null
  /** How many writes are still looking for space, and functions that end their waits. */
  #seekerCount = 0
  readonly #waits = new Set<() => void>()
  /** When the reserve file is written next, if it is missing. */
  #takeAtMs: number
  /**
   * A keystore file of this size found no room. Until the time below none is begun, whatever the
   * disk reports.
   */
  #lackedBytes = 0
  #lacksUntilMs = 0
  #timer: Timer | null = null
  #isStopped = false

  private constructor(options: DiskWatchOptions, reserveBytes: number) {
    const { io, directory } = options
    this.#options = options
    this.#reserveBytes = reserveBytes
    this.#file = new ReserveFile(io.disk, directory, reserveFileBytes(reserveBytes))
    this.#takeAtMs = this.#nowMs + TAKE_MS
  }

  static async open(options: DiskWatchOptions): Promise<DiskWatch> {
    const { io, directory, reserveBytes } = options
    const reserve = reserveBytes ?? defaultReserveBytes(await io.disk.sizeBytes(directory))
    const watch = new DiskWatch(options, reserve)
    await watch.look()
    return watch
  }

  get room(): Room {
    return this.#room
  }

  get freeBytes(): number {
    const { freeBytes } = this.#space
    return this.#isLacking ? Math.min(freeBytes, this.#lackedBytes) : freeBytes
  }

  /** What is kept free: the reserve, and room for the next keystore file. */
  get keptBytes(): number {
    return keptBytes({ ...this.#space, reserveBytes: this.#reserveBytes })
  }

  start(): void {
    if (this.#isStopped || this.#reserveBytes === 0) return
    this.#timer = this.#options.io.timers.after(INTERVAL_MS, () => {
      void this.look().then(() => this.start())
      this.#maybeTakeFile()
    })
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    this.#file.stop()
    for (const end of this.#waits) end()
  }

  wrote(bytes: number): void {
    if (!this.takesWrites) this.#scarceBytes += bytes
    this.#newBytes += bytes
    if (this.#leftBytes !== null) this.#leftBytes = Math.max(0, this.#leftBytes - bytes)
    this.#judge()
  }

  /** Whether these entries are taken from the leader. */
  takes(entries: readonly LogEntry[]): boolean {
    return takesEntries(this.#room, this.#space, this.#scarceBytes, entries)
  }

  /** Whether writes are taken from the leader, however many come. */
  get takesWrites(): boolean {
    return (this.#room === 'enough' || this.#room === 'low') && leavesFileRoom(this.#space)
  }

  /** By how much the log may grow until a keystore file is due; `fullBytes` at most. */
  growthUntilFile(fullBytes: number): number {
    return growthUntilFile(this.#space, fullBytes)
  }

  /**
   * Runs `write`, which writes a keystore file to the disk that it is given, and then cuts the log.
   * The room kept free for that file is what it uses, so the log does not have less meanwhile.
   */
  async writingFile<T>(write: (disk: ReplacingDisk) => Promise<T>): Promise<T> {
    const { disk } = this.#options.io
    const open: Disk['open'] = async (path, options) => {
      const file = await disk.open(path, options)
      return {
        write: async (chunks, offset) => {
          await file.write(chunks, offset)
          for (const { length } of chunks) this.#fileBytes += length
        },
        read: (offset, length) => file.read(offset, length),
        datasync: () => file.datasync(),
        size: () => file.size(),
        close: () => file.close(),
      }
    }
    const rename: Disk['rename'] = (from, to) => disk.rename(from, to)
    this.#isFileUnderWay = true
    try {
      return await write({ open, rename, syncDirectory: (path) => disk.syncDirectory(path) })
    } finally {
      this.#fileBytes = 0
      await this.look()
      this.#isFileUnderWay = false // only the next look counts it: another file may be due by now
    }
  }

  /** Whether a file of this size can be written, with something left. */
  hasRoomFor(bytes: number): boolean {
    if (this.#leftBytes !== null || this.#isLacking) return false
    return this.#reserveBytes === 0 || this.freeBytes - bytes >= this.#reserveBytes / 16
  }

  /** Whether a file of this size has no room, but would have without `logBytes` of the log. */
  lacksOnly(bytes: number, logBytes: number): boolean {
    const leastBytes = bytes + this.#reserveBytes / 16
    return this.#saidBytes < leastBytes && this.#saidBytes + logBytes >= leastBytes
  }

  /** Whether room is short, and would not be without `logBytes` of the log. */
  isShortBy(logBytes: number): boolean {
    if (this.#room !== 'low') return false
    const space = this.#space
    return roomOf({ ...space, freeBytes: space.freeBytes + logBytes }, 'low') === 'enough'
  }

  /** Whether the log may keep more than this server needs without any write being refused. */
  get hasRoomToSpare(): boolean {
    if (this.#reserveBytes === 0) return true
    return this.#room === 'enough' && spareBytes(this.#space) > this.#reserveBytes / 2
  }

  /**
   * Runs `work`, which writes something. If there is no space for it, it is run again from its
   * beginning until there is. To others it is as if the disk hung meanwhile.
   * @throws any other error; and the lack of space, once this server stops.
   */
  async withRoom<T>(work: () => Promise<T>): Promise<T> {
    for (let failureCount = 0; ; failureCount++) {
      try {
        const done = await work()
        if (failureCount > 0) this.#found()
        return done
      } catch (error) {
        if (failureCount === 0 && isOutOfSpace(error)) this.#seekerCount++
        if (!isOutOfSpace(error) || this.#isStopped) throw error
        await this.#makeRoom(error, failureCount > 0)
        if (this.#isStopped) throw error
      }
    }
  }

  /**
   * To be called when a keystore file of this size found no room. With less than that free the log
   * can't be cut.
   */
  async lacked(bytes: number): Promise<void> {
    await this.look()
    // Otherwise what the disk reports is low enough already.
    if (this.#isStopped || !this.hasRoomFor(bytes)) return
    this.#lackedBytes = bytes
    this.#lacksUntilMs = this.#nowMs + LACK_MS
    this.#judge()
  }

  #found(): void {
    this.#seekerCount--
    if (this.#file.bytes > 0) return
    this.#leftBytes = null
    this.#judge()
  }

  async #makeRoom(error: unknown, isAgain: boolean): Promise<void> {
    if (this.#leftBytes === null) {
      const isFull = error instanceof Error && 'code' in error && error.code === 'ENOSPC'
      const what = isFull ? 'the disk is full' : 'the disk quota is exceeded'
      this.#options.logger.warn(
        { directory: this.#options.directory, saidBytes: this.#heardBytes },
        `${what}, regardless of reported free space: writes wait or are refused until space is freed`,
      )
    }
    if (await this.#giveUpFile()) return
    if (isAgain) this.#leftBytes = 0
    else this.#leftBytes ??= 0
    this.#judge()
    await this.#wait()
  }

  /**
   * Deletes the reserve file.
   * @returns whether that gave any space.
   */
  async #giveUpFile(): Promise<boolean> {
    this.#takeAtMs = this.#nowMs + TAKE_MS
    const givenBytes = await this.#file.giveUp()
    if (givenBytes === 0) return false
    this.#leftBytes = givenBytes
    this.#judge()
    return true
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel()
        this.#waits.delete(end)
        resolve()
      }
      const timer = this.#options.io.timers.after(INTERVAL_MS, end)
      this.#waits.add(end)
    })
  }

  /**
   * Writes the reserve file again, if it is missing. If there is room for it, what the disk reports
   * counts again.
   */
  #maybeTakeFile(): void {
    if (this.#file.isWanted || this.#seekerCount > 0 || this.#nowMs < this.#takeAtMs) return
    // If the disk reports its space correctly, this file must not be what makes room scarce.
    if (this.#saidBytes - this.#file.bytes < this.#reserveBytes / 2) return
    this.#takeAtMs = this.#nowMs + TAKE_MS
    void this.#file.take().then((foundBytes) => {
      if (this.#isStopped) return
      if (this.#file.isTaken) this.#leftBytes = null
      else if (foundBytes !== null) this.#leftBytes ??= foundBytes
      this.#judge()
    })
  }

  get #nowMs(): number {
    return this.#options.io.clock.monotonicMs()
  }

  get #saidBytes(): number {
    return Math.max(0, this.#heardBytes - this.#newBytes - this.#recentBytes)
  }

  get #isLacking(): boolean {
    return this.#nowMs < this.#lacksUntilMs
  }

  get #space(): Space {
    return {
      freeBytes: Math.min(this.#saidBytes, this.#leftBytes ?? Number.POSITIVE_INFINITY),
      reserveBytes: this.#leftBytes === null ? this.#reserveBytes : FILE_SHARES * this.#file.bytes,
      dataBytes: this.#options.dataBytes(),
      fileBytes: this.#heardFileBytes,
      isFileUnderWay: this.#isFileUnderWay,
    }
  }

  /** Asks the disk how much is free. */
  async look(): Promise<void> {
    const appended = this.#newBytes
    const fileBytes = this.#fileBytes
    const { io, directory } = this.#options
    // Without an answer the last one stays. If the disk has failed, the log finds out.
    const freeBytes = await io.disk.freeBytes(directory).catch(() => null)
    if (freeBytes === null || this.#isStopped) return
    this.#heardBytes = freeBytes
    this.#heardFileBytes = fileBytes
    this.#recentBytes = appended
    this.#newBytes -= appended
    this.#judge()
    if (this.#room === 'none' && this.#file.isTaken) await this.#giveUpFile()
  }

  #judge(): void {
    const room = this.#roomNow
    const isNew = room !== this.#room
    this.#room = room
    if (this.takesWrites) this.#scarceBytes = 0
    if (isNew) this.onChange()
  }

  get #roomNow(): Room {
    if (this.#leftBytes === 0) return 'none'
    const room = roomOf(this.#space, this.#room)
    const isShort = this.#isLacking || this.isFileOwed
    return room === 'enough' && isShort && this.#reserveBytes > 0 ? 'low' : room
  }
}
