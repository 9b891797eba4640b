/**
 * Tells messages that no sound member would send, by what this server's own log says. One member with a flipped
 * bit or a bug must not end the others, or use up all terms.
 *
 * This is no defence against a member that lies within these bounds: Raft has none.
 */
import { SINCE } from '../../protocol/cluster/versions.ts'
import type { LogEntry } from '../log/record.ts'
import type { Raft } from '../raft/raft.ts'
import type { Append, ServerId } from '../raft/types.ts'
import type { PeerMessage } from './peer-messages.ts'

/**
 * A term may be so far ahead: a week of elections without a pause. Each refusal allows as much more, so that
 * a server which really is that far behind comes back by itself.
 */
export const TERMS_AHEAD = 2 ** 20

/** Limits how far a reported term may be ahead of a known one. */
export class TermBound {
  #refused = { term: 0, count: 0 }

  isTooFar(term: number, known: number): boolean {
    if (term <= known + TERMS_AHEAD) return false
    if (this.#refused.term !== known) this.#refused = { term: known, count: 0 }
    return term > known + TERMS_AHEAD * ++this.#refused.count
  }
}

type Core = Pick<Raft<LogEntry>, 'term' | 'role' | 'leaderId' | 'log' | 'round'>

/** Not `snap`: a piece that was being read when its sender was deposed leaves with the new term. */
const OF_LEADERS: ReadonlySet<PeerMessage['type']> = new Set(['append', 'heartbeat', 'confirm'])

export interface Refusal {
  /** `senseless` also closes the message's stream. */
  readonly reason: 'senseless' | 'foreign'
  readonly why?: string
}

export class Sense {
  readonly #termBound = new TermBound()
  /** The last one that this server knew: one that is removed hears from it no more. */
  #leader: { readonly id: ServerId; readonly term: number } | null = null

  /** @param protocol That of its sender. @returns null if the message is to be taken. */
  refusalOf(message: PeerMessage, raft: Core, protocol: number | null): Refusal | null {
    const why = this.#whyNot(message, raft)
    if (why !== null)
      return { reason: 'senseless', why: `${message.type} from ${message.from}: ${why}` }
    if (OF_LEADERS.has(message.type) && 'term' in message) {
      const { from: id, term = 0 } = message
      const isNews = term !== this.#leader?.term || id !== this.#leader.id
      if (term >= raft.term && isNews) this.#leader = { id, term }
    }
    // Without a term nothing shows whether its sender has become the leader meanwhile.
    if (message.type === 'leave' && protocol !== null && protocol < SINCE.leaveTerm) return null
    return this.#isOrderOfOther(message, raft) ? { reason: 'foreign' } : null
  }

  #whyNot(message: PeerMessage, raft: Core): string | null {
    const term = 'term' in message ? message.term : undefined
    if (term === undefined) return null
    if (this.#termBound.isTooFar(term, raft.term)) {
      return `term ${term} after ${raft.term}`
    }
    const leads = term === raft.term && raft.role === 'leader'
    switch (message.type) {
      case 'append':
        return (
          whyNoLeader(message, raft) ?? (term < raft.term ? null : whyNotAppended(message, raft))
        )
      case 'heartbeat':
      case 'confirm':
      case 'timeoutNow':
        return whyNoLeader(message, raft)
      case 'preVote':
      case 'vote':
        return message.last.term > term ? 'an entry from a future term' : null
      case 'appendResp': {
        const { matchIndex: index } = message
        const isAhead = leads && index > raft.log.lastIndex
        return isAhead ? `acknowledges entry ${index} of ${raft.log.lastIndex}` : null
      }
      case 'heartbeatResp':
      case 'confirmResp':
        return leads && message.round > raft.round
          ? 'acknowledges a round that has not started'
          : null
    }
    return null
  }

  /** Whether a message that only the leader may send is of another server, which may have led before. */
  #isOrderOfOther(message: PeerMessage, raft: Core): boolean {
    const isOrder =
      message.type === 'leave' || (message.type === 'release' && message.step !== 'ready')
    if (!isOrder) return false
    // Who was removed does not hear of a later leader in any other way.
    const term = (message.type === 'leave' && message.term) || 0
    if (raft.role === 'leader') return term <= raft.term
    if (message.from === this.#leader?.id) return false
    return term < raft.term || term <= (this.#leader?.term ?? 0)
  }
}

function whyNotAppended({ term, prev, entries }: Append<LogEntry>, { log }: Core): string | null {
  let before = prev.term
  for (const entry of entries) {
    if (entry.term < before) return 'entries with decreasing terms'
    before = entry.term
    const isCommitted = entry.index > log.base.index && entry.index <= log.commitIndex
    if (isCommitted && log.termAt(entry.index) !== entry.term) {
      return `entry ${entry.index} conflicts with the committed entry`
    }
  }
  return before > term ? 'an entry from a future term' : null
}

function whyNoLeader(
  { from, term }: Pick<Append<LogEntry>, 'from' | 'term'>,
  raft: Core,
): string | null {
  const isSecond = term === raft.term && raft.leaderId !== null && raft.leaderId !== from
  return isSecond ? `a second leader in term ${term}` : null
}
