/**
 * The audit trail: logs who changed or copied the cluster, and whose requests were denied.
 * Entries name commands and keys, never values or passwords. All texts are latin1 bytes.
 */
import { type Address, addressText, type Clock, type Timers } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { printable } from '../../protocol/printable.ts'

/** At most this many denials are logged per window. One more line counts the rest. */
const DENIALS_MAX = 5
const WINDOW_S = 10
/** Commands poll until their change is complete. Each state is logged once in this time. */
const REPEAT_MS = 60_000
const POLLED_MAX = 100
const POLLED_STATE = /^(waiting|forwarded|done)(?= |\r|$)/
/** What a change applies to: one server, one eviction list, or the setting that its verb names. */
const SUBJECT = /^((remove-server|move-server|hand-over|eviction) )?\S*/
const TEXT_BYTES_MAX = 300

export interface Actor {
  /** null without a login. */
  readonly user: string | null
  readonly from: Address
}

export class Audit {
  readonly #io: { readonly clock: Clock; readonly timers: Timers }
  readonly #logger: Logger
  /** The last state that was logged, by actor and subject. */
  readonly #polled = new Map<string, { readonly text: string; readonly atMs: number }>()
  /** The number of denials in the current window. */
  #denialCount = 0

  constructor(io: { readonly clock: Clock; readonly timers: Timers }, logger: Logger) {
    this.#io = io
    this.#logger = logger
  }

  /** Logs a request that was permitted. @param outcome Only its first line is used. */
  record(actor: Actor, action: string, outcome: string): void {
    const shown = action.slice(0, TEXT_BYTES_MAX)
    const key = `${actor.user} ${actor.from.host} ${SUBJECT.exec(shown)?.[0]}`
    const state = POLLED_STATE.exec(outcome)?.[0]
    if (state) {
      const now = { text: `${shown} ${state}`, atMs: this.#io.clock.monotonicMs() }
      const last = this.#polled.get(key)
      if (last?.text === now.text && now.atMs - last.atMs < REPEAT_MS) return
      if (this.#polled.size >= POLLED_MAX) this.#polled.clear()
      this.#polled.set(key, now)
    } else this.#polled.delete(key)
    this.#log('info', actor, action, outcome.split('\r\n', 1)[0] ?? '')
  }

  denied(actor: Actor, action: string, why: string): void {
    if (this.#denialCount === 0) this.#io.timers.after(WINDOW_S * 1_000, () => this.#endWindow())
    if (++this.#denialCount <= DENIALS_MAX) this.#log('warn', actor, action, `denied: ${why}`)
  }

  /** @param isKnown Whether the user exists. Any other name may be a misplaced password. */
  refusedLogin({ user, from }: Actor, isKnown: boolean): void {
    this.denied({ user: isKnown ? user : null, from }, 'login', 'wrong user or password')
  }

  #endWindow(): void {
    const omitted = this.#denialCount - DENIALS_MAX
    this.#denialCount = 0
    if (omitted <= 0) return
    const message = `audit: further denials in the last ${WINDOW_S} s: ${omitted}`
    this.#logger.warn({ audit: true, omitted }, message)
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
