/**
 * Holds back a leader's new entries while no client waits for them, so that the next commands share
 * their append and their sync. Pure.
 */
import type { Pace } from './types.ts'

/**
 * A hold ends after this time, or once it has this many bytes. Any other write, a read that has to wait
 * at any member, a leadership transfer or a shutdown ends it sooner. Evictions join a hold.
 */
const HOLD_MS = 10
const HOLD_BYTES_MAX = 256 * 1024

export class Hold {
  /** null until a command begins a hold. */
  #untilMs: number | null = null
  #bytes = 0
  #isOver = false

  /** When the hold ends; Infinity if there is none. */
  get untilMs(): number {
    return this.#isOver ? Number.POSITIVE_INFINITY : (this.#untilMs ?? Number.POSITIVE_INFINITY)
  }

  get isActive(): boolean {
    return this.#untilMs !== null && !this.#isOver
  }

  /** Call it for everything that is added to the new entries. */
  add(bytes: number, pace: Pace | undefined): void {
    this.#bytes += bytes
    if (pace === undefined || this.#bytes > HOLD_BYTES_MAX) this.#isOver = true
    else if (pace === 'hold') this.#untilMs ??= Number.POSITIVE_INFINITY
  }

  /** Call it after each tick. Proposals have no clock reading, so the time counts from here. */
  advance(nowMs: number): void {
    if (this.#untilMs === Number.POSITIVE_INFINITY) this.#untilMs = nowMs + HOLD_MS
    else if (this.#untilMs !== null && nowMs >= this.#untilMs) this.#isOver = true
  }

  /** @returns whether there was a hold. */
  end(): boolean {
    if (!this.isActive) return false
    this.#isOver = true
    return true
  }

  /** The new entries have been handed out. */
  reset(): void {
    this.#untilMs = null
    this.#bytes = 0
    this.#isOver = false
  }
}
