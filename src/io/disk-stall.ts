/** Measures how long a disk has left a change unfinished. Reads do not count. */
import type { Disk, DiskFile, Io } from './io.ts'

export class DiskStall {
  /** Only the changes that are made through this disk are measured. */
  readonly disk: Disk
  readonly #clock: Pick<Io['clock'], 'monotonicMs'>
  /** When each unfinished change began, oldest first. */
  readonly #pending = new Map<Promise<unknown>, number>()
  #isStopped = false

  constructor(disk: Disk, clock: Pick<Io['clock'], 'monotonicMs'>) {
    this.#clock = clock
    this.disk = {
      list: (path) => disk.list(path),
      readFile: (path) => disk.readFile(path),
      freeBytes: (path) => disk.freeBytes(path),
      adoptDirectory: (path) => disk.adoptDirectory(path),
      isOutOfInodes: (path) => disk.isOutOfInodes(path),
      sizeBytes: (path) => disk.sizeBytes(path),
      fileId: (path) => disk.fileId(path),
      makeDirectory: (path) => this.#measure(disk.makeDirectory(path)),
      rename: (from, to) => this.#measure(disk.rename(from, to)),
      remove: (path) => this.#measure(disk.remove(path)),
      syncDirectory: (path) => this.#measure(disk.syncDirectory(path)),
      lock: (path) => this.#measure(disk.lock(path)),
      open: async (path, options) => {
        const opening = disk.open(path, options)
        return this.#measuredFile(await (options.create ? this.#measure(opening) : opening))
      },
    }
  }

  /** The age of the oldest unfinished change; 0 if there is none. */
  get durationMs(): number {
    const [sinceMs] = this.#pending.values()
    return sinceMs === undefined ? 0 : this.#clock.monotonicMs() - sinceMs
  }

  /** The disk remains usable, without the cost of measuring. */
  stop(): void {
    this.#isStopped = true
  }

  #measuredFile(file: DiskFile): DiskFile {
    if (this.#isStopped) return file
    return {
      read: (offset, length, into) => file.read(offset, length, into),
      write: (chunks, offset) => this.#measure(file.write(chunks, offset)),
      datasync: () => this.#measure(file.datasync()),
      size: () => file.size(),
      close: () => file.close(),
    }
  }

  #measure<T>(change: Promise<T>): Promise<T> {
    if (this.#isStopped) return change
    this.#pending.set(change, this.#clock.monotonicMs())
    return change.finally(() => this.#pending.delete(change))
  }
}
