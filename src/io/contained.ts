/**
 * Runs a server inside a host process as if it had a process of its own. An exception in one of its
 * callbacks does not reach the host, and `kill` ends it as abruptly as an exit would.
 */
import {
  asError,
  type Disk,
  type DiskFile,
  type Io,
  type Network,
  type Stream,
  type StreamHandler,
  type Timers,
} from './io.ts'

type Release = () => unknown

export class ContainedIo {
  readonly io: Io
  readonly #onError: (error: Error) => void
  /** For each open timer, socket, file and lock, the function that releases it. */
  readonly #releases = new Set<Release>()
  readonly #operations = new Set<Promise<unknown>>()
  #isKilled = false

  /** @param onError Receives what a callback throws. */
  constructor(io: Io, onError: (error: Error) => void) {
    this.#onError = onError
    this.io = {
      ...io,
      timers: this.#timers(io.timers),
      disk: this.#disk(io.disk),
      network: this.#network(io.network),
    }
  }

  /**
   * From this call on, no callback runs, no operation starts or settles, and nothing is sent.
   * Resolves when all resources are released.
   */
  async kill(): Promise<void> {
    this.#isKilled = true
    // The lock must outlast the writes in flight, or the next owner could see its files change.
    await Promise.allSettled(this.#operations)
    for (const release of [...this.#releases].reverse()) await Promise.allSettled([release()])
    this.#releases.clear()
  }

  #guarded<A extends unknown[]>(callback: (...args: A) => void): (...args: A) => void {
    return (...args) => {
      if (this.#isKilled) return
      try {
        callback(...args)
      } catch (error) {
        this.#onError(asError(error))
      }
    }
  }

  #run<T>(operation: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#isKilled) return
      const running = operation()
        .then(this.#guarded(resolve), this.#guarded(reject))
        .finally(() => this.#operations.delete(running))
      this.#operations.add(running)
    })
  }

  /** @returns the function with which the server releases the resource itself. */
  #own(close: () => Promise<void>): () => Promise<void> {
    this.#releases.add(close)
    return () =>
      this.#run(() => {
        this.#releases.delete(close)
        return close()
      })
  }

  #timers(timers: Timers): Timers {
    return {
      soon: (fn) => timers.soon(this.#guarded(fn)),
      after: (delayMs, fn) => {
        const cancel = (): void => {
          this.#releases.delete(cancel)
          timer.cancel()
        }
        const timer = timers.after(delayMs, () => {
          this.#releases.delete(cancel)
          this.#guarded(fn)()
        })
        if (this.#isKilled) timer.cancel()
        else this.#releases.add(cancel)
        return { cancel }
      },
    }
  }

  #disk(disk: Disk): Disk {
    return {
      makeDirectory: (path) => this.#run(() => disk.makeDirectory(path)),
      list: (path) => this.#run(() => disk.list(path)),
      readFile: (path) => this.#run(() => disk.readFile(path)),
      rename: (from, to) => this.#run(() => disk.rename(from, to)),
      adoptDirectory: (path) => this.#run(() => disk.adoptDirectory(path)),
      remove: (path) => this.#run(() => disk.remove(path)),
      syncDirectory: (path) => this.#run(() => disk.syncDirectory(path)),
      freeBytes: (path) => this.#run(() => disk.freeBytes(path)),
      isOutOfInodes: (path) => this.#run(() => disk.isOutOfInodes(path)),
      sizeBytes: (path) => this.#run(() => disk.sizeBytes(path)),
      fileId: (path) => this.#run(() => disk.fileId(path)),
      open: (path, options) => this.#run(async () => this.#file(await disk.open(path, options))),
      lock: (path) =>
        this.#run(async () => {
          const lock = await disk.lock(path)
          return lock && { release: this.#own(() => lock.release()) }
        }),
    }
  }

  #file(file: DiskFile): DiskFile {
    return {
      read: (offset, length) => this.#run(() => file.read(offset, length)),
      write: (chunks, offset) => this.#run(() => file.write(chunks, offset)),
      datasync: () => this.#run(() => file.datasync()),
      size: () => this.#run(() => file.size()),
      close: this.#own(() => file.close()),
    }
  }

  /** An embedded server is standalone, so it only accepts streams on a TCP port. */
  #network(network: Network): Network {
    return {
      ...network,
      listen: (local, onStream, hasSharedReads, tls) =>
        this.#run(async () => {
          const accept = (stream: Stream): void => {
            if (this.#isKilled) stream.destroy()
            else this.#guarded(onStream)(this.#stream(stream))
          }
          const listener = await network.listen(local, accept, hasSharedReads, tls)
          return { close: this.#own(() => listener.close()) }
        }),
    }
  }

  #stream(stream: Stream): Stream {
    const destroy = (): void => stream.destroy()
    this.#releases.add(destroy)
    const handle = (handler: StreamHandler): void =>
      stream.handle({
        onOpen: this.#guarded(() => handler.onOpen?.()),
        onData: this.#guarded((chunk: Buffer) => handler.onData(chunk)),
        onEnd: this.#guarded(() => handler.onEnd()),
        onDrain: this.#guarded(() => handler.onDrain?.()),
        onClose: this.#guarded((error: Error | null) => {
          this.#releases.delete(destroy)
          handler.onClose(error)
        }),
      })
    const { remote, localHost, localPort, isLocal } = stream
    return {
      remote,
      localHost,
      localPort,
      isLocal,
      handle,
      destroy,
      write: (chunk) => !this.#isKilled && stream.write(chunk),
      writeAll: (chunks) => !this.#isKilled && stream.writeAll(chunks),
      tryWrite: (chunks) => (this.#isKilled ? 0 : (stream.tryWrite?.(chunks) ?? 0)),
      get bufferedBytes() {
        return stream.bufferedBytes
      },
      pause: () => stream.pause(),
      resume: () => stream.resume(),
      end: () => stream.end(),
    }
  }
}
