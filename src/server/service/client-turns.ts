/**
 * Shares the event loop between clients and long work, such as loading or catching up.
 *
 * Node.js accepts one connection per iteration, and a relayed request takes several iterations. If each
 * iteration had a step of that work, PHP could open only a few dozen connections a second.
 */
import { type Io, pollNetwork, sleep } from '../../io/io.ts'
import type { Stats } from './stats.ts'

const PAUSE_MS_MAX = 50
/** It covers a relayed read, and the time in which its client sends the next request. */
const ROUND_TRIP_MS = 3

export class ClientTurns {
  readonly #io: Pick<Io, 'clock' | 'timers'>
  readonly #stats: Stats
  readonly #isLoading: () => boolean
  #seenActivity = 0
  #resumedMs = 0

  /**
   * @param isLoading Whether the steps are those of a load. They are so long that a page with many
   *   requests must not meet one step for each, so the server also waits out round trips.
   */
  constructor(io: Pick<Io, 'clock' | 'timers'>, stats: Stats, isLoading: () => boolean) {
    this.#isLoading = isLoading
    this.#io = io
    this.#stats = stats
  }

  /** Call it between two steps. Resolves once the clients are idle, or have had as long as the last step. */
  readonly yieldToClients = async (): Promise<void> => {
    const { clock, timers } = this.#io
    const startMs = clock.monotonicMs()
    const endMs = startMs + Math.min(PAUSE_MS_MAX, startMs - this.#resumedMs)
    while (this.#activity !== this.#seenActivity && clock.monotonicMs() < endMs) {
      this.#seenActivity = this.#activity
      if (this.#isLoading()) await sleep(timers, ROUND_TRIP_MS)
      await pollNetwork(timers)
    }
    this.#resumedMs = clock.monotonicMs()
  }

  get #activity(): number {
    const { counts, bytesRead, bytesWritten } = this.#stats
    return counts.total_connections + bytesRead + bytesWritten
  }
}
