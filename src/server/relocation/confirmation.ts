/**
 * Decides when a server whose data directory may be a copy may take part. Pure. In: the answers of
 * other servers. Out: who still has to answer, and in the end with what this server goes on, or
 * that another process is that server.
 *
 * Every other voter has to say that it hears no other process with this id. For what is in the log
 * a majority would do. But if the original is alive and some voters can't hear it, it could be in
 * one majority with the others, and its copy in another with these.
 *
 * Then all of them are told that from now on only this process counts, and only once they know that
 * does it take part. They also tell how much the original may have acknowledged. This server then
 * owes the furthest log that they know of, so that it votes for nobody who lacks it, and it has no
 * vote left to give in the newest term.
 *
 * The furthest log that is known says who the voters are. Of two voters, one may have given a vote
 * to a learner while the other was away, and commit entries with that one. So then learners are
 * asked as well.
 */
import type { InquiryResp } from '../peers/peer-messages.ts'
import { furthest, isUpToDate } from '../raft/term-runs.ts'
import type { EntryId, ServerId } from '../raft/types.ts'

/** What a server knows of its group. */
export type Position = Pick<InquiryResp, 'term' | 'last' | 'members'>

export type Progress =
  /** `missing`: the servers that have not said yet what has to be known. */
  | { readonly kind: 'asking'; readonly missing: readonly ServerId[] }
  | { readonly kind: 'another'; readonly at: string | null; readonly toldBy: ServerId }
  /** No other server is known that could confirm it, so a person has to. */
  | { readonly kind: 'nobody' }
  | { readonly kind: 'settled'; readonly term: number; readonly owed: EntryId }

export class Confirmation {
  /** When this process was confirmed; 0 until all voters have heard no other one. */
  settledMs = 0
  readonly #id: ServerId
  readonly #own: Position
  #knownMs: number
  readonly #answers = new Map<ServerId, InquiryResp>()

  /** @param knownMs When its directory was confirmed before. */
  constructor(id: ServerId, own: Position, knownMs: number) {
    this.#id = id
    this.#own = own
    this.#knownMs = knownMs
  }

  /** The members according to the furthest log that is known. */
  get members(): Position['members'] {
    return this.#furthest.members
  }

  answered(answer: InquiryResp, wallMs: number): Progress {
    const before = this.#answers.get(answer.from)
    // An answer that came late would take back what was said since.
    if (before && before.settledMs > answer.settledMs) return this.progress
    this.#answers.set(answer.from, answer)
    this.#knownMs = Math.max(this.#knownMs, answer.knownMs)
    const { progress } = this
    if (this.settledMs > 0 || progress.kind !== 'settled') return progress
    this.settledMs = Math.max(Math.floor(wallMs), this.#knownMs + 1)
    return this.progress
  }

  get progress(): Progress {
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
      owed: lasts.reduce(furthest, this.#own.last),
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
