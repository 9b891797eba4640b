/**
 * Forwards the writes of this server's clients to the leader, and resends them after a failover.
 *
 * Writes are sent in batches (runs), numbered within a session of this server (session-lines.ts).
 * Unanswered batches are resent in order under the same numbers, and each takes effect once. So an
 * outcome is unknown only if the write times out or the session expires.
 */
import { type BackoffRange, retryDelayMs } from '../../protocol/backoff.ts'
import { NO_BYTES } from '../../protocol/bytes.ts'
import { MOVED_REPLY } from '../../protocol/commands/migration-lines.ts'
import { GAP, NO_SESSION, OPEN, VOID, VOIDED } from '../../protocol/commands/session-lines.ts'
import { violated } from '../../protocol/invariant.ts'
import type { Sessions } from '../keystore/sessions.ts'
import type { LogEntry } from '../log/record.ts'
import type { Forward } from '../peers/peer-messages.ts'
import { MESSAGE_BYTES_MAX } from '../peers/peer-messages.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { MOVED_OUTCOME } from '../peers/refusals.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import type { Outgoing } from '../requests/writes.ts'

/** Limits that make a batch fit one log entry. A longer command is a batch of its own. */
export const RUN_COMMANDS_MAX = 256
const RUN_BYTES_MAX = 16 * 1024
/** A follower that keeps up requests the values of one message's gets only up to this total. */
const VALUE_BYTES_MAX = 16 * 1024
/** Delay before a refused batch is resent. */
const RETRY_MS = 20
/** The send window after a refusal or a timeout. It doubles with each completed batch. */
const BURST_BYTES = 256 * 1024
/**
 * Resend timeout, with backoff. A closed connection causes most resends, so it can be long. It is
 * needed because a leader may respond on a connection that this server has already closed.
 */
const TIMEOUT: BackoffRange = { firstMs: 2_000, maxMs: 16_000 }
const SLOW_BYTES_PER_MS = 200
/** Maximum number of unanswered batches, including those that no client waits for. */
const RUNS_MAX = 20_000
/** An idle session may expire after a minute, so it is replaced well before that. */
const IDLE_MS = 20_000
/** Delay before the last outcomes are acknowledged, which lets the cluster discard them. */
const CONFIRM_MS = 1_000
/** The most writes in flight that are searched for a key. */
export const SEARCHED_MAX = 256

interface SentRun<T> {
  readonly number: number
  /** A write becomes null once its outcome in the log is known. */
  readonly writes: (T | null)[]
  /** Invariant: the number of `writes` that are not null. */
  leftCount: number
  readonly bytes: number
  /** The lowest epoch of its writes. */
  readonly epoch: number
  isSent: boolean
  /** Whether it was sent to the current leader, and is not known to be lost. */
  isOut: boolean
}

export type Leadership = Pick<Raft<LogEntry>, 'id' | 'term' | 'leaderId'>

export interface OutboxOptions<T> {
  readonly raft: Leadership
  /** Whether this server will soon apply the entries itself, and so find the values that gets read. */
  readonly appliesSoon: () => boolean
  /** Whether this server belongs to the group, and so applies its entries at all. */
  readonly isMember: boolean
  /** Returns a unique request ID. */
  readonly nextId: () => number
  /** Returns false if the message certainly was not sent. */
  readonly send: (message: Forward) => boolean
  readonly finish: (write: T, outcome: WriteOutcome) => void
  /** Offers the early reply to a fill. The write stays in its batch, and `finish` follows. */
  readonly onFilled: (write: T, outcome: WriteOutcome) => void
}

export class Outbox<T extends Outgoing> {
  readonly #options: OutboxOptions<T>
  /** Writes that are not in a batch yet. */
  #queue: T[] = []
  /** Batches with pending outcomes, by number, in order. Invariant: all belong to `#session`. */
  readonly #runs = new Map<number, SentRun<T>>()
  #session: number | null = null
  /** Invariant: the total size of `#runs`. */
  #runBytes = 0
  #lastRun = 0
  /** The leader may discard the outcomes up to here. Invariant: confirmedRun <= heardRun <= lastRun. */
  #confirmedRun = 0
  #usedMs = 0
  /** The ID of the pending request to open a session; null if there is none. */
  #openId: number | null = null
  /** The leader and term of the last send. A new leader is sent everything again. */
  #to: ServerId | null = null
  #term = 0
  #mustResend = false
  /** Whether some batch has `isOut` false. */
  #isAnyMissing = false
  /** The send window. */
  #burstBytes = Number.POSITIVE_INFINITY
  #notBeforeMs = 0
  /**
   * When the response to the oldest batch, or to opening a session, counts as lost. Later batches
   * must not postpone it: they may be sent and answered indefinitely while the oldest is missing.
   */
  #answerDueMs = Number.POSITIVE_INFINITY
  /** The value of `#heardRun` when `#answerDueMs` was set. */
  #timedRun = 0
  #timeoutCount = 0

  constructor(options: OutboxOptions<T>) {
    this.#options = options
  }

  add(write: T): void {
    this.#queue.push(write)
  }

  /** The highest batch number up to which all outcomes have been received. */
  get #heardRun(): number {
    const [oldest] = this.#runs.keys()
    return (oldest ?? this.#lastRun + 1) - 1
  }

  /** Whether any sent write matches, even if its client has an answer. With many, it is assumed. */
  mayHave(matches: (write: T) => boolean): boolean {
    let count = 0
    for (const { writes } of this.#runs.values()) {
      count += writes.length
      if (count > SEARCHED_MAX || writes.some((write) => write && matches(write))) return true
    }
    return false
  }

  get isFull(): boolean {
    return this.#runs.size >= RUNS_MAX
  }

  isDue(nowMs: number): boolean {
    return nowMs >= this.dueMs
  }

  /** When there is next something to send; Infinity if there is nothing, or no leader. */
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

  /** Whether the current leader may be missing batches that were sent. */
  get #isLost(): boolean {
    return this.#mustResend || this.#options.raft.term !== this.#term
  }

  /** Messages to or from server `id` may be lost. */
  lost(id: ServerId): void {
    if (id === this.#to) this.#mustResend = true
  }

  send(nowMs: number): void {
    if (!this.isDue(nowMs)) return
    const { term, leaderId } = this.#options.raft
    if (this.#runs.size === 0 && nowMs - this.#usedMs > IDLE_MS) this.#setSession(null)
    this.noteProgress(nowMs)
    const isAnyOpen = this.#runs.size > 0 || this.#openId !== null
    const isLate = isAnyOpen && nowMs >= this.#answerDueMs
    const isLost = this.#isLost || isLate
    const isAnyMissing = isLost || this.#isAnyMissing
    if (isLate) {
      this.#timeoutCount++
      this.#burstBytes = BURST_BYTES
    }
    if (term !== this.#term) this.#timeoutCount = 0
    this.#mustResend = false
    this.#isAnyMissing = false
    this.#to = leaderId
    this.#term = term
    if (this.#session === null) this.#open(nowMs)
    else {
      if (isLost) for (const run of this.#runs.values()) run.isOut = false
      this.#sendDue(isAnyMissing, nowMs)
    }
  }

  /** Sends new batches, and those that the leader is missing. */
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
    if (due[0]?.number === this.#heardRun + 1) this.#awaitAnswer(nowMs)
    this.#sendRuns(due.filter(({ isSent }) => isSent))
    this.#sendRuns(due.filter(({ isSent }) => !isSent))
    if (due.length < missing.length) {
      this.#isAnyMissing = true
      this.#notBeforeMs = nowMs + RETRY_MS
    }
    if (this.#runs.size === 0 && this.#confirmedRun < this.#lastRun) this.#sendPart([], false)
  }

  #open(nowMs: number): void {
    this.#awaitAnswer(nowMs)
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

  /** Splits the queue into batches. */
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

  /** @param runs Empty to only acknowledge the outcomes received. */
  #sendPart(runs: readonly SentRun<T>[], isAgain: boolean): void {
    const requests = runs.flatMap(({ number, writes }) =>
      writes.map((write, at) => {
        // Send `void` if no client waits for the write, or if the log already has it.
        // So an acknowledged fill that was lost neither returns, nor leaves a gap in the numbers.
        const command = !write || write.isDone ? VOID : write.command
        return { id: number * RUN_COMMANDS_MAX + at, command }
      }),
    )
    const { id: from, leaderId, term } = this.#options.raft
    const epoch = runs.reduce((lowest, run) => Math.min(lowest, run.epoch), Number.MAX_SAFE_INTEGER)
    const heard = this.#heardRun
    if (heard < this.#confirmedRun || heard > this.#lastRun) {
      const facts = { confirmedRun: this.#confirmedRun, heard, lastRun: this.#lastRun }
      violated('the numbers of forwarded batches are out of order', facts)
    }
    const about = { id: this.#session as number, heard }
    // Only a first transmission: an earlier copy of the batch may be in the log of another leader.
    const acceptsFills =
      !isAgain &&
      runs.length > 0 &&
      runs.every(({ writes }) => writes.every((write) => write?.mayBeFill))
    const session = {
      ...about,
      isAgain,
      needsValues: this.#needsValues(runs),
      acceptsFills,
      epoch,
    }
    // Count before sending: if this server is now the leader, it answers synchronously.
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

  /**
   * Large values would congest replication, so a server that can find them itself does so. It cannot
   * reuse a value with the same CAS unique, because clients may choose their uniques.
   */
  #needsValues(runs: readonly SentRun<T>[]): boolean {
    if (!runs.some(({ writes }) => writes.some((write) => write && returnsValue(write))))
      return false
    const bytes = this.#writesOf(runs).reduce((sum, write) => sum + write.valueBytes, 0)
    return bytes <= VALUE_BYTES_MAX || !this.#options.appliesSoon()
  }

  #writesOf(runs: Iterable<SentRun<T>>): T[] {
    return [...runs].flatMap(({ writes }) => writes.filter((write) => write !== null))
  }

  // ---------------------------------------------------------------- outcomes

  /** Handles the response to opening a session. */
  opened(id: number, outcome: WriteOutcome, nowMs: number): void {
    if (id !== this.#openId) return
    this.#openId = null
    this.#heard(nowMs)
    if (outcome.kind !== 'applied' || outcome.reply !== 'OPEN') return this.#retry(nowMs)
    this.#setSession(outcome.index)
    this.#usedMs = nowMs
  }

  #setSession(id: number | null): void {
    // The numbers begin again, so an old batch would get the outcomes of a new batch.
    if (this.#runs.size > 0) violated('a batch outlives its session', { count: this.#runs.size })
    this.#session = id
    this.#lastRun = 0
    this.#confirmedRun = 0
  }

  /** Handles the leader's response to one write of a batch. */
  answered(session: number, id: number, outcome: WriteOutcome, nowMs: number): void {
    const run = this.#runs.get(Math.floor(id / RUN_COMMANDS_MAX))
    const at = id % RUN_COMMANDS_MAX
    const write = run?.writes[at]
    if (session !== this.#session || !run || !write) return
    if (outcome.kind === 'applied' && outcome.isProvisional) {
      // Another attempt could store the value after the client's next write.
      if (write.openCount === 1) this.#options.onFilled(write, outcome)
    } else if (outcome.kind === 'applied') {
      if (outcome.reply === NO_SESSION) this.#endSession(run.number)
      else if (outcome.reply === GAP) this.#sendAgain(run, nowMs)
      // The value is found once the get is applied here.
      else if (lacksValue(write, outcome) && this.#options.isMember) return
      else if (write.waiter.hasPinnedReads) write.answer = outcomeFor(write, outcome)
      else this.#settle(run, at, outcome)
    } else if (outcome.kind === 'notStored') {
      // A refusal is final only if no other leader may have received the batch.
      if (write.openCount === 1) this.#options.finish(write, outcome)
    } else {
      if (outcome.kind === 'refused') {
        write.openCount--
        write.whyNotTaken = outcome.why
      }
      this.#sendAgain(run, nowMs)
    }
  }

  /** Restarts the resend timeout if the oldest batch has completed. */
  noteProgress(nowMs: number): void {
    if (this.#heardRun !== this.#timedRun) this.#heard(nowMs)
  }

  /** Called just before a command of a batch is applied here for the first time. */
  beforeApply(number: number, at: number): void {
    const write = this.#runs.get(number)?.writes[at]
    if (write && !write.isDone) write.waiter.beforeApply?.()
  }

  /** Called when a command of a batch is applied here. */
  applied(number: number, at: number, outcome: Applied): void {
    const run = this.#runs.get(number)
    const { reply } = outcome
    if (!run?.writes[at] || reply === GAP || reply === NO_SESSION) return
    this.#settle(run, at, outcome)
  }

  get session(): number | null {
    return this.#session
  }

  /** Takes the outcomes of batches from a snapshot that has replaced their entries. */
  adopt(sessions: Sessions): void {
    if (this.#session === null) return
    for (const run of [...this.#runs.values()]) {
      for (const [at, known] of (sessions.outcomesOf(this.#session, run.number) ?? []).entries()) {
        const { reply, sequence } = known
        const outcome = {
          kind: 'applied',
          reply: reply.line,
          item: reply.item,
          index: sequence,
        } as const
        if (run.writes[at]) this.#settle(run, at, outcome)
      }
    }
    this.#mustResend = true
  }

  #settle(run: SentRun<T>, at: number, outcome: Applied): void {
    const write = run.writes[at] as T
    run.writes[at] = null
    if (--run.leftCount === 0) this.#complete(run)
    this.#options.finish(write, outcomeFor(write, outcome))
  }

  #complete({ number, writes, bytes }: SentRun<T>): void {
    if (writes.some(Boolean)) violated('a batch ends before its writes', { number })
    this.#runs.delete(number)
    this.#runBytes -= bytes
    this.#burstBytes *= 2
    if (this.#runs.size === 0 && this.#runBytes !== 0) {
      violated('an empty outbox has a size', { number, runBytes: this.#runBytes })
    }
  }

  #heard(nowMs: number): void {
    this.#timeoutCount = 0
    this.#awaitAnswer(nowMs)
  }

  #awaitAnswer(nowMs: number): void {
    this.#timedRun = this.#heardRun
    // Allow for a slow link, but not for batches that the send window holds back.
    const oldestBytes = this.#runs.get(this.#timedRun + 1)?.bytes ?? 0
    const bytes = Math.min(this.#runBytes, oldestBytes + this.#burstBytes)
    this.#answerDueMs =
      nowMs + retryDelayMs(TIMEOUT, this.#timeoutCount) + bytes / SLOW_BYTES_PER_MS
  }

  /** Schedules a batch to be resent after the retry delay. */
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

  /** The session expired before `fromRun` arrived, so it and later batches were not applied. */
  #endSession(fromRun: number): void {
    const queue: T[] = []
    const why = 'the forwarding session has expired'
    for (const run of this.#runs.values()) {
      for (const write of this.#writesOf([run])) {
        if (run.number < fromRun || write.openCount > 1 || write.answer) {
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

function returnsValue({ isGet, waiter }: Outgoing): boolean {
  return isGet && !waiter.omitsValue
}

function lacksValue(write: Outgoing, { item }: Applied): boolean {
  return returnsValue(write) && item !== undefined && item.valueBytes > 0 && !item.value
}

function outcomeFor(write: Outgoing, outcome: Applied): WriteOutcome {
  const { reply, item } = outcome
  if (reply === MOVED_REPLY) return MOVED_OUTCOME
  if (reply === VOIDED)
    return { kind: 'notStored', why: 'the leader was out of memory or disk space' }
  if (write.isGet && item?.valueBytes === 0)
    return { ...outcome, item: { ...item, value: NO_BYTES } }
  const why = 'the value read is no longer retained'
  return lacksValue(write, outcome) ? { kind: 'unknown', why } : outcome
}
