/**
 * Counts the datagrams and streams dropped on the peer port, and logs their source. Logging is
 * limited to one line a minute per reason, so that a sender cannot flood the log.
 */
import { type Address, addressText, type Clock } from '../io/io.ts'
import type { Logger } from '../io/logger.ts'
import { DROP_REASONS, type DropReason } from '../protocol/cluster/status.ts'
import { UPGRADE_ADVICE } from '../protocol/cluster/versions.ts'
import { RejectedSenders } from './rejected-senders.ts'

const PAUSE_MS = 60_000

/** null for drops that are normal on a network, or when servers start and stop. */
const ADVICE: Readonly<Record<DropReason, string | null>> = {
  plain: 'if the sender is a member, start it with the key file or the token of this cluster',
  unknownKey: 'if the sender is a member, give both sides the same key file or token',
  forged: 'it was modified in transit, or the sender does not have the key',
  repeated: null,
  foreign: null,
  senseless: 'if this continues, stop that member',
  tooOld: UPGRADE_ADVICE,
}

export class Dropped {
  readonly counts: Partial<Record<DropReason, number>> = {}
  readonly senders = new RejectedSenders()
  readonly #loggedMs = new Map<DropReason, number>()
  readonly #clock: Clock
  readonly #logger: Logger

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  /** @returns null, so that callers can return the result directly. */
  add(reason: DropReason, from: Address, detail?: string): null {
    this.counts[reason] = (this.counts[reason] ?? 0) + 1
    const nowMs = this.#clock.monotonicMs()
    this.senders.add(addressText(from), reason, nowMs)
    const advice = ADVICE[reason]
    const loggedMs = this.#loggedMs.get(reason) ?? Number.NEGATIVE_INFINITY
    if (advice === null || nowMs - loggedMs < PAUSE_MS) return null
    this.#loggedMs.set(reason, nowMs)
    const what = `${DROP_REASONS[reason]}${detail === undefined ? '' : ` (${detail})`}`
    this.#logger.warn({}, `dropped traffic from ${addressText(from)}, ${what}: ${advice}`)
    return null
  }
}
