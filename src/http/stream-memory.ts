/**
 * The memory of all HTTP watches, including the events that are being written to their clients.
 *
 * When it runs out, the streams whose clients have accepted nothing for the longest time are
 * disconnected first, so that a client that keeps up does not pay for those that do not.
 */
import type { Watch } from '../client/watch/watch.ts'
import { WatchMemory } from '../client/watch/watcher.ts'
import type { Clock } from '../io/io.ts'
import type { HttpCall } from './call.ts'

/** An event is written in slices of this size, to tell a slow client from a stalled one. */
const SLICE_BYTES = 64 * 1024
/** After this time without progress, a stream may be disconnected even if it holds little memory. */
const STALLED_MS = 1_000

/** An event that is being written. */
interface Write {
  readonly call: HttpCall
  readonly watch: Watch
  readonly bytes: number
}

export class StreamMemory extends WatchMemory {
  readonly #clock: Clock
  /** The time of each write's last progress, oldest first. */
  readonly #writes = new Map<Write, number>()

  constructor(limitBytes: number, clock: Clock) {
    super(limitBytes)
    this.#clock = clock
  }

  /** Writes an event of `watch`. Resolves when the client has accepted it or is disconnected. */
  async write(call: HttpCall, watch: Watch, event: Buffer): Promise<void> {
    const write: Write = { call, watch, bytes: event.length }
    for (let at = 0; at < event.length && !call.isGone; at += SLICE_BYTES) {
      this.#hold(write)
      await call.writeStream(event.subarray(at, at + SLICE_BYTES))
      this.#release(write)
    }
  }

  override allows(watchBytes: number): boolean {
    if (this.bytes > this.limitBytes) this.#disconnectStalled()
    return super.allows(watchBytes)
  }

  #disconnectStalled(): void {
    const nowMs = this.#clock.monotonicMs()
    const shareBytes = this.limitBytes / this.watchCount
    for (const [write, progressMs] of this.#writes) {
      if (this.bytes <= this.limitBytes) return
      const isLarge = write.bytes + write.watch.bytes > shareBytes
      if (!isLarge && nowMs - progressMs < STALLED_MS) continue
      this.#release(write)
      write.watch.end()
      write.call.response.destroy()
    }
  }

  #hold(write: Write): void {
    this.#writes.set(write, this.#clock.monotonicMs())
    this.bytes += write.bytes
  }

  #release(write: Write): void {
    if (this.#writes.delete(write)) this.bytes -= write.bytes
  }
}
