/** Refuses the clients' writes while an undo of the takeover copies the last changes to memcached. */
import type { Timer, Timers } from '../../io/io.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'

export const PAUSED: WriteOutcome = {
  kind: 'notStored',
  why: 'an administrator has paused all writes: try again',
}

export class WritePause {
  readonly #timers: Timers
  #timer: Timer | null = null

  constructor(timers: Timers) {
    this.#timers = timers
  }

  get isActive(): boolean {
    return this.#timer !== null
  }

  /** Replaces an earlier pause. A time of 0 only ends it. */
  set(forMs: number): void {
    this.#timer?.cancel()
    this.#timer = forMs > 0 ? this.#timers.after(forMs, () => this.set(0)) : null
  }
}
