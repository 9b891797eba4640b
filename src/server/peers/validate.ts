/**
 * Validates peer messages against the local log and drops impossible ones. A member with a bug or a
 * flipped bit must not trigger its peers' assertions or exhaust the term counter. Like Raft itself,
 * this does not protect against a Byzantine member whose messages are plausible.
 */
import type { LogEntry } from '../log/record.ts'
import type { Append } from '../raft/messages.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import type { PeerMessage } from './peer-messages.ts'

/**
 * How far a term may be ahead: a week of continuous elections. Each refusal extends the bound by
 * this amount, so a server that really is that far behind recovers on its own.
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

type Core = Pick<Raft<LogEntry>, 'term' | 'role' | 'leaderId' | 'log' | 'round' | 'settledIndex'>

/** Excludes `snap`: a chunk being read while its sender is deposed is sent with the new term. */
const LEADER_MESSAGES: ReadonlySet<PeerMessage['type']> = new Set([
  'append',
  'heartbeat',
  'confirm',
])

export interface MessageRefusal {
  /** `senseless` (an invalid message; the name is a metric label) also closes the stream. */
  readonly reason: 'senseless' | 'foreign' | 'tooOld'
  readonly why?: string
}

export class MessageValidator {
  readonly #termBound = new TermBound()
  /** The last known leader, kept because a removed server receives no more heartbeats. */
  #leader: { readonly id: ServerId; readonly term: number } | null = null

  /** @returns null to accept the message. */
  refusalOf(message: PeerMessage, raft: Core): MessageRefusal | null {
    const why = this.#whyNot(message, raft)
    if (why !== null)
      return { reason: 'senseless', why: `${message.type} from ${message.from}: ${why}` }
    if (LEADER_MESSAGES.has(message.type) && 'term' in message) {
      const { from: id, term = 0 } = message
      const isChanged = term !== this.#leader?.term || id !== this.#leader.id
      if (term >= raft.term && isChanged) this.#leader = { id, term }
    }
    return this.#isFromNonLeader(message, raft) ? { reason: 'foreign' } : null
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
      case 'leaseResp':
      case 'leaseRecall':
        return whyNoLeader(message, raft)
      case 'preVote':
      case 'vote':
        return message.last.term > term ? 'an entry from a future term' : null
      case 'receipt':
      case 'lease':
        return leads ? whyNotSent(message.index, raft) : null
      case 'appendResp':
        if (message.reject?.index === 0) return 'rejects the start of the log'
        return leads ? whyNotSent(message.matchIndex, raft) : null
      case 'heartbeatResp':
      case 'confirmResp':
        return leads && message.round > raft.round
          ? 'acknowledges a round that has not started'
          : null
    }
    return null
  }

  /** Whether a leader-only message comes from another server, such as a former leader. */
  #isFromNonLeader(message: PeerMessage, raft: Core): boolean {
    const isLeaderOnly =
      message.type === 'leave' || (message.type === 'release' && message.step !== 'ready')
    if (!isLeaderOnly) return false
    // A removed server has no other way to learn of a later leader.
    const term = (message.type === 'leave' && message.term) || 0
    if (raft.role === 'leader') return term <= raft.term
    if (message.from === this.#leader?.id) return false
    return term < raft.term || term <= (this.#leader?.term ?? 0)
  }
}

function whyNotSent(index: number, { log }: Core): string | null {
  return index > log.lastIndex ? `acknowledges entry ${index} of ${log.lastIndex}` : null
}

function whyNotAppended({ term, prev, entries }: Append<LogEntry>, raft: Core): string | null {
  const { log } = raft
  const settledIndex = term === raft.term ? raft.settledIndex : log.commitIndex
  const committedTerm = log.termAt(log.commitIndex)
  let before = prev.term
  for (const entry of entries) {
    const isOlder = entry.index > log.commitIndex && entry.term < committedTerm
    if (entry.term < before || isOlder) return 'entries with decreasing terms'
    before = entry.term
    const isSettled = entry.index > log.base.index && entry.index <= settledIndex
    if (isSettled && log.termAt(entry.index) !== entry.term) {
      const which = entry.index <= log.commitIndex ? 'the committed entry' : 'an earlier append'
      return `entry ${entry.index} conflicts with ${which}`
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
