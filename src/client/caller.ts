/**
 * Sends calls to the servers of one shard, retrying where that is safe, until reply or timeout.
 *
 * A StoreError is `definite` only if no server can have received the request, or if the server that
 * received it reported that it did nothing.
 *
 * - A read is retried after any failure.
 * - A write is retried if it certainly had no effect: it was never written to a connection, or the
 *   server replied `not stored`. It is not retried if less time remains than that rejection took:
 *   it would time out before the next rejection, leaving its outcome unknown.
 * - After a lost connection or `outcome unknown`, a write is retried only if it has a sequence
 *   number (numbers.ts), which makes it idempotent.
 * - A write whose key has migrated goes to the Caller of the shard that now owns the key.
 *
 * A pending call is held by a session, in `#unsent` until a server is available, or in
 * `#backingOff` after a transient failure. One timer serves all of them.
 */
import type { Io } from '../io/io.ts'
import type { ShardPosition } from '../protocol/cluster/shard-map.ts'
import { shardMovedTo } from '../protocol/commands/migration-lines.ts'
import { SESSION_OVER } from '../protocol/commands/session-lines.ts'
import { Alarm } from './alarm.ts'
import { backoffMs } from './backoff.ts'
import { Call } from './call.ts'
import type { Directory } from './directory.ts'
import { ERROR_CODES, StoreError } from './errors.ts'
import { errorOf, type Failure, type Refusal, refusalOf } from './failures.ts'
import { LoginError } from './login.ts'
import { WriteSequencer } from './numbers.ts'
import { onAbort } from './on-abort.ts'
import type { RawItem } from './reply-parser.ts'
import { type Request, UNEXPECTED } from './requests.ts'
import { LANES, type LaneName, laneOf, Servers, STALL_MS } from './servers.ts'
import { Session } from './session.ts'

/** Limits on the count and size of pending calls; further calls fail with `busy`. */
export const CALLS_MAX = 100_000
export const CALL_BYTES_MAX = 256 * 1024 * 1024

const ADVICE = 'it may have happened: read the key before you repeat it'

/** The maximum and minimum delay between a directory reply and the next query. */
const REFRESH_INTERVAL_MS = 10_000
const REFRESH_PAUSE_MS = 100
/** The slowest link speed assumed. */
const SLOW_BYTES_PER_MS = 200
/** Interval between connection checks while calls are pending. */
const WATCH_MS = 1_000

/**
 * Finds the Caller for a key that has migrated.
 * @param shard The shard that a server named as the owner; null if it knew none.
 */
export type OwnerOf = (key: string, shard: number | null) => Caller

export class Caller {
  readonly #io: Io
  readonly #directory: Directory
  readonly #ownerOf: OwnerOf
  readonly #shard: ShardPosition
  readonly #numbers: WriteSequencer
  readonly #servers: Servers<Session>
  readonly #alarm: Alarm
  readonly #calls = new Set<Call>()
  #bytes = 0
  /** Per lane, the calls that no server can accept yet, in call order. */
  #unsent: Record<LaneName, Call[]> = { reads: [], writes: [] }
  #backingOff: Call[] = []
  /** Cancels the directory query in flight; null if there is none. */
  #refreshing: AbortController | null = null
  /** Consecutive queries that found no leader. */
  #refreshFailureCount = 0
  #refreshFromMs = 0
  #refreshAtMs = 0
  /** The last reason why a server could not be used. */
  #lastError = 'no server was ready'
  #isClosed = false
  #onIdle: (() => void) | null = null
  #onClosed: (() => void) | null = null

  /** @param serversIo Its streams log in to servers. */
  constructor(io: Io, serversIo: Io, directory: Directory, shard: ShardPosition, ownerOf: OwnerOf) {
    this.#ownerOf = ownerOf
    this.#io = io
    this.#directory = directory
    this.#shard = shard
    this.#alarm = new Alarm(io, (nowMs) => this.#onAlarm(nowMs))
    this.#numbers = new WriteSequencer(io.clock, shard, (nowMs) => this.#refreshSoon(nowMs))
    this.#servers = new Servers(io, (address, lane, events) => {
      const numbers = lane === 'writes' ? this.#numbers : null
      const session: Session = new Session(serversIo, address, numbers, {
        onOpen: events.onOpen,
        onReply: (...reply) => this.#onReply(session, ...reply),
        onLateReply: (...reply) => this.#onLateReply(...reply),
        onRoom: () => this.#sendUnsent(),
        onLost: (...loss) => {
          events.onLost()
          this.#onLost(session, ...loss)
        },
        onClosed: () => {
          events.onClosed()
          if (this.#servers.openCount === 0) this.#onClosed?.()
        },
      })
      return session
    })
    this.followDirectory()
  }

  /** Runs the initial server discovery. @throws StoreError `unreachable` or `login` */
  async start(): Promise<void> {
    const error = await this.#refresh()
    if (!error) return
    const isLogin = error instanceof LoginError && error.isFinal
    throw new StoreError(isLogin ? 'login' : 'unreachable', `connect: ${error.message}`)
  }

  call<T>(request: Request, timeoutMs: number, signal: AbortSignal | undefined): Promise<T> {
    return new Promise<unknown>((resolve, reject) => {
      const nowMs = this.#io.clock.monotonicMs()
      const call = new Call(request, timeoutMs, nowMs, resolve, reject)
      call.signal = signal
      if (this.#admit(call, nowMs)) this.#send(call, nowMs)
    }) as Promise<T>
  }

  /**
   * Reissues a write whose key has migrated, with its remaining time. It becomes a new `Call`, so
   * late replies to the old sequence number are not mistaken for replies to the new one.
   * @param isRedirect Whether a server named this shard as the key's owner.
   */
  #reissue(moved: Call, refusal: Refusal, isRedirect: boolean): void {
    const { request, timeoutMs, deadlineMs, resolve, reject } = moved
    const call = new Call(request, timeoutMs, deadlineMs - timeoutMs, resolve, reject)
    call.signal = moved.signal
    call.refusalMs = moved.refusalMs
    call.lastFailure = refusal
    call.failureCount = moved.failureCount
    const nowMs = this.#io.clock.monotonicMs()
    if (!this.#admit(call, nowMs)) return
    // Two shards may briefly redirect to each other.
    if (!isRedirect || call.failureCount > 0) return this.#backOff(call, refusal)
    call.failureCount++
    this.#send(call, nowMs)
  }

  /** @returns false if the call has failed instead. */
  #admit(call: Call, nowMs: number): boolean {
    const { request, signal, reject } = call
    if (signal?.aborted) {
      reject(errorOf(request, { code: 'aborted', why: 'aborted before it was sent' }, true))
      return false
    }
    if (this.#calls.size >= CALLS_MAX || this.#bytes + call.bytes > CALL_BYTES_MAX) {
      const why = `${this.#calls.size} calls of ${this.#bytes} bytes are already pending: await some first`
      reject(errorOf(request, { code: 'busy', why }))
      return false
    }
    this.#calls.add(call)
    this.#bytes += call.bytes
    if (signal) call.forgetSignal = onAbort(signal, () => this.#abort(call))
    this.#alarm.schedule(Math.min(call.deadlineMs, nowMs + WATCH_MS), nowMs)
    return true
  }

  get isIdle(): boolean {
    return this.#calls.size === 0
  }

  /** Applies the directory's latest reply, whichever caller requested it. */
  followDirectory(): void {
    const learned = this.#directory.newest(this.#shard)
    if (learned) this.#servers.update(learned)
  }

  /** Resolves when all calls have settled. */
  idle(): Promise<void> {
    if (this.#calls.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      this.#onIdle = resolve
    })
  }

  /** Closes all connections. Call it only when no call is pending. */
  close(): Promise<void> {
    this.#isClosed = true
    this.#alarm.cancel()
    this.#refreshing?.abort()
    return new Promise((resolve) => {
      this.#onClosed = resolve
      this.#servers.close()
      if (this.#servers.openCount === 0) resolve()
    })
  }

  // ---------------------------------------------------------------- sending

  #send(call: Call, nowMs: number): void {
    if (this.#isTooLate(call, nowMs)) return
    const { isLocal } = call.request
    const lane = laneOf(call.request)
    // Do not overtake unsent calls. Only local reads may, because they use other connections.
    const isNext = isLocal || this.#unsent[lane].length === 0
    const session = isNext ? this.#servers.choose(call.request, nowMs) : null
    if (session) session.send(call)
    else this.#unsent[lane].push(call)
    if (isLocal ? session === null : !this.#servers.isLeader(session)) this.#refreshSoon(nowMs)
    if (nowMs >= this.#refreshAtMs) void this.#refresh()
    if (!session) this.#alarm.schedule(this.#servers.nextRetryMs(nowMs), nowMs)
  }

  /** Fails a write that would time out before the server rejects it again. */
  #isTooLate(call: Call, nowMs: number): boolean {
    const { lastFailure, refusalMs, deadlineMs, timeoutMs } = call
    const leftMs = deadlineMs - nowMs
    if (!lastFailure || refusalMs === 0 || leftMs >= refusalMs) return false
    if (call.mayHaveHappened) return false // a reply may still reveal the outcome
    const triedMs = Math.round(timeoutMs - leftMs)
    const end = `tried for ${triedMs} of ${timeoutMs} ms: too little time is left for another attempt`
    this.#fail(call, { code: lastFailure.code, why: `${lastFailure.why} (${end})` })
    return true
  }

  #sendUnsent(): void {
    const nowMs = this.#io.clock.monotonicMs()
    for (const lane of LANES) {
      const unsent = this.#unsent[lane]
      if (unsent.length === 0) continue
      this.#unsent[lane] = []
      for (const call of unsent) {
        if (this.#calls.has(call)) this.#send(call, nowMs)
      }
    }
  }

  /** Requeues one connection's unsent calls, which are older than those already queued. */
  #requeue(calls: readonly Call[]): void {
    const [first] = calls
    if (!first) return
    const lane = laneOf(first.request)
    this.#unsent[lane] = [...calls, ...this.#unsent[lane]]
  }

  /** Schedules a retry after a backoff delay. */
  #backOff(call: Call, failure: Failure): void {
    const nowMs = this.#io.clock.monotonicMs()
    call.lastFailure = failure
    call.failureCount++
    call.dueMs = nowMs + backoffMs(call.failureCount, this.#io.random)
    this.#backingOff.push(call)
    this.#alarm.schedule(call.dueMs, nowMs)
    this.#refreshSoon(nowMs)
  }

  // ------------------------------------------------------------- results

  #onReply(
    session: Session,
    call: Call,
    line: string,
    items: readonly RawItem[],
    statistics: readonly string[],
  ): boolean {
    const result = call.request.readReply(line, items, statistics)
    if (result !== UNEXPECTED) {
      this.#end(call)
      call.resolve(result)
      return true
    }
    const refusal = refusalOf(line, call.request, session.server)
    // Only writes need this accounting: a failed read has no effect.
    if (!call.request.isRead) {
      if (refusal.code !== 'unknown' || line === SESSION_OVER) call.inDoubtCount--
      if (refusal.code === 'notNumber') call.inDoubtCount = 0 // detected when the write was applied
      call.refusalMs = this.#io.clock.monotonicMs() - call.writtenMs
    }
    const shard = shardMovedTo(line)
    if (shard !== undefined) this.#onMoved(call, refusal, shard)
    else if (line === SESSION_OVER) this.#onSessionExpired(call, refusal)
    else if (refusal.isTransient || isInDoubt(call, refusal)) this.#backOff(call, refusal)
    else this.#fail(call, refusal)
    return refusal.code !== 'protocol' || line.startsWith('ERROR')
  }

  /**
   * Handles a reply to an earlier attempt of a write. After a rejection, a later one may succeed.
   */
  #onLateReply(call: Call, line: string, items: readonly RawItem[]): void {
    const result = call.request.readReply(line, items, [])
    if (result === UNEXPECTED) {
      const { code } = refusalOf(line, call.request, '')
      if (code !== 'unknown' || line === SESSION_OVER) call.inDoubtCount--
      return
    }
    this.#end(call)
    call.resolve(result)
  }

  /** The write's sequence number is consumed, and none of its attempts took effect. */
  #onMoved(call: Call, refusal: Refusal, shard: number | null): void {
    const owner = this.#ownerOf(call.request.key, shard)
    this.#end(call)
    this.#numbers.moved()
    owner.#reissue(call, refusal, shard !== null && owner !== this)
    this.#refreshSoon(this.#io.clock.monotonicMs())
  }

  /**
   * Resends a write with a new sequence number, unless an earlier attempt may have taken effect.
   */
  #onSessionExpired(call: Call, refusal: Refusal): void {
    if (call.number) this.#numbers.onSessionExpired(call.number)
    if (call.inDoubtCount > call.outstandingCount) return this.#fail(call, refusal)
    // A slow server may still report an earlier attempt's outcome, e.g. if its shard was removed.
    if (call.mayHaveHappened) return this.#backOff(call, refusal)
    call.number = null
    this.#requeue([call])
    this.#sendUnsent()
  }

  #onLost(
    session: Session,
    why: string,
    isLoginRefused: boolean,
    unsent: readonly Call[],
    sent: readonly Call[],
  ): void {
    const what = `server ${session.server} ${why}`
    this.#lastError = what
    const notRead: Failure = { code: 'notRead', why: what }
    const unknown: Failure = { code: 'unknown', why: `${what} after it was sent: ${ADVICE}` }
    const again: Call[] = []
    for (const call of sent) {
      if (call.request.isRead) this.#backOff(call, notRead)
      else if (call.number) again.push(call)
      else this.#fail(call, unknown)
    }
    for (const call of again) call.lastFailure = unknown
    const failure: Failure = { code: isLoginRefused ? 'login' : 'unreachable', why: what }
    for (const call of unsent) {
      if (isLoginRefused) this.#fail(call, failure)
      else call.lastFailure = failure
    }
    this.#requeue(isLoginRefused ? again : [...again, ...unsent])
    if (this.#calls.size > 0) this.#refreshSoon(this.#io.clock.monotonicMs())
    this.#sendUnsent()
  }

  /**
   * Handles an unresponsive server: its reads and unsent calls go elsewhere. So do idempotent
   * writes, with growing delays, because duplicates would further slow an overloaded cluster.
   * Writes without a sequence number stay, because they may have taken effect.
   */
  #onStall(session: Session, isNew: boolean): void {
    const failure: Failure = { code: 'notRead', why: `server ${session.server} does not answer` }
    const again: Call[] = []
    const nowMs = this.#io.clock.monotonicMs()
    for (const call of session.written()) {
      const mustWait = !call.number || nowMs < call.writtenMs + resendDelayMs(call)
      if (!call.request.isRead && mustWait) continue
      session.leave(call)
      if (call.request.isRead) this.#backOff(call, failure)
      else again.push(call)
    }
    const unknown: Failure = { code: 'unknown', why: `${failure.why}: ${ADVICE}` }
    for (const call of again) call.lastFailure = unknown
    if (!isNew && again.length === 0) return
    this.#lastError = failure.why
    this.#requeue([...again, ...session.takeUnsent()])
    this.#sendUnsent()
    this.#refreshSoon(nowMs)
  }

  /**
   * Expires overdue calls, but only after the event loop has read pending input: if the program was
   * busy, their replies may have arrived already.
   */
  #expireSoon(calls: readonly Call[]): void {
    this.#io.timers.soon(() => {
      for (const call of calls) if (this.#calls.has(call)) this.#expire(call)
      // Close the connections on which no call waits any more.
      if (!this.#isClosed) this.#onAlarm(this.#io.clock.monotonicMs())
    })
  }

  #expire(call: Call): void {
    const { request, session, timeoutMs, lastFailure } = call
    if (session && call.isWritten) {
      const what = `server ${session.server} did not answer within ${timeoutMs} ms`
      const advice = request.isRead ? '' : `: ${ADVICE}`
      const before = lastFailure ? `; before that: ${lastFailure.why}` : ''
      this.#fail(call, { code: 'timeout', why: `${what}${advice}${before}` })
    } else if (lastFailure) {
      const why = `${lastFailure.why} (tried for ${timeoutMs} ms)`
      this.#fail(call, { code: lastFailure.code, why })
    } else if (session) {
      const why = `server ${session.server} accepted no request within ${timeoutMs} ms`
      this.#fail(call, { code: 'timeout', why }, true)
    } else {
      const why = `no server accepted it within ${timeoutMs} ms: ${this.#lastError}`
      this.#fail(call, { code: 'unreachable', why })
    }
  }

  #abort(call: Call): void {
    const isUnknown = call.mayHaveHappened
    const why = isUnknown ? `aborted after it was sent: ${ADVICE}` : 'aborted by its signal'
    this.#fail(call, { code: 'aborted', why }, !isUnknown)
  }

  #fail(call: Call, failure: Failure, definite?: boolean): void {
    this.#end(call)
    if (!call.mayHaveHappened) return call.reject(errorOf(call.request, failure, definite))
    const code = ERROR_CODES[failure.code] ? 'unknown' : failure.code
    call.reject(errorOf(call.request, { ...failure, code }, false))
  }

  #end(call: Call): void {
    call.isSettled = true
    call.session?.leave(call)
    if (call.number) this.#numbers.end(call.number)
    call.forgetSignal?.()
    this.#bytes -= call.bytes
    this.#calls.delete(call)
    if (this.#calls.size > 0) return
    this.#unsent = { reads: [], writes: [] }
    this.#backingOff = []
    this.#onIdle?.()
  }

  // --------------------------------------------------------------------------- time

  #onAlarm(nowMs: number): void {
    let nextMs = nowMs + WATCH_MS
    const overdue: Call[] = []
    for (const call of this.#calls) {
      if (call.deadlineMs <= nowMs) overdue.push(call)
      else nextMs = Math.min(nextMs, call.deadlineMs)
    }
    if (overdue.length > 0) this.#expireSoon(overdue)
    nextMs = Math.min(
      nextMs,
      this.#servers.check(nowMs, (session, isNew) => this.#onStall(session, isNew)),
    )
    const backingOff = this.#backingOff
    this.#backingOff = []
    for (const call of backingOff) {
      if (!this.#calls.has(call)) continue
      if (call.dueMs <= nowMs) this.#send(call, nowMs)
      else {
        this.#backingOff.push(call)
        nextMs = Math.min(nextMs, call.dueMs)
      }
    }
    this.#sendUnsent()
    if (this.#calls.size === 0) return
    if (nowMs >= this.#refreshAtMs) void this.#refresh()
    else nextMs = Math.min(nextMs, this.#refreshAtMs)
    this.#alarm.schedule(nextMs, nowMs)
  }

  // -------------------------------------------------------------------- finding servers

  #refreshSoon(nowMs: number): void {
    this.#refreshAtMs = Math.min(this.#refreshAtMs, this.#refreshFromMs)
    if (nowMs < this.#refreshAtMs) this.#alarm.schedule(this.#refreshAtMs, nowMs)
    else void this.#refresh()
  }

  /** Queries the directory for the servers and the leader. @returns the error, if any. */
  async #refresh(): Promise<Error | null> {
    if (this.#refreshing || this.#isClosed) return null
    const refreshing = new AbortController()
    this.#refreshing = refreshing
    this.#refreshAtMs = Number.POSITIVE_INFINITY
    const learned = await this.#directory
      .refresh(this.#shard, this.#servers.addresses, refreshing.signal)
      .catch((error: Error) => error)
    this.#refreshing = null
    if (this.#isClosed) return null
    const hasLeader = !(learned instanceof Error) && learned.leader !== null
    this.#refreshFailureCount = hasLeader ? 0 : this.#refreshFailureCount + 1
    const nowMs = this.#io.clock.monotonicMs()
    const pauseMs = hasLeader
      ? REFRESH_PAUSE_MS
      : backoffMs(this.#refreshFailureCount, this.#io.random)
    this.#refreshFromMs = nowMs + pauseMs
    this.#refreshAtMs = hasLeader ? nowMs + REFRESH_INTERVAL_MS : this.#refreshFromMs
    if (learned instanceof Error) this.#lastError = learned.message
    else this.#servers.update(learned)
    this.#sendUnsent()
    if (this.#calls.size > 0) this.#alarm.schedule(this.#refreshAtMs, nowMs)
    return learned instanceof Error ? learned : null
  }
}

/** How long to wait for the reply to an idempotent write before also sending it elsewhere. */
function resendDelayMs({ inDoubtCount, bytes }: Call): number {
  return STALL_MS * 2 ** (inDoubtCount - 1) + Math.floor(bytes / SLOW_BYTES_PER_MS)
}

/**
 * Whether to retry because an attempt of this write may have taken effect despite the rejection.
 */
function isInDoubt(call: Call, { code }: Refusal): boolean {
  const isPermanent = code === 'tooLarge' || code === 'invalid'
  return call.number !== null && call.mayHaveHappened && !isPermanent
}
