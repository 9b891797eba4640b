/**
 * Takes care of each write from its arrival until it has its outcome.
 *
 * In: writes of this server's clients, and while it leads also those that other servers forward;
 * entries, to be applied; the leader's answers to forwarded writes. Out: proposals, forwards, and
 * one outcome for each write (`node.ts` lists them).
 *
 * Each write is proposed here if this server leads, otherwise by the leader, to which it is forwarded
 * (outbox.ts). While nobody leads it waits. It takes effect once, however many leaders were sent it,
 * and it never overtakes another write of its connection.
 */
import type { Clock } from '../../io/io.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import { goalOf } from '../../protocol/commands/command-shard.ts'
import { isCanonical } from '../../protocol/commands/commands.ts'
import { type Run, VOIDED, withoutNumber } from '../../protocol/commands/session-lines.ts'
import { SESSIONS_MAX } from '../keystore/sessions.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import { makesRoom } from '../limits/capacity-rules.ts'
import type { LogEntry } from '../log/record.ts'
import { broughtValue } from '../peers/peer-lines.ts'
import type {
  Forward,
  ForwardResp,
  PeerMessage,
  SenderSession,
  WriteOutcome,
} from '../peers/peer-messages.ts'
import { MOVED_OUTCOME, refusalText } from '../peers/refusals.ts'
import { configProtocol, voterCount } from '../raft/config.ts'
import { IndexRing } from '../raft/index-ring.ts'
import type { Raft, Refusal } from '../raft/raft.ts'
import type { EntryId, ServerId } from '../raft/types.ts'
import { ClientPace } from './batch-delay.ts'
import { GetValues } from './get-values.ts'
import type { Tally } from './metrics.ts'
import { type Leadership, Outbox, RUN_COMMANDS_MAX } from './outbox.ts'

/** Refused writes are sent again after this time. */
const RETRY_MS = 20
/** How many writes may wait for a leader, and their bytes. More are refused. */
const WAITING_MAX = 65_536
const WAITING_BYTES_MAX = 64 * 1024 * 1024
/** What one message to another server carries at most. */
const FRAME_ITEMS_MAX = 1_000
const FRAME_BYTES_MAX = 4 * 1024 * 1024
/** How many bytes of values are kept for gets that are with the leader. */
const GET_VALUES_BYTES_MAX = 64 * 1024 * 1024
/** How long a lack of disk space is taken to last. */
const DISK_LACK_MS = 1_000
const TOO_FEW_VOTERS = refusalText('tooFewVoters')
const LOWER_G = 103
const NO_BYTES = Buffer.alloc(0)

/**
 * Keeps the writes of one connection in order. A refused write is sent again and must not be
 * overtaken, so those behind it wait as well. And a new leader gets none as long as an earlier one
 * has not answered all of its writes.
 */
export class ClientState extends ClientPace {
  waitingCount = 0
  /** How many were forwarded in runs of a session: other leaders get those in their order. */
  numberedCount = 0
  forwardedCount = 0
  /** The term in which they were forwarded. */
  term = 0
  #elsewhere: ClientState[] | null = null
  /** The version of the routes by which those that are under way were sent (shards/routes.ts). */
  routes = 0

  /** Whether a `flush_all` of it is under way, which goes to one shard after the other. */
  isFlushing = false

  /** How many of its writes are under way, to any shard, besides those that this server has proposed. */
  get openCount(): number {
    let count = this.waitingCount + this.numberedCount + this.forwardedCount
    if (this.isFlushing) count++
    if (this.#elsewhere) for (const other of this.#elsewhere) count += other?.openCount ?? 0
    return count
  }

  /** The state of this connection's writes to another shard, which keep an order of their own. */
  at(shard: number): ClientState {
    this.#elsewhere ??= []
    this.#elsewhere[shard] ??= new ClientState()
    return this.#elsewhere[shard]
  }
}

/** Is told the outcome of a write. While this server leads, a write needs no other object. */
export interface Waiter {
  /** The state of its connection. */
  readonly client: ClientState
  /** How many commands these are. */
  readonly count: number
  /** When its time is over; `Writes` sets it. */
  deadlineMs: number
  /** When it came, as `Tally` has it; `Writes` sets it. */
  arrivedUs: number
  done(outcome: WriteOutcome): void
}

export function waiterOf(client: ClientState, done: Waiter['done'], count = 1): Waiter {
  return { client, count, deadlineMs: 0, arrivedUs: 0, done }
}

/** A write that was not proposed here: it waits for a leader, or was forwarded to one. */
interface Write {
  /** Writes are numbered from the start of this server. */
  readonly number: number
  /** That of the group's ranges when it came (protocol/cluster/shard-map.ts). */
  readonly epoch: number
  /** The id under which it is forwarded, a new one each time. */
  id: number
  command: Buffer
  readonly waiter: Waiter
  /** Why it waits; null if it does not. */
  waitsFor: string | null
  /** Whether the leader has it, or will with the next frame. */
  isForwarded: boolean
  /** Whether it is on its way in a run of a session (`Outbox`). */
  isNumbered: boolean
  openCount: number
  whyNotTaken: string
  /** The leader it was forwarded to, and on which stream. */
  sentTo: ServerId | null
  stream: number
  /** Whether its reply may have a value. */
  readonly isGet: boolean
  /** Whether it was proposed here after all, or has its outcome. */
  isDone: boolean
}

/** A write that another server forwarded and that is proposed here. */
interface RemoteWrite {
  readonly from: ServerId
  readonly id: number
  readonly count: 1
  /** The session that its run belongs to; 0 if it is in none. */
  readonly session: number
  readonly needsValue: boolean
  /** Why something else stands in its place in the log, if that is not answered yet. */
  readonly refusal: WriteOutcome | null
}

/** The commands of a run, as one entry of the log is to have them. */
export interface ProposedRun {
  readonly id: EntryId | Refusal
  /** For each command: null, or why it was left out. */
  readonly refusals: readonly (WriteOutcome | null)[]
}

/** Takes the place of a write whose time was over before it was applied. */
interface LateWrite {
  readonly count: number
}

/** The writes whose commands are in an entry, in order. */
interface Proposed {
  readonly term: number
  readonly writes: (Waiter | RemoteWrite | LateWrite)[]
  /** How many commands these are. */
  commandCount: number
}

/** The leader's answer to a forwarded get. The value is still missing. */
interface Valueless {
  readonly write: Write
  readonly outcome: Extract<WriteOutcome, { kind: 'applied' }>
}

type Results = Pick<ForwardResp, 'session' | 'results'>
/** How far entries are applied here. */
type Applied = Pick<StateMachine, 'appliedPlace'>

export interface WritesOptions {
  readonly raft: Leadership & Pick<Raft<LogEntry>, 'role' | 'config'>
  /** Whether the group is another shard's: all writes are forwarded, and nothing is applied here. */
  readonly isElsewhere?: boolean
  readonly clock: Clock
  readonly tally: Tally
  readonly requestTimeoutMs: number
  /** Random, so that no late answer to an earlier run of this server matches. */
  readonly firstId: number
  /**
   * Proposes a command if there is room for it.
   * @param epoch That of the group's ranges that its sender knew.
   * @returns the command's entry; or why it was refused for now; or its final outcome.
   */
  readonly propose: (command: Buffer, epoch?: number) => EntryId | Refusal | WriteOutcome
  /** The epoch of the group's ranges, as far as this server knows; absent if all keys are the group's. */
  readonly epoch?: () => number
  /**
   * Is given writes whose keys are another shard's by now.
   * @param command Valid only during the call.
   * @param number Those that came later have a higher one.
   */
  readonly onMoved?: (command: Buffer, waiter: Waiter, number: number) => void
  /** The newest run of a session that is applied here. */
  readonly appliedRun: (session: number) => number
  readonly proposeRun: (run: Run, commands: readonly Buffer[], epoch: number) => ProposedRun
  /** @returns the stream on which the message leaves; null if it certainly does not leave. */
  readonly send: (message: PeerMessage) => number | null
  /** A write of this client has its outcome. */
  readonly onFinished: (pace: ClientPace) => void
  /** One more request is answered, and others may follow. */
  readonly onAnswered: () => void
  /** There is an answer for another server, which `sendResults` sends. */
  readonly onResult: () => void
}

export class Writes {
  readonly #options: WritesOptions
  readonly #raft: WritesOptions['raft']
  #nextId: number
  #count = 0
  /** All writes that were not proposed here and have no outcome yet, by their number. */
  readonly #writes = new IndexRing<Write>()
  /** Writes that wait to be proposed or forwarded. */
  #waiting: Write[] = []
  #waitingBytes = 0
  #retryAtMs = 0
  /** For a leader that knows sessions. */
  readonly #outbox: Outbox<Write>
  /** The leader has refused a write for lack of disk space, and so this server does for a while. */
  #diskLack: { readonly outcome: WriteOutcome; readonly untilMs: number } | null = null
  /** For one that does not. */
  readonly #forwards = new Map<ServerId, Write[]>()
  /** Writes that the leader has, or will have with the next message, by their id. */
  readonly #forwarded = new Map<number, Write>()
  /** Whether a leader's answer to a forwarded write has shown that it has enough voters. */
  #hasSeenEnoughVoters = false
  /** What this server proposed, by the index of the entry. */
  readonly #proposals = new IndexRing<Proposed>()
  /** How many commands these are. */
  #proposedCount = 0
  /** No proposal's time is over before this. */
  #proposalsDueMs = Number.POSITIVE_INFINITY
  /** How many writes of other servers are proposed here and not answered. */
  readonly #remoteCounts = new Map<ServerId, number>()
  /** Of each session, the newest run that was proposed here in this term. */
  readonly #lastRuns = new Map<number, number>()
  #lastRunsTerm = 0
  /** Answers for other servers, by the session that they are about; 0 for none. */
  readonly #results = new Map<ServerId, Map<number, { id: number; outcome: WriteOutcome }[]>>()
  /** How many gets are with the leader, and the values of all gets that are applied meanwhile. */
  #forwardedGetCount = 0
  readonly #values = new GetValues(GET_VALUES_BYTES_MAX)
  /** Answers to forwarded gets that are not applied here yet. */
  #valueless: Valueless[] = []

  constructor(options: WritesOptions) {
    this.#options = options
    this.#raft = options.raft
    this.#nextId = options.firstId
    this.#outbox = new Outbox<Write>({
      raft: options.raft,
      bringsValues: options.isElsewhere ?? false,
      nextId: () => this.#nextId++,
      send: (message) => {
        if (message.to !== this.#raft.id) return options.send(message) !== null
        this.receiveForward(message) // this server leads by now
        return true
      },
      finish: (write, outcome) => this.#finish(write, outcome),
    })
  }

  // ---------------------------------------------------------------- clients

  /** @param command A canonical command; valid only during the call. */
  write(command: Buffer, waiter: Waiter, nowMs: number, deadlineMs?: number): void {
    this.#came(waiter, nowMs, deadlineMs)
    if (this.#raft.role !== 'leader' || this.mustFollow(waiter.client)) {
      return this.#dispatch(this.#keep(command, waiter))
    }
    const why = this.#propose(command, waiter, this.#count)
    if (why !== null) this.#wait(this.#keep(command, waiter), why)
  }

  /**
   * Takes note of plain sets that this server, as the leader, has proposed together. They share one
   * outcome.
   */
  proposed(id: EntryId, waiter: Waiter, nowMs: number): void {
    this.#came(waiter, nowMs)
    this.#trackOwn(id, waiter)
  }

  /** Takes note of commands that nobody waits for: they may share an entry with writes. */
  proposedForNobody(id: EntryId, count: number): void {
    this.#track(id, { count })
  }

  /**
   * Whether a new write has to wait for earlier ones of its connection, which have not found their
   * leader yet.
   */
  mustFollow({ waitingCount, forwardedCount, numberedCount, term }: ClientState): boolean {
    if (waitingCount > 0) return true
    if (forwardedCount > 0 && (term !== this.#raft.term || this.#hasSessions)) return true
    if (forwardedCount > 0 && this.#mayBeForming) return true
    // the next leader may know no sessions, if the cluster is being upgraded
    return numberedCount > 0 && (this.#raft.role === 'leader' || !this.#hasSessions)
  }

  /**
   * Whether the leader may still be waiting for its second voter. Each connection then forwards one
   * write at a time, so that a refused write can be retried without being overtaken.
   */
  get #mayBeForming(): boolean {
    return !this.#hasSeenEnoughVoters && voterCount(this.#raft.config) < 2
  }

  /** Whether all members know sessions. */
  get #hasSessions(): boolean {
    return configProtocol(this.#raft.config) >= SINCE.sessions
  }

  #came(waiter: Waiter, nowMs: number, deadlineMs?: number): void {
    // Rounded up, because V8 needs an object for a number that is not whole.
    waiter.deadlineMs = deadlineMs ?? Math.ceil(nowMs) + this.#options.requestTimeoutMs
    waiter.arrivedUs = this.#options.tally.at(nowMs)
  }

  #keep(command: Buffer, waiter: Waiter): Write {
    const write: Write = {
      number: this.#count++,
      epoch: this.#options.epoch?.() ?? 0,
      id: 0,
      command: Buffer.from(command),
      waiter,
      waitsFor: null,
      isForwarded: false,
      isNumbered: false,
      openCount: 0,
      whyNotTaken: 'no leader is known',
      sentTo: null,
      stream: 0,
      isGet: isGet(command),
      isDone: false,
    }
    this.#writes.set(write.number, write)
    return write
  }

  #dispatch(write: Write): void {
    const { role, leaderId, term } = this.#raft
    const { command, waiter } = write
    const { client } = waiter
    if (this.mustFollow(client)) {
      this.#wait(write, 'writes before it on its connection wait for a leader')
    } else if (role === 'leader') {
      const why = this.#propose(command, waiter, write.number, write.epoch)
      if (why === null) this.#release(write)
      else this.#wait(write, why)
    } else if (leaderId === null) {
      this.#wait(write, 'no leader is known')
    } else if (this.#diskLack && !makesRoom(withoutNumber(command)) && this.#isDiskLacking) {
      this.#finish(write, this.#diskLack.outcome)
    } else if (this.#hasSessions && this.#outbox.isFull) {
      this.#wait(write, 'the leader does not answer')
    } else if (this.#hasSessions) {
      client.numberedCount++
      write.isNumbered = true
      this.#outbox.add(write)
    } else {
      client.forwardedCount++
      client.term = term
      write.isForwarded = true
      write.id = this.#nextId++
      this.#forwarded.set(write.id, write)
      if (write.isGet) this.#forwardedGetCount++
      const queue = this.#forwards.get(leaderId)
      if (queue) queue.push(write)
      else this.#forwards.set(leaderId, [write])
    }
  }

  /** Even a write that is refused takes some bytes of the leader's log, which it lacks. */
  get #isDiskLacking(): boolean {
    const isStillSo = this.#options.clock.monotonicMs() < (this.#diskLack?.untilMs ?? 0)
    if (!isStillSo) this.#diskLack = null
    return isStillSo
  }

  /** @returns why it can't be proposed now; null if it was, or has its outcome already. */
  #propose(command: Buffer, waiter: Waiter, number: number, epoch?: number): string | null {
    const id = this.#options.propose(command, epoch)
    if ('refused' in id) return refusalText(id.refused)
    if ('kind' in id) this.#end(command, waiter, number, id)
    else this.#trackOwn(id, waiter)
    return null
  }

  #finish(write: Write, outcome: WriteOutcome): void {
    if (write.isDone) return
    if (outcome.kind === 'notStored' && outcome.lacks === 'disk' && write.isNumbered) {
      this.#diskLack = { outcome, untilMs: this.#options.clock.monotonicMs() + DISK_LACK_MS }
    }
    const { command, waiter, number } = write
    this.#release(write)
    this.#end(command, waiter, number, outcome)
  }

  /** Tells the outcome; or gives the write back, if its key is another shard's by now. */
  #end(command: Buffer, waiter: Waiter, number: number, outcome: WriteOutcome): void {
    const { onMoved, onFinished } = this.#options
    if (!onMoved || outcome.kind !== 'notStored' || !outcome.hasMoved) {
      return this.#tell(waiter, outcome)
    }
    onFinished(waiter.client)
    onMoved(command, waiter, number)
  }

  #tell(waiter: Waiter, outcome: WriteOutcome): void {
    this.#options.tally.wrote(waiter.arrivedUs, waiter.count, outcome, this.#knowsLeader)
    this.#options.onFinished(waiter.client)
    waiter.done(outcome)
  }

  /** Forgets a write that was proposed here after all, or has its outcome. */
  #release(write: Write): void {
    write.isDone = true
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
    if (write.isForwarded) {
      this.#forwarded.delete(write.id)
      client.forwardedCount--
      if (write.isGet && --this.#forwardedGetCount === 0) this.#values.clear()
    }
    if (write.isNumbered) client.numberedCount--
    write.waitsFor = null
    write.isNumbered = false
    write.isForwarded = false
    write.sentTo = null
  }

  /** Whether all writes of this server's clients have their outcomes. */
  get isIdle(): boolean {
    return this.#writes.count === 0 && this.#proposals.count === 0
  }

  // ---------------------------------------------------------------- time

  /** No write's time is over before this. */
  get dueMs(): number {
    const oldestMs = this.#oldest?.waiter.deadlineMs ?? Number.POSITIVE_INFINITY
    return Math.min(oldestMs, this.#proposalsDueMs)
  }

  get #oldest(): Write | undefined {
    return this.#writes.get(this.#writes.first)
  }

  expire(nowMs: number): void {
    this.#options.tally.at(nowMs)
    if (nowMs < this.dueMs) return
    const { requestTimeoutMs } = this.#options
    const unconfirmed = `no majority confirmed it within ${requestTimeoutMs} ms`
    let isAnyLate = false
    for (let write = this.#oldest; write; write = this.#oldest) {
      if (write.waiter.deadlineMs > nowMs) break
      isAnyLate = true
      if (write.waitsFor !== null) {
        const why = `${write.waitsFor}, waited ${requestTimeoutMs} ms`
        this.#finish(write, { kind: 'notStored', why })
      } else if (write.isNumbered && write.openCount === 0) {
        const why = `${write.whyNotTaken}, waited ${requestTimeoutMs} ms`
        this.#finish(write, { kind: 'notStored', why })
      } else this.#finish(write, { kind: 'unknown', why: unconfirmed })
    }
    if (isAnyLate) this.#waiting = this.#waiting.filter(({ isDone }) => !isDone)
    this.#expireProposals(nowMs, unconfirmed)
  }

  /** Ends own writes whose time is over; other servers do that for those they forwarded. */
  #expireProposals(nowMs: number, why: string): void {
    this.#proposalsDueMs = Number.POSITIVE_INFINITY
    for (const { writes } of this.#proposals) {
      for (const [at, write] of writes.entries()) {
        if (!('done' in write)) continue
        if (write.deadlineMs > nowMs) {
          this.#proposalsDueMs = Math.min(this.#proposalsDueMs, write.deadlineMs)
          continue
        }
        writes[at] = { count: write.count }
        this.#tell(write, { kind: 'unknown', why })
      }
    }
  }

  /** The group has no keys any more: gives back the writes to keys that no leader can have. */
  giveBack(): void {
    for (const write of [...this.#writes]) {
      const isHere = write.waitsFor !== null || (write.isNumbered && write.openCount === 0)
      if (isHere && 'hash' in goalOf(write.command)) this.#finish(write, MOVED_OUTCOME)
    }
  }

  finishAll(why: string): void {
    for (let write = this.#oldest; write; write = this.#oldest) {
      const isHere = write.waitsFor !== null || (write.isNumbered && write.openCount === 0)
      this.#finish(write, { kind: isHere ? 'notStored' : 'unknown', why })
    }
    this.#expireProposals(Number.POSITIVE_INFINITY, why)
  }

  // ---------------------------------------------------------------- waiting for a leader

  /** When waiting writes may be sent again; Infinity if none waits, or nobody leads. */
  get retryAtMs(): number {
    const mayRetry = this.#waiting.length > 0 && this.#knowsLeader
    return mayRetry ? this.#retryAtMs : Number.POSITIVE_INFINITY
  }

  /** When something is to be sent, though nothing has happened. */
  get sendAtMs(): number {
    const { dueMs } = this.#outbox
    return dueMs > this.#options.clock.monotonicMs() ? dueMs : Number.POSITIVE_INFINITY
  }

  /** To be called when the leader may have changed: a new one may take what the old one refused. */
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
    // The first write to wait sets the time. Those that join it do not put it off.
    if (this.#waiting.length === 0 && this.#knowsLeader) {
      const nowMs = this.#options.clock.monotonicMs()
      this.#retryAtMs = Math.max(this.#retryAtMs, nowMs + RETRY_MS)
    }
    this.#waiting.push(write)
  }

  get #knowsLeader(): boolean {
    return this.#raft.leaderId !== null
  }

  // ---------------------------------------------------------------- with another leader

  get isAnyToForward(): boolean {
    return this.#forwards.size > 0 || this.#outbox.isDue(this.#options.clock.monotonicMs())
  }

  sendForwards(): void {
    this.#outbox.send(this.#options.clock.monotonicMs())
    if (this.#forwards.size === 0) return
    const { id: from, term } = this.#raft
    for (const [to, writes] of this.#forwards) {
      const pending = writes.filter(({ isDone }) => !isDone)
      // If a write can't be sent, none of those behind it may be, or they would overtake it.
      let isStuck = false
      for (const requests of inFrames(pending, ({ command }) => command.length)) {
        isStuck ||= requests.some(({ waiter }) => waiter.client.term !== term)
        const stream: number | null = isStuck
          ? null
          : this.#options.send({ type: 'forward', from, to, term, requests })
        isStuck = stream === null
        for (const write of requests) {
          if (stream === null) this.#wait(write, `server ${to} can't be reached`)
          else {
            write.sentTo = to
            write.stream = stream
          }
        }
      }
    }
    this.#forwards.clear()
  }

  /** Nothing that was sent on this stream arrived, so its writes may be sent again. */
  unheard(id: ServerId, stream: number): void {
    this.#outbox.lost(id)
    for (const write of this.#sentTo(id)) {
      if (write.stream === stream) this.#wait(write, `server ${id} can't be reached`)
    }
  }

  /** What was sent to the leader may not have arrived. */
  outgoingLost(id: ServerId): void {
    this.#outbox.lost(id)
  }

  /** The connection on which the leader would have sent outcomes is lost: they stay unknown. */
  leaderLost(id: ServerId): void {
    this.#outbox.lost(id)
    const why = `the connection to the leader, server ${id}, was lost`
    for (const write of this.#sentTo(id)) this.#finish(write, { kind: 'unknown', why })
  }

  #sentTo(id: ServerId): Write[] {
    return [...this.#forwarded.values()].filter((write) => write.sentTo === id)
  }

  /** Takes the leader's answers to forwarded writes. */
  receiveOutcomes({ session, results }: Results, machine: Applied): void {
    const nowMs = this.#options.clock.monotonicMs()
    this.#options.tally.at(nowMs)
    for (const { id, outcome } of results) {
      if (session) this.#outbox.answered(session, id, outcome, nowMs)
      else if (!this.#outbox.opened(id, outcome, nowMs)) this.#receiveOutcome(id, outcome, machine)
    }
  }

  #receiveOutcome(id: number, outcome: WriteOutcome, machine: Applied): void {
    const write = this.#forwarded.get(id)
    if (!write || write.sentTo === null) return
    if (outcome.kind === 'refused') return this.#wait(write, outcome.why)
    if (outcome.kind !== 'notStored' || outcome.why !== TOO_FEW_VOTERS) {
      this.#hasSeenEnoughVoters = true
    } else if (write.waiter.client.forwardedCount === 1) return this.#wait(write, outcome.why)
    // Outcomes come in the order of the log, so no get before this one needs its value any more.
    if (outcome.kind === 'applied') this.#values.forgetBefore(outcome.index)
    if (outcome.kind !== 'applied' || !outcome.item || !write.isGet) {
      return this.#finish(write, outcome)
    }
    write.sentTo = null // from now on the outcome is known, even if the leader is lost
    this.#valueless.push({ write, outcome })
    this.addValues(machine)
  }

  /** Answers the forwarded gets that are applied here by now. */
  addValues({ appliedPlace }: Applied): void {
    if (this.#valueless.length === 0) return
    const due = this.#valueless.filter(({ outcome }) => outcome.index <= appliedPlace)
    this.#valueless = this.#valueless.filter(({ outcome }) => outcome.index > appliedPlace)
    for (const { write, outcome } of due) {
      const value = this.#values.get(outcome.index)
      const { item } = outcome
      if (item && value) this.#finish(write, { ...outcome, item: { ...item, value } })
      else {
        const why = 'what it read came here with a snapshot, or is not kept any more'
        this.#finish(write, { kind: 'unknown', why })
      }
    }
  }

  // ---------------------------------------------------------------- of other servers

  receiveForward(message: Forward): void {
    const { from, term, session, requests } = message
    // Within one term all writes are taken in order or, from some point on, none.
    const isLeader = this.#raft.role === 'leader' && this.#raft.term === term
    if (session) return this.#receiveRuns(message, session, isLeader)
    for (const { id, command } of requests) {
      if (!isLeader) {
        const why = 'the leader asked does not lead any more'
        this.#answer(from, id, { kind: 'refused', why })
      } else if (!isCanonical(command)) {
        this.#answer(from, id, { kind: 'notStored', why: 'not a command' })
      } else {
        const entry = this.#options.propose(command)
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
    this.#track(id, write)
    this.#remoteCounts.set(write.from, (this.#remoteCounts.get(write.from) ?? 0) + 1)
  }

  /**
   * Proposes runs as they are. Once one is refused, so are all behind it, in later messages too: in the log
   * they would be in vain.
   */
  #receiveRuns({ from, requests }: Forward, session: SenderSession, isLeader: boolean): void {
    const { id: sessionId, heard, isAgain, needsValues, epoch } = session
    const refuse = (why: string, refused: Forward['requests']) => {
      for (const { id } of refused) this.#answer(from, id, { kind: 'refused', why }, sessionId)
    }
    if (!isLeader) return refuse('the leader asked does not lead any more', requests)
    if (requests.length === 0) {
      this.#options.proposeRun({ session: sessionId, run: heard, heard, count: 0 }, [], epoch)
      return
    }
    for (let start = 0; start < requests.length; ) {
      const run = runOf(requests[start]?.id ?? 0)
      let end = start
      while (end < requests.length && runOf(requests[end]?.id ?? 0) === run) end++
      const lastRun = this.#lastRunOf(sessionId)
      if (lastRun !== null && run > lastRun + 1) {
        return refuse('a write before it was refused', requests.slice(start))
      }
      const commands = requests.slice(start, end).map(({ command }) => command)
      const line = { session: sessionId, run, heard, count: commands.length }
      const { id: entry, refusals } = this.#options.proposeRun(line, commands, epoch)
      if ('refused' in entry) return refuse(refusalText(entry.refused), requests.slice(start))
      this.#lastRuns.set(sessionId, Math.max(run, lastRun ?? 0))
      for (const [at, refusal] of refusals.entries()) {
        const id = requests[start + at]?.id ?? 0
        const write = { from, id, count: 1, session: sessionId, needsValue: needsValues } as const
        this.#trackRemote(entry, { ...write, refusal: isAgain ? refusal : null })
        // It was sent to nobody else, so its client may know at once.
        if (refusal && !isAgain) this.#answer(from, id, refusal, sessionId)
      }
      start = end
    }
  }

  /**
   * The newest run of a session that this leader has proposed, or that one before it has; null if this one
   * has proposed none.
   */
  #lastRunOf(session: number): number | null {
    const { term } = this.#raft
    const isFull = this.#lastRuns.size > SESSIONS_MAX.servers
    if (this.#lastRunsTerm !== term || isFull) this.#lastRuns.clear()
    this.#lastRunsTerm = term
    const lastRun = this.#lastRuns.get(session)
    return lastRun === undefined ? null : Math.max(lastRun, this.#options.appliedRun(session))
  }

  /** Whether any write of that server is proposed here and not answered. */
  hasAnyOf(id: ServerId): boolean {
    return this.#remoteCounts.has(id)
  }

  /** Answers the server that forwarded a write. */
  #answer(to: ServerId, id: number, outcome: WriteOutcome, session = 0): void {
    let bySession = this.#results.get(to)
    if (!bySession) {
      bySession = new Map()
      this.#results.set(to, bySession)
    }
    const results = bySession.get(session)
    if (results) results.push({ id, outcome })
    else bySession.set(session, [{ id, outcome }])
    this.#options.onResult()
  }

  sendResults(machine: StateMachine): void {
    if (this.#results.size === 0) return
    const { id: from } = this.#raft
    const answers = [...this.#results]
    this.#results.clear()
    for (const [to, bySession] of answers) {
      for (const [session, all] of bySession) {
        for (const results of inFrames(all, ({ outcome }) => broughtValue(outcome)?.length ?? 0)) {
          const about = session === 0 ? {} : { session }
          if (to === from) this.receiveOutcomes({ ...about, results }, machine)
          else this.#options.send({ type: 'forwardResp', from, to, ...about, results })
        }
      }
    }
  }

  // ---------------------------------------------------------------- proposed here

  /** How many commands are proposed here and not applied yet. */
  get proposedCount(): number {
    return this.#proposedCount
  }

  #trackOwn(id: EntryId, waiter: Waiter): void {
    if (waiter.deadlineMs < this.#proposalsDueMs) this.#proposalsDueMs = waiter.deadlineMs
    this.#track(id, waiter)
  }

  #track({ index, term }: EntryId, write: Proposed['writes'][number]): void {
    this.#proposedCount += write.count
    const before = this.#proposals.get(index)
    if (before?.term === term) {
      before.writes.push(write)
      before.commandCount += write.count
      return
    }
    // This server may have proposed another entry at this index when it led in an earlier term.
    // That one may still be in somebody's log, so its outcome is not known.
    this.#giveUp(index)
    this.#proposals.set(index, { term, writes: [write], commandCount: write.count })
  }

  /** Applies an entry, and tells each write in it its outcome. */
  apply(machine: StateMachine, entry: LogEntry): void {
    this.#options.tally.at(this.#options.clock.monotonicMs())
    const proposed = this.#takeProposed(entry.index)
    const isOurs = proposed?.term === entry.term
    let writeCount = 0
    let commandCount = 0
    machine.apply(entry, ({ line, item }, index) => {
      if (item?.value && this.#forwardedGetCount > 0) this.#values.add(index, item.value)
      const { run } = machine
      if (run !== null && run.session === this.#outbox.session) {
        this.#outbox.applied(run.run, run.done, { kind: 'applied', reply: line, item, index })
      }
      const write = isOurs ? proposed.writes[writeCount] : undefined
      if (!write || ++commandCount < write.count) return
      writeCount++
      commandCount = 0
      this.#settle(write, { kind: 'applied', reply: line, item, index })
      this.#options.onAnswered()
    })
    if (isOurs || !proposed) return
    const why = `another leader took over before it was replicated (term ${entry.term})`
    for (const write of proposed.writes) this.#settle(write, { kind: 'notStored', why })
  }

  /** A snapshot has replaced the entries up to `lastIndex`: their outcomes are not known. */
  giveUpTo(lastIndex: number, machine: StateMachine): void {
    this.#outbox.adopt(machine.sessions)
    while (this.#proposals.count > 0 && this.#proposals.first <= lastIndex) {
      this.#giveUp(this.#proposals.first)
    }
  }

  #giveUp(index: number): void {
    const why = 'leadership changed before it was confirmed'
    const writes = this.#takeProposed(index)?.writes ?? []
    for (const write of writes) this.#settle(write, { kind: 'unknown', why })
  }

  #takeProposed(index: number): Proposed | undefined {
    const proposed = this.#proposals.get(index)
    if (!proposed) return undefined
    this.#proposals.delete(index)
    this.#proposedCount -= proposed.commandCount
    return proposed
  }

  #settle(write: Waiter | RemoteWrite | LateWrite, outcome: WriteOutcome): void {
    if ('done' in write) this.#tell(write, outcome)
    else if ('from' in write) {
      const left = (this.#remoteCounts.get(write.from) ?? 1) - 1
      if (left === 0) this.#remoteCounts.delete(write.from)
      else this.#remoteCounts.set(write.from, left)
      const { from, id, session, refusal } = write
      const isVoid = outcome.kind === 'applied' && outcome.reply === VOIDED
      // First the reason, and then what the sender can rely on, whoever else was sent this write.
      if (refusal && isVoid) this.#answer(from, id, refusal, session)
      this.#answer(from, id, outcomeFor(write, outcome), session)
    }
  }
}

/** What the server that has sent a write is told. */
function outcomeFor({ session, needsValue }: RemoteWrite, outcome: WriteOutcome): WriteOutcome {
  if (outcome.kind === 'applied') return needsValue ? outcome : withoutValue(outcome)
  if (session === 0) return outcome
  // Whatever became of this entry, the same run may be in another one.
  return { kind: 'unknown', why: 'leadership changed before it was confirmed' }
}

function runOf(id: number): number {
  return Math.floor(id / RUN_COMMANDS_MAX)
}

/** `get` is the only command with this first letter. */
function isGet(command: Buffer): boolean {
  return command[0] === LOWER_G
}

function withoutValue(outcome: WriteOutcome): WriteOutcome {
  if (outcome.kind !== 'applied' || !outcome.item) return outcome
  return { ...outcome, item: { ...outcome.item, value: undefined } }
}

/** Cuts a list into pieces that fit a frame; each has at least one item. */
function* inFrames<T>(items: readonly T[], bytesOf: (item: T) => number): Generator<T[]> {
  let piece: T[] = []
  let bytes = 0
  for (const item of items) {
    bytes += bytesOf(item)
    if (piece.length > 0 && (piece.length >= FRAME_ITEMS_MAX || bytes > FRAME_BYTES_MAX)) {
      yield piece
      piece = []
      bytes = bytesOf(item)
    }
    piece.push(item)
  }
  if (piece.length > 0) yield piece
}
