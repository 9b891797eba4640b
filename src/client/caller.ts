/**
 * Sends each call to a server of one shard, and again where that is safe, until it has an answer or its
 * time is over.
 *
 * In: requests. Out: for each its result, or a StoreError. `definite` is true there only if no
 * server can have received the request, or if the server that received it said that it did nothing.
 *
 * - A read is repeated after every kind of failure.
 * - A write is repeated if it certainly did not happen: it was never written to a connection, or
 *   its server said `not stored`. But it is not repeated if less time is left than the server took
 *   to say so: it would time out before the next refusal, and its outcome would not be known.
 * - A write whose connection was lost, or whose server said `outcome unknown`, is repeated if it has
 *   a number (numbers.ts), since it counts once then.
 * - A write whose key has moved goes to the caller of the shard that has it now.
 *
 * A call waits in one of three places: with a session; in `#unsent` until some server may be tried;
 * or in `#resting` after a failure that may pass. One timer serves them all.
 */
import type { Io } from '../io/io.ts'
import type { ShardPlace } from '../protocol/cluster/shard-map.ts'
import { shardMovedTo } from '../protocol/commands/migration-lines.ts'
import { SESSION_OVER } from '../protocol/commands/session-lines.ts'
import { Alarm } from './alarm.ts'
import { backoffMs } from './backoff.ts'
import { Call } from './call.ts'
import type { Directory } from './directory.ts'
import { ERROR_CODES, StoreError } from './errors.ts'
import { errorOf, type Failure, type Refusal, refusalOf } from './failures.ts'
import { LoginError } from './login.ts'
import { Numbers } from './numbers.ts'
import { onAbort } from './on-abort.ts'
import type { RawItem } from './reply-parser.ts'
import { type Request, UNEXPECTED } from './requests.ts'
import { LANES, type LaneName, laneOf, Servers, STALL_MS } from './servers.ts'
import type { Session } from './session.ts'

/** The most calls, and bytes of calls, that may wait at once; more fail with `busy`. */
export const CALLS_MAX = 100_000
export const CALL_BYTES_MAX = 256 * 1024 * 1024

const LOOK = 'it may have happened: read the key before you repeat it'

/**
 * After an answer the directory is asked again: after the first time at the latest, and after the
 * second one at the earliest.
 */
const LEARN_INTERVAL_MS = 10_000
const LEARN_PAUSE_MS = 100
/** A link may be so slow. */
const SLOW_BYTES_PER_MS = 200
/** While there are calls, connections are checked this often. */
const WATCH_MS = 1_000

/**
 * Finds the caller for a key that has moved.
 * @param shard The one that a server has named; null if it knew none.
 */
export type OwnerOf = (key: string, shard: number | null) => Caller

export class Caller {
  readonly #io: Io
  readonly #directory: Directory
  readonly #ownerOf: OwnerOf
  readonly #shard: ShardPlace
  readonly #numbers: Numbers
  readonly #servers: Servers
  readonly #alarm: Alarm
  readonly #calls = new Set<Call>()
  #bytes = 0
  /**
   * The calls of each lane that no server can take at present, in the order in which they were
   * made.
   */
  #unsent: Record<LaneName, Call[]> = { reads: [], writes: [] }
  #resting: Call[] = []
  /** Ends the query to the directory that is under way; null if there is none. */
  #learning: AbortController | null = null
  /** How many queries in a row have found no leader. */
  #learnFailureCount = 0
  #learnFromMs = 0
  #learnAtMs = 0
  /** The last reason why a server could not be used. */
  #trouble = 'no server was ready'
  #isClosed = false
  #onIdle: (() => void) | null = null
  #onClosed: (() => void) | null = null

  /** @param serversIo Its streams log in to servers. */
  constructor(io: Io, serversIo: Io, directory: Directory, shard: ShardPlace, ownerOf: OwnerOf) {
    this.#ownerOf = ownerOf
    this.#io = io
    this.#directory = directory
    this.#shard = shard
    this.#alarm = new Alarm(io, (nowMs) => this.#ring(nowMs))
    this.#numbers = new Numbers(io.clock, shard, (nowMs) => this.#learnSoon(nowMs))
    this.#servers = new Servers(serversIo, this.#numbers, {
      onReply: (session, ...reply) => this.#takeReply(session, ...reply),
      onLateReply: (...reply) => this.#takeLateReply(...reply),
      onRoom: () => this.#sendUnsent(),
      onLost: (session, ...loss) => this.#takeLoss(session, ...loss),
      onAllClosed: () => this.#onClosed?.(),
    })
    this.followDirectory()
  }

  /**
   * Asks for the servers for the first time.
   * @throws StoreError `unreachable` or `login`
   */
  async start(): Promise<void> {
    const error = await this.#learn()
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
   * Makes a write anew whose key has moved, for the time that is left. It is another `Call`, so that late
   * answers to the old number are not taken for answers to the new one.
   * @param isNews Whether this shard was named as the one that has the key.
   */
  #takeOver(moved: Call, refusal: Refusal, isNews: boolean): void {
    const { request, timeoutMs, deadlineMs, resolve, reject } = moved
    const call = new Call(request, timeoutMs, deadlineMs - timeoutMs, resolve, reject)
    call.signal = moved.signal
    call.refusalMs = moved.refusalMs
    call.lastFailure = refusal
    call.failureCount = moved.failureCount
    const nowMs = this.#io.clock.monotonicMs()
    if (!this.#admit(call, nowMs)) return
    // Two shards may name each other for a moment.
    if (!isNews || call.failureCount > 0) return this.#rest(call, refusal)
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
    this.#alarm.ringAt(Math.min(call.deadlineMs, nowMs + WATCH_MS), nowMs)
    return true
  }

  get isIdle(): boolean {
    return this.#calls.size === 0
  }

  /** Takes note of what the directory has heard last, whoever has asked it. */
  followDirectory(): void {
    const learned = this.#directory.newest(this.#shard)
    if (learned) this.#servers.learn(learned)
  }

  /** Resolves when all calls have ended. */
  idle(): Promise<void> {
    if (this.#calls.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      this.#onIdle = resolve
    })
  }

  /**
   * Closes all connections, and resolves when they are closed. To be called only when no call is
   * left.
   */
  close(): Promise<void> {
    this.#isClosed = true
    this.#alarm.cancel()
    this.#learning?.abort()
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
    // Calls that still wait to be sent are not overtaken. Only local reads may go first, as they
    // use other connections.
    const isNext = isLocal || this.#unsent[lane].length === 0
    const session = isNext ? this.#servers.choose(call.request, nowMs) : null
    if (session) session.send(call)
    else this.#unsent[lane].push(call)
    if (isLocal ? session === null : !this.#servers.isLeader(session)) this.#learnSoon(nowMs)
    if (nowMs >= this.#learnAtMs) void this.#learn()
    if (!session) this.#alarm.ringAt(this.#servers.nextRetryMs(nowMs), nowMs)
  }

  /** Fails a write that would time out before the server refuses it again. */
  #isTooLate(call: Call, nowMs: number): boolean {
    const { lastFailure, refusalMs, deadlineMs, timeoutMs } = call
    const leftMs = deadlineMs - nowMs
    if (!lastFailure || refusalMs === 0 || leftMs >= refusalMs) return false
    if (call.mayHaveHappened) return false // an answer may still tell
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

  /**
   * Puts calls back that a connection did not send.
   * @param calls They all come from one connection, and were made before those that wait already.
   */
  #takeBack(calls: readonly Call[]): void {
    const [first] = calls
    if (!first) return
    const lane = laneOf(first.request)
    this.#unsent[lane] = [...calls, ...this.#unsent[lane]]
  }

  /** Lets a call wait for some time before it is sent again. */
  #rest(call: Call, failure: Failure): void {
    const nowMs = this.#io.clock.monotonicMs()
    call.lastFailure = failure
    call.failureCount++
    call.dueMs = nowMs + backoffMs(call.failureCount, this.#io.random)
    this.#resting.push(call)
    this.#alarm.ringAt(call.dueMs, nowMs)
    this.#learnSoon(nowMs)
  }

  // ------------------------------------------------------------- results

  #takeReply(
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
    // Only writes need these: a read that fails did nothing.
    if (!call.request.isRead) {
      if (refusal.code !== 'unknown' || line === SESSION_OVER) call.openCount--
      if (refusal.code === 'notNumber') call.openCount = 0 // found when it was applied
      call.refusalMs = this.#io.clock.monotonicMs() - call.writtenMs
    }
    const shard = shardMovedTo(line)
    if (shard !== undefined) this.#takeMoved(call, refusal, shard)
    else if (line === SESSION_OVER) this.#takeSessionOver(call, refusal)
    else if (refusal.isTransient || isOpen(call, refusal)) this.#rest(call, refusal)
    else this.#fail(call, refusal)
    return refusal.code !== 'protocol' || line.startsWith('ERROR')
  }

  /** An earlier attempt of a numbered write is answered. If it was refused, a later one may do better. */
  #takeLateReply(call: Call, line: string, items: readonly RawItem[]): void {
    const result = call.request.readReply(line, items, [])
    if (result === UNEXPECTED) {
      const { code } = refusalOf(line, call.request, '')
      if (code !== 'unknown' || line === SESSION_OVER) call.openCount--
      return
    }
    this.#end(call)
    call.resolve(result)
  }

  /** The write's number is used up, and none of its attempts has happened. */
  #takeMoved(call: Call, refusal: Refusal, shard: number | null): void {
    const owner = this.#ownerOf(call.request.key, shard)
    this.#end(call)
    this.#numbers.moved()
    owner.#takeOver(call, refusal, shard !== null && owner !== this)
    this.#learnSoon(this.#io.clock.monotonicMs())
  }

  /** Sends a write under another number, unless it was sent under this one before. */
  #takeSessionOver(call: Call, refusal: Refusal): void {
    if (call.number) this.#numbers.over(call.number)
    if (call.openCount > call.owedCount) return this.#fail(call, refusal)
    // A slow server may still tell what became of an earlier attempt, as when its shard has ended.
    if (call.mayHaveHappened) return this.#rest(call, refusal)
    call.number = null
    this.#takeBack([call])
    this.#sendUnsent()
  }

  #takeLoss(
    session: Session,
    why: string,
    isLoginRefused: boolean,
    unsent: readonly Call[],
    sent: readonly Call[],
  ): void {
    const what = `server ${session.server} ${why}`
    this.#trouble = what
    const notRead: Failure = { code: 'notRead', why: what }
    const unknown: Failure = { code: 'unknown', why: `${what} after it was sent: ${LOOK}` }
    const again: Call[] = []
    for (const call of sent) {
      if (call.request.isRead) this.#rest(call, notRead)
      else if (call.number) again.push(call)
      else this.#fail(call, unknown)
    }
    for (const call of again) call.lastFailure = unknown
    const failure: Failure = { code: isLoginRefused ? 'login' : 'unreachable', why: what }
    for (const call of unsent) {
      if (isLoginRefused) this.#fail(call, failure)
      else call.lastFailure = failure
    }
    this.#takeBack(isLoginRefused ? again : [...again, ...unsent])
    if (this.#calls.size > 0) this.#learnSoon(this.#io.clock.monotonicMs())
    this.#sendUnsent()
  }

  /**
   * Handles a server that does not answer: its reads, and what was not sent, go elsewhere. So do numbered
   * writes, later and later: where all servers are slow, more copies would make them slower. Writes
   * without a number stay, because they may have happened.
   */
  #takeStall(session: Session, isNew: boolean): void {
    const failure: Failure = { code: 'notRead', why: `server ${session.server} does not answer` }
    const again: Call[] = []
    const nowMs = this.#io.clock.monotonicMs()
    for (const call of session.written()) {
      const isPatient = !call.number || nowMs < call.writtenMs + patienceMs(call)
      if (!call.request.isRead && isPatient) continue
      session.leave(call)
      if (call.request.isRead) this.#rest(call, failure)
      else again.push(call)
    }
    const unknown: Failure = { code: 'unknown', why: `${failure.why}: ${LOOK}` }
    for (const call of again) call.lastFailure = unknown
    if (!isNew && again.length === 0) return
    this.#trouble = failure.why
    this.#takeBack([...again, ...session.takeUnsent()])
    this.#sendUnsent()
    this.#learnSoon(nowMs)
  }

  /**
   * Ends calls whose time is over, but only after the event loop has read what has arrived: if the
   * program was busy, their answers may be there already.
   */
  #expireSoon(calls: readonly Call[]): void {
    this.#io.timers.soon(() => {
      for (const call of calls) if (this.#calls.has(call)) this.#expire(call)
      // connections that nobody waits for any more are closed
      if (!this.#isClosed) this.#ring(this.#io.clock.monotonicMs())
    })
  }

  #expire(call: Call): void {
    const { request, session, timeoutMs, lastFailure } = call
    if (session && call.isWritten) {
      const what = `server ${session.server} did not answer within ${timeoutMs} ms`
      const advice = request.isRead ? '' : `: ${LOOK}`
      const before = lastFailure ? `; before that: ${lastFailure.why}` : ''
      this.#fail(call, { code: 'timeout', why: `${what}${advice}${before}` })
    } else if (lastFailure) {
      const why = `${lastFailure.why} (tried for ${timeoutMs} ms)`
      this.#fail(call, { code: lastFailure.code, why })
    } else if (session) {
      const why = `server ${session.server} accepted no request within ${timeoutMs} ms`
      this.#fail(call, { code: 'timeout', why }, true)
    } else {
      const why = `no server accepted it within ${timeoutMs} ms: ${this.#trouble}`
      this.#fail(call, { code: 'unreachable', why })
    }
  }

  #abort(call: Call): void {
    const isUnknown = call.mayHaveHappened
    const why = isUnknown ? `aborted after it was sent: ${LOOK}` : 'aborted by its signal'
    this.#fail(call, { code: 'aborted', why }, !isUnknown)
  }

  #fail(call: Call, failure: Failure, definite?: boolean): void {
    this.#end(call)
    if (!call.mayHaveHappened) return call.reject(errorOf(call.request, failure, definite))
    const code = ERROR_CODES[failure.code] ? 'unknown' : failure.code
    call.reject(errorOf(call.request, { ...failure, code }, false))
  }

  #end(call: Call): void {
    call.isOver = true
    call.session?.leave(call)
    if (call.number) this.#numbers.end(call.number)
    call.forgetSignal?.()
    this.#bytes -= call.bytes
    this.#calls.delete(call)
    if (this.#calls.size > 0) return
    this.#unsent = { reads: [], writes: [] }
    this.#resting = []
    this.#onIdle?.()
  }

  // --------------------------------------------------------------------------- time

  #ring(nowMs: number): void {
    let nextMs = nowMs + WATCH_MS
    const overdue: Call[] = []
    for (const call of this.#calls) {
      if (call.deadlineMs <= nowMs) overdue.push(call)
      else nextMs = Math.min(nextMs, call.deadlineMs)
    }
    if (overdue.length > 0) this.#expireSoon(overdue)
    nextMs = Math.min(
      nextMs,
      this.#servers.check(nowMs, (session, isNew) => this.#takeStall(session, isNew)),
    )
    const resting = this.#resting
    this.#resting = []
    for (const call of resting) {
      if (!this.#calls.has(call)) continue
      if (call.dueMs <= nowMs) this.#send(call, nowMs)
      else {
        this.#resting.push(call)
        nextMs = Math.min(nextMs, call.dueMs)
      }
    }
    this.#sendUnsent()
    if (this.#calls.size === 0) return
    if (nowMs >= this.#learnAtMs) void this.#learn()
    else nextMs = Math.min(nextMs, this.#learnAtMs)
    this.#alarm.ringAt(nextMs, nowMs)
  }

  // -------------------------------------------------------------------- finding servers

  #learnSoon(nowMs: number): void {
    this.#learnAtMs = Math.min(this.#learnAtMs, this.#learnFromMs)
    if (nowMs < this.#learnAtMs) this.#alarm.ringAt(this.#learnAtMs, nowMs)
    else void this.#learn()
  }

  /**
   * Asks the directory for the servers and the leader.
   * @returns the error if that failed.
   */
  async #learn(): Promise<Error | null> {
    if (this.#learning || this.#isClosed) return null
    const learning = new AbortController()
    this.#learning = learning
    this.#learnAtMs = Number.POSITIVE_INFINITY
    const learned = await this.#directory
      .learn(this.#shard, this.#servers.addresses, learning.signal)
      .catch((error: Error) => error)
    this.#learning = null
    if (this.#isClosed) return null
    const hasLeader = !(learned instanceof Error) && learned.leader !== null
    this.#learnFailureCount = hasLeader ? 0 : this.#learnFailureCount + 1
    const nowMs = this.#io.clock.monotonicMs()
    const pauseMs = hasLeader ? LEARN_PAUSE_MS : backoffMs(this.#learnFailureCount, this.#io.random)
    this.#learnFromMs = nowMs + pauseMs
    this.#learnAtMs = hasLeader ? nowMs + LEARN_INTERVAL_MS : this.#learnFromMs
    if (learned instanceof Error) this.#trouble = learned.message
    else this.#servers.learn(learned)
    this.#sendUnsent()
    if (this.#calls.size > 0) this.#alarm.ringAt(this.#learnAtMs, nowMs)
    return learned instanceof Error ? learned : null
  }
}

/** How long to wait for the answer to a numbered write before it is sent elsewhere as well. */
function patienceMs({ openCount, bytes }: Call): number {
  return STALL_MS * 2 ** (openCount - 1) + Math.floor(bytes / SLOW_BYTES_PER_MS)
}

/** Whether an attempt of this write may have happened, whatever the last one came to. */
function isOpen(call: Call, { code }: Refusal): boolean {
  const isSoEachTime = code === 'tooLarge' || code === 'invalid'
  return call.number !== null && call.mayHaveHappened && !isSoEachTime
}
