/**
 * Makes requests leave together: tells `Gathering` who sends something and who is answered, and
 * wakes the node's loop when the clients that are waited for are back, or their time is over.
 */
import type { Timers } from '../../io/io.ts'
import type { ServerId } from '../raft/types.ts'
import { ClientPace, Gathering, type Wait } from './batch-delay.ts'

export interface BatchingOptions {
  readonly timers: Timers
  readonly nowMs: () => number
  /** Runs the loop once all input that is already here has been taken in. */
  readonly wake: () => void
}

export class Batching {
  readonly #options: BatchingOptions
  readonly #gathering = new Gathering()
  /** Followers count as clients here: they forward what their own clients want written. */
  readonly #followers = new Map<ServerId, ClientPace>()
  /** Clients and followers that were answered in this turn of the loop. */
  #answered: ClientPace[] = []
  #isTimerSet = false

  constructor(options: BatchingOptions) {
    this.#options = options
  }

  /** A client sent something. @returns the time. */
  clientCame(pace: ClientPace): number {
    const nowMs = this.#options.nowMs()
    this.#gathering.came(pace, nowMs)
    this.#wakeUnlessMoreComes(nowMs)
    return nowMs
  }

  /**
   * A follower forwarded something. What is proposed here leaves together with what busy followers
   * forward next.
   * @param hasMore Whether it has clients that are answered before this is: only they may send
   * something sooner.
   */
  followerCame(id: ServerId, hasMore: boolean): void {
    const pace = this.#followers.get(id) ?? new ClientPace(true)
    this.#followers.set(id, pace)
    this.#gathering.came(pace, this.#options.nowMs())
    if (hasMore) this.#answered.push(pace)
  }

  followerLeft(id: ServerId): void {
    this.#followers.delete(id)
  }

  clientAnswered(pace: ClientPace): void {
    this.#answered.push(pace)
  }

  /** See `Gathering.turn`. */
  turn(nowMs: number, isAnyWaiting: boolean): Wait {
    return this.#gathering.turn(nowMs, isAnyWaiting)
  }

  /** See `Gathering.mayReadsLeave`. */
  mayReadsLeave(): boolean {
    return this.#gathering.mayReadsLeave()
  }

  /** To be called when a turn's replies have left: from now on clients may come back. */
  endTurn(): void {
    if (this.#answered.length === 0) return
    const nowMs = this.#options.nowMs()
    for (const pace of this.#answered) this.#gathering.answered(pace, nowMs)
    this.#answered = []
  }

  /**
   * Wakes the loop when the time of the clients that are waited for is over. All waits share one
   * timer: most end before it fires, and it then serves the next one.
   */
  waitForClients(): void {
    if (this.#isTimerSet) return
    this.#isTimerSet = true
    const { timers, nowMs } = this.#options
    timers.after(Math.max(1, this.#gathering.untilMs - nowMs()), () => {
      this.#isTimerSet = false
      this.#wakeUnlessMoreComes(nowMs())
    })
  }

  /** Wakes the loop, unless clients are waited for: then the last of them does, or the timer. */
  #wakeUnlessMoreComes(nowMs: number): void {
    const mayLeave = !this.#gathering.isAwaitingAt(nowMs) || this.#gathering.mayReadsLeave()
    if (mayLeave) this.#options.wake()
    else this.waitForClients()
  }
}
