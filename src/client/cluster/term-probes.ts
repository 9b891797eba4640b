/**
 * Asks voters for their term, and finds out which of a leader's replies that confirms.
 *
 * The requests on the leader's connection are counted. A probe covers those that were written before
 * it, and a reply is confirmed once the probes of enough voters cover its request.
 */
import {
  type ConfirmationTerms,
  TERM_REQUEST,
  termIn,
  termLine,
} from '../../protocol/memcached/client-confirmation.ts'
import { LineExchange, type ServerConnection } from './connection.ts'

/** The weight of a new sample in a voter's average latency. */
const SAMPLE_WEIGHT = 1 / 4

export interface TermProbesOwner {
  nowMs(): number
  /** The open connections to the other voters. */
  voters(): ServerConnection[]
  /** `confirmedCount` has grown. */
  onConfirmed(): void
  /** A voter did not confirm the term. @param isDeposed Whether it reported a higher term. */
  onUnconfirmed(probes: TermProbes, isDeposed: boolean): void
}

interface VoterHistory {
  latencyMs: number
  /** Whether its last reply counted. */
  isConfirming: boolean
}

export class TermProbes {
  /** The number of requests whose replies may be delivered. */
  confirmedCount = 0
  readonly #terms: ConfirmationTerms
  readonly #owner: TermProbesOwner
  /** For each reply that counts, the number of requests that it has covered. */
  readonly #covered = new Map<string, number>()
  readonly #histories = new WeakMap<ServerConnection, VoterHistory>()

  constructor(terms: ConfirmationTerms, owner: TermProbesOwner) {
    this.#terms = terms
    this.#owner = owner
    for (const voter of terms.voters) this.#covered.set(termLine(terms.group, terms.term, voter), 0)
  }

  /** The fastest voters that form a quorum with the leader; null if too few are left. */
  chooseQuorum(nowMs: number): ServerConnection[] | null {
    const { count } = this.#terms
    const voters = this.#owner.voters().filter((voter) => this.#historyOf(voter).isConfirming)
    if (voters.length < count) return null
    voters.sort((a, b) => this.#delayMs(a, nowMs) - this.#delayMs(b, nowMs))
    voters.length = count
    return voters
  }

  #delayMs(voter: ServerConnection, nowMs: number): number {
    return Math.max(this.#historyOf(voter).latencyMs, nowMs - (voter.silentSinceMs ?? nowMs))
  }

  #historyOf(voter: ServerConnection): VoterHistory {
    let history = this.#histories.get(voter)
    if (!history) {
      history = { latencyMs: 0, isConfirming: true }
      this.#histories.set(voter, history)
    }
    return history
  }

  /** @param requestCount The number of requests that have been written to the leader. */
  send(voters: readonly ServerConnection[], requestCount: number, nowMs: number): void {
    for (const voter of voters) {
      const onReply = (line: string) => this.#onReply(voter, line, requestCount, nowMs)
      voter.sendFirst(new LineExchange(TERM_REQUEST, onReply), nowMs)
    }
  }

  #onReply(voter: ServerConnection, line: string, requestCount: number, sentMs: number): void {
    const history = this.#historyOf(voter)
    const covered = this.#covered.get(line)
    history.latencyMs += SAMPLE_WEIGHT * (this.#owner.nowMs() - sentMs - history.latencyMs)
    const wasConfirming = history.isConfirming
    history.isConfirming = covered !== undefined
    if (covered === undefined) {
      const isDeposed = (termIn(line, this.#terms.group) ?? 0) > this.#terms.term
      if (isDeposed || wasConfirming) this.#owner.onUnconfirmed(this, isDeposed)
      return
    }
    this.#covered.set(line, Math.max(covered, requestCount))
    const confirmedCount = this.#coveredByQuorum()
    if (confirmedCount <= this.confirmedCount) return
    this.confirmedCount = confirmedCount
    this.#owner.onConfirmed()
  }

  #coveredByQuorum(): number {
    return [...this.#covered.values()].sort((a, b) => b - a)[this.#terms.count - 1] ?? 0
  }
}
