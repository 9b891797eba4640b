/**
 * Gets the writes of this server's clients to the leader, and to the next leader if that one is lost.
 *
 * In: writes in their order, what the leader answers, and what is applied here. Out: one outcome for
 * each write; and messages to the leader.
 *
 * Writes leave in runs, which are numbered within a session of this server (session-lines.ts). What a
 * leader has left unanswered is sent again, in order and under the same numbers, and each run takes
 * effect once. So a write has an unknown outcome only if its time is over, or the session is.
 */

import { MOVED_REPLY } from '../../protocol/commands/migration-lines.ts'
import { GAP, NO_SESSION, OPEN, VOID, VOIDED } from '../../protocol/commands/session-lines.ts'
import type { Sessions } from '../keystore/sessions.ts'
import type { LogEntry } from '../log/record.ts'
import type { Forward, WriteOutcome } from '../peers/peer-messages.ts'
import { MOVED_OUTCOME } from '../peers/refusals.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'

/** What one run has at most, so that it fits into one entry; a longer command is a run of its own. */
export const RUN_COMMANDS_MAX = 256
const RUN_BYTES_MAX = 16 * 1024
/** What one message has at most. */
const MESSAGE_BYTES_MAX = 4 * 1024 * 1024
const MESSAGE_ITEMS_MAX = 1_000
/** What was refused is sent again after this time. */
const RETRY_MS = 20
/** And then so much at first, and twice as much with each run that is taken. */
const BURST_BYTES = 256 * 1024
/**
 * Without any answer for so long all is sent again, and then after twice that time each. As long as the
 * connections stand nothing is lost, so this has time for thin links too.
 */
const PATIENCE_MS = { min: 2_000, max: 16_000 } as const
const SLOW_BYTES_PER_MS = 200
/** So many may be unanswered, even if nobody waits for them any more. */
const RUNS_MAX = 20_000
/** A session may be over after a minute without use; long before that another one is opened. */
const IDLE_MS = 20_000
/** Once all is answered, the cluster hears of it after this time, and forgets the outcomes. */
const CONFIRM_MS = 1_000

/** A write on its way. */
export interface Outgoing {
  readonly command: Buffer
  /** That of the group's ranges when it came. */
  readonly epoch: number
  readonly isGet: boolean
  /** Whether its client has an answer. */
  readonly isDone: boolean
  /** How often it was sent, less those times that a leader did not take it. */
  openCount: number
  /** Why one did not. */
  whyNotTaken: string
}

interface SentRun<T> {
  readonly number: number
  /** null for each whose outcome in the log is known. */
  readonly writes: (T | null)[]
  leftCount: number
  readonly bytes: number
  /** The lowest of its writes. */
  readonly epoch: number
  isSent: boolean
  /** Whether the present leader has it or will get it, as far as is known. */
  isOut: boolean
}

/** What has to be known of a group to send its leader something. */
export type Leadership = Pick<Raft<LogEntry>, 'id' | 'term' | 'leaderId'>

export interface OutboxOptions<T> {
  readonly raft: Leadership
  /**
   * Whether answers are to bring along what gets have read. This server does not have the group's data then.
   */
  readonly bringsValues: boolean
  /** An id that no other request to a leader has. */
  readonly nextId: () => number
  /** @returns whether the message leaves, as far as is known. */
  readonly send: (message: Forward) => boolean
  readonly finish: (write: T, outcome: WriteOutcome) => void
}

export class Outbox<T extends Outgoing> {
  readonly #options: OutboxOptions<T>
  /** Writes that are in no run yet. */
  #queue: T[] = []
  /** Runs whose outcomes are not all known, by their number, in order. */
  readonly #runs = new Map<number, SentRun<T>>()
  #session: number | null = null
  /** Of all of them. */
  #runBytes = 0
  #lastRun = 0
  #confirmedRun = 0
  #usedMs = 0
  /** Under which id a session is being opened; null if none is. */
  #openId: number | null = null
  /** To whom and in which term all was sent; another leader gets it again. */
  #to: ServerId | null = null
  #term = 0
  #mustResend = false
  /** Some runs are not out. */
  #isAnyMissing = false
  /** At most so much is sent at once. */
  #burstBytes = Number.POSITIVE_INFINITY
  #notBeforeMs = 0
  /** When an answer to what was sent counts as lost. */
  #answerDueMs = Number.POSITIVE_INFINITY
  #patienceMs: number = PATIENCE_MS.min

  constructor(options: OutboxOptions<T>) {
    this.#options = options
  }

  add(write: T): void {
    this.#queue.push(write)
  }

  /** The newest run of which all are answered, up to which no outcome is needed any more. */
  get #heardRun(): number {
    const [oldest] = this.#runs.keys()
    return (oldest ?? this.#lastRun + 1) - 1
  }

  /** Whether there is no room for more. */
  get isFull(): boolean {
    return this.#runs.size >= RUNS_MAX
  }

  /** Whether `send` has something to do now. */
  isDue(nowMs: number): boolean {
    return nowMs >= this.dueMs
  }

  /** When there is something to send; Infinity if there is not, or nobody leads. */
  get dueMs(): number {
    const { leaderId } = this.#options.raft
    if (leaderId === null) return Number.POSITIVE_INFINITY
    const isLost = this.#isLost
    const mustOpen = this.#session === null && (this.#openId === null || isLost)
    const isAny = this.#queue.length > 0 && (this.#session !== null || mustOpen)
    const isMissing = isLost || this.#isAnyMissing
    if (isAny || (this.#runs.size > 0 && isMissing)) return this.#notBeforeMs
    if (this.#runs.size > 0 || this.#queue.length > 0) return this.#answerDueMs
    const isUnconfirmed = this.#confirmedRun < this.#lastRun
    return isUnconfirmed ? this.#usedMs + CONFIRM_MS : Number.POSITIVE_INFINITY
  }

  /** Whether the leader that there is now may lack what was sent. */
  get #isLost(): boolean {
    return this.#mustResend || this.#options.raft.term !== this.#term
  }

  /** What was sent to this server, or what it has answered, may be lost. */
  lost(id: ServerId): void {
    if (id === this.#to) this.#mustResend = true
  }

  send(nowMs: number): void {
    if (!this.isDue(nowMs)) return
    const { term, leaderId } = this.#options.raft
    if (this.#runs.size === 0 && nowMs - this.#usedMs > IDLE_MS) this.#setSession(null)
    const isAnyOpen = this.#runs.size > 0 || this.#openId !== null
    const isLate = isAnyOpen && nowMs >= this.#answerDueMs
    const isLost = this.#isLost || isLate
    const isAnyMissing = isLost || this.#isAnyMissing
    if (isLate) this.#patienceMs = Math.min(2 * this.#patienceMs, PATIENCE_MS.max)
    this.#mustResend = false
    this.#isAnyMissing = false
    this.#to = leaderId
    this.#term = term
    if (this.#session === null) this.#open()
    else {
      if (isLost) for (const run of this.#runs.values()) run.isOut = false
      this.#sendDue(isAnyMissing, nowMs)
    }
    this.#awaitAnswer(nowMs)
  }

  /** Sends what is new, and what is missing at the leader. */
  #sendDue(isAnyMissing: boolean, nowMs: number): void {
    this.#usedMs = nowMs
    const fresh = this.#takeRuns()
    const missing = isAnyMissing ? [...this.#runs.values()].filter(({ isOut }) => !isOut) : fresh
    const due: SentRun<T>[] = []
    let bytes = 0
    for (const run of missing) {
      bytes += run.bytes
      if (due.length > 0 && bytes > this.#burstBytes) break
      due.push(run)
    }
    this.#sendRuns(due.filter(({ isSent }) => isSent))
    this.#sendRuns(due.filter(({ isSent }) => !isSent))
    if (due.length < missing.length) {
      this.#isAnyMissing = true
      this.#notBeforeMs = nowMs + RETRY_MS
    }
    if (this.#runs.size === 0 && this.#confirmedRun < this.#lastRun) this.#sendPart([], false)
  }

  #open(): void {
    if (this.#queue.length === 0) return
    this.#openId = this.#options.nextId()
    const { id: from, leaderId, term } = this.#options.raft
    const requests = [{ id: this.#openId, command: OPEN }]
    const isSent = this.#options.send({
      type: 'forward',
      from,
      to: leaderId as string,
      term,
      requests,
    })
    if (!isSent) this.#mustResend = true
  }

  /** Cuts all that is queued into runs. */
  #takeRuns(): SentRun<T>[] {
    const runs: SentRun<T>[] = []
    let writes: T[] = []
    let bytes = 0
    let epoch = Number.MAX_SAFE_INTEGER
    const end = () => {
      if (writes.length === 0) return
      const sent = { isSent: false, isOut: false }
      const number = ++this.#lastRun
      const run = { number, writes, leftCount: writes.length, bytes, epoch, ...sent }
      this.#runBytes += bytes
      this.#runs.set(run.number, run)
      runs.push(run)
      writes = []
      bytes = 0
      epoch = Number.MAX_SAFE_INTEGER
    }
    for (const write of this.#queue) {
      if (write.isDone) continue
      const { length } = write.command
      if (writes.length === RUN_COMMANDS_MAX || bytes + length > RUN_BYTES_MAX) end()
      writes.push(write)
      bytes += length
      epoch = Math.min(epoch, write.epoch)
    }
    end()
    this.#queue = []
    return runs
  }

  #sendRuns(runs: readonly SentRun<T>[]): void {
    const isAgain = runs[0]?.isSent ?? false
    let part: SentRun<T>[] = []
    let bytes = 0
    for (const run of runs) {
      part.push(run)
      for (const write of run.writes) bytes += write?.command.length ?? 0
      if (bytes < MESSAGE_BYTES_MAX) continue
      this.#sendPart(part, isAgain)
      part = []
      bytes = 0
    }
    if (part.length > 0) this.#sendPart(part, isAgain)
  }

  /** @param runs None, only to say which outcomes are known. */
  #sendPart(runs: readonly SentRun<T>[], isAgain: boolean): void {
    const requests = runs.flatMap(({ number, writes }) =>
      writes.map((write, at) => {
        // Nobody waits for it any more, or its outcome is known: then the cluster has it.
        const command = !write || write.isDone ? VOID : write.command
        return { id: number * RUN_COMMANDS_MAX + at, command }
      }),
    )
    const { id: from, leaderId, term } = this.#options.raft
    const epoch = runs.reduce((lowest, run) => Math.min(lowest, run.epoch), Number.MAX_SAFE_INTEGER)
    const about = { id: this.#session as number, heard: this.#heardRun }
    const session = { ...about, isAgain, needsValues: this.#options.bringsValues, epoch }
    // Counted before: where this server leads by now it answers at once.
    for (const write of this.#writesOf(runs)) write.openCount++
    for (const run of runs) run.isSent = run.isOut = true
    const message = {
      type: 'forward',
      from,
      to: leaderId as string,
      term,
      session,
      requests,
    } as const
    if (this.#options.send(message)) {
      if (runs.length === 0) this.#confirmedRun = session.heard
      return
    }
    this.#isAnyMissing = true
    for (const run of runs) run.isOut = false
    for (const write of this.#writesOf(runs)) write.openCount--
  }

  #writesOf(runs: Iterable<SentRun<T>>): T[] {
    return [...runs].flatMap(({ writes }) => writes.filter((write) => write !== null))
  }

  // ---------------------------------------------------------------- outcomes

  /** The leader has answered the request to open a session. @returns whether this was one. */
  opened(id: number, outcome: WriteOutcome, nowMs: number): boolean {
    if (id !== this.#openId) return false
    this.#openId = null
    this.#heard(nowMs)
    if (outcome.kind !== 'applied' || outcome.reply !== 'OPEN') {
      this.#retry(nowMs)
      return true
    }
    this.#setSession(outcome.index)
    this.#usedMs = nowMs
    return true
  }

  #setSession(id: number | null): void {
    this.#session = id
    this.#lastRun = 0
    this.#confirmedRun = 0
  }

  /** The leader has answered a write of a run. */
  answered(session: number, id: number, outcome: WriteOutcome, nowMs: number): void {
    const run = this.#runs.get(Math.floor(id / RUN_COMMANDS_MAX))
    const at = id % RUN_COMMANDS_MAX
    const write = run?.writes[at]
    if (session !== this.#session || !run || !write) return
    this.#heard(nowMs)
    if (outcome.kind === 'applied') {
      if (outcome.reply === NO_SESSION) this.#endSession(run.number)
      else if (outcome.reply === GAP) this.#sendAgain(run, nowMs)
      // What it has read is known once it is applied here.
      else if (!write.isGet || this.#options.bringsValues) this.#settle(run, at, outcome)
    } else if (outcome.kind === 'notStored') {
      // A leader can't know what became of a run that another one may have.
      if (write.openCount === 1) this.#options.finish(write, outcome)
    } else {
      if (outcome.kind === 'refused') {
        write.openCount--
        write.whyNotTaken = outcome.why
      }
      this.#sendAgain(run, nowMs)
    }
  }

  /** A command of a run was applied here. */
  applied(number: number, at: number, outcome: Applied): void {
    const run = this.#runs.get(number)
    const { reply } = outcome
    if (!run?.writes[at] || reply === GAP || reply === NO_SESSION) return
    this.#settle(run, at, outcome)
  }

  get session(): number | null {
    return this.#session
  }

  /** A snapshot has taken the place of entries that may have had runs. */
  adopt(sessions: Sessions): void {
    if (this.#session === null) return
    for (const run of [...this.#runs.values()]) {
      for (const [at, known] of (sessions.outcomesOf(this.#session, run.number) ?? []).entries()) {
        const { reply, place } = known
        const outcome = {
          kind: 'applied',
          reply: reply.line,
          item: reply.item,
          index: place,
        } as const
        if (run.writes[at]) this.#settle(run, at, outcome)
      }
    }
    this.#mustResend = true
  }

  #settle(run: SentRun<T>, at: number, outcome: Applied): void {
    const write = run.writes[at] as T
    run.writes[at] = null
    if (--run.leftCount === 0) {
      this.#runs.delete(run.number)
      this.#runBytes -= run.bytes
      this.#burstBytes *= 2
    }
    this.#options.finish(write, outcomeFor(write, outcome))
  }

  #heard(nowMs: number): void {
    this.#patienceMs = PATIENCE_MS.min
    this.#awaitAnswer(nowMs)
  }

  #awaitAnswer(nowMs: number): void {
    this.#answerDueMs = nowMs + this.#patienceMs + this.#runBytes / SLOW_BYTES_PER_MS
  }

  /** This run has to be sent again, once there is time for it. */
  #sendAgain(run: SentRun<T>, nowMs: number): void {
    run.isOut = false
    this.#isAnyMissing = true
    this.#burstBytes = BURST_BYTES
    this.#notBeforeMs = Math.max(this.#notBeforeMs, nowMs + RETRY_MS)
  }

  #retry(nowMs: number): void {
    this.#mustResend = true
    this.#notBeforeMs = Math.max(this.#notBeforeMs, nowMs + RETRY_MS)
  }

  /** The session was over before this run came, so neither it nor those behind it are applied. */
  #endSession(fromRun: number): void {
    const queue: T[] = []
    const why = 'this server was away for too long'
    for (const run of this.#runs.values()) {
      for (const write of this.#writesOf([run])) {
        if (run.number < fromRun || write.openCount > 1) {
          this.#options.finish(write, { kind: 'unknown', why })
        } else {
          write.openCount = 0
          queue.push(write)
        }
      }
    }
    this.#runs.clear()
    this.#runBytes = 0
    this.#queue = [...queue, ...this.#queue]
    this.#setSession(null)
  }
}

type Applied = Extract<WriteOutcome, { kind: 'applied' }>

function outcomeFor({ isGet }: Outgoing, outcome: Applied): WriteOutcome {
  const { reply, item } = outcome
  if (reply === MOVED_REPLY) return MOVED_OUTCOME
  if (reply === VOIDED) return { kind: 'notStored', why: 'the leader had no room for it' }
  const isValueLost = isGet && item && item.valueBytes > 0 && !item.value
  const why = 'what it read is not kept any more'
  return isValueLost ? { kind: 'unknown', why } : outcome
}

/** Splits a list into parts that each fit one message and have at least one item. */
export function* inFrames<T>(items: readonly T[], bytesOf: (item: T) => number): Generator<T[]> {
  let part: T[] = []
  let bytes = 0
  for (const item of items) {
    bytes += bytesOf(item)
    if (part.length > 0 && (part.length >= MESSAGE_ITEMS_MAX || bytes > MESSAGE_BYTES_MAX)) {
      yield part
      part = []
      bytes = bytesOf(item)
    }
    part.push(item)
  }
  if (part.length > 0) yield part
}
