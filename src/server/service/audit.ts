/**
 * The audit trail: logs who changed or copied the cluster, and whose requests were denied.
 * Entries name commands and keys, never values, passwords or the IDs in keys. All texts are latin1 bytes.
 *
 * In the JSON log, an entry has `"audit":true`, and the fields `user`, `address`, `action` and
 * `outcome`. A request that merely lacks a login is not logged.
 */

import { type Address, addressText, type Clock, type Timers } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { printable } from '../../protocol/printable.ts'
import { withoutIds } from '../../protocol/programs/hidden-ids.ts'

/** At most this many denials are logged per window. One more line counts the rest. */
const ENTRIES_PER_WINDOW = 5
const WINDOW_S = 10
/** The changes that may take long, and so are polled. The match is what a change applies to. */
const POLLED_SUBJECT = /^((remove-server|move-server) \S*|shard-count)/
const POLLED_STATE = /^(waiting|forwarded|done)(?= |\r|$)/
/** Each state of a polled change is logged once in this time. */
const REPEAT_MS = 60_000
/** After a longer pause, a request is a new one rather than a poll. */
const POLL_GAP_MS = 2_000
const POLLED_MAX = 100
const TEXT_BYTES_MAX = 300

export interface Actor {
  /** null without a login. */
  readonly user: string | null
  readonly from: Address
}

/** The polls of one change. */
interface Polls {
  readonly action: string
  /** When each actor and state was last logged. */
  readonly loggedMs: Map<string, number>
  lastMs: number
}

/** Limits how many entries of one kind are logged per window. */
export class EntryQuota {
  readonly #timers: Timers
  readonly #onOmitted: ((count: number) => void) | undefined
  #count = 0

  /** @param onOmitted Called at the end of a window in which entries were refused. */
  constructor(timers: Timers, onOmitted?: (count: number) => void) {
    this.#timers = timers
    this.#onOmitted = onOmitted
  }

  /** @returns whether another entry may be logged. */
  take(): boolean {
    if (this.#count === 0) this.#timers.after(WINDOW_S * 1_000, () => this.#endWindow())
    return ++this.#count <= ENTRIES_PER_WINDOW
  }

  #endWindow(): void {
    const omitted = this.#count - ENTRIES_PER_WINDOW
    this.#count = 0
    if (omitted > 0) this.#onOmitted?.(omitted)
  }
}

/** Whether clients repeat this action until it is complete, which may take long. */
export function isPolled(action: string): boolean {
  return POLLED_SUBJECT.test(action)
}

export class Audit {
  readonly #clock: Clock
  readonly #logger: Logger
  /** By subject. */
  readonly #polls = new Map<string, Polls>()
  readonly #denials: EntryQuota

  constructor(io: { readonly clock: Clock; readonly timers: Timers }, logger: Logger) {
    this.#clock = io.clock
    this.#logger = logger
    this.#denials = new EntryQuota(io.timers, (omitted) => {
      const message = `audit: further denials in the last ${WINDOW_S} s: ${omitted}`
      logger.warn({ audit: true, omitted }, message)
    })
  }

  /**
   * Logs an action before it can take effect, because the process may die before the outcome is
   * known. @returns a function that logs the outcome.
   */
  begin(actor: Actor, action: string): (outcome: string) => void {
    this.record(actor, action, 'started')
    return (outcome) => this.record(actor, action, outcome)
  }

  /** Logs a request that was permitted. @param outcome Only its first line is used. */
  record(actor: Actor, action: string, outcome: string): void {
    if (this.#isRepeatedPoll(actor, action.slice(0, TEXT_BYTES_MAX), outcome)) return
    this.#log('info', actor, action, outcome.split('\r\n', 1)[0] ?? '')
  }

  /** Any other request about the subject, by any actor, ends a series of polls. */
  #isRepeatedPoll(actor: Actor, action: string, outcome: string): boolean {
    const subject = POLLED_SUBJECT.exec(action)?.[0]
    if (subject === undefined) return false
    const state = POLLED_STATE.exec(outcome)?.[0]
    if (state === undefined) {
      this.#polls.delete(subject)
      return false
    }
    const nowMs = this.#clock.monotonicMs()
    let polls = this.#polls.get(subject)
    if (polls?.action !== action || nowMs - polls.lastMs > POLL_GAP_MS) {
      if (this.#polls.size >= POLLED_MAX) this.#polls.clear()
      polls = { action, loggedMs: new Map(), lastMs: nowMs }
      this.#polls.set(subject, polls)
    }
    polls.lastMs = nowMs
    const key = `${actor.user} ${actor.from.host} ${state}`
    const loggedMs = polls.loggedMs.get(key)
    if (loggedMs !== undefined && nowMs - loggedMs < REPEAT_MS) return true
    if (polls.loggedMs.size >= POLLED_MAX) polls.loggedMs.clear()
    polls.loggedMs.set(key, nowMs)
    return false
  }

  denied(actor: Actor, action: string, why: string): void {
    const hide = (text: string): string =>
      text.slice(0, 2 * TEXT_BYTES_MAX).replace(/\S+/g, withoutIds)
    if (this.#denials.take()) this.#log('warn', actor, hide(action), `denied: ${hide(why)}`)
  }

  /** @param isKnown Whether the user exists. Any other name may be a misplaced password. */
  refusedLogin({ user, from }: Actor, isKnown: boolean): void {
    this.denied({ user: isKnown ? user : null, from }, 'login', 'wrong user or password')
  }

  #log(level: 'info' | 'warn', actor: Actor, request: string, result: string): void {
    const user = actor.user === null ? null : escaped(actor.user)
    const [address, action, outcome] = [addressText(actor.from), escaped(request), escaped(result)]
    const who = user === null ? 'anonymous' : `user ${user}`
    const message = `audit: ${who} at ${address}: ${action}: ${outcome}`
    this.#logger[level]({ audit: true, user, address, action, outcome }, message)
  }
}

function escaped(text: string): string {
  const rest = text.length > TEXT_BYTES_MAX ? '...' : ''
  return printable(Buffer.from(text.slice(0, TEXT_BYTES_MAX), 'latin1')) + rest
}
