/**
 * Decides when a server stops suspecting a silent leader early. Pure.
 *
 * On a busy host, a leader is often silent although it is alive, and each needless election adds to
 * the load. So after any false suspicion, a server uses the long election timeout for a while, even
 * if the suspicion has led to no election. Safety does not depend on this back-off.
 */

const BACK_OFF_MS = 60_000
/** A process that has just started pauses while it compiles its code, which says nothing about its host. */
const START_MS = 5_000

export interface Silences {
  /** A leader is suspected after this silence. */
  readonly suspectMs: number
  /** A longer silence is a real outage, which the long election timeout would not have bridged. */
  readonly quorumTimeoutMs: number
}

export class BackOff {
  readonly #silences: Silences
  readonly #startedMs: number
  #untilMs = Number.NEGATIVE_INFINITY
  /** The last contacts with the leaders of the two newest terms. */
  #current = { term: 0, atMs: Number.NEGATIVE_INFINITY }
  #previous = { ...this.#current }

  constructor(silences: Silences, nowMs: number) {
    this.#silences = silences
    this.#startedMs = nowMs
  }

  /** @returns 0 unless this server has backed off. */
  leftMs(nowMs: number): number {
    return Math.max(0, this.#untilMs - nowMs)
  }

  begin(nowMs: number): void {
    this.#untilMs = nowMs + BACK_OFF_MS
  }

  /** The leader of this term is alive, although another leader may have replaced it. */
  heard(term: number, nowMs: number): void {
    if (term > this.#current.term) {
      this.#previous = this.#current
      this.#current = { term, atMs: nowMs }
    }
    const contact = term === this.#current.term ? this.#current : this.#previous
    if (term !== contact.term) return
    const { suspectMs, quorumTimeoutMs } = this.#silences
    const silentMs = nowMs - contact.atMs
    const wasSuspected = silentMs > suspectMs && silentMs < quorumTimeoutMs
    if (wasSuspected && contact.atMs > this.#startedMs + START_MS) this.begin(nowMs)
    contact.atMs = nowMs
  }
}
