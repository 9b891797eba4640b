/**
 * One pipelined connection to one server. Replies arrive in request order.
 *
 * Nothing is written before the server has accepted this client, and a session for sequence numbers
 * (numbers.ts) is requested before the first write. The requests of one event loop turn share one
 * socket write. Under backpressure, further calls queue here and can be withdrawn. When the
 * connection closes, the owner gets back the unsent calls, which certainly had no effect,
 * separately from the sent ones.
 *
 * A call may leave before its reply arrives, because it timed out or is retried elsewhere; its
 * write position (`seq`) identifies that reply. The reply is then ignored, unless the call is an
 * idempotent write, for which a reply to any attempt is valid.
 */

import { type Address, addressText, type Io, type Stream, TlsError } from '../io/io.ts'
import type { Call } from './call.ts'
import { LoginError } from './login.ts'
import { lineOf, type WriteSequencer } from './numbers.ts'
import { ProtocolError, type RawItem, ReplyParser } from './reply-parser.ts'

export interface SessionOwner {
  onOpen(): void
  /** @returns whether the line matches this call. If not, no later reply can be trusted. */
  onReply(
    call: Call,
    line: string,
    items: readonly RawItem[],
    statistics: readonly string[],
  ): boolean
  /** A reply to a write that was also sent elsewhere, or is about to be. */
  onLateReply(call: Call, line: string, items: readonly RawItem[]): void
  /** The session accepts calls again after it was stalled or full. */
  onRoom(): void
  /**
   * The connection was lost or abandoned.
   * @param why The reason, worded to follow `server 10.0.0.8:7001`.
   */
  onLost(why: string, isLoginRefused: boolean, unsent: Call[], sent: Call[]): void
  /** The connection is closed completely. */
  onClosed(): void
}

/** Approximate size of one socket write. Calls that stay queued can still be withdrawn. */
const WRITE_BYTES = 256 * 1024
/** At most this many replies may be outstanding, including those whose calls have left. */
const OUTSTANDING_MAX = 100_000
/** How long a pending session request keeps the connection from counting as idle. */
const SESSION_WAIT_MS_MAX = 10_000
/** Answered entries of `#sent` are removed once there are this many. */
const SLACK_MAX = 4_096
const LINE_END = Buffer.from('\r\n')

export class Session {
  readonly server: string
  readonly startedMs: number
  readonly #io: Io
  readonly #owner: SessionOwner
  /** null on connections for reads. */
  readonly #numbers: WriteSequencer | null
  readonly #stream: Stream
  readonly #parser: ReplyParser
  /** Calls that are not written yet. */
  #queue: Call[] = []
  /** Written calls in order, with null for a session request. Those before `#head` are answered. */
  #sent: (Call | null | undefined)[] = []
  #head = 0
  /** The `seq` of the first item of `#sent`. */
  #firstSeq = 0
  /** How many of the written calls still wait for their reply. */
  #waitingCount = 0
  #isOpen = false
  #isLost = false
  #isWritable = true
  #isFlushDue = false
  #wasFull = false
  /** Whether a session request is in flight. Nothing else is written meanwhile. */
  #isOpeningSession = false
  #requestedMs = 0
  #progressMs: number
  /** Whether replies are outstanding and none has come for too long. */
  isStalled = false

  constructor(io: Io, address: Address, numbers: WriteSequencer | null, owner: SessionOwner) {
    this.#numbers = numbers
    this.server = addressText(address)
    this.#io = io
    this.#owner = owner
    this.startedMs = io.clock.monotonicMs()
    this.#progressMs = this.startedMs
    this.#parser = new ReplyParser((...reply) => this.#onReply(...reply))
    this.#stream = io.network.connect(address, {
      onOpen: () => {
        this.#isOpen = true
        this.#owner.onOpen()
        this.#flush()
      },
      onData: (chunk) => this.#onChunk(chunk),
      onDrain: () => {
        this.#isWritable = true
        this.#progressMs = this.#io.clock.monotonicMs()
        this.#flush()
      },
      onEnd: () => this.abandon('closed the connection'),
      onClose: (error) => {
        const code = error && 'code' in error ? ` (${error.code})` : ''
        if (error instanceof LoginError) this.abandon(error.message, error.isFinal)
        else if (error instanceof TlsError) this.abandon(error.message)
        else this.abandon(this.#isOpen ? `was lost${code}` : `can't be reached${code}`)
        this.#owner.onClosed()
      },
    })
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  get isLost(): boolean {
    return this.#isLost
  }

  /** Whether another call may be sent here. If the session is full, `onRoom` tells when it may. */
  acceptsCalls(): boolean {
    this.#wasFull = this.#sent.length - this.#head + this.#queue.length >= OUTSTANDING_MAX
    return !this.#isLost && !this.isStalled && !this.#wasFull
  }

  /** When the server last made progress; null if no reply is outstanding. */
  get unresponsiveSinceMs(): number | null {
    return this.#sent.length > this.#head ? this.#progressMs : null
  }

  get waitingCount(): number {
    return this.#waitingCount
  }

  /** Whether no call needs this connection any more. */
  get isIdle(): boolean {
    const isAwaited = (call: Call | null | undefined) => call?.number && !call.isSettled
    const isOpening =
      this.#isOpeningSession &&
      this.#io.clock.monotonicMs() < this.#requestedMs + SESSION_WAIT_MS_MAX
    if (this.#waitingCount > 0 || isOpening || this.#sent.some(isAwaited)) return false
    return !this.#queue.some((call) => call.session === this)
  }

  send(call: Call): void {
    call.session = this
    call.seq = -1
    this.#queue.push(call)
    this.#scheduleFlush()
  }

  /** Detaches a call from this connection. */
  leave(call: Call): void {
    if (call.seq >= 0) this.#waitingCount--
    call.session = null
    call.seq = -1
  }

  /** The written calls that wait for a reply. */
  written(): Call[] {
    const calls: Call[] = []
    for (let at = this.#head; at < this.#sent.length; at++) {
      const call = this.#sent[at]
      if (call?.session === this && call.seq === this.#firstSeq + at) calls.push(call)
    }
    return calls
  }

  /** Removes and returns the calls that were not written. */
  takeUnsent(): Call[] {
    const calls = this.#queue.filter((call) => call.session === this)
    for (const call of calls) this.leave(call)
    this.#queue = []
    return calls
  }

  /** Abandons the connection, and returns its calls to the owner. */
  abandon(why: string, isLoginRefused = false): void {
    if (this.#isLost) return
    this.#isLost = true
    const sent = this.written()
    const unsent = this.takeUnsent()
    for (const call of sent) this.leave(call)
    for (const call of this.#sent) if (call) call.outstandingCount--
    this.#sent = []
    this.#head = 0
    this.#stream.destroy()
    this.#owner.onLost(why, isLoginRefused, unsent, sent)
  }

  #scheduleFlush(): void {
    if (this.#isFlushDue || !this.#isOpen) return
    this.#isFlushDue = true
    this.#io.timers.soon(() => {
      this.#isFlushDue = false
      this.#flush()
    })
  }

  #flush(): void {
    if (this.#isLost || !this.#isWritable || this.#isOpeningSession || this.#queue.length === 0)
      return
    const nowMs = this.#io.clock.monotonicMs()
    if (this.#sent.length === this.#head) this.#progressMs = nowMs
    if (this.#numbers?.needsSession(nowMs)) {
      this.#isOpeningSession = true
      this.#requestedMs = nowMs
      this.#sent.push(null)
      this.#isWritable = this.#stream.write(this.#numbers.request)
      return
    }
    const queue = this.#queue
    let at = 0
    while (at < queue.length && this.#isWritable) at = this.#writeFrom(queue, at, nowMs)
    this.#queue = at === queue.length ? [] : queue.slice(at)
  }

  /** Writes about `WRITE_BYTES` of queued calls. @returns the index of the next unwritten call. */
  #writeFrom(queue: readonly Call[], from: number, nowMs: number): number {
    let at = from
    let text = ''
    let chunks: Buffer[] | null = null
    for (let bytes = 0; at < queue.length && bytes < WRITE_BYTES; at++) {
      const call = queue[at] as Call
      if (call.session !== this) continue
      call.seq = this.#firstSeq + this.#sent.length
      call.writtenMs = nowMs
      this.#sent.push(call)
      this.#waitingCount++
      call.outstandingCount++
      bytes += call.bytes
      if (this.#numbers) {
        call.inDoubtCount++
        call.number ??= this.#numbers.next(nowMs)
        if (call.number) text += lineOf(call.number)
      }
      text += call.request.text
      if (call.request.body) {
        chunks ??= []
        // Copy the body: the program may modify it once the call settles, which can happen before
        // the socket has sent it.
        chunks.push(Buffer.from(text, 'latin1'), Buffer.from(call.request.body), LINE_END)
        text = ''
      }
    }
    if (chunks) {
      if (text !== '') chunks.push(Buffer.from(text, 'latin1'))
      this.#isWritable = this.#stream.writeAll(chunks)
    } else if (text !== '') {
      this.#isWritable = this.#stream.write(text)
    }
    return at
  }

  #onChunk(chunk: Buffer): void {
    if (this.#isLost) return
    this.#progressMs = this.#io.clock.monotonicMs()
    const wasBlocked = this.isStalled || this.#wasFull
    this.isStalled = false
    this.#wasFull = false
    try {
      this.#parser.push(chunk)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      this.abandon(`does not speak this protocol: ${error.message}`)
    }
    if (wasBlocked && !this.#isLost) this.#owner.onRoom()
  }

  #onReply(line: string, items: readonly RawItem[], statistics: readonly string[]): void {
    if (this.#isLost) return
    if (this.#head === this.#sent.length) {
      throw new ProtocolError(`unsolicited reply ${JSON.stringify(line.slice(0, 100))}`)
    }
    const call = this.#sent[this.#head] as Call | null
    const seq = this.#firstSeq + this.#head
    this.#sent[this.#head++] = undefined
    if (this.#head === this.#sent.length || this.#head > SLACK_MAX) {
      this.#firstSeq += this.#head
      this.#sent = this.#sent.slice(this.#head)
      this.#head = 0
    }
    if (call === null) {
      this.#isOpeningSession = false
      this.#numbers?.onSessionReply(line)
      return this.#scheduleFlush()
    }
    call.outstandingCount--
    if (call.session !== this || call.seq !== seq) {
      if (call.number && !call.isSettled) this.#owner.onLateReply(call, line, items)
      return
    }
    this.leave(call)
    if (!this.#owner.onReply(call, line, items, statistics)) {
      throw new ProtocolError('a reply does not match its request')
    }
  }
}
