/**
 * One connection to one server: sends requests without waiting for replies, which come in order.
 *
 * In: calls. Out, to its owner: each call with its reply. When the connection closes, the owner
 * gets the calls that were never written, which certainly did not happen, and separately those that
 * were written. Nothing is written before the server has accepted this client.
 *
 * All requests of one turn of the event loop are sent in one write. While the socket is full the
 * others wait here, and can still be taken back.
 *
 * Before the first write it asks for a session, in which writes are numbered (numbers.ts).
 *
 * A call may leave before its reply has come, because its time is over or it is tried elsewhere.
 * That reply is then ignored, unless the call has a number: a numbered write counts once, so any of its
 * replies will do. To recognize it, each call has the position at which it was written (`seq`).
 */

import { type Address, addressText, type Io, type Stream, TlsError } from '../io/io.ts'
import type { Call } from './call.ts'
import { LoginError } from './login.ts'
import { lineOf, type Numbers } from './numbers.ts'
import { ProtocolError, type RawItem, ReplyParser } from './reply-parser.ts'

export interface SessionOwner {
  onOpen(): void
  /** @returns whether the line is a reply to this call. If not, no later reply can be trusted. */
  onReply(
    call: Call,
    line: string,
    items: readonly RawItem[],
    statistics: readonly string[],
  ): boolean
  /** This write was sent elsewhere as well, or is about to be. */
  onLateReply(call: Call, line: string, items: readonly RawItem[]): void
  /** The session takes calls again, after it did not answer or had too many of them. */
  onRoom(): void
  /**
   * The connection was lost or given up.
   * @param why The reason, worded to follow `server 10.0.0.8:7001`.
   */
  onLost(why: string, isLoginRefused: boolean, unsent: Call[], sent: Call[]): void
  /** The connection is closed completely. */
  onClosed(): void
}

/**
 * About this much is given to the socket at once. What it can't send yet stays here and can be
 * taken back.
 */
const WRITE_BYTES = 256 * 1024
/** At most this many replies may be outstanding, including those whose calls have left. */
const OWED_MAX = 100_000
/** So long it is worth waiting for a session. */
const ASKING_MS_MAX = 10_000
/** Items of `#sent` that have their replies are removed when there are this many. */
const SLACK_MAX = 4_096
const LINE_END = Buffer.from('\r\n')

export class Session {
  readonly server: string
  readonly startedMs: number
  readonly #io: Io
  readonly #owner: SessionOwner
  /** null on connections for reads. */
  readonly #numbers: Numbers | null
  readonly #stream: Stream
  readonly #parser: ReplyParser
  /** Calls that are not written yet. */
  #queue: Call[] = []
  /** Calls that were written, in order, or null where a session was asked for; those before `#head` have replies. */
  #sent: (Call | null | undefined)[] = []
  #head = 0
  /** The `seq` of the first item of `#sent`. */
  #firstSeq = 0
  /** How many of the written calls still wait for their reply. */
  #waitingCount = 0
  #isOpen = false
  #isLost = false
  #hasRoom = true
  #isFlushDue = false
  #wasFull = false
  /** Whether a session is asked for. Meanwhile nothing else is written. */
  #isAsking = false
  #askedMs = 0
  #progressMs: number
  /** Whether replies are outstanding and none has come for too long. */
  isStalled = false

  constructor(io: Io, address: Address, numbers: Numbers | null, owner: SessionOwner) {
    this.#numbers = numbers
    this.server = addressText(address)
    this.#io = io
    this.#owner = owner
    this.startedMs = io.clock.monotonicMs()
    this.#progressMs = this.startedMs
    this.#parser = new ReplyParser((...reply) => this.#takeReply(...reply))
    this.#stream = io.network.connect(address, {
      onOpen: () => {
        this.#isOpen = true
        this.#owner.onOpen()
        this.#flush()
      },
      onData: (chunk) => this.#takeChunk(chunk),
      onDrain: () => {
        this.#hasRoom = true
        this.#progressMs = this.#io.clock.monotonicMs()
        this.#flush()
      },
      onEnd: () => this.lose('closed the connection'),
      onClose: (error) => {
        const code = error && 'code' in error ? ` (${error.code})` : ''
        if (error instanceof LoginError) this.lose(error.message, error.isFinal)
        else if (error instanceof TlsError) this.lose(error.message)
        else this.lose(this.#isOpen ? `was lost${code}` : `can't be reached${code}`)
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
  takesCalls(): boolean {
    this.#wasFull = this.#sent.length - this.#head + this.#queue.length >= OWED_MAX
    return !this.#isLost && !this.isStalled && !this.#wasFull
  }

  /** Since when the server has been silent while replies are outstanding; null if none are. */
  get silentSinceMs(): number | null {
    return this.#sent.length > this.#head ? this.#progressMs : null
  }

  get waitingCount(): number {
    return this.#waitingCount
  }

  /** Whether nothing is expected from it any more. */
  get isIdle(): boolean {
    const isAwaited = (call: Call | null | undefined) => call?.number && !call.isOver
    const isAsking = this.#isAsking && this.#io.clock.monotonicMs() < this.#askedMs + ASKING_MS_MAX
    if (this.#waitingCount > 0 || isAsking || this.#sent.some(isAwaited)) return false
    return !this.#queue.some((call) => call.session === this)
  }

  send(call: Call): void {
    call.session = this
    call.seq = -1
    this.#queue.push(call)
    this.#scheduleFlush()
  }

  /** Lets a call go that no longer waits here. */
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

  /** Takes back the calls that were not written. */
  takeUnsent(): Call[] {
    const calls = this.#queue.filter((call) => call.session === this)
    for (const call of calls) this.leave(call)
    this.#queue = []
    return calls
  }

  /** Gives up the connection, and hands its calls back to the owner. */
  lose(why: string, isLoginRefused = false): void {
    if (this.#isLost) return
    this.#isLost = true
    const sent = this.written()
    const unsent = this.takeUnsent()
    for (const call of sent) this.leave(call)
    for (const call of this.#sent) if (call) call.owedCount--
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
    if (this.#isLost || !this.#hasRoom || this.#isAsking || this.#queue.length === 0) return
    const nowMs = this.#io.clock.monotonicMs()
    if (this.#sent.length === this.#head) this.#progressMs = nowMs
    if (this.#numbers?.mustAsk(nowMs)) {
      this.#isAsking = true
      this.#askedMs = nowMs
      this.#sent.push(null)
      this.#hasRoom = this.#stream.write(this.#numbers.request)
      return
    }
    const queue = this.#queue
    let at = 0
    while (at < queue.length && this.#hasRoom) at = this.#writeFrom(queue, at, nowMs)
    this.#queue = at === queue.length ? [] : queue.slice(at)
  }

  /**
   * Writes calls from the queue, about `WRITE_BYTES` of them.
   * @returns the index in the queue at which to go on.
   */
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
      call.owedCount++
      bytes += call.bytes
      if (this.#numbers) {
        call.openCount++
        call.number ??= this.#numbers.next(nowMs)
        if (call.number) text += lineOf(call.number)
      }
      text += call.request.text
      if (call.request.body) {
        chunks ??= []
        // Copied because the program may change the bytes once the call has ended, and the socket
        // may not have sent them by then.
        chunks.push(Buffer.from(text, 'latin1'), Buffer.from(call.request.body), LINE_END)
        text = ''
      }
    }
    if (chunks) {
      if (text !== '') chunks.push(Buffer.from(text, 'latin1'))
      this.#hasRoom = this.#stream.writeAll(chunks)
    } else if (text !== '') {
      this.#hasRoom = this.#stream.write(text)
    }
    return at
  }

  #takeChunk(chunk: Buffer): void {
    if (this.#isLost) return
    this.#progressMs = this.#io.clock.monotonicMs()
    const wasBlocked = this.isStalled || this.#wasFull
    this.isStalled = false
    this.#wasFull = false
    try {
      this.#parser.push(chunk)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      this.lose(`does not speak this protocol: ${error.message}`)
    }
    if (wasBlocked && !this.#isLost) this.#owner.onRoom()
  }

  #takeReply(line: string, items: readonly RawItem[], statistics: readonly string[]): void {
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
      this.#isAsking = false
      this.#numbers?.answered(line)
      return this.#scheduleFlush()
    }
    call.owedCount--
    if (call.session !== this || call.seq !== seq) {
      if (call.number && !call.isOver) this.#owner.onLateReply(call, line, items)
      return
    }
    this.leave(call)
    if (!this.#owner.onReply(call, line, items, statistics)) {
      throw new ProtocolError('a reply does not match its request')
    }
  }
}
