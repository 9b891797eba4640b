/** One API call until it settles, and its attempts. A call may be sent several times. */
import type { Exchange, RequestOutput, ServerConnection } from './cluster/connection.ts'
import { ProtocolError } from './cluster/reply-parser.ts'
import { acceptedReply, isInDoubt, noteSent, type Retryable } from './cluster/retry.ts'
import { onceLineOf, type WriteNumber, type WriteSequencer } from './cluster/sequencer.ts'
import type { StoreError } from './errors.ts'
import type { Failure } from './failures.ts'
import { ItemCollector, type RawItem } from './item-collector.ts'
import type { KeyTurn, TurnHolder } from './key-order.ts'
import type { LibraryRequest } from './requests.ts'

/**
 * A call is `behind` while it waits for an earlier call on its key, `waiting` until a server may be
 * tried, and `attempting` while it has an `attempt`.
 */
export type CallState = 'behind' | 'waiting' | 'attempting' | 'backingOff' | 'settled'

/** Where a call's result goes. */
interface Outcome {
  readonly resolve: (result: unknown) => void
  readonly reject: (error: StoreError) => void
  readonly onSettled: (turn: KeyTurn) => void
}

export class Call implements Retryable, TurnHolder {
  readonly owner: CallOwner
  readonly request: LibraryRequest
  readonly turn: KeyTurn
  readonly isWrite: boolean
  readonly timeoutMs: number
  deadlineMs: number
  readonly bytes: number
  readonly outcome: Outcome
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
  /** Set if it is never sent, because its shard is down. */
  refusal: Failure | null = null
  /** How often it was refused because its predecessor had not been applied. */
  outOfOrderCount = 0
  /** When its backoff ends. */
  dueMs = 0
  /** Its neighbours in `PendingCalls`. */
  older: Call | null = null
  newer: Call | null = null

  constructor(
    owner: CallOwner,
    request: LibraryRequest,
    turn: KeyTurn,
    timeoutMs: number,
    nowMs: number,
    outcome: Outcome,
  ) {
    this.owner = owner
    this.request = request
    this.turn = turn
    turn.holder = this
    this.isWrite = !request.isRead
    this.timeoutMs = timeoutMs
    this.deadlineMs = nowMs + timeoutMs
    this.bytes = request.text.length + (request.body?.length ?? 0)
    this.outcome = outcome
  }

  resolve(result: unknown): void {
    this.outcome.resolve(result)
    this.outcome.onSettled(this.turn)
  }

  reject(error: StoreError): void {
    this.outcome.reject(error)
    this.outcome.onSettled(this.turn)
  }

  /** The unsettled calls before and after it that have the same key, and also read or write. */
  get previous(): Call | null {
    return (this.turn.previous?.holder ?? null) as Call | null
  }

  get next(): Call | null {
    return (this.turn.next?.holder ?? null) as Call | null
  }

  onTurn(): void {
    if (this.state === 'behind') this.owner.onTurn(this)
  }

  /** Ends the current attempt, if there is one. A reply to it is then late. */
  become(state: Exclude<CallState, 'attempting'>): void {
    const { attempt } = this
    if (attempt) attempt.state = attempt.state === 'sent' ? 'superseded' : 'ended'
    this.attempt = null
    this.state = state
  }
}

export interface CallOwner {
  readonly numbers: WriteSequencer
  /** The call may no longer have to wait for earlier calls. */
  onTurn(call: Call): void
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
  /** The sequence number of the write that must be applied before it; 0 for none. */
  readonly #after: number
  /** The sequence number that it was sent with. */
  #number: WriteNumber | null = null

  /** Queues the call on the connection. */
  constructor(call: Call, connection: ServerConnection) {
    super()
    this.call = call
    this.connection = connection
    this.#after = call.previous?.number?.number ?? 0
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
    // A successor can name only a write that was recorded.
    return isInDoubt(this.call) || (this.call.isWrite && this.call.next !== null)
  }

  onDiscarded(): void {
    const { call, state } = this
    call.outstandingCount--
    this.state = 'ended'
    if (state === 'sent') call.owner.onDiscarded(call)
  }

  writeTo(output: RequestOutput, nowMs: number): void {
    const { call } = this
    const { text, body } = call.request
    this.state = 'sent'
    noteSent(call, nowMs)
    if (call.isWrite) call.number ??= call.owner.numbers.next(nowMs)
    this.#number = call.number
    const once = call.number ? onceLineOf(call.number, call.previous ? this.#after : 0) : ''
    // Copy the body: the program may modify it once the call settles, which can happen before the
    // socket has sent it.
    output.add(once + text, body && Buffer.from(body))
    if (body) output.add('\r\n', null)
  }

  protected onItems(reply: string, items: readonly RawItem[], statistics: readonly string[]): void {
    const { call, state } = this
    const line = acceptedReply(call, reply, call.previous !== null)
    const isAwaited = this.isAwaited()
    call.outstandingCount--
    this.state = 'ended'
    if (state === 'superseded') {
      if (isAwaited) call.owner.onLateReply(call, line, items)
    } else if (!call.owner.onReply(this, line, items, statistics)) {
      throw new ProtocolError('a reply does not match its request')
    }
  }
}
