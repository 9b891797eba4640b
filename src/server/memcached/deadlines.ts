/**
 * Makes the request timeout count from a request's arrival, so that the waits for an unavailable
 * shard do not add up on one connection.
 *
 * A request that waited behind a failed one, and whose own shard is unavailable too, stays in the
 * connection for the rest of its time and is then refused. Any other request gets the full timeout
 * when its turn comes: a long pipeline that makes progress must not fail for its length.
 * In a long outage no request stays, because the store fails each at once.
 *
 * A request also stays while its key awaits a removal (service/missed-invalidations.ts).
 */

import type { Clock, Timers } from '../../io/io.ts'
import { hashOfCommand, hasKey } from '../../protocol/commands/command-shard.ts'
import { commandsIn, parseCommand } from '../../protocol/commands/commands.ts'
import { hasVerb } from '../../protocol/commands/table.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { keysToRead, type Request } from '../../protocol/memcached/requests.ts'
import type { ClientStore } from '../service/client-store.ts'
import type { MissedInvalidations } from '../service/missed-invalidations.ts'
import { Arrivals } from './arrivals.ts'

/** How often a waiting request checks whether its shard has become available. */
const POLL_MS = 20

/** The reason of a refusal is for a read. A write gets that of its shard. */
type Verdict = 'start' | 'wait' | { readonly why: string }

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

  override noteFailure(): void {
    super.noteFailure()
    if (this.#store.failsAtOnce) this.#store.missed?.failedWithoutLeader()
  }

  /** Whether the timeout has passed for a request that was started at this time. */
  isOver(startedMs: number): boolean {
    return this.clock.monotonicMs() >= startedMs + this.#store.requestTimeoutMs
  }

  get whyNotRead(): string {
    return `no leader confirmed the read within ${this.#store.requestTimeoutMs} ms`
  }

  /** Decides about a request whose turn has come. */
  verdict(request: Request, arrivedMs: number): Verdict {
    const { missed } = this.#store
    const verdict = missed?.isAny ? verdictOf(missed, request, arrivedMs) : 'start'
    if (verdict !== 'start') return verdict === 'wait' ? this.#wait(POLL_MS) : verdict
    if (this.failedMs <= arrivedMs || this.#store.failsAtOnce) return 'start'
    if (hashesOf(request).every((hash) => this.#store.whyUnavailable(hash) === null)) return 'start'
    const leftMs = arrivedMs + this.#store.requestTimeoutMs - this.clock.monotonicMs()
    return leftMs > 0 ? this.#wait(Math.min(Math.ceil(leftMs), POLL_MS)) : { why: this.whyNotRead }
  }

  #wait(delayMs: number): 'wait' {
    if (!this.#isTimerSet) {
      this.#isTimerSet = true
      this.#timers.after(delayMs, () => {
        this.#isTimerSet = false
        this.#retry()
      })
    }
    return 'wait'
  }
}

function verdictOf(missed: MissedInvalidations, request: Request, arrivedMs: number): Verdict {
  if (request.kind === 'getLocal') return 'start'
  if (request.kind !== 'write' && request.kind !== 'sets')
    return missed.verdictOnRead(keysToRead(request), arrivedMs)
  const commands = request.kind === 'sets' ? commandsIn(request.commands) : [request.command]
  const keys = commands
    .filter((command) => hasKey(command, 0))
    .map((command) => parseCommand(command).key)
  // A numbered read is a write that returns the value.
  if (request.kind === 'write' && hasVerb(request.command, 'get'))
    return missed.verdictOnRead(keys, arrivedMs)
  return missed.delaysWrite(keys, arrivedMs) ? 'wait' : 'start'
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
