/** One API call until it settles, and its attempts. A call may be sent several times. */
import type { Exchange, RequestOutput, ServerConnection } from './cluster/connection.ts'
import { ProtocolError } from './cluster/reply-parser.ts'
import { acceptedReply, isInDoubt, noteSent, type Retryable } from './cluster/retry.ts'
import { onceLineOf, type WriteNumber, type WriteSequencer } from './cluster/sequencer.ts'
import type { StoreError } from './errors.ts'
import type { Failure } from './failures.ts'
import { ItemCollector, type RawItem } from './item-collector.ts'
import type { LibraryRequest } from './requests.ts'

/** A call is `waiting` until a server may be tried, and `attempting` while it has an `attempt`. */
export type CallState = 'waiting' | 'attempting' | 'backingOff' | 'settled'

export class Call implements Retryable {
  readonly request: LibraryRequest
  readonly isWrite: boolean
  readonly timeoutMs: number
  deadlineMs: number
  readonly bytes: number
  readonly resolve: (result: unknown) => void
  readonly reject: (error: StoreError) => void
  signal: AbortSignal | undefined = undefined
  /** Removes the listener from `signal`. */
  forgetSignal: (() => void) | null = null
  state: CallState = 'waiting'
  attempt: Attempt | null = null
  number: WriteNumber | null = null
  inDoubtCount = 0
  outstandingCount = 0
  sentMs = 0
  refusalMs = 0
  /** The number of transient failures, and the last one. */
  failureCount = 0
  lastFailure: Failure | null = null
  /** When its backoff ends. */
  dueMs = 0
  /** Its neighbours in `PendingCalls`. */
  older: Call | null = null
  newer: Call | null = null

  constructor(
    request: LibraryRequest,
    timeoutMs: number,
    nowMs: number,
    resolve: (result: unknown) => void,
    reject: (error: StoreError) => void,
  ) {
    this.request = request
    this.isWrite = !request.isRead
    this.timeoutMs = timeoutMs
    this.deadlineMs = nowMs + timeoutMs
    this.bytes = request.text.length + (request.body?.length ?? 0)
    this.resolve = resolve
    this.reject = reject
  }

  /** Ends the current attempt, if there is one. A reply to it is then late. */
  become(state: Exclude<CallState, 'attempting'>): void {
    const { attempt } = this
    if (attempt) attempt.state = attempt.state === 'sent' ? 'superseded' : 'ended'
    this.attempt = null
    this.state = state
  }
}

export interface AttemptOwner {
  readonly numbers: WriteSequencer
  /** @returns whether the line matches the call. If not, no later reply can be trusted. */
  onReply(
    attempt: Attempt,
    line: string,
    items: readonly RawItem[],
    statistics: readonly string[],
  ): boolean
  /** A reply to a numbered write that was also sent elsewhere, or is about to be. */
  onLateReply(call: Call, line: string, items: readonly RawItem[]): void
  /** The reply to a read was not confirmed. */
  onDiscarded(call: Call): void
}

/** An attempt is `superseded` if its call moved on after it was sent, and before its reply. */
export type AttemptState = 'queued' | 'sent' | 'superseded' | 'ended'

export class Attempt extends ItemCollector implements Exchange {
  readonly call: Call
  readonly connection: ServerConnection
  state: AttemptState = 'queued'
  readonly #owner: AttemptOwner
  /** The sequence number that it was sent with. */
  #number: WriteNumber | null = null

  /** Queues the call on the connection. */
  constructor(call: Call, connection: ServerConnection, owner: AttemptOwner) {
    super()
    this.call = call
    this.connection = connection
    this.#owner = owner
    call.attempt = this
    call.state = 'attempting'
    connection.send(this)
  }

  /** For a numbered write, the reply to any attempt with its current number is valid. */
  isAwaited(): boolean {
    const { state, call } = this
    if (state !== 'superseded') return state !== 'ended'
    return call.number !== null && call.number === this.#number && call.state !== 'settled'
  }

  get needsConfirmation(): boolean {
    const { isRead, isLocal, verb } = this.call.request
    return isRead && !isLocal && verb !== 'stats'
  }

  get needsRecord(): boolean {
    return isInDoubt(this.call)
  }

  onDiscarded(): void {
    const { call, state } = this
    call.outstandingCount--
    this.state = 'ended'
    if (state === 'sent') this.#owner.onDiscarded(call)
  }

  writeTo(output: RequestOutput, nowMs: number): void {
    const { call } = this
    const { text, body } = call.request
    this.state = 'sent'
    noteSent(call, nowMs)
    if (call.isWrite) call.number ??= this.#owner.numbers.next(nowMs)
    this.#number = call.number
    // Copy the body: the program may modify it once the call settles, which can happen before the
    // socket has sent it.
    output.add(call.number ? onceLineOf(call.number) + text : text, body && Buffer.from(body))
    if (body) output.add('\r\n', null)
  }

  protected onItems(reply: string, items: readonly RawItem[], statistics: readonly string[]): void {
    const { call, state } = this
    const line = acceptedReply(call, reply)
    const isAwaited = this.isAwaited()
    call.outstandingCount--
    this.state = 'ended'
    if (state === 'superseded') {
      if (isAwaited) this.#owner.onLateReply(call, line, items)
    } else if (!this.#owner.onReply(this, line, items, statistics)) {
      throw new ProtocolError('a reply does not match its request')
    }
  }
}
