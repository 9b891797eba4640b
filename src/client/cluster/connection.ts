/**
 * One pipelined connection to one server. Replies are matched to requests by order, so every
 * request must have exactly one reply.
 *
 * Nothing is written before the server has accepted this client. The requests of one event loop
 * turn share one socket write. Under backpressure, further requests queue here and can be
 * withdrawn. When the connection is lost, the owner gets back the unsent requests, which certainly
 * had no effect, separately from the sent ones.
 */

import {
  type Address,
  addressText,
  type Io,
  isDnsFailure,
  type Stream,
  TlsError,
} from '../../io/io.ts'
import {
  acceptProvisionalLine,
  type ProvisionalScope,
} from '../../protocol/memcached/provisional.ts'
import { WRONG_PROTOCOL } from '../../protocol/words.ts'
import { LoginError } from '../login.ts'
import { ProtocolError, type ReplyHandler, ReplyParser, type ValueHeader } from './reply-parser.ts'

export interface RequestOutput {
  /** @param body Follows the text, and must not change afterwards. */
  add(text: string, body: Buffer | null): void
}

/** One request and its reply. */
export interface Exchange extends ReplyHandler {
  /** Whether the request is still to be written, or its reply still matters. */
  isAwaited(connection: ServerConnection): boolean
  /** Called when its turn comes, if it is awaited. */
  writeTo(output: RequestOutput, nowMs: number): void
  /** Whether it would fail with its connection, because it cannot be sent again. */
  readonly needsConnection?: boolean
  /** For a write: whether it needs a recorded result, so that it must be logged. */
  readonly needsRecord?: boolean
  /** For an owner that handles the requests of a lost connection one by one. */
  onLost?(why: string, isSent: boolean): void
  /** Whether it is a linearizable read. Its values must not be used before `onReply`. */
  readonly needsConfirmation?: boolean
  /** Called in place of `onReply` if such a read was not confirmed. It may be sent again at once. */
  onDiscarded?(): void
}

/** A request of the cluster client itself, for `sendFirst`. Its reply is one line. */
export class LineExchange implements Exchange {
  readonly #text: string
  readonly onReply: (line: string) => void

  constructor(text: string, onReply: (line: string) => void) {
    this.#text = text
    this.onReply = onReply
  }

  /** It gives no reason to keep a connection. */
  isAwaited(): boolean {
    return false
  }

  writeTo(output: RequestOutput): void {
    output.add(this.#text, null)
  }

  onValueStart(): void {
    throw new ProtocolError('a value does not match its request')
  }

  onValuePart(): void {}

  onStatistic(): void {}
}

/** Holds back the replies to exchanges that need confirmation; see read-gate.ts. */
export interface ReplyGate {
  /** The exchanges whose replies it holds, in order. */
  readonly held: readonly Exchange[]
  onReadsWritten(nowMs: number): void
  /**
   * Whether to deliver a reply now. If not, the gate delivers or discards it.
   * @param number The position of its request on the connection, from 1.
   */
  passes(exchange: Exchange, line: string, number: number): boolean
  close(): void
}

export interface ConnectionLoss {
  /** Begins with `server` and its address. */
  readonly why: string
  readonly error: Error | null
  /** In request order. The server may have received those that were sent. */
  readonly sent: readonly Exchange[]
  readonly unsent: readonly Exchange[]
}

export interface ConnectionOwner {
  /** Whether a connection is open only once its server has answered. The kernel also accepts for a server that hangs. */
  readonly probes: boolean
  /** Asked before queued requests are written. If it refuses, it calls `scheduleFlush` later. */
  mayWrite(connection: ServerConnection, nowMs: number): boolean
  onOpen(connection: ServerConnection): void
  /** Called after all replies of a chunk. @param wasBlocked Whether it had accepted no requests. */
  onReplies(wasBlocked: boolean): void
  onLost(connection: ServerConnection, loss: ConnectionLoss): void
  /** The stream is closed completely. */
  onClosed(connection: ServerConnection): void
}

/** `reset`: the client closed a healthy connection, to drop the replies that were still to come. */
export type ConnectionState = 'connecting' | 'open' | 'unreachable' | 'lost' | 'reset'

const PROBE = 'mn\r\n'
/** Approximate size of one socket write. Requests that stay queued can still be withdrawn. */
const WRITE_BYTES = 256 * 1024
/** At most this many replies may be outstanding, including those that are no longer awaited. */
const OUTSTANDING_MAX = 100_000
/** Answered exchanges are removed from `#sent` once there are this many. */
const SLACK_MAX = 4_096

export class ServerConnection implements ReplyHandler, RequestOutput {
  readonly server: string
  readonly startedMs: number
  state: ConnectionState = 'connecting'
  /** Whether replies are outstanding and none has come for too long. */
  isStalled = false
  /** Whether its server was the leader, and has sent nothing since another was named. */
  isDeposed = false
  /** The number of requests that were written. */
  requestCount = 0
  gate: ReplyGate | null = null
  readonly #io: Io
  readonly #owner: ConnectionOwner
  readonly #stream: Stream
  readonly #parser = new ReplyParser(this)
  #unsent: Exchange[] = []
  /** In request order. Those before `#head` are answered. */
  #sent: (Exchange | null)[] = []
  #head = 0
  /** The bytes of the next socket write, `#text` last. */
  #chunks: Buffer[] = []
  #chunkBytes = 0
  #text = ''
  #isWritable = true
  #isFlushDue = false
  #wasFull = false
  /** What was last requested by `acceptProvisional`; null if nothing was. */
  #provisional: ProvisionalScope | null = null
  #progressMs: number

  /** @param io Its streams log in. */
  constructor(io: Io, address: Address, owner: ConnectionOwner) {
    this.server = addressText(address)
    this.#io = io
    this.#owner = owner
    this.startedMs = io.clock.monotonicMs()
    this.#progressMs = this.startedMs
    this.#stream = io.network.connect(address, {
      onOpen: () => (owner.probes ? void this.#stream.write(PROBE) : this.#open()),
      onData: (chunk) => this.#onChunk(chunk),
      onDrain: () => {
        this.#isWritable = true
        this.#progressMs = io.clock.monotonicMs()
        this.#flush()
      },
      onEnd: () => this.abandon('closed the connection'),
      onClose: (error) => {
        this.abandon(whyClosed(error, this.isOpen), error)
        owner.onClosed(this)
      },
    })
  }

  get isOpen(): boolean {
    return this.state === 'open'
  }

  get isLost(): boolean {
    return this.state !== 'open' && this.state !== 'connecting'
  }

  /** Since when the server has been silent; null if no reply is outstanding. */
  get silentSinceMs(): number | null {
    if (this.state === 'connecting') return this.startedMs
    return this.#sent.length > this.#head ? this.#progressMs : null
  }

  /** Whether no request needs this connection any more. */
  get isIdle(): boolean {
    const isAwaited = (exchange: Exchange | null) => exchange?.isAwaited(this)
    const isAnyHeld = this.gate?.held.some(isAwaited)
    return !isAnyHeld && !this.#sent.some(isAwaited) && !this.#unsent.some(isAwaited)
  }

  /** How many requests are queued or wait for their replies. */
  get pendingCount(): number {
    return this.#sent.length - this.#head + this.#unsent.length
  }

  /** The written requests whose replies have not been delivered. */
  get sent(): Exchange[] {
    return (this.gate?.held ?? []).concat(this.#sent.slice(this.#head) as Exchange[])
  }

  /** If not, `onReplies` tells when it may. */
  acceptsRequests(): boolean {
    this.#wasFull = this.pendingCount >= OUTSTANDING_MAX
    return !this.isLost && !this.isStalled && !this.#wasFull
  }

  send(exchange: Exchange): void {
    this.#unsent.push(exchange)
    this.scheduleFlush()
  }

  /** Writes a request at once, ahead of those that are queued. The connection must be open. */
  sendFirst(exchange: Exchange, nowMs: number): void {
    this.#begin(exchange, nowMs)
    this.#write()
  }

  /** Asks for provisional replies to all later writes, except for those that need a record. */
  acceptProvisional(nowMs: number): void {
    this.#setProvisional('all', nowMs)
    this.#write()
  }

  /** The reply does not matter: a server that refuses sends no provisional replies. */
  #setProvisional(scope: ProvisionalScope, nowMs: number): void {
    if (scope === this.#provisional) return
    this.#provisional = scope
    this.#begin(new LineExchange(acceptProvisionalLine(scope), () => {}), nowMs)
  }

  /** Removes and returns the requests that were not written. */
  takeUnsent(): Exchange[] {
    const unsent = this.#unsent.filter((exchange) => exchange.isAwaited(this))
    this.#unsent = []
    return unsent
  }

  /** Closes the connection, and returns its requests to the owner. @param why Follows the address. */
  abandon(why: string, error: Error | null = null): void {
    this.#close(this.isOpen ? 'lost' : 'unreachable', why, error)
  }

  /** Like `abandon`, but the server is not at fault. */
  reset(why: string): void {
    this.#close('reset', why, null)
  }

  #close(state: ConnectionState, why: string, error: Error | null): void {
    if (this.isLost) return
    const { sent } = this
    const unsent = this.takeUnsent()
    this.state = state
    this.#sent = []
    this.#head = 0
    this.gate?.close()
    this.#stream.destroy()
    this.#owner.onLost(this, { why: `server ${this.server} ${why}`, error, sent, unsent })
  }

  #open(): void {
    this.state = 'open'
    this.#owner.onOpen(this)
    this.#flush()
  }

  // ---------------------------------------------------------------- writing

  scheduleFlush(): void {
    if (this.#isFlushDue || !this.isOpen) return
    this.#isFlushDue = true
    this.#io.timers.soon(this.#flushDue)
  }

  readonly #flushDue = (): void => {
    this.#isFlushDue = false
    this.#flush()
  }

  #flush(): void {
    if (!this.isOpen || !this.#isWritable || this.#unsent.length === 0) return
    const nowMs = this.#io.clock.monotonicMs()
    if (!this.#owner.mayWrite(this, nowMs)) return
    const unsent = this.#unsent
    let at = 0
    let needsConfirmation = false
    while (at < unsent.length && this.#isWritable) {
      const exchange = unsent[at++] as Exchange
      if (exchange.isAwaited(this)) this.#begin(exchange, nowMs)
      needsConfirmation ||= exchange.needsConfirmation === true
      if (at === unsent.length || this.#chunkBytes + this.#text.length >= WRITE_BYTES) this.#write()
    }
    this.#unsent = at === unsent.length ? [] : unsent.slice(at)
    if (needsConfirmation) this.gate?.onReadsWritten(nowMs)
  }

  #begin(exchange: Exchange, nowMs: number): void {
    const needsRecord = this.#provisional === null ? undefined : exchange.needsRecord
    if (needsRecord !== undefined) this.#setProvisional(needsRecord ? 'fills' : 'all', nowMs)
    if (this.#sent.length === this.#head) this.#progressMs = nowMs
    this.#sent.push(exchange)
    this.requestCount++
    exchange.writeTo(this, nowMs)
  }

  add(text: string, body: Buffer | null): void {
    this.#text += text
    if (!body) return
    this.#chunks.push(Buffer.from(this.#text, 'latin1'), body)
    this.#chunkBytes += this.#text.length + body.length
    this.#text = ''
  }

  #write(): void {
    const text = this.#text
    this.#text = ''
    if (this.#chunks.length > 0) {
      const chunks = this.#chunks
      this.#chunks = []
      this.#chunkBytes = 0
      if (text !== '') chunks.push(Buffer.from(text, 'latin1'))
      this.#isWritable = this.#stream.writeAll(chunks)
    } else if (text !== '') this.#isWritable = this.#stream.write(text)
  }

  // ---------------------------------------------------------------- reading

  #onChunk(chunk: Buffer): void {
    if (this.isLost) return
    this.#progressMs = this.#io.clock.monotonicMs()
    const wasBlocked = this.isStalled || this.#wasFull
    this.isStalled = false
    this.isDeposed = false
    this.#wasFull = false
    try {
      this.#parser.push(chunk)
    } catch (error) {
      this.#onReplyError(error)
    }
    this.#owner.onReplies(wasBlocked && !this.isLost)
  }

  /** Delivers a reply that the gate has held. */
  deliver(exchange: Exchange, line: string): void {
    try {
      exchange.onReply(line)
    } catch (error) {
      this.#onReplyError(error)
    }
  }

  #onReplyError(error: unknown): void {
    if (!(error instanceof ProtocolError)) throw error
    this.abandon(`${WRONG_PROTOCOL}: ${error.message}`)
  }

  onValueStart(header: ValueHeader): void {
    this.#current('a value')?.onValueStart(header)
  }

  onValuePart(bytes: Buffer, start: number, end: number): void {
    this.#current('a value')?.onValuePart(bytes, start, end)
  }

  onStatistic(line: string): void {
    this.#current(line)?.onStatistic(line)
  }

  onReply(line: string): void {
    if (this.state === 'connecting') return this.#open()
    const exchange = this.#current(line)
    if (!exchange) return
    this.#sent[this.#head++] = null
    if (this.#head === this.#sent.length || this.#head > SLACK_MAX) {
      this.#sent = this.#sent.slice(this.#head)
      this.#head = 0
    }
    const number = this.requestCount - (this.#sent.length - this.#head)
    const gate = exchange.needsConfirmation ? this.gate : null
    if (!gate || gate.passes(exchange, line, number)) exchange.onReply(line)
  }

  /** The exchange whose reply is arriving; null if the connection was closed in this chunk. */
  #current(received: string): Exchange | null {
    const exchange = this.#sent[this.#head]
    if (exchange || this.isLost) return exchange ?? null
    throw new ProtocolError(`unsolicited reply ${JSON.stringify(received.slice(0, 100))}`)
  }
}

/** Why a stream closed, worded to follow the server's address. */
export function whyClosed(error: Error | null, wasOpen: boolean): string {
  if (error instanceof LoginError || error instanceof TlsError) return error.message
  const code = error && 'code' in error ? ` (${error.code})` : ''
  if (isDnsFailure(error)) return `can't be reached: DNS does not resolve its name${code}`
  return wasOpen ? `was lost${code}` : `can't be reached${code}`
}
