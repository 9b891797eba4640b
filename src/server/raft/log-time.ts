/** Estimates log time, the cluster's shared clock, between the leader's messages. */

/** A longer interval between two ticks is a pause; an election timeout is shorter. */
const PAUSE_MS = 2_000
/** How long a server may take to read the messages that arrived during a pause. */
const BACKLOG_MS = 1_000

/**
 * A server's estimate of log time: the leader's latest time plus the time elapsed since.
 * It uses `Clock.passedMs`, which continues during suspend and ignores changes to the wall clock.
 */
export class LogTime {
  #timeMs: number
  #passedMs: number
  /** Until this clock reading, received entries may have waited in a socket during a pause. */
  #backlogUntilMs = Number.NEGATIVE_INFINITY
  #isWallClock: boolean

  /** @param isWallClock Whether `timeMs` is only the wall clock of a server that has no entry yet. */
  constructor(timeMs: number, passedMs: number, isWallClock: boolean) {
    this.#timeMs = timeMs
    this.#passedMs = passedMs
    this.#isWallClock = isWallClock
  }

  /** Records that log time was `timeMs` at the clock reading `passedMs`. */
  set(timeMs: number, passedMs: number): void {
    this.#timeMs = timeMs
    this.#passedMs = passedMs
    this.#isWallClock = false
  }

  /** Call on each tick, with the clock readings of the previous tick and of this tick. */
  ticked(beforeMs: number, passedMs: number): void {
    if (passedMs - beforeMs > PAUSE_MS) this.#backlogUntilMs = passedMs + BACKLOG_MS
  }

  /**
   * Adopts a time from the leader. A message that waited during a pause must not
   * set the estimate back: the next leader would continue from it, and items would expire late.
   */
  received(timeMs: number, passedMs: number): void {
    if (passedMs >= this.#backlogUntilMs) this.set(timeMs, passedMs)
    else this.advanceTo(timeMs, passedMs)
  }

  /** Adopts a time that may be old. It replaces the wall clock, which may be hours ahead of log time. */
  advanceTo(timeMs: number, passedMs: number): void {
    if (this.#isWallClock || timeMs > this.at(passedMs)) this.set(timeMs, passedMs)
  }

  at(passedMs: number): number {
    return Math.floor(this.#timeMs + (passedMs - this.#passedMs))
  }
}
