/**
 * What a client's connection does at a server and at a proxy alike: memory admission, backpressure,
 * the idle timeout, the reply to a login, and shutdown. A subclass executes the requests.
 */
import { endStream } from '../../io/end-stream.ts'
import type { Clock, DetachedStream, Stream, StreamHandler, Timer, Timers } from '../../io/io.ts'
import type { BinaryDecoder } from '../../protocol/memcached/binary.ts'
import type { Request } from '../../protocol/memcached/requests.ts'
import type { RequestDecoder } from '../../protocol/memcached/text.ts'
import type { Stats } from '../service/stats.ts'
import type { ConnectionFacts } from '../service/stats-reply.ts'
import { MemoryBudget } from './memory-budget.ts'
import { nullStream } from './null-stream.ts'
import { encoderOf } from './reply-encoders.ts'
import { ReplyQueue } from './reply-queue.ts'
import type { Shared } from './shared.ts'

/** The number of refused logins that closes the connection. */
const REFUSALS_MAX = 5
/** The size of one read. After a shorter read, the socket is empty. */
const READ_BYTES = 64 * 1024
const ONLY_REPLIES: readonly Request['kind'][] = [
  'get',
  'getLocal',
  'packetGet',
  'metaDebug',
  'stats',
  'backup',
  'follow',
  'tunnel',
]

export type LoginRequest = Extract<Request, { readonly kind: 'auth' }>

/** What the listener provides to each connection. */
export interface SocketHost {
  readonly io: { readonly timers: Timers; readonly clock: Clock }
  readonly shared: Shared
  readonly stats: Stats
  /** Called once the connection has closed and has nothing left to do. */
  readonly onClosed: () => void
}

export abstract class ClientSocket implements StreamHandler {
  protected stream: Stream
  protected readonly clock: Clock
  readonly shared: Shared
  readonly replies: ReplyQueue
  readonly budget: MemoryBudget
  protected decoder: RequestDecoder | BinaryDecoder
  /** When the client last sent something or waited for a reply. */
  activeMs = 0 // a number from the start: V8 then stores later fractions in place
  /** No more requests will arrive. The stream ends after the last reply. */
  protected isEnded = false
  protected isPaused = false
  /** The input since `takeIsStreaming`. A pause counts as a full read. */
  #recentBytes = 0
  /** Input is ignored; see `endEarly`. */
  protected isDraining = false
  /** The client is gone, and the writes that it has sent are still being carried out. */
  protected isAbandoned = false
  /** No request starts, so that a stopping process can accept its backlog. */
  protected isSuspended = false
  /** No request is decoded until the verdict on a login is known. */
  protected isLoginPending = false
  // Rarely used fields come last, for cache locality.
  protected readonly timers: Timers
  readonly #host: SocketHost
  #onDrained: (() => void) | null = null
  #linger: Timer | null = null
  #refusalCount = 0
  #isDestroyed = false
  /** For a request that has had to wait. */
  protected readonly retry = (): void => {
    this.takeRequests()
    this.replies.scheduleFlush()
  }

  /** The subclass calls `stream.handle(this)` once its own fields are set. */
  constructor(stream: Stream, decoder: RequestDecoder, host: SocketHost) {
    const { io, shared, stats } = host
    this.stream = stream
    this.decoder = decoder
    this.clock = io.clock
    this.timers = io.timers
    this.shared = shared
    this.#host = host
    this.activeMs = io.clock.monotonicMs()
    this.replies = new ReplyQueue(this, stream, shared.flushes, stats)
    this.budget = new MemoryBudget(
      shared,
      this.replies,
      this.activeMs,
      () => this.takeRequests(),
      () => this.onDrain(),
    )
  }

  abstract onData(chunk: Buffer): void
  abstract onEnd(): void
  abstract onDrain(): void
  /** Called once, when the stream has closed and no further request will start. */
  protected abstract close(): void
  /** Writes the replies that are ready, and resumes work that was waiting for buffer space. */
  abstract flush(): void
  /** Updates the memory accounting. Needed only if usage is or was above `LITTLE_BYTES`. */
  abstract countMemory(): void
  /** Starts as many of the received requests as possible. */
  protected abstract takeRequests(): void
  /** Whether a request that was received has not begun yet. */
  protected abstract get isRequestWaiting(): boolean

  // ---------------------------------------------------------------- admission

  protected countInput(chunk: Buffer): void {
    if (this.#recentBytes < READ_BYTES) this.#recentBytes += chunk.length
  }

  /** Whether there is memory for the rest of an incomplete request. */
  protected mayReceive(): boolean {
    if (this.isAbandoned) return true // the rest of a value will never arrive, so it needs no memory
    if (this.decoder.awaitedBytes <= this.budget.awaitedBytes) return true
    if (!this.budget.reserve(this.decoder)) return false
    if (this.isPaused) this.activeMs = this.clock.monotonicMs()
    return true
  }

  /** Makes the decoder copy the bytes that it still needs, because the chunk's memory is reused. */
  protected settleDecoder(): void {
    this.decoder.settle(this.budget.awaitedBytes === this.decoder.awaitedBytes)
  }

  protected setPaused(isPaused: boolean): void {
    this.isPaused = isPaused
    this.#recentBytes = READ_BYTES
    if (!isPaused) this.stream.resume()
    else if (!this.isDraining) this.stream.pause()
    if (this.isEnded) this.replies.scheduleFlush()
  }

  // ---------------------------------------------------------------- timeouts

  /** Whether replies wait for the client to read them. */
  get isSending(): boolean {
    return this.unsentBytes > 0
  }

  /** Whether the end of the connection would have to wait for the client, a transfer or a login. */
  get isSlow(): boolean {
    return this.isSending || this.isTransferring || this.isLoginPending
  }

  get unsentBytes(): number {
    return this.stream.bufferedBytes
  }

  /** Whether this server has begun a write of the client, and does not know the outcome yet. */
  get isWriting(): boolean {
    return false
  }

  /** Whether the client waits for data that is not a queued reply. */
  protected get isSubscribed(): boolean {
    return false
  }

  /** Whether a transfer with its own time limits is using the stream. */
  protected get isTransferring(): boolean {
    return false
  }

  facts(nowMs: number): ConnectionFacts {
    return {
      remote: this.stream.remote,
      idleS: Math.max(0, Math.floor((nowMs - this.activeMs) / 1000)),
    }
  }

  /**
   * Called periodically. Disconnects a client that is stalled or idle.
   * @param idleMaxMs How long a client may send nothing; 0 for no limit.
   */
  check(nowMs: number, idleMaxMs: number): void {
    const { isSending, isTransferring, budget } = this
    if (this.replies.first || isSending || isTransferring || this.isSubscribed) {
      this.activeMs = nowMs
    }
    const isIdle = idleMaxMs > 0 && !this.isAbandoned && nowMs - this.activeMs > idleMaxMs
    if (isIdle) this.#host.stats.add('idle_kicks')
    const isStalled = budget.isStalled(nowMs, this.activeMs, isSending && !isTransferring)
    if (isIdle || isStalled) return this.destroy()
    if (budget.isAnyCounted) this.countMemory()
    budget.check()
  }

  // ---------------------------------------------------------------- logins

  /** Whether a login is required and has not succeeded yet. */
  get isUnauthenticated(): boolean {
    return this.decoder.needsAuth
  }

  /** @param verdict With `why`, the password could not be checked, and the connection is closed. */
  protected answerLogin(
    login: LoginRequest,
    verdict: 'accepted' | 'refused' | { readonly why: string },
  ): void {
    const encoder = encoderOf(login)
    if (typeof verdict === 'string') this.replies.add(encoder.login(login, verdict === 'accepted'))
    else this.replies.add(encoder.failure(login, { code: 'notRead', message: verdict.why }))
    if (verdict === 'accepted') this.decoder.needsAuth = false
    else if (verdict !== 'refused' || ++this.#refusalCount === REFUSALS_MAX) {
      this.decoder.close()
      this.end()
    }
  }

  /** The next flush takes the requests that arrived meanwhile. */
  protected resumeAfterLogin(): void {
    this.isLoginPending = false
    this.replies.scheduleFlush()
  }

  // ---------------------------------------------------------------- shutdown

  setSuspended(isSuspended: boolean): void {
    if (isSuspended === this.isSuspended) return
    this.isSuspended = isSuspended
    this.retry()
  }

  /** Whether more input may wait in the socket, judging by the reads since the last call. */
  takeIsStreaming(): boolean {
    const isStreaming = this.#recentBytes >= READ_BYTES
    this.#recentBytes = 0
    return isStreaming
  }

  /** The time since its last input; 0 while it awaits a reply; null while requests wait to begin. */
  quietMs(nowMs: number): number | null {
    if (this.isRequestWaiting || this.isPaused) return null
    return this.replies.first ? 0 : nowMs - this.activeMs
  }

  /** Whether a process that takes the connection for a new one would serve it correctly. */
  get isStateless(): boolean {
    return false
  }

  get mayHandOver(): boolean {
    return this.isStateless && this.stream.isDetachable === true
  }

  /** @returns null unless `mayHandOver`. See handover.ts. */
  detach(): DetachedStream | null {
    return this.mayHandOver ? (this.stream.detach?.() ?? null) : null
  }

  /** See `RequestDecoder.missingBytes`; null until all complete requests are answered. */
  get missingBytes(): number | null {
    const { first, isFlushDue } = this.replies
    const isBusy = this.isRequestWaiting || this.isPaused || first || isFlushDue || this.isSending
    return isBusy ? null : this.decoder.missingBytes
  }

  /** Accepts no more requests, and ends the stream when those in flight are answered. */
  endEarly(): void {
    this.isDraining = true
    if (this.isPaused) this.stream.resume() // a paused stream does not report that it closed
    this.end()
  }

  /** Like `endEarly`, and resolves when the replies are sent. */
  drain(): Promise<void> {
    return new Promise((resolve) => {
      this.#onDrained = resolve
      this.endEarly()
    })
  }

  destroy(): void {
    if (this.isAbandoned && !this.#isDestroyed) this.timers.soon(() => this.close())
    this.#isDestroyed = true
    this.stream.destroy()
  }

  /** A client need not wait for its replies, so the requests that were received still take effect. */
  onClose(): void {
    const isInputLeft = this.isRequestWaiting || (this.isPaused && this.decoder.heldBytes > 0)
    const isOver =
      this.#isDestroyed || this.isDraining || this.replies.isClosed || this.isTransferring
    if (isOver || !isInputLeft) return this.close()
    this.isAbandoned = true
    this.activeMs = this.clock.monotonicMs() // not stalled: its requests are yet to start
    this.stream = nullStream(this.stream)
    this.replies.redirect(this.stream)
    // The queue limits the work per iteration, because all connections of a client close at once.
    this.shared.flushes.add({
      flush: () => {
        if (!this.replies.isClosed) this.onDrain()
      },
    })
    this.onEnd()
  }

  /** Whether the request is pointless, because it changes nothing and its client is gone. */
  protected isSkipped(request: Request): boolean {
    if (!this.isAbandoned) return false
    return request.kind === 'metaGet'
      ? request.get.options.size === 1
      : ONLY_REPLIES.includes(request.kind)
  }

  /** Ends the stream after the last reply. */
  protected end(): void {
    this.isEnded = true
    this.replies.scheduleFlush()
  }

  /** Call it once `isEnded` is set and every request has been answered. */
  protected endStream(): void {
    if (this.isAbandoned) return this.destroy()
    this.#linger ??= endStream(this.stream, this.timers)
    if (!this.isSending) this.#onDrained?.() // otherwise `release` calls it
  }

  /** Call it once the stream has closed and no request is left. */
  protected release(): void {
    this.#linger?.cancel()
    this.budget.close()
    this.#onDrained?.()
    this.#host.onClosed()
  }
}
