/**
 * Decides from its peers' answers whether a server whose data directory may be a copy can
 * participate, and in what state. Pure.
 *
 * Every other voter must report that it sees no other process with this ID. A quorum would protect
 * the log, but an original that some voters cannot reach could be in one quorum, the copy in
 * another.
 *
 * The voters are then told that this process owns the ID, and it participates only after all have
 * acknowledged that. Their answers bound what the original may have acknowledged: the most advanced
 * log becomes this server's repair target, so it votes for no candidate that lacks it, and its vote
 * in the newest term counts as used.
 *
 * The most advanced log determines the voters. With two voters, learners are asked too: one voter
 * may have promoted a learner while the other was down, and committed entries with it.
 */
import type { InquiryResp } from '../../peers/peer-messages.ts'
import { furthest, isUpToDate } from '../../raft/term-runs.ts'
import type { EntryId, ServerId } from '../../raft/types.ts'

/** A server's term, last entry and configuration. */
export type Position = Pick<InquiryResp, 'term' | 'last' | 'members'>

export type ConfirmationProgress =
  /** `missing`: the servers whose confirmation is outstanding. */
  | { readonly kind: 'asking'; readonly missing: readonly ServerId[] }
  | { readonly kind: 'another'; readonly at: string | null; readonly toldBy: ServerId }
  /** No other server is known that could confirm, so the operator must. */
  | { readonly kind: 'nobody' }
  | { readonly kind: 'settled'; readonly term: number; readonly repairTarget: EntryId }

export class Confirmation {
  /** When this process was confirmed; 0 until all voters have reported no duplicate. */
  settledMs = 0
  readonly #id: ServerId
  readonly #own: Position
  #knownMs: number
  readonly #answers = new Map<ServerId, InquiryResp>()

  /** @param knownMs When the directory was previously confirmed. */
  constructor(id: ServerId, own: Position, knownMs: number) {
    this.#id = id
    this.#own = own
    this.#knownMs = knownMs
  }

  /** The members according to the most advanced known log. */
  get members(): Position['members'] {
    return this.#furthest.members
  }

  answered(answer: InquiryResp, wallMs: number): ConfirmationProgress {
    const before = this.#answers.get(answer.from)
    // A delayed answer must not override a newer one.
    if (before && before.settledMs > answer.settledMs) return this.progress
    this.#answers.set(answer.from, answer)
    this.#knownMs = Math.max(this.#knownMs, answer.knownMs)
    const { progress } = this
    if (this.settledMs > 0 || progress.kind !== 'settled') return progress
    this.settledMs = Math.max(Math.floor(wallMs), this.#knownMs + 1)
    return this.progress
  }

  get progress(): ConfirmationProgress {
    const answers = [...this.#answers.values()]
    const other = answers.find(({ verdict }) => verdict === 'another')
    if (other && this.settledMs === 0) return { kind: 'another', at: other.at, toldBy: other.from }
    const needed = this.#needed
    if (needed.length === 0) return { kind: 'nobody' }
    const missing = needed.filter((id) => {
      const answer = this.#answers.get(id)
      return answer?.settledMs !== this.settledMs || answer.verdict !== 'alone'
    })
    if (missing.length > 0) return { kind: 'asking', missing }
    const lasts = answers.map(({ last }) => last)
    return {
      kind: 'settled',
      term: Math.max(this.#own.term, ...answers.map(({ term }) => term)),
      repairTarget: lasts.reduce(furthest, this.#own.last),
    }
  }

  get #needed(): ServerId[] {
    const { members } = this
    const voters = members.filter(({ voter }) => voter)
    return (voters.length > 2 ? voters : members)
      .map(({ id }) => id)
      .filter((id) => id !== this.#id)
  }

  get #furthest(): Position {
    let found = this.#own
    for (const answer of this.#answers.values()) {
      const isFurther = isUpToDate(answer.last, found.last) && answer.members.length > 0
      if (isFurther) found = answer
    }
    return found
  }
}
