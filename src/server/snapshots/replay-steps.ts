/**
 * Divides a replay of the log into steps, between which a member serves its clients.
 *
 * A chunk of the log, or a single batch, can hold 30,000 small commands. On a busy machine those take
 * so long that the target of a relay stops serving this member, so a step ends after a time.
 */
import { type Io, pollNetwork } from '../../io/io.ts'
import type { Replay } from './replay.ts'

const STEP_MS_MAX = 50

export class ReplaySteps {
  readonly #replay: Replay
  readonly #io: Pick<Io, 'clock' | 'timers'>
  readonly #yieldToClients: (() => Promise<void>) | undefined
  #endMs = 0
  /** The commit index that the last step did not reach. */
  #unreachedIndex: number | undefined
  /** A chunk that is read ahead can arrive during a pause, and then shares that pause. */
  #pause: Promise<void> | undefined

  /** @param yieldToClients If undefined, the replay is a single step. */
  constructor(
    replay: Replay,
    io: Pick<Io, 'clock' | 'timers'>,
    yieldToClients: (() => Promise<void>) | undefined,
  ) {
    this.#replay = replay
    this.#io = io
    this.#yieldToClients = yieldToClients
  }

  /** Applies entries until the step is over. `finish` applies the rest. */
  applyTo(commitIndex: number): void {
    const isReached = this.#replay.applyTo(commitIndex, this.#isOver)
    this.#unreachedIndex = isReached ? undefined : commitIndex
  }

  /** @returns a promise if the step is over. Wait for the promise before adding another entry. */
  readonly finish = (): Promise<void> | undefined =>
    this.#isOver() ? this.#finishInSteps() : undefined

  /** Begins a step. Call it after a read, during which the network has been polled. */
  readonly afterRead = (): Promise<void> => {
    this.#pause ??= this.#serveClients()
    return this.#pause
  }

  readonly #isOver = (): boolean =>
    this.#yieldToClients !== undefined && this.#io.clock.monotonicMs() >= this.#endMs

  async #finishInSteps(): Promise<void> {
    do {
      this.#pause ??= pollNetwork(this.#io.timers).then(() => this.#serveClients())
      await this.#pause
      if (this.#unreachedIndex !== undefined) this.applyTo(this.#unreachedIndex)
    } while (this.#unreachedIndex !== undefined)
  }

  async #serveClients(): Promise<void> {
    await this.#yieldToClients?.()
    this.#endMs = this.#io.clock.monotonicMs() + STEP_MS_MAX
    this.#pause = undefined
  }
}
