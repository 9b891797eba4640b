/**
 * Delivers each write to its group's leader, which may be this server, and reports one outcome. A
 * write waits while no leader is known. It takes effect once, however many leaders receive it
 * (outbox.ts), and it never overtakes another write of its connection.
 */
import type { Clock } from '../../io/io.ts'
import { MIB, NO_BYTES } from '../../protocol/bytes.ts'
import { hashOfCommand, routeOfCommand } from '../../protocol/commands/command-shard.ts'
import { parseCommand } from '../../protocol/commands/commands.ts'
import { type Run, withoutNumber } from '../../protocol/commands/session-lines.ts'
import { hasVerb } from '../../protocol/commands/table.ts'
import { violated } from '../../protocol/invariant.ts'
import { concatBuffers } from '../../protocol/mapped-memory.ts'
import type { ItemReply } from '../../protocol/memcached/replies.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import { makesRoom } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import type { Forward, ForwardResp, PeerMessage } from '../peers/peer-messages.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import {
  asRefusal,
  MOVED_OUTCOME,
  refusalText,
  whyOutage,
  whyUnconfirmed,
} from '../peers/refusals.ts'
import { IndexRing } from '../raft/index-ring.ts'
import type { Raft, Refusal } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import type { RequestMetrics } from '../requests/metrics.ts'
import type { ClientState, Waiter, Write } from '../requests/writes.ts'
import { acceptsEarlyReply } from './fill-policy.ts'
import { ForwardedFills } from './forwarded-fills.ts'
import { type Leadership, Outbox, SEARCHED_MAX } from './outbox.ts'
import { type DeliveryFacts, deliveryOf, type Reused } from './write-policy.ts'

/** Refused writes are sent again after this time. */
const RETRY_MS = 20
/** How many writes may wait for a leader, and their bytes. More are refused. */
const WAITING_MAX = 65_536
const WAITING_BYTES_MAX = 64 * MIB
/** How long a lack of disk space is assumed to last. */
const DISK_LACK_MS = 1_000

/** The replica on this server, when the writes are for its own group. */
export interface LocalGroup {
  readonly raft: Raft<LogEntry>
  readonly state: AppliedState
  /** Whether this server applies committed entries promptly. */
  readonly appliesSoon: () => boolean
  /** Returns null if the write was proposed; otherwise a temporary refusal or its final outcome. */
  readonly propose: (
    command: Buffer,
    waiter: Waiter,
    epoch?: number,
  ) => Refusal | WriteOutcome | null
  /** Accepts writes that were forwarded before this server became the leader. */
  readonly receive: (message: Forward) => void
  readonly onFinished: (pace: ClientPace) => void
  /** Whether an outage has outlasted the request timeout; see outage-rule.ts. */
  readonly refusesWrites: () => boolean
}

export interface ForwarderOptions {
  readonly leadership: Leadership
  /** Absent for another shard: then all writes are forwarded, and nothing is applied here. */
  readonly local?: LocalGroup
  readonly clock: Clock
  readonly metrics: RequestMetrics
  readonly requestTimeoutMs: number
  /** Random, so that a late answer to an earlier process of this server does not match. */
  readonly firstId: number
  /** Returns the latest known version of the group's hash ranges. */
  readonly epoch: () => number
  /** Receives a write whose key has migrated, with its position in the order of arrival. */
  readonly onMoved: (command: Buffer, waiter: Waiter, number: number) => void
  /** Returns false if the message certainly was not sent. */
  readonly send: (message: PeerMessage) => boolean
}

export class Forwarder {
  /** How often a leader has answered, and whether the last forwarded write lacks an answer. */
  answerCount = 0
  awaitsAnswer = false
  /** Whether writes that this server has proposed may return by `resubmit`; see orphans.ts. */
  hasOrphans = false
  readonly fills = new ForwardedFills()
  readonly #options: ForwarderOptions
  readonly #leadership: Leadership
  readonly #local: LocalGroup | undefined
  readonly #outbox: Outbox<Write>
  readonly #facts: Reused<DeliveryFacts> = {
    mustFollow: false,
    leader: null,
    lacksDisk: false,
    isOutboxFull: false,
  }
  #count = 0
  /**
   * All writes that were not proposed here and have no outcome yet, by their number.
   * Invariant: the numbers are unique, and below `#count`.
   */
  readonly #writes = new IndexRing<Write>()
  /** Writes that wait to be proposed or forwarded. */
  #waiting: Write[] = []
  /** The size of their commands. Invariant: never negative. */
  #waitingBytes = 0
  #retryAtMs = 0
  /** Set after the leader refused a write for lack of disk space: refuse locally for a while. */
  #diskLack: { readonly outcome: WriteOutcome; readonly untilMs: number } | null = null

  constructor(options: ForwarderOptions) {
    const { leadership, local, send } = options
    this.#options = options
    this.#leadership = leadership
    this.#local = local
    let id = options.firstId
    this.#outbox = new Outbox<Write>({
      raft: leadership,
      isMember: local !== undefined,
      appliesSoon: () => local?.appliesSoon() ?? false,
      nextId: () => id++,
      send: (message) => {
        if (!local || message.to !== leadership.id) return send(message)
        local.receive(message)
        return true
      },
      finish: (write, outcome) => {
        if (write.isFilled) this.fills.settled(write)
        this.#finish(write, outcome)
      },
      onFilled: (write, outcome) => {
        // An earlier write of the connection could still be resent, and would then follow the fill.
        if (write.isDone || (write.previous && !write.previous.isFilled)) return
        write.isFilled = true
        this.fills.acknowledged(write)
        this.#finish(write, outcome)
      },
    })
  }

  /** @param command A canonical command; valid only during the call. */
  write(command: Buffer, waiter: Waiter, nowMs: number, deadlineMs?: number): void {
    this.accept(waiter, nowMs, deadlineMs)
    if (this.refusesWrites) return this.#refuseInOutage(waiter)
    if (!this.#isLeader() || this.mustFollow(waiter.client)) {
      return this.#dispatch(this.#keep(command, waiter))
    }
    const why = this.#propose(command, waiter, this.#count)
    if (why !== null) this.#wait(this.#keep(command, waiter), why)
  }

  get refusesWrites(): boolean {
    return this.#local?.refusesWrites() === true
  }

  /** The write is neither queued nor sent, so it is certain not to be applied. */
  #refuseInOutage(waiter: Waiter): void {
    const why = whyOutage(this.#knowsLeader, this.#options.requestTimeoutMs)
    this.tell(waiter, { kind: 'notStored', why })
  }

  /** Whether a new write must wait for earlier writes of its connection that may be sent again. */
  mustFollow(client: ClientState): boolean {
    const { waitingCount, numberedCount } = client
    if (waitingCount > 0) return true
    if (this.hasOrphans && this.#knowsLeader) return true
    return numberedCount > 0 && this.#isLeader()
  }

  #isLeader(): boolean {
    return this.#local?.raft.role === 'leader'
  }

  /** Sets the deadline and the arrival time of a new write. */
  accept(waiter: Waiter, nowMs: number, deadlineMs?: number): void {
    // Rounded up, because V8 needs an object for a number that is not whole.
    waiter.deadlineMs = deadlineMs ?? Math.ceil(nowMs) + this.#options.requestTimeoutMs
    waiter.arrivedUs = this.#options.metrics.at(nowMs)
  }

  /** All earlier positions in the order of arrival are free, including the negative positions. */
  get firstNumber(): number {
    return this.#oldest?.number ?? this.#count
  }

  /** Takes back a write whose entry is lost. @param number A free position. */
  resubmit(command: Buffer, waiter: Waiter, number: number): void {
    this.#wait(this.#keep(command, waiter, number), 'another leader took over')
  }

  #keep(command: Buffer, waiter: Waiter, number = this.#count++): Write {
    if (number >= this.#count || this.#writes.get(number)) {
      violated("a write's position is not free", { number, count: this.#count })
    }
    const plain = withoutNumber(command)
    const isGet = hasVerb(plain, 'get')
    const item = isGet ? this.#local?.state.machine.look(parseCommand(plain).key) : undefined
    const write: Write = {
      number,
      epoch: this.#options.epoch(),
      command: concatBuffers([command]),
      waiter,
      waitsFor: null,
      isNumbered: false,
      openCount: 0,
      whyNotTaken: 'no leader is known',
      isGet,
      valueBytes: item?.value.length ?? 0,
      hash: this.#local ? hashOfCommand(plain) : null,
      mayBeFill: acceptsEarlyReply(waiter, this.#local?.state.machine.isCacheMode === true),
      previous: null,
      isFilled: false,
      answer: null,
      isDone: false,
    }
    this.#writes.set(write.number, write)
    return write
  }

  /** Whether a write of this key that has passed through this server may still be applied. */
  mayWrite(hash: number): boolean {
    const matches = (write: Write): boolean => write.hash === hash || write.hash === null
    if (this.#writes.count > SEARCHED_MAX || this.#outbox.mayHave(matches)) return true
    return [...this.#writes].some(matches)
  }

  #dispatch(write: Write): void {
    const { command, waiter } = write
    switch (deliveryOf(this.#factsOf(write))) {
      case 'propose': {
        const why = this.#propose(command, waiter, write.number, write.epoch)
        return why === null ? this.#release(write) : this.#wait(write, why)
      }
      case 'forward':
        write.previous = waiter.client.numberedCount++ > 0 ? waiter.client.lastNumbered : null
        waiter.client.lastNumbered = write
        write.isNumbered = true
        this.awaitsAnswer = true
        return this.#outbox.add(write)
      case 'awaitEarlier':
        return this.#wait(write, 'earlier writes on this connection are waiting for a leader')
      case 'awaitLeader':
        return this.#wait(write, 'no leader is known')
      case 'awaitOutbox':
        return this.#wait(write, 'the leader does not answer')
      case 'refuseNoDisk':
        return this.#finish(write, this.#diskLack?.outcome as WriteOutcome)
    }
  }

  #factsOf({ command, waiter }: Write): DeliveryFacts {
    const facts = this.#facts
    facts.mustFollow = this.mustFollow(waiter.client)
    facts.leader = this.#isLeader() ? 'self' : this.#knowsLeader ? 'other' : null
    facts.lacksDisk = this.#diskLack !== null && this.#lacksDiskFor(withoutNumber(command))
    facts.isOutboxFull = this.#outbox.isFull
    return facts
  }

  /** Even a refused write uses some bytes of the leader's log. */
  #lacksDiskFor(command: Buffer): boolean {
    if (this.#options.clock.monotonicMs() >= (this.#diskLack?.untilMs ?? 0)) this.#diskLack = null
    return this.#diskLack !== null && !makesRoom(command)
  }

  /** Returns why the write cannot be proposed now; null if it was proposed or has its outcome. */
  #propose(command: Buffer, waiter: Waiter, number: number, epoch?: number): string | null {
    const result = this.#local?.propose(command, waiter, epoch)
    if (result && 'refused' in result) return refusalText(result.refused)
    if (result) this.#end(command, waiter, number, result)
    return null
  }

  #finish(write: Write, outcome: WriteOutcome): void {
    if (write.isDone) return
    if (
      outcome.kind === 'notStored' &&
      outcome.lacks === 'disk' &&
      !outcome.hasCache &&
      write.isNumbered
    ) {
      this.#diskLack = { outcome, untilMs: this.#options.clock.monotonicMs() + DISK_LACK_MS }
    }
    const { command, waiter, number } = write
    this.#release(write)
    this.#end(command, waiter, number, write.answer ?? outcome)
  }

  /** Reports the outcome, unless the key has moved to another shard. */
  #end(command: Buffer, waiter: Waiter, number: number, outcome: WriteOutcome): void {
    if (outcome.kind !== 'notStored' || !outcome.hasMoved) return this.tell(waiter, outcome)
    this.#local?.onFinished(waiter.client)
    this.#options.onMoved(command, waiter, number)
  }

  tell(waiter: Waiter, logged: WriteOutcome): void {
    const outcome = asRefusal(logged)
    this.#options.metrics.wrote(waiter.arrivedUs, waiter.count, outcome, this.#knowsLeader)
    this.#local?.onFinished(waiter.client)
    waiter.done(outcome)
  }

  /** Forgets a write that was proposed here after all, or has its outcome. */
  #release(write: Write): void {
    write.isDone = true
    write.previous = null
    this.#writes.delete(write.number)
    this.#leaveLane(write)
    write.command = NO_BYTES // the outbox may keep the write for longer
  }

  /** The write no longer waits, and no leader's answer to it is expected. */
  #leaveLane(write: Write): void {
    const { client } = write.waiter
    if (write.waitsFor !== null) {
      client.waitingCount--
      this.#waitingBytes -= write.command.length
    }
    if (write.isNumbered) client.numberedCount--
    write.waitsFor = null
    write.isNumbered = false
    const { waitingCount, numberedCount } = client
    const waitingBytes = this.#waitingBytes
    if (waitingCount < 0 || numberedCount < 0 || waitingBytes < 0) {
      const facts = { waitingCount, numberedCount, waitingBytes }
      violated('a count of writes in flight is negative', facts)
    }
  }

  get isIdle(): boolean {
    return this.#writes.count === 0
  }

  // ---------------------------------------------------------------- time

  /** When the next write times out. */
  get dueMs(): number {
    return this.#oldest?.waiter.deadlineMs ?? Number.POSITIVE_INFINITY
  }

  get #oldest(): Write | undefined {
    return this.#writes.get(this.#writes.first)
  }

  /** @param untilMs The writes with a deadline up to this time fail. */
  expire(nowMs: number, untilMs = nowMs): void {
    this.#options.metrics.at(nowMs)
    if (untilMs < this.dueMs) return
    const { requestTimeoutMs } = this.#options
    for (
      let write = this.#oldest;
      write && write.waiter.deadlineMs <= untilMs;
      write = this.#oldest
    ) {
      if (isUnsent(write)) {
        const why = `${write.waitsFor ?? write.whyNotTaken}, waited ${requestTimeoutMs} ms`
        this.#finish(write, { kind: 'notStored', why })
      } else this.#finish(write, { kind: 'unknown', why: whyUnconfirmed(requestTimeoutMs) })
    }
    this.#waiting = this.#waiting.filter(({ isDone }) => !isDone)
  }

  /** The group owns no keys any more: returns the writes that no leader can have to `onMoved`. */
  giveBack(): void {
    for (const write of [...this.#writes]) {
      if (isUnsent(write) && 'hash' in routeOfCommand(write.command))
        this.#finish(write, MOVED_OUTCOME)
    }
  }

  finishAll(why: string): void {
    for (let write = this.#oldest; write; write = this.#oldest) {
      this.#finish(write, { kind: isUnsent(write) ? 'notStored' : 'unknown', why })
    }
  }

  // ---------------------------------------------------------------- waiting for a leader

  /** When waiting writes may be retried; Infinity if there are none, or there is no leader. */
  get retryAtMs(): number {
    const mayRetry = this.#waiting.length > 0 && this.#knowsLeader
    return mayRetry ? this.#retryAtMs : Number.POSITIVE_INFINITY
  }

  /** When the outbox has something to send without further input. */
  get sendAtMs(): number {
    const { dueMs } = this.#outbox
    return dueMs > this.#options.clock.monotonicMs() ? dueMs : Number.POSITIVE_INFINITY
  }

  /** Call when the leader may have changed: the new one may accept what the old one refused. */
  retrySoon(): void {
    this.#retryAtMs = 0
  }

  dispatchWaiting(nowMs: number): void {
    if (nowMs < this.retryAtMs) return
    const waiting = this.#waiting.filter(({ isDone }) => !isDone)
    this.#waiting = []
    for (const write of waiting) this.#leaveLane(write)
    for (const write of waiting.sort((a, b) => a.number - b.number)) this.#dispatch(write)
  }

  #wait(write: Write, why: string): void {
    this.#leaveLane(write)
    if (this.#waiting.length >= WAITING_MAX || this.#waitingBytes >= WAITING_BYTES_MAX) {
      this.#finish(write, { kind: 'notStored', why: `${why}, and too many requests wait` })
      return
    }
    write.waitsFor = why
    write.waiter.client.waitingCount++
    this.#waitingBytes += write.command.length
    // The first waiting write sets the retry time. Later ones do not postpone it.
    if (this.#waiting.length === 0 && this.#knowsLeader) {
      const nowMs = this.#options.clock.monotonicMs()
      this.#retryAtMs = Math.max(this.#retryAtMs, nowMs + RETRY_MS)
    }
    this.#waiting.push(write)
  }

  get #knowsLeader(): boolean {
    return this.#leadership.leaderId !== null
  }

  // ---------------------------------------------------------------- with another leader

  get isAnyToForward(): boolean {
    return this.#outbox.isDue(this.#options.clock.monotonicMs())
  }

  sendForwards(): void {
    this.#outbox.send(this.#options.clock.monotonicMs())
  }

  /** Messages to or from this server may be lost. */
  linkLost(id: ServerId): void {
    this.#outbox.lost(id)
  }

  receiveOutcomes({ session, results }: Pick<ForwardResp, 'session' | 'results'>): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#options.metrics.at(nowMs)
    for (const { id, outcome } of results) {
      if (session) this.#outbox.answered(session, id, outcome, nowMs)
      else this.#outbox.opened(id, outcome, nowMs)
    }
    this.#outbox.noteProgress(nowMs)
    this.#noteAnswer()
  }

  #noteAnswer(): void {
    this.answerCount++
    const newest = this.#writes.get(this.#count - 1)
    // A get may have been answered, and wait only to be applied here.
    this.awaitsAnswer = newest?.isNumbered === true && !newest.answer && !newest.isGet
  }

  /** A new batch is about to be applied here. */
  beforeRun({ session, run }: Run): void {
    if (session === this.#outbox.session) this.#outbox.beforeApply(run, 0)
  }

  /** A command has been applied here. */
  applied({ run }: StateMachine, reply: string, item: ItemReply | undefined, index: number): void {
    if (run === null || run.session !== this.#outbox.session) return
    this.#outbox.applied(run.run, run.done, { kind: 'applied', reply, item, index })
    this.#noteAnswer()
    if (run.isNew) this.#outbox.beforeApply(run.run, run.done + 1)
  }

  /** A snapshot has replaced entries that may have held forwarded writes. */
  snapshotInstalled({ sessions }: StateMachine): void {
    this.#outbox.adopt(sessions)
    this.#noteAnswer()
  }
}

/** Whether it is certain that no leader has accepted the write. */
function isUnsent({ waitsFor, isNumbered, openCount }: Write): boolean {
  return waitsFor !== null || (isNumbered && openCount === 0)
}
