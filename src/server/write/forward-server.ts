/** The leader's side of forwarding: proposes the writes of other servers in order, and sends their outcomes. */
import { isCanonical } from '../../protocol/commands/commands.ts'
import { VOIDED } from '../../protocol/commands/session-lines.ts'
import type { Fills } from '../cache/fills.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { SESSIONS_MAX } from '../keystore/sessions.ts'
import type { LogEntry } from '../log/record.ts'
import { broughtValue } from '../peers/peer-lines.ts'
import {
  type Forward,
  type ForwardResp,
  inFrames,
  type PeerMessage,
  type SenderSession,
} from '../peers/peer-messages.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { refusalText } from '../peers/refusals.ts'
import type { Raft, Refusal } from '../raft/raft.ts'
import type { EntryId, ServerId } from '../raft/types.ts'
import { AWAITING_FILLS } from '../read/follower-reads.ts'
import type { RemoteWrite } from '../requests/writes.ts'
import type { FillRecognizer } from './fill-recognizer.ts'
import { RUN_COMMANDS_MAX } from './outbox.ts'
import type { Proposals } from './proposals.ts'
import type { Proposer } from './proposer.ts'

const NOT_LEADER = 'the server asked is no longer the leader'

export interface ForwardServerOptions {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  readonly proposer: Proposer
  readonly fills: Fills
  readonly recognizer: FillRecognizer
  readonly proposals: Proposals
  /** Receives the outcomes of writes that this server forwarded before it became the leader. */
  readonly onOwnOutcomes: (message: ForwardResp) => void
  readonly send: (message: PeerMessage) => void
  /** Schedules a call of `sendResults`. */
  readonly wake: () => void
}

export class ForwardServer {
  readonly #options: ForwardServerOptions
  /** By server, how many forwarded writes are proposed here and unanswered. */
  readonly #remoteCounts = new Map<ServerId, number>()
  /** By server, how many forwarded writes are in entries that the log has not received yet. */
  readonly #heldCounts = new Map<ServerId, number>()
  /** By session, the newest batch that was proposed here in this term. */
  readonly #lastRuns = new Map<number, number>()
  /** The same, of the batches that follow no gap. */
  readonly #certainRuns = new Map<number, number>()
  #lastRunsTerm = 0
  /** Unsent outcomes, by server and session (0 for none). */
  readonly #results = new Map<ServerId, Map<number, { id: number; outcome: WriteOutcome }[]>>()

  constructor(options: ForwardServerOptions) {
    this.#options = options
  }

  receive(message: Forward): void {
    const { from, term, session, requests } = message
    // Within a term, writes are accepted in order; after one refusal, all later ones are refused.
    const { raft } = this.#options
    const isLeader = raft.role === 'leader' && raft.term === term
    if (session) return this.#receiveRuns(message, session, isLeader)
    for (const { id, command } of requests) {
      if (!isLeader) this.#answer(from, id, { kind: 'refused', why: NOT_LEADER })
      else if (!isCanonical(command)) {
        this.#answer(from, id, { kind: 'notStored', why: 'not a command' })
      } else {
        const entry = this.#options.proposer.propose(command)
        if ('kind' in entry) this.#answer(from, id, entry)
        else if ('refused' in entry) {
          const why = refusalText(entry.refused)
          const kind = entry.refused === 'handingOver' ? 'refused' : 'notStored'
          this.#answer(from, id, { kind, why })
        } else {
          const write = { from, id, count: 1, session: 0, needsValue: false } as const
          this.#trackRemote(entry, { ...write, refusal: null })
        }
      }
    }
  }

  #trackRemote(id: EntryId, write: RemoteWrite): void {
    this.#options.proposals.track(id, write)
    this.#remoteCounts.set(write.from, (this.#remoteCounts.get(write.from) ?? 0) + 1)
    this.#heldCounts.set(write.from, (this.#heldCounts.get(write.from) ?? 0) + 1)
  }

  /** Proposes batches unchanged. After a refusal, later ones are refused too, to avoid a gap. */
  #receiveRuns({ from, requests }: Forward, session: SenderSession, isLeader: boolean): void {
    const { id: sessionId, heard, epoch } = session
    const { proposer } = this.#options
    const refuse = (why: string, refused: Forward['requests']) => {
      for (const { id } of refused) this.#answer(from, id, { kind: 'refused', why }, sessionId)
    }
    if (!isLeader) return refuse(NOT_LEADER, requests)
    if (requests.length === 0) {
      if (proposer.admitRun([], epoch))
        proposer.proposeRun({ session: sessionId, run: heard, heard, count: 0 }, [])
      return
    }
    for (let start = 0; start < requests.length;) {
      const run = runOf(requests[start]?.id ?? 0)
      let end = start
      while (end < requests.length && runOf(requests[end]?.id ?? 0) === run) end++
      const lastRun = this.#lastRunOf(sessionId)
      if (lastRun !== null && run > lastRun + 1) {
        return refuse('an earlier write was refused', requests.slice(start))
      }
      const refusal = this.#proposeRun(from, session, run, requests.slice(start, end))
      if (refusal) return refuse(refusalText(refusal.refused), requests.slice(start))
      this.#lastRuns.set(sessionId, Math.max(run, lastRun ?? 0))
      start = end
    }
  }

  #proposeRun(
    from: ServerId,
    sender: SenderSession,
    run: number,
    requests: Forward['requests'],
  ): Refusal | null {
    const { id: session, heard, isAgain, needsValues, acceptsFills, epoch } = sender
    const { proposer, fills, recognizer } = this.#options
    const admitted = proposer.admitRun(
      requests.map(({ command }) => command),
      epoch,
    )
    if (!admitted) return { refused: 'busy' }
    const { commands, refusals } = admitted
    const isNext = this.#isCertainlyNext(sender, run)
    const hashes = acceptsFills && isNext ? recognizer.recognizeRun(commands, epoch) : []
    const pace = hashes.length > 0 && !hashes.includes(null) ? 'hold' : undefined
    const entry = proposer.proposeRun(
      { session, run, heard, count: commands.length },
      commands,
      pace,
    )
    if ('refused' in entry) return entry
    if (isNext) this.#certainRuns.set(session, run)
    for (const [at, { id }] of requests.entries()) {
      const [refusal = null, hash = null] = [refusals[at], hashes[at]]
      const waiter: RemoteWrite = {
        from,
        id,
        count: 1,
        session,
        needsValue: needsValues,
        refusal: isAgain ? refusal : null,
      }
      this.#trackRemote(entry, waiter)
      if (hash !== null) fills.proposed({ waiter, hashes: [hash], once: null }, entry)
      // No other leader received it, so the refusal is final.
      if (refusal && !isAgain) this.#answer(from, id, refusal, session)
    }
    return null
  }

  /** Whether the session exists, and the log has all of its earlier batches in order. */
  #isCertainlyNext({ id, heard }: SenderSession, run: number): boolean {
    const { sessions } = this.#options.state.machine
    const lastRun = Math.max(heard, sessions.runOf(id), this.#certainRuns.get(id) ?? 0)
    return sessions.has(id) && run === lastRun + 1
  }

  /** Returns the session's newest batch in the log; null if this leader has proposed none. */
  #lastRunOf(session: number): number | null {
    const { term } = this.#options.raft
    const isFull = this.#lastRuns.size > SESSIONS_MAX.servers
    if (this.#lastRunsTerm !== term || isFull) {
      this.#lastRuns.clear()
      this.#certainRuns.clear()
    }
    this.#lastRunsTerm = term
    const lastRun = this.#lastRuns.get(session)
    return lastRun === undefined
      ? null
      : Math.max(lastRun, this.#options.state.machine.sessions.runOf(session))
  }

  /** How many writes of that server will be answered even while the next batch is held back. */
  pendingCountOf(id: ServerId): number {
    return Math.max(0, (this.#remoteCounts.get(id) ?? 0) - (this.#heldCounts.get(id) ?? 0))
  }

  /** Call it when the new entries are handed to the log. */
  entriesWritten(): void {
    if (this.#heldCounts.size > 0) this.#heldCounts.clear()
  }

  settle(write: RemoteWrite, outcome: WriteOutcome): void {
    const left = (this.#remoteCounts.get(write.from) ?? 0) - (write.isAnswered ? 0 : 1)
    if (left <= 0) this.#remoteCounts.delete(write.from)
    else this.#remoteCounts.set(write.from, left)
    const { from, id, session, refusal } = write
    const isVoid = outcome.kind === 'applied' && outcome.reply === VOIDED
    // Send the reason first, then the outcome, which holds even if other leaders got this write.
    if (refusal && isVoid) this.#answer(from, id, refusal, session)
    this.#answer(from, id, outcomeFor(write, outcome), session)
  }

  #answer(to: ServerId, id: number, outcome: WriteOutcome, session = 0): void {
    let bySession = this.#results.get(to)
    if (!bySession) {
      bySession = new Map()
      this.#results.set(to, bySession)
    }
    const results = bySession.get(session)
    if (results) results.push({ id, outcome })
    else bySession.set(session, [{ id, outcome }])
    this.#options.wake()
  }

  sendResults(): void {
    if (this.#results.size === 0) return
    const { id: from } = this.#options.raft
    const answers = [...this.#results]
    this.#results.clear()
    for (const [to, bySession] of answers) {
      for (const [session, all] of bySession) {
        for (const results of inFrames(all, ({ outcome }) => broughtValue(outcome)?.length ?? 0)) {
          const about = session === 0 ? {} : { session }
          const message: ForwardResp = { type: 'forwardResp', from, to, ...about, results }
          if (to === from) this.#options.onOwnOutcomes(message)
          else this.#options.send(message)
        }
      }
      this.#sendCommitIndex(to)
    }
  }

  /**
   * Lets a follower apply its writes as soon as it has their outcomes. A large `gat` and a pinned read
   * wait for that, and its clients' next writes are evaluated against the applied state. Unlike an
   * append, the message needs no acknowledgement. It confirms no read, because no read has its ID.
   */
  #sendCommitIndex(to: ServerId): void {
    const { raft, send } = this.#options
    const index = raft.log.commitIndex
    const progress = raft.progressOf(to)
    // Like the sender of a read request, the peer must have followed this leader in this term.
    if (progress?.state !== 'replicate' || progress.commitSent >= index) return
    send({ type: 'readIndexResp', from: raft.id, to, term: raft.term, id: AWAITING_FILLS, index })
  }
}

/** Returns the outcome to send to the server that forwarded the write. */
function outcomeFor({ session, needsValue }: RemoteWrite, outcome: WriteOutcome): WriteOutcome {
  if (outcome.kind === 'applied') {
    if (needsValue || !outcome.item) return outcome
    return { ...outcome, item: { ...outcome.item, value: undefined } }
  }
  if (session === 0) return outcome
  // Whatever happened to this entry, another entry may hold the same batch.
  return { kind: 'unknown', why: 'leadership changed before it was confirmed' }
}

function runOf(id: number): number {
  return Math.floor(id / RUN_COMMANDS_MAX)
}
