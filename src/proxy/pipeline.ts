/**
 * Sends the operations of one client connection, and retries them, so that each takes effect once
 * and, within a shard, in the order sent. client/cluster/retry.ts decides what may be retried.
 *
 * - Reads overlap only with reads, and writes only with writes.
 * - Operations that overlap in one shard use one link, on which the server keeps their order.
 * - A write that overlaps with its predecessor names it (`after`), so the log applies it only if
 *   that one was applied. Where that is not possible, it waits.
 * - After any failure, nothing is sent until every attempt has ended. Then all unsettled operations
 *   are sent again in order, and so are the reads behind them, which may have seen an older state.
 *
 * As at a server, timeouts do not add up. An operation that waited behind a failed one, and whose
 * own shard is unavailable too, gets only the rest of the timeout since its arrival. Any other gets
 * the full timeout when its turn comes, so that a long pipeline does not fail for its length.
 */
import { quickBackoffMs } from '../client/backoff.ts'
import type { ServerConnection } from '../client/cluster/connection.ts'
import type { ValueHeader } from '../client/cluster/reply-parser.ts'
import { afterRefusal, isInDoubt, isTooLate, mayRepeat } from '../client/cluster/retry.ts'
import { onceLineOf, release } from '../client/cluster/sequencer.ts'
import type { Io } from '../io/io.ts'
import {
  type ErrorReply,
  errorReplyOf,
  isProgress,
  NOT_STORED,
  newShardIn,
  OUTCOME_UNKNOWN,
} from '../protocol/memcached/error-replies.ts'
import type { ProxyMetrics } from './metrics.ts'
import type { Operation, OperationOwner, ShardLane } from './operation.ts'
import type { Pool } from './pool.ts'
import { ReplyData, type ReplyMemory } from './reply-data.ts'
import type { SharedRoute } from './shared-route.ts'
import { Share, WINDOW_BYTES, type Window } from './window.ts'

/** What all pipelines of a proxy share. */
export interface PipelineContext {
  readonly io: Io
  readonly requestTimeoutMs: number
  readonly metrics: ProxyMetrics
  /** Changes whenever keys are routed differently. */
  readonly mapVersion: number
  /** Calls the pipeline's `check` regularly until it is idle. */
  watch(pipeline: Pipeline): void
}

export interface PipelineOwner extends ReplyMemory {
  /** Called for each operation, in order. */
  onSettled(operation: Operation, line: string, nowMs: number): void
  /** Called before an operation that timed out is settled. */
  onTimeout(): void
  /** Whether the client has read enough of its replies for more values to be requested. */
  wantsValues(): boolean
}

/**
 * The limit of keys in flight. It falls to 1 on a failure, and grows on success. Repeated failures thus
 * do not resend a long pipeline each time.
 */
const KEYS_IN_FLIGHT = { initial: 256, max: 1_024 } as const
/** A link is congested if an unexpectedly large value begins this long after its request. */
const CONGESTED_MS = 100

const NOT_READ = 'SERVER_ERROR no leader confirmed the read'
const NO_MEMORY_FOR_VALUE = `${OUTCOME_UNKNOWN}: the proxy has no memory for the value: read it again`

export class Pipeline implements OperationOwner {
  /** Whether the context is checking it. */
  isWatched = false
  /** Whether the client is gone. Then only requests that change something are still sent. */
  isAbandoned = false
  readonly #context: PipelineContext
  readonly #pool: Pool
  readonly #owner: PipelineOwner
  readonly #data: ReplyData
  /** The undelivered operations form a linked list. The first one has not settled. */
  #first: Operation | null = null
  #last: Operation | null = null
  /** The next operation to send, and its predecessor unless it is the first. */
  #next: Operation | null = null
  #beforeNext: Operation | null = null
  readonly #lanes: ShardLane[] = []
  #keyCountMax: number = KEYS_IN_FLIGHT.initial
  /** Of the operations in flight: their keys, their kind, and the map that routed them. */
  #keyCount = 0
  #isWriting = false
  #isExclusive = false
  #mapVersion = 0
  /** Whether an attempt has failed, so that the operations must be sent again. */
  #isBroken = false
  /** Whether a write has named a predecessor without a record. Until idle, all writes are logged. */
  #needsRecords = false
  /** When an operation last timed out, and when one last waited for the client to read. */
  #failedMs = Number.NEGATIVE_INFINITY
  #blockedMs = Number.NEGATIVE_INFINITY

  constructor(context: PipelineContext, pool: Pool, owner: PipelineOwner) {
    this.#context = context
    this.#pool = pool
    this.#owner = owner
    this.#data = new ReplyData(owner)
  }

  get isIdle(): boolean {
    return this.#first === null
  }

  add(operation: Operation, arrivedMs: number, nowMs: number): void {
    operation.owner = this
    operation.arrivedMs = arrivedMs
    if (!this.#first) this.#needsRecords = false
    if (!this.#next) this.#beforeNext = this.#last
    if (this.#last) this.#last.later = operation
    else this.#first = operation
    this.#last = operation
    if (!this.isWatched) this.#context.watch(this)
    if (this.#next) return // it waits behind that one
    this.#next = operation
    this.#advance(nowMs)
  }

  /** Fails the operations that are overdue, and retries those whose backoff has ended. */
  check(nowMs: number): void {
    this.#advance(nowMs)
    while (this.#first?.lane && this.#leftMs(this.#first, nowMs) <= 0) {
      this.#giveUp(this.#first, nowMs)
      this.#deliver(nowMs)
      this.#advance(nowMs)
    }
  }

  /** Sends what may be sent now. */
  readonly advance = (): void => {
    if (this.#first) this.#advance(this.#context.io.clock.monotonicMs())
  }

  /** Forgets all operations. Their replies are never delivered. */
  abort(): void {
    for (let operation = this.#first; operation; operation = operation.later) {
      if (operation.state === 'attempting') this.#endAttempt(operation)
      releaseNumber(operation)
    }
    this.#first = this.#last = this.#next = null
  }

  // ---------------------------------------------------------------- sending

  #advance(nowMs: number): void {
    if (this.#isBroken) {
      this.#deliver(nowMs) // the operations before the failed one
      if (this.#keyCount > 0) return
      this.#restart()
    }
    for (let operation = this.#next; operation; operation = this.#next) {
      if (operation.state === 'waiting' && this.#needsSplit(operation)) this.#split(operation)
      else if (operation.state === 'waiting' && !this.#start(operation, nowMs)) break
      else {
        this.#beforeNext = operation
        this.#next = operation.later
      }
    }
    this.#deliver(nowMs)
  }

  #restart(): void {
    this.#isBroken = false
    for (let operation = this.#first; operation; operation = operation.later) {
      if (operation !== this.#first) operation.lane = null // its turn comes again
      if (operation.isWrite) continue
      operation.state = 'waiting'
      this.#data.drop(operation)
    }
    this.#next = this.#first
  }

  /** Whether a read's values did not fit in memory, or would fill its link's window. */
  #needsSplit(operation: Operation): boolean {
    if (operation.keyCount === 1 || this.isAbandoned || operation.isObsolete) return false
    const { guessBytes } = this.#pool.routeTo(this.#pool.shardOf(operation.hash)).windows.reads
    return operation.isDropped || this.#data.expectedBytes(operation, guessBytes) > WINDOW_BYTES
  }

  /** Replaces the next operation by one read per key. */
  #split(operation: Operation): void {
    let last = this.#first === operation ? null : this.#beforeNext
    const { owner, arrivedMs } = operation
    for (const part of operation.split()) {
      Object.assign(part, { owner, arrivedMs, isInserted: true, later: operation })
      if (this.#next === operation) this.#next = part
      if (last) last.later = part
      else this.#first = part
      last = part
    }
    operation.isDropped = false
    operation.lane = null
  }

  /** Sends an operation, or settles it. @returns false if it must wait. */
  #start(operation: Operation, nowMs: number): boolean {
    const { mapVersion } = this.#context
    const { isWrite, hash } = operation
    const isBusy = this.#keyCount > 0
    if (isBusy && (isWrite !== this.#isWriting || this.#isExclusive)) return false
    if (isBusy && (mapVersion !== this.#mapVersion || this.#keyCount >= this.#keyCountMax))
      return false
    const isUseless = this.isAbandoned && !isWrite && !operation.mayChange
    if (isUseless || operation.isObsolete) return this.#settle(operation, 'END')
    const neededBytes = operation.isDropped && !isWrite ? operation.dataBytes : 0
    if (operation.readsValues && !this.#hasRoomForValues(operation, neededBytes)) {
      this.#blockedMs = nowMs
      return false
    }

    const home = this.#pool.shardOf(hash)
    if (!operation.number) operation.route = this.#pool.routeTo(operation.redirect ?? home)
    const shared = operation.route as SharedRoute
    const lane = this.#laneOf(home)
    if (!operation.lane) operation.startedMs = this.#startOf(operation, nowMs)
    operation.lane = lane
    const leftMs = this.#leftMs(operation, nowMs)
    if (leftMs <= 0 || isTooLate(operation, leftMs)) return this.#giveUp(operation, nowMs)
    if (operation.dueMs > nowMs) return false

    // Later operations for its key would take another route, and could overtake it.
    const isExclusive = hash === null || shared.route.position.index !== home
    if (isBusy && isExclusive) return false
    const link = shared.linkFor(isWrite, nowMs, this.advance)
    const before = lane.last?.state === 'attempting' ? lane.last : null
    if (!link || (before && !shared.spares.mayContinue(before.link, link))) return false
    const window = windowOf(operation)
    const cost = this.#data.costOf(operation, before !== null, window.guessBytes)
    if (!window.admits(lane.share, cost)) return false
    if (isWrite && !this.#number(operation, link, before, nowMs)) return false

    const { number } = operation
    operation.onceLine = number ? onceLineOf(number, before?.number?.number) : ''
    operation.state = 'attempting'
    operation.link = before?.link ?? (isWrite ? shared.spares.choose(link, nowMs) : link)
    operation.isRecordNamed = this.#needsRecords
    operation.isDropped = false
    operation.dataBytes = 0
    operation.link.send(operation)
    operation.blindKeyCount = this.#data.isBlind(operation) ? operation.keyCount : 0
    window.take(lane.share, cost, operation)
    if (neededBytes > 0) this.#data.hold(operation, neededBytes)
    lane.last = operation
    this.#keyCount += operation.keyCount
    this.#isWriting = isWrite
    this.#isExclusive = isExclusive
    this.#mapVersion = mapVersion
    return true
  }

  /** @param neededBytes The size of values that were dropped before; 0 if there were none. */
  #hasRoomForValues(operation: Operation, neededBytes: number): boolean {
    if (!this.#owner.wantsValues()) return false
    return (
      neededBytes === 0 || this.#data.mayHold(operation, neededBytes, operation === this.#first)
    )
  }

  #laneOf(shard: number): ShardLane {
    this.#lanes[shard] ??= {
      share: new Share(this.advance),
      last: null,
      answeredMs: Number.NEGATIVE_INFINITY,
      failedMs: Number.NEGATIVE_INFINITY,
    }
    return this.#lanes[shard]
  }

  /**
   * Gives a write a number, by which the servers deduplicate it.
   * @param before The write in flight that it must not overtake.
   * @returns false if it must wait.
   */
  #number(
    write: Operation,
    link: ServerConnection,
    before: Operation | null,
    nowMs: number,
  ): boolean {
    const shared = write.route as SharedRoute
    const { numbers } = shared.route
    if (!write.number && !shared.mayNumber(link, nowMs, this.advance)) return false
    if (before) {
      if (!before.number) return false
      const isSameSession = write.number
        ? write.number.session === before.number.session
        : numbers.continues(before.number)
      if (!isSameSession) return false
    }
    write.number ??= numbers.next(nowMs)
    return true
  }

  // ---------------------------------------------------------------- replies

  onValueStart(operation: Operation, header: ValueHeader): void {
    const { length } = header
    if (operation.readsValues) this.#data.noteValue(length)
    if (this.#isCongesting(operation, length)) {
      windowOf(operation).guess(length)
      return operation.link?.reset('was sending more than one client may have in flight')
    }
    if (this.isAbandoned) operation.isDropped = true
    this.#data.startValue(operation, header, operation === this.#first)
  }

  /**
   * Whether this client's reads hold up a link, because their values are far larger than they were
   * charged for. Replies cannot be cancelled, so the link is replaced, and all its reads repeated.
   */
  #isCongesting(operation: Operation, valueBytes: number): boolean {
    const { isWrite, lane, chargedBytes, keyCount, blindKeyCount, sentMs } = operation
    if (isWrite || valueBytes * keyCount <= 2 * chargedBytes) return false
    const ownKeyCount = keyCount + (lane?.share.count ?? 1) - 2
    // Many new clients may be asking for the same values.
    const otherKeyCount = blindKeyCount && windowOf(operation).blindKeyCount - blindKeyCount
    if ((ownKeyCount + otherKeyCount) * valueBytes < WINDOW_BYTES) return false
    return this.#context.io.clock.monotonicMs() - sentMs > CONGESTED_MS
  }

  onValuePart(operation: Operation, bytes: Buffer, start: number, end: number): void {
    this.#data.addPart(operation, bytes, start, end)
  }

  onReply(operation: Operation, line: string): void {
    const nowMs = this.#context.io.clock.monotonicMs()
    const error = errorReplyOf(line)
    this.#endAttempt(operation)
    if (error) this.#onError(operation, error, nowMs)
    else {
      this.#answered(operation, nowMs)
      this.#data.noteReply(operation)
      if (!operation.isDropped || this.isAbandoned) this.#settle(operation, line)
      else if (operation.isWrite) this.#settle(operation, NO_MEMORY_FOR_VALUE)
      else this.#retry(operation, null, 0) // it is read again once there is memory
    }
    this.#advance(nowMs)
  }

  #onError(operation: Operation, reply: ErrorReply, nowMs: number): void {
    const { line, kind } = reply
    if (kind === 'wouldChange' && !operation.isWrite) {
      this.#answered(operation, nowMs)
      operation.becomeWrite()
      return this.#retry(operation, null, 0)
    }
    const { numbers, refresher } = (operation.route as SharedRoute).route
    const { refusalMs, number } = operation
    const decision = afterRefusal(operation, reply, nowMs)
    if (isProgress(reply)) this.#answered(operation, nowMs)
    if (kind === 'sessionOver' && number) numbers.onSessionExpired(number)
    if (decision === 'redirect') {
      const shard = newShardIn(reply)
      // Two shards may briefly redirect to each other.
      const isFirst = shard !== null && operation.redirect === null
      numbers.moved()
      refresher.soon()
      operation.redirect = shard
      return isFirst ? this.#retry(operation, line, 0) : this.#backOff(operation, line, nowMs)
    }
    if (decision === 'renumber') {
      operation.redirect = null
      return this.#backOff(operation, `${NOT_STORED}: its session has expired`, nowMs)
    }
    if (decision === 'fail') return this.#fail(operation, reply, nowMs)
    if (kind !== 'outOfOrder') return this.#backOff(operation, line, nowMs)
    // The server refused only what the proxy had added to the request.
    operation.refusalMs = refusalMs
    this.#repeatLogged(operation, line)
  }

  onLost(operation: Operation, why: string): void {
    this.#endAttempt(operation)
    const line = `${errorOf(operation)}: ${why}`
    if (mayRepeat(operation)) this.#retry(operation, line, 0)
    else this.#settle(operation, line)
    this.#advance(this.#context.io.clock.monotonicMs())
  }

  onDiscarded(operation: Operation): void {
    this.#endAttempt(operation)
    this.#retry(operation, null, 0)
    this.#advance(this.#context.io.clock.monotonicMs())
  }

  // ---------------------------------------------------------------- deadlines

  /** When the timeout begins for an operation whose turn has come. */
  #startOf({ arrivedMs, route }: Operation, nowMs: number): number {
    if (this.#failedMs <= arrivedMs) return nowMs
    return route?.route.servers.isLeaderResponsive ? nowMs : arrivedMs
  }

  /** The time does not count while the shard makes progress, or the client does not read. */
  #leftMs({ arrivedMs, startedMs, lane }: Operation, nowMs: number): number {
    const { answeredMs, failedMs } = lane as ShardLane
    const isBehindTimeout = failedMs > arrivedMs && failedMs > answeredMs
    const sinceMs = Math.max(isBehindTimeout ? arrivedMs : startedMs, answeredMs, this.#blockedMs)
    return sinceMs + this.#context.requestTimeoutMs - nowMs
  }

  /** Settles an operation whose time is up. */
  #giveUp(operation: Operation, nowMs: number): true {
    const { link, failure } = operation
    const { route } = operation.route as SharedRoute
    const lane = operation.lane as ShardLane
    if (link) this.#endAttempt(operation)
    lane.failedMs = this.#failedMs = nowMs
    this.#owner.onTimeout()
    const error = errorOf(operation)
    if (failure?.startsWith(error)) return this.#settle(operation, route.explain(failure))
    const why = link ? `server ${link.server} did not answer` : (route.why ?? 'no server answers')
    const waited = `waited ${this.#context.requestTimeoutMs} ms`
    return this.#settle(operation, route.explain(`${error}: ${why}, ${waited}`))
  }

  // ---------------------------------------------------------------- outcomes

  #endAttempt(operation: Operation): void {
    operation.state = 'waiting'
    operation.link = null
    this.#keyCount -= operation.keyCount
    windowOf(operation).release((operation.lane as ShardLane).share, operation)
  }

  #answered(operation: Operation, nowMs: number): void {
    const { lane, keyCount } = operation
    this.#keyCountMax = Math.min(KEYS_IN_FLIGHT.max, this.#keyCountMax + keyCount)
    // A read behind a failed one is repeated with it, so its reply is no progress.
    const isBehindFailure = operation !== this.#first && lane === this.#first?.lane
    if (lane && !isBehindFailure) lane.answeredMs = nowMs
  }

  /** @param failure null if the attempt did not fail, but must be repeated. */
  #retry(operation: Operation, failure: string | null, dueMs: number): void {
    if (failure !== null) this.#context.metrics.retryCount++
    operation.failure = failure
    operation.dueMs = dueMs
    this.#data.drop(operation)
    if (!isInDoubt(operation)) releaseNumber(operation)
    this.#isBroken = true
    this.#keyCountMax = 1
  }

  /** Unless an earlier attempt has failed, the predecessor only changed nothing, and was not logged. */
  #repeatLogged(operation: Operation, line: string): void {
    const keyCountMax = this.#keyCountMax
    this.#needsRecords = true
    this.#retry(operation, null, 0)
    operation.failure = line
    this.#keyCountMax = keyCountMax
  }

  #backOff(operation: Operation, failure: string, nowMs: number): void {
    const delayMs = quickBackoffMs(++operation.failureCount, this.#context.io.random)
    operation.route?.route.refresher.soon()
    this.#retry(operation, failure, nowMs + delayMs)
  }

  /** Settles an operation with a refusal that a retry would get too. */
  #fail(operation: Operation, { kind, line, message }: ErrorReply, nowMs: number): void {
    const isUnknown = isInDoubt(operation) && kind !== 'tooLarge' && kind !== 'unknown'
    if (kind !== 'unknown') this.#answered(operation, nowMs)
    this.#data.drop(operation)
    this.#settle(
      operation,
      isUnknown ? `${OUTCOME_UNKNOWN}: its retry was refused: ${message}` : line,
    )
  }

  #settle(operation: Operation, line: string): true {
    operation.state = 'settled'
    operation.line = line
    if (operation.data !== '' && errorReplyOf(line)) this.#data.drop(operation)
    releaseNumber(operation)
    return true
  }

  #deliver(nowMs: number): void {
    for (let first = this.#first; first?.state === 'settled'; first = this.#first) {
      this.#first = first.later
      if (!first.later) this.#last = null
      if (this.#next === first) this.#next = first.later
      this.#data.hold(first, 0)
      this.#owner.onSettled(first, first.line, nowMs)
      // A lane or a link may refer to it for long.
      first.later = null
      first.releaseBody()
      first.data = first.text = ''
    }
  }
}

function windowOf({ route, isWrite }: Operation): Window {
  const { windows } = route as SharedRoute
  return isWrite ? windows.writes : windows.reads
}

/** The start of the error for an operation that got no reply. */
function errorOf(operation: Operation): string {
  if (!operation.isWrite) return NOT_READ
  return isInDoubt(operation) ? OUTCOME_UNKNOWN : NOT_STORED
}

function releaseNumber(operation: Operation): void {
  if (operation.number) release(operation.number)
  operation.number = null
}
