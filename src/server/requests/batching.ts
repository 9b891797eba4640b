/** Reports requests and replies to `BatchDelay`, and wakes the replica's loop to send a batch. */
import type { Timers } from '../../io/io.ts'
import type { ServerId } from '../raft/types.ts'
import { BatchDelay, ClientPace, type Wait } from './batch-delay.ts'

export interface BatchingOptions {
  readonly timers: Timers
  readonly nowMs: () => number
  /** Schedules a turn of the loop, after all pending input has been processed. */
  readonly wake: () => void
  /** Whether no request is in progress. */
  readonly isIdle: () => boolean
}

export class Batching {
  readonly #options: BatchingOptions
  readonly #delay = new BatchDelay()
  /** Followers count as clients, because they forward their clients' writes. */
  readonly #followers = new Map<ServerId, ClientPace>()
  /** Clients and followers that were answered in this turn of the loop. */
  #answered: ClientPace[] = []
  #isTimerSet = false

  constructor(options: BatchingOptions) {
    this.#options = options
  }

  /** Records a client's request. Returns the current time. */
  requestArrived(pace: ClientPace): number {
    const nowMs = this.#options.nowMs()
    this.#delay.came(pace, nowMs, this.#options.isIdle())
    this.#wakeUnlessMoreComes(nowMs)
    return nowMs
  }

  /** Records a read that was answered at once. Its client may not write again for long. */
  readAnswered(pace: ClientPace): void {
    if (!this.#delay.stopAwaiting(pace) || this.#options.isIdle()) return
    this.#wakeUnlessMoreComes(this.#options.nowMs())
  }

  /**
   * Records a follower's request, so that local proposals are batched with what it forwards next.
   * @param pendingCount Its writes that will be answered soon. Only their clients are worth a wait.
   * @param newCount The writes in this request.
   */
  followerRequestArrived(id: ServerId, pendingCount: number, newCount: number): void {
    const pace = this.#followers.get(id) ?? new ClientPace(true)
    this.#followers.set(id, pace)
    this.#delay.came(pace, this.#options.nowMs(), this.#options.isIdle())
    pace.weight = pendingCount + newCount
    if (pendingCount > 0) this.#answered.push(pace)
  }

  followerLeft(id: ServerId): void {
    this.#followers.delete(id)
  }

  clientAnswered(pace: ClientPace): void {
    this.#answered.push(pace)
  }

  turn(nowMs: number, isAnyWaiting: boolean): Wait {
    return this.#delay.turn(nowMs, isAnyWaiting)
  }

  mayReadsLeave(): boolean {
    return this.#delay.mayReadsLeave()
  }

  /** Call once a turn's replies have been sent: clients can return from now on. */
  endTurn(): void {
    if (this.#answered.length === 0) return
    const nowMs = this.#options.nowMs()
    for (const pace of this.#answered) this.#delay.answered(pace, nowMs)
    this.#answered = []
  }

  /** Wakes the loop at the batch's deadline. Batches share a timer: most end before it fires. */
  waitForClients(): void {
    if (this.#isTimerSet) return
    this.#isTimerSet = true
    const { timers, nowMs } = this.#options
    timers.after(Math.max(1, this.#delay.untilMs - nowMs()), () => {
      this.#isTimerSet = false
      this.#wakeUnlessMoreComes(nowMs())
    })
  }

  /** Wakes the loop, unless clients are awaited: then the last of them or the timer wakes it. */
  #wakeUnlessMoreComes(nowMs: number): void {
    const mayLeave = !this.#delay.isAwaitingAt(nowMs) || this.#delay.mayReadsLeave()
    if (mayLeave) this.#options.wake()
    else this.waitForClients()
  }
}
