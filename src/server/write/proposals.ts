/**
 * Remembers who waits for each entry that this server has proposed. It applies committed entries, and
 * gives every write one outcome: its reply, the loss of its entry, or a timeout.
 */
import type { Run } from '../../protocol/commands/session-lines.ts'
import { violated } from '../../protocol/invariant.ts'
import type { CommandReply } from '../../protocol/memcached/replies.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import type { LogEntry } from '../log/record.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { IndexRing } from '../raft/index-ring.ts'
import type { EntryId } from '../raft/types.ts'
import type { RemoteWrite, Waiter } from '../requests/writes.ts'
import type { Forwarder } from './forwarder.ts'

/** Commands that no client waits for: a write that was answered already, or internal lines. */
interface Unawaited {
  readonly count: number
}

/** The writes whose commands are in an entry, in order. */
interface Proposed extends EntryId {
  readonly writes: (Waiter | RemoteWrite | Unawaited)[]
  commandCount: number
}

export interface ProposalsOptions {
  readonly forwarder: Forwarder
  /** See `Orphans.settle`. */
  readonly settleOrphan: (waiter: Waiter, isLost: boolean) => boolean
  readonly onRemoteOutcome: (write: RemoteWrite, outcome: WriteOutcome) => void
  /** Called after each command of the entry at `index`, before its outcome is reported. */
  readonly onCommandApplied?: (index: number) => void
  /** Called before a write is told of its timeout, with the position of its last command in its entry. */
  readonly onTimeout: (waiter: Waiter, id: EntryId, position: number) => void
  /** Called after each answered request; more may follow. */
  readonly onAnswered: (() => void) | undefined
}

export class Proposals {
  /** How many commands are proposed and not applied yet. Invariant: the sum over `#proposals`. */
  count = 0
  /** No proposal times out before this. */
  dueMs = Number.POSITIVE_INFINITY
  readonly #options: ProposalsOptions
  /** By the index of the entry. Invariant: only a later term replaces a proposal. */
  readonly #proposals = new IndexRing<Proposed>()
  readonly #moved = new WeakSet<object>()
  /** How many writes have no outcome yet. Invariant: each write is subtracted once. */
  #awaitedCount = 0
  #appliedTerm = 0

  constructor(options: ProposalsOptions) {
    this.#options = options
  }

  get isIdle(): boolean {
    return this.#proposals.count === 0
  }

  /** Whether any proposed write has no outcome yet. */
  get isAnyAwaited(): boolean {
    return this.#awaitedCount > 0
  }

  trackOwn(id: EntryId, waiter: Waiter): void {
    if (waiter.deadlineMs < this.dueMs) this.dueMs = waiter.deadlineMs
    this.track(id, waiter)
  }

  /**
   * This write is logged only as having moved, so it has no effect even if its entry never commits.
   * That matters in a retired shard: no server could tell the client the outcome later.
   */
  noteMoved(waiter: Waiter): void {
    this.#moved.add(waiter)
  }

  #uncertainOutcome(write: object, why: string): WriteOutcome {
    return { kind: this.#moved.has(write) ? 'notStored' : 'unknown', why }
  }

  track({ index, term }: EntryId, write: Proposed['writes'][number]): void {
    if ('done' in write || 'from' in write) this.#awaitedCount++
    this.count += write.count
    const before = this.#proposals.get(index)
    if (before?.term === term) {
      before.writes.push(write)
      before.commandCount += write.count
      return
    }
    if (before && before.term > term) {
      violated('a proposal replaces that of a later term', { index, term, laterTerm: before.term })
    }
    // This server may have proposed another entry at this index when it led in an earlier term.
    // That one may still be in another server's log, so its outcome is not known.
    this.#giveUp(index)
    this.#proposals.set(index, { index, term, writes: [write], commandCount: write.count })
  }

  /** How many commands the entry has so far. */
  commandCountOf({ index }: EntryId): number {
    return this.#proposals.get(index)?.commandCount ?? 0
  }

  /** The entry's local writes that have no outcome yet, each with the position of its first command. */
  waitersOf({ index, term }: EntryId): { waiter: Waiter; position: number }[] {
    const proposed = this.#proposals.get(index)
    const waiters = []
    let position = 0
    for (const write of proposed?.term === term ? proposed.writes : []) {
      if ('done' in write) waiters.push({ waiter: write, position })
      position += write.count
    }
    return waiters
  }

  /** Whether this write is in the entry, and has no outcome yet. */
  isAwaiting({ index, term }: EntryId, waiter: Waiter | RemoteWrite): boolean {
    const proposed = this.#proposals.get(index)
    return proposed?.term === term && proposed.writes.includes(waiter)
  }

  /** Reports the outcome of a write that `isAwaiting`, without waiting for its entry. */
  answerEarly({ index }: EntryId, waiter: Waiter | RemoteWrite, outcome: WriteOutcome): void {
    if ('from' in waiter) {
      this.#settle(waiter, outcome)
      waiter.isAnswered = true
      return
    }
    const { writes } = this.#proposals.get(index) as Proposed
    const at = writes.indexOf(waiter)
    if (at === -1) violated('an early reply is for a write that does not wait', { index })
    writes[at] = { count: waiter.count }
    this.#settle(waiter, outcome)
    this.#options.onAnswered?.()
  }

  /** Times out local clients' writes. Forwarded writes time out on the server that sent them. */
  expire(nowMs: number, why: string): void {
    this.dueMs = Number.POSITIVE_INFINITY
    for (const { index, term, writes } of this.#proposals) {
      let commandCount = 0
      for (const [at, write] of writes.entries()) {
        commandCount += write.count
        if (!('done' in write)) continue
        if (write.deadlineMs > nowMs) {
          this.dueMs = Math.min(this.dueMs, write.deadlineMs)
          continue
        }
        writes[at] = { count: write.count }
        this.#options.onTimeout(write, { index, term }, commandCount - 1)
        this.#settle(write, this.#uncertainOutcome(write, why))
      }
    }
  }

  /** Applies an entry, and reports the outcome of each write in it. */
  apply(machine: StateMachine, entry: LogEntry): void {
    const { forwarder, onCommandApplied, onAnswered } = this.#options
    const proposed = this.#takeProposed(entry.index)
    const isOurs = proposed?.term === entry.term
    let writeCount = 0
    let commandCount = 0
    const onReply = ({ line, item }: CommandReply, index: number): void => {
      onCommandApplied?.(entry.index)
      forwarder.applied(machine, line, item, index)
      const write = isOurs ? proposed.writes[writeCount] : undefined
      if (!write || ++commandCount < write.count) return
      writeCount++
      commandCount = 0
      this.#settle(write, { kind: 'applied', reply: line, item, index })
      beforeApply(proposed?.writes[writeCount])
      onAnswered?.()
    }
    if (isOurs) beforeApply(proposed.writes[0])
    machine.apply(entry, onReply, this.#beforeRun)
    if (proposed && !isOurs) this.#lose(proposed, entry.term)
    if (entry.term !== this.#appliedTerm) this.#loseTermsBefore(entry.term)
    this.#appliedTerm = entry.term
  }

  /** The terms in a log never decrease, so no entry of an earlier term can be committed any more. */
  #loseTermsBefore(term: number): void {
    for (const proposed of [...this.#proposals]) {
      if (proposed.term >= term) continue
      this.#takeProposed(proposed.index)
      this.#lose(proposed, term)
    }
  }

  #lose({ writes }: Proposed, term: number): void {
    const why = `another leader took over before it was replicated (term ${term})`
    for (const write of writes) this.#settle(write, { kind: 'notStored', why }, true)
  }

  readonly #beforeRun = (run: Run): void => this.#options.forwarder.beforeRun(run)

  /**
   * A snapshot has replaced the entries up to `last`. A proposal is lost if a later term had begun by
   * its index. The snapshot may contain any other replaced proposal, whose outcome is thus unknown.
   */
  snapshotInstalled({ history }: StateMachine, last: EntryId): void {
    this.#giveUpTo(history.lastTermFromIndex - 1)
    this.#loseTermsBefore(last.term)
    this.#giveUpTo(last.index)
  }

  #giveUpTo(lastIndex: number): void {
    while (this.#proposals.count > 0 && this.#proposals.first <= lastIndex) {
      this.#giveUp(this.#proposals.first)
    }
  }

  #giveUp(index: number): void {
    const why = 'leadership changed before it was confirmed'
    const writes = this.#takeProposed(index)?.writes ?? []
    for (const write of writes) this.#settle(write, this.#uncertainOutcome(write, why))
  }

  #takeProposed(index: number): Proposed | undefined {
    const proposed = this.#proposals.get(index)
    if (!proposed) return undefined
    this.#proposals.delete(index)
    this.count -= proposed.commandCount
    if (this.count < 0) violated('the count of proposals is negative', { index, count: this.count })
    return proposed
  }

  #settle(write: Waiter | RemoteWrite | Unawaited, outcome: WriteOutcome, isLost = false): void {
    if (!('done' in write || 'from' in write)) return
    if (!('isAnswered' in write)) this.#awaitedCount--
    if (this.#awaitedCount < 0) violated('a write has a second outcome', { kind: outcome.kind })
    if ('done' in write && this.#options.settleOrphan(write, isLost)) return
    if ('done' in write) this.#options.forwarder.tell(write, outcome)
    else this.#options.onRemoteOutcome(write, outcome)
  }
}

function beforeApply(write: Waiter | RemoteWrite | Unawaited | undefined): void {
  if (write && 'done' in write) write.beforeApply?.()
}
