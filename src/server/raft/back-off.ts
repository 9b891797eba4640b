/**
 * Decides when a server stops suspecting a silent leader early. Pure.
 *
 * On a starved host, a leader is often silent although it is alive, and each needless election adds to
 * the load. The pauses of one member prove no such thing, because an election is their cure. So a server
 * backs off once two members have paused within a minute. Safety does not depend on this back-off.
 */
import type { ServerId } from './types.ts'

const BACK_OFF_MS = 60_000
/** A process that has just started pauses while it compiles its code, which says nothing about its host. */
const START_MS = 5_000
const NEVER = Number.NEGATIVE_INFINITY

export interface Silences {
  /** A leader is suspected after this silence. */
  readonly suspectMs: number
  /** A longer silence is a real outage, which the long election timeout would not have bridged. */
  readonly quorumTimeoutMs: number
}

/** What this server has last heard from the leader of a term. */
class Contact {
  readonly term: number
  atMs = NEVER
  /** The log time of the last heartbeat. */
  sentMs = NEVER
  /** Whether a silence has ended, and the next heartbeat has to tell who has paused. */
  wasSuspected = false

  constructor(term: number) {
    this.term = term
  }
}

export class BackOff {
  readonly #self: ServerId
  readonly #silences: Silences
  readonly #startedMs: number
  #untilMs = NEVER
  #lastPause: { readonly id: ServerId; readonly atMs: number } | null = null
  /** For the two newest terms. */
  #current = new Contact(0)
  #previous = this.#current

  constructor(self: ServerId, silences: Silences, nowMs: number) {
    this.#self = self
    this.#silences = silences
    this.#startedMs = nowMs
  }

  /** @returns 0 unless this server has backed off. */
  leftMs(nowMs: number): number {
    return Math.max(0, this.#untilMs - nowMs)
  }

  /** A member was silent for long enough to be suspected, and is alive. */
  paused(id: ServerId, nowMs: number): void {
    if (nowMs < this.#startedMs + START_MS) return
    const last = this.#lastPause
    const isSecond = last !== null && last.id !== id && nowMs < last.atMs + BACK_OFF_MS
    if (isSecond || nowMs < this.#untilMs) this.#untilMs = nowMs + BACK_OFF_MS
    this.#lastPause = { id, atMs: nowMs }
  }

  /** The leader of this term is alive, although another leader may have replaced it. */
  heard(term: number, nowMs: number): void {
    if (term > this.#current.term) {
      this.#previous = this.#current
      this.#current = new Contact(term)
    }
    const contact = this.#contactIn(term)
    if (!contact) return
    const { suspectMs, quorumTimeoutMs } = this.#silences
    const silentMs = nowMs - contact.atMs
    if (silentMs > suspectMs && silentMs < quorumTimeoutMs) contact.wasSuspected = true
    contact.atMs = nowMs
  }

  /** Call it after `heard`. If the heartbeats have left on time, they have waited for this server. */
  heartbeatSent(leader: ServerId, term: number, sentMs: number, nowMs: number): void {
    const contact = this.#contactIn(term)
    if (!contact) return
    const hasLeaderPaused = sentMs - contact.sentMs > this.#silences.suspectMs
    if (contact.wasSuspected) this.paused(hasLeaderPaused ? leader : this.#self, nowMs)
    contact.wasSuspected = false
    contact.sentMs = sentMs
  }

  #contactIn(term: number): Contact | null {
    if (term === this.#current.term) return this.#current
    return term === this.#previous.term ? this.#previous : null
  }
}
