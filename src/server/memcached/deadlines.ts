/**
 * Makes the request timeout count from a request's arrival, so that the waits for an unavailable
 * shard do not add up on one connection.
 *
 * A request that waited behind a failed one, and whose own shard is unavailable too, stays in the
 * connection for the rest of its time and is then refused. Any other request gets the full timeout
 * when its turn comes: a long pipeline that makes progress must not fail for its length.
 * In a long outage no request stays, because the store fails each at once.
 */
import type { Clock, Timers } from '../../io/io.ts'
import { hashOfCommand } from '../../protocol/commands/command-shard.ts'
import { commandsIn } from '../../protocol/commands/commands.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { keysToRead, type Request } from '../../protocol/memcached/requests.ts'
import type { ClientStore } from '../service/client-store.ts'
import { Arrivals } from './arrivals.ts'

/** How often a waiting request checks whether its shard has become available. */
const POLL_MS = 20

export class Deadlines extends Arrivals {
  readonly #store: ClientStore
  readonly #timers: Timers
  readonly #retry: () => void
  /** When the connection began to process its present input. */
  inputMs = 0
  #isTimerSet = false

  /** @param retry Called when a request that had to wait should be checked again. */
  constructor(store: ClientStore, clock: Clock, timers: Timers, retry: () => void) {
    super(clock)
    this.#store = store
    this.#timers = timers
    this.#retry = retry
  }

  /** Whether the timeout has passed for a request that was started at this time. */
  isOver(startedMs: number): boolean {
    return this.clock.monotonicMs() >= startedMs + this.#store.requestTimeoutMs
  }

  get whyNotRead(): string {
    return `no leader confirmed the read within ${this.#store.requestTimeoutMs} ms`
  }

  /** Decides about a request whose turn has come. */
  verdict(request: Request, arrivedMs: number): 'start' | 'wait' | 'refuse' {
    if (this.failedMs <= arrivedMs || this.#store.failsAtOnce) return 'start'
    if (hashesOf(request).every((hash) => this.#store.whyUnavailable(hash) === null)) return 'start'
    const leftMs = arrivedMs + this.#store.requestTimeoutMs - this.clock.monotonicMs()
    if (leftMs <= 0) return 'refuse'
    if (!this.#isTimerSet) {
      this.#isTimerSet = true
      this.#timers.after(Math.min(Math.ceil(leftMs), POLL_MS), () => {
        this.#isTimerSet = false
        this.#retry()
      })
    }
    return 'wait'
  }
}

/** The hashes of the request's keys; null for a write without a key. */
function hashesOf(request: Request): readonly (number | null)[] {
  switch (request.kind) {
    case 'write':
      return [hashOfCommand(request.command)]
    case 'sets':
      return commandsIn(request.commands).map(hashOfCommand)
    case 'getLocal':
      return []
  }
  return keysToRead(request).map((key) => hashOf(key))
}
