/**
 * A server's estimate of log time: the timestamp of the newest entry plus the time elapsed since.
 * It uses `Clock.passedMs`, which continues during suspend and ignores changes to the wall clock.
 */
export class LogTime {
  #timeMs: number
  #passedMs: number

  constructor(timeMs: number, passedMs: number) {
    this.#timeMs = timeMs
    this.#passedMs = passedMs
  }

  /** Records that log time was `timeMs` at the clock reading `passedMs`. */
  set(timeMs: number, passedMs: number): void {
    this.#timeMs = timeMs
    this.#passedMs = passedMs
  }

  at(passedMs: number): number {
    return Math.floor(this.#timeMs + (passedMs - this.#passedMs))
  }
}
