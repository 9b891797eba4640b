/**
 * Sends the operations of one client connection, and retries them, so that each takes effect once
 * and, within a shard, in the order sent.
 *
 * - Reads overlap only with reads, and writes only with writes.
 * - Operations that overlap in one shard use one link, on which the server keeps their order.
 * - A write that overlaps with its predecessor names it (`after`), so the log applies it only if
 *   that one was applied. Where that is not possible, it waits.
 * - After any failure, nothing is sent until every attempt has ended. Then all unsettled operations
 *   are sent again in order, and so are the reads behind them, which may have seen an older state.
 * - A write keeps its number for as long as an attempt of it may be applied.
 */
import { backoffMs } from '../client/backoff.ts'
import { lineOf } from '../client/numbers.ts'
import type { Io } from '../io/io.ts'
import { shardMovedTo } from '../protocol/commands/migration-lines.ts'
import { OUT_OF_ORDER, SESSION_OVER } from '../protocol/commands/session-lines.ts'
import { WOULD_CHANGE } from '../protocol/memcached/meta.ts'
import { DENIED, OLDER_SERVERS } from '../protocol/memcached/replies.ts'
import { TOO_LARGE_LINE } from '../protocol/memcached/text.ts'
import type { Link } from './link.ts'
import type { ProxyMetrics } from './metrics.ts'
import { joined, type Lane, type Operation, type OperationOwner } from './operation.ts'
import type { Pool } from './pool.ts'
import type { Fragment } from './reply-framer.ts'
import { BACKOFF_STEPS_MAX, type Route } from './route.ts'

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

export interface PipelineOwner {
  /** Called for each operation, in order. */
  onSettled(operation: Operation, line: string, nowMs: number): void
  /** Whether the client has read enough of its replies for more values to be requested. */
  wantsValues(): boolean
  /**
   * Whether the data of undelivered replies may grow to `bytes`. If not, `advance` is called later.
   * @param isNext Whether the data is a single value that the client is waiting for.
   */
  mayHold(bytes: number, isNext: boolean, isWrite: boolean): boolean
  onHeld(bytes: number): void
}

/** The total weight of operations in flight. It falls to 1 on a failure, and grows on success. */
const WINDOW = { initial: 256, max: 1_024 } as const

const NOT_STORED = 'SERVER_ERROR not stored'
const UNKNOWN = 'SERVER_ERROR outcome unknown'
const NOT_READ = 'SERVER_ERROR no leader confirmed the read'
const NO_MEMORY_FOR_VALUE = `${UNKNOWN}: the proxy has no memory for the value: read it again`

export class Pipeline implements OperationOwner {
  /** Whether the context is checking it. */
  isWatched = false
  /** Whether the client is gone. Then only requests that change something are still sent. */
  isAbandoned = false
  readonly #context: PipelineContext
  readonly #pool: Pool
  readonly #owner: PipelineOwner
  /** The undelivered operations form a linked list. The first one has not settled. */
  #first: Operation | null = null
  #last: Operation | null = null
  /** The next operation to send. */
  #next: Operation | null = null
  readonly #lanes: Lane[] = []
  #window: number = WINDOW.initial
  /** Of the operations in flight: their weight, their kind, and the map that routed them. */
  #weight = 0
  #isWriting = false
  #isExclusive = false
  #mapVersion = 0
  /** Whether an attempt has failed, so that the operations must be sent again. */
  #isBroken = false
  #heldBytes = 0

  constructor(context: PipelineContext, pool: Pool, owner: PipelineOwner) {
    this.#context = context
    this.#pool = pool
    this.#owner = owner
  }

  get isIdle(): boolean {
    return this.#first === null
  }

  add(operation: Operation, nowMs: number): void {
    operation.owner = this
    operation.arrivedMs = nowMs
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
    while (this.#first?.lane?.isWaiting && this.#leftMs(this.#first, nowMs) <= 0) {
      this.#giveUp(this.#first)
      this.#deliver(nowMs)
    }
    this.#advance(nowMs)
  }

  /** Sends what may be sent now. */
  readonly advance = (): void => {
    if (this.#first) this.#advance(this.#context.io.clock.monotonicMs())
  }

  /** Forgets all operations. Their replies are never delivered. */
  abort(): void {
    for (let operation = this.#first; operation; operation = operation.later) {
      operation.link = null
      this.#releaseNumber(operation)
    }
    this.#first = this.#last = this.#next = null
  }

  // ---------------------------------------------------------------- sending

  #advance(nowMs: number): void {
    if (this.#isBroken) {
      if (this.#weight > 0) return
      this.#restart()
    }
    for (let operation = this.#next; operation; operation = this.#next) {
      if (operation.line === null && !this.#start(operation, nowMs)) break
      this.#next = operation.later
    }
    this.#deliver(nowMs)
  }

  #restart(): void {
    this.#isBroken = false
    let before: Operation | null = null
    for (let operation = this.#first; operation; operation = operation.later) {
      if (!operation.isWrite) {
        operation.line = null
        this.#dropData(operation)
        if (operation.isDropped) this.#split(operation, before)
      }
      before = operation
    }
    this.#next = this.#first
  }

  /** Replaces a read whose values did not fit in memory by one read per key. */
  #split(operation: Operation, before: Operation | null): void {
    let last = before
    for (const part of operation.split()) {
      const { owner, arrivedMs } = operation
      Object.assign(part, { owner, arrivedMs, isInserted: true, later: operation })
      if (last) last.later = part
      else this.#first = part
      last = part
      operation.isDropped = false
    }
  }

  /** Sends an operation, or settles it. @returns false if it must wait. */
  #start(operation: Operation, nowMs: number): boolean {
    const { mapVersion } = this.#context
    const { isWrite, hash } = operation
    const isBusy = this.#weight > 0
    if (isBusy && (isWrite !== this.#isWriting || this.#isExclusive)) return false
    if (isBusy && (mapVersion !== this.#mapVersion || this.#weight >= this.#window)) return false
    const isUseless = this.isAbandoned && !isWrite && !operation.mayChange
    if (isUseless || operation.isObsolete) return this.#settle(operation, 'END')
    if ((!isWrite || operation.isLoggedRead) && !this.#owner.wantsValues()) return false
    const neededBytes = operation.isDropped && !isWrite ? operation.dataBytes : 0
    if (neededBytes > 0 && !this.#mayHold(operation, neededBytes)) return false

    const home = this.#pool.shardOf(hash)
    const lane = this.#laneOf(home)
    operation.lane ??= lane
    if (!operation.lane.isWaiting) {
      operation.lane.isWaiting = true
      operation.lane.sinceMs = nowMs
    }
    // An attempt that would time out before it is refused would make a definite failure indefinite.
    const neededMs = operation.isInDoubt ? 0 : operation.refusalMs
    if (this.#leftMs(operation, nowMs) <= neededMs) return this.#giveUp(operation)
    if (operation.dueMs > nowMs) return false

    if (!operation.number) operation.route = this.#pool.routeTo(operation.redirect ?? home)
    const route = operation.route as Route
    // Later operations for its key would take another route, and could overtake it.
    const isExclusive = hash === null || route.position.index !== home
    if (isBusy && isExclusive) return false
    const link = route.linkFor(isWrite, nowMs, this.advance)
    const before = lane.last?.link ? lane.last : null
    if (!link || (before && before.link !== link)) return false
    if (!isWrite && operation.mayChange && !link.isCurrent) {
      operation.becomeWrite()
      return this.#start(operation, nowMs)
    }
    if (isWrite && !this.#number(operation, link, before, nowMs)) return false

    const { number, text, body } = operation
    link.send(operation, number ? lineOf(number, before?.number?.number) + text : text, body, nowMs)
    operation.link = link
    operation.sentMs = nowMs
    operation.isChained = before !== null
    operation.isDropped = false
    operation.dataBytes = 0
    if (neededBytes > 0) this.#hold(operation, neededBytes)
    lane.last = operation
    this.#weight += operation.weight
    this.#isWriting = isWrite
    this.#isExclusive = isExclusive
    this.#mapVersion = mapVersion
    return true
  }

  #laneOf(shard: number): Lane {
    this.#lanes[shard] ??= { last: null, isWaiting: false, sinceMs: 0 }
    return this.#lanes[shard]
  }

  /**
   * Gives a write a number, if the servers can deduplicate it.
   * @param before The write in flight that it must not overtake.
   * @returns false if it must wait.
   */
  #number(write: Operation, link: Link, before: Operation | null, nowMs: number): boolean {
    const route = write.route as Route
    const canNumber =
      !write.isUnnumbered && (write.isLoggedRead ? link.isCurrent : link.hasSessions)
    if (!canNumber) return !write.number && !before
    if (!write.number && !route.mayNumber(link, nowMs, this.advance)) return false
    if (before) {
      if (!before.number || !link.isCurrent) return false
      const isSameSession = write.number
        ? write.number.session === before.number.session
        : route.numbers.continues(before.number)
      if (!isSameSession) return false
    }
    write.number ??= route.numbers.next(nowMs)
    return true
  }

  // ---------------------------------------------------------------- replies

  onFragment(operation: Operation, fragment: Fragment): void {
    operation.dataBytes += fragment.length
    if (operation.isDropped || this.isAbandoned) return
    const { dataBytes, heldBytes } = operation
    if (dataBytes > heldBytes && !this.#mayHold(operation, dataBytes)) {
      operation.isDropped = true
      return this.#dropData(operation)
    }
    operation.data = joined(operation.data, fragment)
    if (dataBytes > heldBytes) this.#hold(operation, dataBytes)
  }

  #mayHold(operation: Operation, bytes: number): boolean {
    if (operation.isWrite && !operation.isLoggedRead) return true // its data is only a number
    const isNext = operation === this.#first && operation.weight === 1
    const total = this.#heldBytes - operation.heldBytes + bytes
    return this.#owner.mayHold(total, isNext, operation.isWrite)
  }

  #hold(operation: Operation, bytes: number): void {
    if (bytes === operation.heldBytes) return
    this.#heldBytes += bytes - operation.heldBytes
    operation.heldBytes = bytes
    this.#owner.onHeld(this.#heldBytes)
  }

  #dropData(operation: Operation): void {
    operation.data = ''
    this.#hold(operation, 0)
  }

  onReply(operation: Operation, line: string): void {
    const nowMs = this.#context.io.clock.monotonicMs()
    this.#land(operation)
    if (!line.startsWith('SERVER_ERROR ') && !line.startsWith(DENIED)) {
      this.#answered(operation, nowMs)
      if (!operation.isDropped) this.#settle(operation, line)
      else if (operation.isWrite) this.#settle(operation, NO_MEMORY_FOR_VALUE)
      else this.#retry(operation, null, 0) // it is read again once there is memory
    } else if (operation.isWrite) this.#onWriteError(operation, line, nowMs)
    else if (line === WOULD_CHANGE) {
      this.#answered(operation, nowMs)
      operation.becomeWrite()
      this.#retry(operation, null, 0)
    } else if (line.startsWith(DENIED)) this.#fail(operation, line, nowMs)
    else this.#backOff(operation, line, nowMs)
    this.#advance(nowMs)
  }

  #onWriteError(write: Operation, line: string, nowMs: number): void {
    const route = write.route as Route
    const shard = shardMovedTo(line)
    if (shard !== undefined) {
      // This outcome is recorded under its number, so no attempt was or will be applied.
      write.isInDoubt = false
      route.numbers.moved()
      route.refreshSoon()
      // Two shards may briefly redirect to each other.
      const isFirst = shard !== null && write.redirect === null
      write.redirect = shard
      return isFirst ? this.#retry(write, line, 0) : this.#backOff(write, line, nowMs)
    }
    if (line === SESSION_OVER && write.number) {
      route.numbers.onSessionExpired(write.number)
      route.refreshSoon()
      if (write.isInDoubt) return this.#fail(write, line, nowMs)
      write.redirect = null
      return this.#backOff(write, `${NOT_STORED}: its session has expired`, nowMs)
    }
    if (line.startsWith(UNKNOWN)) {
      write.isInDoubt = true
      return write.number ? this.#backOff(write, line, nowMs) : void this.#settle(write, line)
    }
    if (!line.startsWith(NOT_STORED)) return this.#fail(write, line, nowMs)
    if (line === OUT_OF_ORDER) return this.#retry(write, line, 0)
    if (line.includes(OLDER_SERVERS) || line.endsWith('not a command')) {
      if (write.isChained) return this.#retry(write, line, 0)
      if (!write.isLoggedRead || !write.number || write.isInDoubt) {
        return this.#fail(write, line, nowMs)
      }
      write.isUnnumbered = true
      return this.#retry(write, line, 0)
    }
    write.refusalMs = nowMs - write.sentMs
    this.#backOff(write, line, nowMs)
  }

  onLost(operation: Operation, why: string, isSent: boolean): void {
    const nowMs = this.#context.io.clock.monotonicMs()
    this.#land(operation)
    if (operation.isWrite && isSent) operation.isInDoubt = true
    const line = `${this.#errorFor(operation)}: ${why}`
    if (operation.isInDoubt && !operation.number) this.#settle(operation, line)
    else this.#retry(operation, line, 0)
    this.#advance(nowMs)
  }

  // ---------------------------------------------------------------- outcomes

  /** Ends the attempt in flight. */
  #land(operation: Operation): void {
    operation.link = null
    this.#weight -= operation.weight
  }

  /** The shard has made progress, so the operations behind this one get their full time. */
  #answered({ lane, weight }: Operation, nowMs: number): void {
    this.#window = Math.min(WINDOW.max, this.#window + weight)
    if (!lane) return
    lane.sinceMs = nowMs
    lane.isWaiting = Boolean(lane.last?.link)
  }

  #leftMs({ arrivedMs, lane }: Operation, nowMs: number): number {
    return Math.max(arrivedMs, lane?.sinceMs ?? nowMs) + this.#context.requestTimeoutMs - nowMs
  }

  /** @param failure null if the attempt did not fail, but must be repeated. */
  #retry(operation: Operation, failure: string | null, dueMs: number): void {
    if (failure !== null) this.#context.metrics.retryCount++
    operation.failure = failure
    operation.dueMs = dueMs
    this.#dropData(operation)
    if (!operation.isInDoubt) this.#releaseNumber(operation)
    this.#isBroken = true
    this.#window = 1
  }

  #backOff(operation: Operation, failure: string, nowMs: number): void {
    const steps = Math.min(++operation.failureCount, BACKOFF_STEPS_MAX)
    operation.route?.refreshSoon()
    this.#retry(operation, failure, nowMs + backoffMs(steps, this.#context.io.random))
  }

  /** Settles an operation with a refusal that a retry would get too. */
  #fail(operation: Operation, line: string, nowMs: number): void {
    const isUnknown = operation.isInDoubt && line !== TOO_LARGE_LINE
    const why = line.slice(line.indexOf(' ') + 1)
    this.#answered(operation, nowMs)
    this.#settle(operation, isUnknown ? `${UNKNOWN}: its retry was refused: ${why}` : line)
  }

  /** Settles an operation whose time is up. */
  #giveUp(operation: Operation): true {
    const { link, failure, route } = operation
    if (link) {
      this.#land(operation)
      if (operation.isWrite) operation.isInDoubt = true
    }
    const error = this.#errorFor(operation)
    if (failure?.startsWith(error)) return this.#settle(operation, failure)
    const why = link ? `server ${link.server} did not answer` : (route?.why ?? 'no server answers')
    return this.#settle(operation, `${error}: ${why}, waited ${this.#context.requestTimeoutMs} ms`)
  }

  #errorFor({ isWrite, isInDoubt }: Operation): string {
    if (!isWrite) return NOT_READ
    return isInDoubt ? UNKNOWN : NOT_STORED
  }

  #settle(operation: Operation, line: string): true {
    operation.line = line
    if (line.startsWith('SERVER_ERROR ')) this.#dropData(operation)
    this.#releaseNumber(operation)
    return true
  }

  #releaseNumber(operation: Operation): void {
    if (operation.number) operation.route?.numbers.end(operation.number)
    operation.number = null
  }

  #deliver(nowMs: number): void {
    for (let first = this.#first; first && first.line !== null; first = this.#first) {
      this.#first = first.later
      if (!first.later) this.#last = null
      if (this.#next === first) this.#next = first.later
      this.#hold(first, 0)
      this.#owner.onSettled(first, first.line, nowMs)
      // A lane or a link may refer to it for long.
      first.later = first.body = null
      first.data = first.text = ''
    }
  }
}
