/** One timer for many deadlines. It keeps only the earliest, so the callback must set the next. */
import type { Io, Timer } from '../io/io.ts'

export class Alarm {
  readonly #io: Io
  readonly #onFire: (nowMs: number) => void
  #timer: Timer | null = null
  #atMs = Number.POSITIVE_INFINITY

  /** @param onFire Handles everything that is due, then calls `schedule` for the next deadline. */
  constructor(io: Io, onFire: (nowMs: number) => void) {
    this.#io = io
    this.#onFire = onFire
  }

  /** Fires the alarm at `atMs`, unless it is already set to an earlier time. */
  schedule(atMs: number, nowMs: number): void {
    if (atMs >= this.#atMs) return
    this.#timer?.cancel()
    this.#atMs = atMs
    this.#timer = this.#io.timers.after(Math.max(0, atMs - nowMs), () => {
      this.#timer = null
      this.#atMs = Number.POSITIVE_INFINITY
      this.#onFire(this.#io.clock.monotonicMs())
    })
  }

  cancel(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#atMs = Number.POSITIVE_INFINITY
  }
}
