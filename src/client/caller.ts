/**
 * Sends calls to the servers of one shard until reply or timeout, retrying as cluster/retry.ts
 * decides. A write whose key has migrated goes to the Caller of the shard that now owns the key.
 *
 * A StoreError is `definite` only if no server can have received the request, or if the server that
 * received it reported that it did nothing.
 *
 * Calls on different keys keep no order, so a write that a server leaves unanswered is also sent to a
 * second server. A call that has a predecessor on its key (key-order.ts) is sent only behind that
 * call, on the same connection. A write then names its predecessor, so that the cluster refuses to
 * apply it first. A read is repeated whenever its predecessor is, so that it sees no older state.
 *
 * One timer serves all pending calls.
 */
import type { Io } from '../io/io.ts'
import { MIB } from '../protocol/bytes.ts'
import type { ShardPosition } from '../protocol/cluster/shard-state.ts'
import { errorReplyOf, isProgress, newShardIn } from '../protocol/memcached/error-replies.ts'
import { Alarm } from './alarm.ts'
import { backoffMs, quickBackoffMs } from './backoff.ts'
import { Attempt, Call, type CallOwner } from './call.ts'
import type { ConnectionLoss, Exchange, ServerConnection } from './cluster/connection.ts'
import type { Directory } from './cluster/directory.ts'
import { ReadCounts } from './cluster/read-gate.ts'
import { afterRefusal, isInDoubt, isTooLate, mayRepeat, noteRefusal } from './cluster/retry.ts'
import { type RouteOwner, ShardRoute, STALL_MS, SUSPECT_MS } from './cluster/route.ts'
import { release, type WriteSequencer } from './cluster/sequencer.ts'
import { LANES, type LaneName, laneOf } from './cluster/servers.ts'
import { ERROR_CODES } from './errors.ts'
import { type Failure, failureOf, mismatchOf, storeErrorOf } from './failures.ts'
import type { RawItem } from './item-collector.ts'
import { KeyTurn } from './key-order.ts'
import { LoginError } from './login.ts'
import { onAbort } from './on-abort.ts'
import { OutageDetector, type OutageObserver } from './outage.ts'
import { PendingCalls } from './pending-calls.ts'
import { isLibraryKey, type LibraryRequest, timeLeftRequest, UNEXPECTED } from './requests.ts'

/** Limits on the count and size of pending calls; further calls fail with `busy`. */
export const CALLS_MAX = 100_000
export const CALL_BYTES_MAX = 256 * MIB

const ADVICE = 'it may have happened: read the key before you repeat it'

/** After this many refusals, a write waits for its predecessor's result, because that may fail too. */
const OUT_OF_ORDER_MAX = 2

/** A call that fails at once still takes this long, so that a loop of such calls leaves the CPU to others. */
const REFUSAL_MS = 1
/** The time limit of a probe (outage.ts). */
const UNLIMITED = Number.POSITIVE_INFINITY
const PROBE_KEY = 'raftcached:probe'

/** The slowest link speed assumed. */
const SLOW_BYTES_PER_MS = 200

/**
 * Finds the Caller for a key that has migrated.
 * @param shard The shard that a server named as the owner; null if it knew none.
 */
export type OwnerOf = (key: string, shard: number | null) => Caller

export class Caller implements RouteOwner, CallOwner {
  readonly ordersWrites = false
  readonly readCounts = new ReadCounts()
  readonly numbers: WriteSequencer
  readonly #io: Io
  readonly #ownerOf: OwnerOf
  readonly #route: ShardRoute
  readonly #alarm: Alarm
  readonly #outage: OutageDetector
  readonly #calls = new PendingCalls()
  /** Per lane, the calls in the state `waiting`, in call order. */
  #waiting: Record<LaneName, Call[]> = { reads: [], writes: [] }
  #backingOff: Call[] = []
  /** Why a connection has failed to open, unless a server has replied since. */
  #unreachable: Failure | null = null
  #isClosed = false
  #onIdle: (() => void) | null = null
  #onAllClosed: (() => void) | null = null

  /** @param io Its streams log in to servers. */
  constructor(
    io: Io,
    directory: Directory,
    shard: ShardPosition,
    ownerOf: OwnerOf,
    observer: OutageObserver,
  ) {
    this.#ownerOf = ownerOf
    this.#io = io
    this.#alarm = new Alarm(io, (nowMs) => this.#onAlarm(nowMs))
    const probe = (key: string, signal: AbortSignal) =>
      this.call(
        timeLeftRequest(isLibraryKey(key) ? key : PROBE_KEY),
        UNLIMITED,
        signal,
        new KeyTurn(),
        () => {},
      )
    this.#outage = new OutageDetector(probe, observer)
    this.#route = new ShardRoute(io, directory, shard, this)
    this.numbers = this.#route.numbers
  }

  /** Asks once for the cluster's servers. @returns why that failed; null if it did not. */
  async discover(): Promise<Error | null> {
    const { refresher } = this.#route
    await refresher.run()
    return refresher.error
  }

  call<T>(
    request: LibraryRequest,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    turn: KeyTurn,
    onSettled: (turn: KeyTurn) => void,
  ): Promise<T> {
    return new Promise<unknown>((resolve, reject) => {
      const nowMs = this.#io.clock.monotonicMs()
      if (timeoutMs !== UNLIMITED) this.#outage.onCall(request.keys?.[0] || request.key)
      const refusal = needsLeader(request) ? this.#outage.refusal(timeoutMs, !request.isRead) : null
      const outcome = { resolve, reject, onSettled }
      const call = new Call(this, request, turn, refusal ? REFUSAL_MS : timeoutMs, nowMs, outcome)
      call.signal = signal
      call.refusal = refusal
      if (this.#admit(call, nowMs)) this.#send(call, nowMs)
    }) as Promise<T>
  }

  /**
   * Reissues a write whose key has migrated, with its remaining time. It becomes a new `Call`, so
   * late replies to the old sequence number are not mistaken for replies to the new one.
   * @param isRedirect Whether a server named this shard as the key's owner.
   */
  #reissue(moved: Call, failure: Failure, isRedirect: boolean): void {
    const { request, turn, timeoutMs, deadlineMs, outcome } = moved
    const call = new Call(this, request, turn, timeoutMs, deadlineMs - timeoutMs, outcome)
    call.signal = moved.signal
    call.refusalMs = moved.refusalMs
    call.lastFailure = failure
    call.failureCount = moved.failureCount
    const nowMs = this.#io.clock.monotonicMs()
    if (!this.#admit(call, nowMs)) return
    // Two shards may briefly redirect to each other.
    if (!isRedirect || call.failureCount > 0) return this.#backOff(call, failure)
    call.failureCount++
    this.#send(call, nowMs)
  }

  /** @returns false if the call has failed instead. */
  #admit(call: Call, nowMs: number): boolean {
    const { request, signal } = call
    if (signal?.aborted) {
      call.reject(
        storeErrorOf(request, { code: 'aborted', why: 'aborted before it was sent' }, true),
      )
      return false
    }
    if (this.#calls.size >= CALLS_MAX || this.#calls.bytes + call.bytes > CALL_BYTES_MAX) {
      const why = `${this.#calls.size} calls of ${this.#calls.bytes} bytes are already pending: await some first`
      call.reject(storeErrorOf(request, { code: 'busy', why }))
      return false
    }
    this.#outage.tick(nowMs, this.#calls.size === 0)
    this.#calls.add(call)
    if (signal) call.forgetSignal = onAbort(signal, () => this.#abort(call))
    this.#alarm.schedule(Math.min(call.deadlineMs, nowMs + SUSPECT_MS), nowMs)
    return true
  }

  get isIdle(): boolean {
    return this.#calls.size === 0
  }

  /** Applies the directory's latest reply, whichever caller requested it. */
  followDirectory(): void {
    this.#route.followDirectory()
    if (this.#calls.size === 0) return
    this.#sendWaiting()
    const nowMs = this.#io.clock.monotonicMs()
    this.#alarm.schedule(this.#route.check(nowMs), nowMs)
  }

  /** Stops probing, and resolves when all calls have settled. */
  idle(): Promise<void> {
    this.#outage.close()
    if (this.#calls.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      this.#onIdle = resolve
    })
  }

  /** Closes all connections. Call it only when no call is pending. */
  close(): Promise<void> {
    this.#isClosed = true
    this.#alarm.cancel()
    return new Promise((resolve) => {
      this.#onAllClosed = resolve
      this.#route.close()
      this.onClosed()
    })
  }

  // ---------------------------------------------------------------- sending

  onTurn(call: Call): void {
    this.#send(call, this.#io.clock.monotonicMs())
  }

  #send(call: Call, nowMs: number): void {
    if (call.refusal) return
    if (call.turn.blockedCount > 0) return call.become('behind')
    if (call.lastFailure && isTooLate(call, call.deadlineMs - nowMs)) {
      return this.#failEarly(call, call.lastFailure, nowMs)
    }
    if (call.previous) return this.#follow(call, nowMs)
    const route = this.#route
    const lane = laneOf(call.request)
    // Do not overtake waiting calls. Only local reads may, because they use other connections.
    const isNext = call.request.isLocal || this.#waiting[lane].length === 0
    const connection = isNext ? route.choose(call.request, nowMs) : null
    if (connection) {
      new Attempt(call, connection)
      this.#follow(call.next, nowMs)
    } else {
      call.become('waiting')
      this.#waiting[lane].push(call)
      this.#alarm.schedule(route.servers.nextRetryMs(nowMs), nowMs)
    }
    route.refresher.poll(nowMs)
  }

  /** Sends a call and its successors behind its predecessor, as far as they can keep their order. */
  #follow(first: Call | null, nowMs: number): void {
    for (let call = first; call?.owner === this; call = call.next) {
      if (call.isWrite && call.state === 'attempting') return
      call.become('behind')
      const connection = this.#connectionBehind(call, call.previous as Call, nowMs)
      if (connection) new Attempt(call, connection)
      else if (call.isWrite || call.next?.state !== 'attempting') return
    }
  }

  /** @returns null if the call must wait until `previous` is sent again or has settled. */
  #connectionBehind(call: Call, previous: Call, nowMs: number): ServerConnection | null {
    const connection = previous.owner === this ? previous.attempt?.connection : null
    if (call.refusal || call.turn.blockedCount > 0 || !connection?.acceptsRequests()) return null
    if (!call.isWrite) return connection
    if (call.outOfOrderCount >= OUT_OF_ORDER_MAX) return null
    if (call.lastFailure && isTooLate(call, call.deadlineMs - nowMs)) return null
    if (!isInDoubt(previous)) previous.number ??= this.numbers.next(nowMs)
    if (!previous.number) return null
    if (this.numbers.continues(previous.number)) call.number ??= this.numbers.next(nowMs)
    return call.number?.session === previous.number.session ? connection : null
  }

  #failEarly(call: Call, { code, why }: Failure, nowMs: number): void {
    const { deadlineMs, timeoutMs } = call
    const triedMs = Math.round(timeoutMs - (deadlineMs - nowMs))
    const end = `tried for ${triedMs} of ${timeoutMs} ms: too little time is left for another attempt`
    this.#fail(call, { code, why: this.#route.explain(`${why} (${end})`) })
  }

  #sendWaiting(): void {
    const nowMs = this.#io.clock.monotonicMs()
    for (const lane of LANES) {
      const waiting = this.#waiting[lane]
      if (waiting.length === 0) continue
      this.#waiting[lane] = []
      for (const call of waiting) {
        if (call.state === 'waiting') this.#send(call, nowMs)
      }
    }
  }

  /** Sends the calls of one connection elsewhere. They are older than those that already wait. */
  #resend(calls: readonly Call[]): void {
    for (const call of calls) call.become('waiting')
    const [first] = calls
    if (first) {
      const lane = laneOf(first.request)
      this.#waiting[lane] = [...calls, ...this.#waiting[lane]]
    }
    this.#sendWaiting()
  }

  /** Schedules a retry after a backoff delay. */
  #backOff(call: Call, failure: Failure): void {
    const nowMs = this.#io.clock.monotonicMs()
    call.become('backingOff')
    call.lastFailure = failure
    call.failureCount++
    // Its predecessor sets the pace.
    if (call.previous) return this.#follow(call, nowMs)
    const delayOf = call.timeoutMs === UNLIMITED ? quickBackoffMs : backoffMs
    call.dueMs = nowMs + delayOf(call.failureCount, this.#io.random)
    this.#backingOff.push(call)
    this.#alarm.schedule(call.dueMs, nowMs)
    this.#route.refresher.soon()
  }

  // ------------------------------------------------------------- results

  onReply(
    { call, connection }: Attempt,
    line: string,
    items: readonly RawItem[],
    statistics: readonly string[],
  ): boolean {
    const result = call.request.readReply(line, items, statistics)
    if (result !== UNEXPECTED) {
      // An earlier read is being repeated, and may see a newer state than this one has.
      if (!call.isWrite && call.previous) call.become('behind')
      else this.#succeed(call, result)
      return true
    }
    const reply = errorReplyOf(line)
    if (!reply) {
      this.#fail(call, mismatchOf(line, connection.server))
      return false
    }
    const failure = failureOf(reply, call.request, connection.server)
    const nowMs = this.#io.clock.monotonicMs()
    if (reply.kind === 'outOfOrder') {
      noteRefusal(call, reply)
      call.outOfOrderCount++
      this.#resend([call])
      return true
    }
    const decision = afterRefusal(call, reply, nowMs)
    if (call.request.isLong && isProgress(reply)) {
      call.deadlineMs = nowMs + call.timeoutMs
      this.#outage.onResult(true)
    }
    if (reply.kind === 'sessionOver' && call.number) this.numbers.onSessionExpired(call.number)
    if (decision === 'redirect') this.#redirect(call, failure, newShardIn(reply))
    else if (decision === 'backOff') this.#backOff(call, failure)
    else if (decision === 'fail') this.#fail(call, failure)
    else {
      call.number = null
      this.#resend([call])
    }
    return failure.code !== 'protocol' || reply.kind === 'unknownCommand'
  }

  /** After a refusal, a later attempt may still succeed. */
  onLateReply(call: Call, line: string, items: readonly RawItem[]): void {
    const result = call.request.readReply(line, items, [])
    if (result === UNEXPECTED) {
      const reply = errorReplyOf(line)
      if (reply) noteRefusal(call, reply)
      return
    }
    this.#succeed(call, result)
  }

  onDiscarded(call: Call): void {
    this.#resend([call])
  }

  /** The write's sequence number is consumed, and none of its attempts took effect. */
  #redirect(call: Call, failure: Failure, shard: number | null): void {
    const owner = this.#ownerOf(call.request.key, shard)
    this.#end(call)
    this.#outage.onResult(true)
    this.numbers.moved()
    owner.#reissue(call, failure, shard !== null && owner !== this)
    this.#route.refresher.soon()
  }

  // ---------------------------------------------------------------- connections

  connectVoters(nowMs: number): void {
    this.#route.servers.connectVoters(nowMs)
  }

  onOpen(): void {}

  onReplies(): void {
    this.#unreachable = null
  }

  onRoom(): void {
    this.#sendWaiting()
  }

  onClosed(): void {
    if (this.#route.servers.connectionCount === 0) this.#onAllClosed?.()
  }

  onLost(connection: ServerConnection, { why, error, sent, unsent }: ConnectionLoss): void {
    const unknown: Failure = { code: 'unknown', why: `${why} after it was sent: ${ADVICE}` }
    const again: Call[] = []
    for (const attempt of attemptsIn(sent)) {
      const { call, state } = attempt
      call.outstandingCount--
      if (state === 'superseded') continue
      if (!call.isWrite) this.#backOff(call, { code: 'notRead', why })
      else if (!mayRepeat(call)) this.#fail(call, unknown)
      else {
        call.lastFailure = unknown
        again.push(call)
      }
    }
    const isLoginRefused = error instanceof LoginError && error.isFinal
    for (const { call } of attemptsIn(unsent)) {
      call.lastFailure = { code: isLoginRefused ? 'login' : 'unreachable', why }
      if (isLoginRefused) this.#fail(call, call.lastFailure)
      else {
        this.#unreachable = call.lastFailure
        again.push(call)
      }
    }
    if (this.#calls.size > 0) this.#route.refresher.soon()
    this.#resend(again)
    if (connection.state === 'lost') this.#outage.onSuspicion(why)
  }

  /**
   * An unresponsive server's reads and unsent calls go elsewhere. So do idempotent writes: at once
   * if another server leads, and otherwise with growing delays, because duplicates would further
   * slow an overloaded cluster. Writes without a sequence number stay.
   */
  onStalled(connection: ServerConnection, isNew: boolean): void {
    const why = `server ${connection.server} does not answer`
    const nowMs = this.#io.clock.monotonicMs()
    const { isDeposed } = connection
    if (isNew) this.#io.timers.soon(() => this.#outage.onSuspicion(why))
    const again: Call[] = []
    for (const { call, state } of attemptsIn(connection.sent)) {
      if (state !== 'sent' || !mayRepeat(call)) continue
      if (!call.isWrite && !isDeposed) this.#backOff(call, { code: 'notRead', why })
      else if (isDeposed || nowMs >= call.sentMs + resendDelayMs(call)) again.push(call)
    }
    if (!isNew && again.length === 0) return
    // With no other server to try, a new connection is the only way past a firewall that has forgotten this one.
    const isRepeatable = attemptsIn(connection.sent).every(
      ({ call }) => call.isWrite && mayRepeat(call),
    )
    const isDue = again.length > 0 || attemptsIn(connection.sent).length === 0
    const isOnlyServer =
      this.#route.position.count === 1 && this.#route.servers.addresses.length === 1
    if (isRepeatable && isDue && isOnlyServer) return connection.reset('does not answer')
    const unknown: Failure = { code: 'unknown', why: `${why}: ${ADVICE}` }
    for (const call of again) call.lastFailure = call.isWrite ? unknown : { code: 'notRead', why }
    this.#route.why = why
    this.#resend([...again, ...attemptsIn(connection.takeUnsent()).map(({ call }) => call)])
    this.#route.refresher.soon()
  }

  // --------------------------------------------------------------------------- time

  /**
   * Expires overdue calls, but only after the event loop has read pending input: if the program was
   * busy, their replies may have arrived already.
   */
  #expireSoon(calls: readonly Call[]): void {
    this.#io.timers.soon(() => {
      for (const call of calls) if (call.state !== 'settled') this.#expire(call)
      // Close the connections on which no call waits any more.
      if (!this.#isClosed) this.#onAlarm(this.#io.clock.monotonicMs())
    })
  }

  #expire(call: Call): void {
    if (call.refusal) return this.#fail(call, call.refusal)
    const { attempt, timeoutMs, lastFailure } = call
    // A call that has waited for an earlier call has made no attempt of its own.
    const isUntried = attempt !== null || call.state === 'behind'
    const failure = lastFailure ?? (isUntried ? this.#unreachable : null)
    const route = this.#route
    const server = `server ${attempt?.connection.server}`
    if (attempt?.state === 'sent') {
      const what = `${server} did not answer within ${timeoutMs} ms`
      const advice = call.isWrite ? `: ${ADVICE}` : ''
      const before = lastFailure ? `; before that: ${lastFailure.why}` : ''
      this.#fail(call, { code: 'timeout', why: `${what}${advice}${before}` })
    } else if (failure) {
      const why = route.explain(`${failure.why} (tried for ${timeoutMs} ms)`)
      this.#fail(call, { code: failure.code, why })
    } else if (call.state === 'behind') {
      const why = `an earlier call on the same key took more than ${timeoutMs} ms: try again later`
      this.#fail(call, { code: 'timeout', why }, true)
    } else if (attempt) {
      const why = route.explain(`${server} accepted no request within ${timeoutMs} ms`)
      this.#fail(call, { code: 'timeout', why }, true)
    } else {
      const cause = route.refresher.error?.message ?? route.why ?? 'no server was ready'
      const why = route.explain(`no server accepted it within ${timeoutMs} ms: ${cause}`)
      this.#fail(call, { code: 'unreachable', why })
    }
  }

  #abort(call: Call): void {
    const isUnknown = isInDoubt(call)
    const why = isUnknown ? `aborted after it was sent: ${ADVICE}` : 'aborted by its signal'
    this.#fail(call, { code: 'aborted', why }, !isUnknown)
  }

  #succeed(call: Call, result: unknown): void {
    this.#end(call)
    this.#outage.onResult(needsLeader(call.request))
    call.resolve(result)
  }

  #fail(call: Call, failure: Failure, definite?: boolean): void {
    // A call that has only waited for an update says nothing about the store.
    const isTelling = call.state !== 'behind' || failure.code !== 'timeout'
    this.#end(call)
    if (isTelling) this.#outage.onFailure(failure)
    if (!isInDoubt(call)) return call.reject(storeErrorOf(call.request, failure, definite))
    const code = ERROR_CODES[failure.code] ? 'unknown' : failure.code
    call.reject(storeErrorOf(call.request, { ...failure, code }, false))
  }

  #end(call: Call): void {
    if (call.state === 'settled') return
    call.become('settled')
    if (call.number) release(call.number)
    call.forgetSignal?.()
    this.#calls.delete(call)
    if (this.#calls.size > 0) return
    this.#waiting = { reads: [], writes: [] }
    this.#backingOff = []
    this.#onIdle?.()
  }

  #onAlarm(nowMs: number): void {
    this.#outage.tick(nowMs, this.#calls.size === 0)
    this.#outage.checkProbe()
    let nextMs = nowMs + SUSPECT_MS
    const overdue: Call[] = []
    for (const call of this.#calls) {
      if (call.deadlineMs <= nowMs) overdue.push(call)
      else nextMs = Math.min(nextMs, call.deadlineMs)
    }
    if (overdue.length > 0) this.#expireSoon(overdue)
    nextMs = Math.min(nextMs, this.#route.check(nowMs))
    const backingOff = this.#backingOff
    this.#backingOff = []
    for (const call of backingOff) {
      if (call.state !== 'backingOff') continue
      if (call.dueMs <= nowMs) this.#send(call, nowMs)
      else {
        this.#backingOff.push(call)
        nextMs = Math.min(nextMs, call.dueMs)
      }
    }
    this.#sendWaiting()
    if (this.#calls.size > 0) this.#alarm.schedule(nextMs, nowMs)
  }
}

function needsLeader({ isLocal, verb }: LibraryRequest): boolean {
  return !isLocal && verb !== 'stats'
}

/** The other exchanges of a connection are the route's own requests. */
function attemptsIn(exchanges: readonly Exchange[]): Attempt[] {
  return exchanges.filter((exchange) => exchange instanceof Attempt)
}

/** How long to wait for the reply to an idempotent write before also sending it elsewhere. */
function resendDelayMs({ inDoubtCount, bytes }: Call): number {
  return STALL_MS * 2 ** (inDoubtCount - 1) + Math.floor(bytes / SLOW_BYTES_PER_MS)
}
