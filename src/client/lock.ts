/**
 * Implements `lock`. A lock is an item that expires, is never evicted, and has its holder's
 * name or a random value.
 *
 * The CAS unique of the write that created it is the fencing token. A renewal keeps that CAS unique,
 * and both renewal and release compare it, so neither affects a later holder.
 *
 * Source: Kleppmann, "How to do distributed locking" (2016).
 */
import { sleep, type Timer } from '../io/io.ts'
import type { Lock } from './api.ts'
import { StoreError } from './errors.ts'
import { type LockContext, type QueueContext, QueueTicket } from './lock-queue.ts'
import { onAbort } from './on-abort.ts'
import { deleteIfRequest, lockRequest, shownKey } from './requests.ts'
import { WaitingLines } from './waiting-lines.ts'
import { targetOf } from './watch/iterators.ts'
import type { Watch } from './watch/watch.ts'

/**
 * The holder trusts this fraction of the lease, counted from when it sent the write. The rest covers
 * clocks whose speeds differ by up to 10 % in each direction.
 */
const TRUSTED_SHARE = 0.8
/** The fraction of the lease after which it is renewed. */
const RENEWAL_SHARE = 0.25
const RETRY_MS = 100
/** A lock that is released sooner than this never costs a watch. */
const WATCH_DELAY_MS = 100
const HOLDER_BYTES = 12

interface LeaseContext extends QueueContext {
  /** Whether the client has released its locks for good. A later request would reconnect it. */
  isClosed: boolean
}

export interface LockTask {
  readonly name: string
  readonly holder?: string | undefined
  readonly expiresInS: number
  /** How long to wait for another holder; null for no limit. */
  readonly timeoutMs: number | null
  readonly signal: AbortSignal | undefined
}

/** A call that is acquiring a lock. */
interface Wait {
  readonly name: string
  readonly holder: string | undefined
  readonly expiresInS: number
  readonly stop: AbortSignal
  /** Whether to give back a lock that arrives after `stop`. A timeout keeps it. */
  readonly isCancelled: () => boolean
}

export class Locker {
  readonly #context: LeaseContext
  readonly #closing = new AbortController()
  readonly #waiting = new Set<Promise<unknown>>()
  readonly #held = new Set<Lease>()
  /** Of this client's waiters for a lock, only the first has a place in the lock's queue. */
  readonly #lines = new WaitingLines()

  constructor(context: LockContext, keyPrefix: string) {
    this.#context = { ...context, userPrefix: keyPrefix, isClosed: false }
  }

  async lock({ name, holder, expiresInS, timeoutMs, signal }: LockTask): Promise<Lock> {
    const stop = new AbortController()
    const stopWith = (code: 'aborted' | 'closed' | 'conflict', why: string) => () =>
      stop.abort(new StoreError(code, `lock ${shownKey(name)}: ${why}`, true))
    const abort = stopWith('aborted', 'the call was aborted')
    const late = stopWith('conflict', `not acquired within ${timeoutMs} ms: try again later`)
    if (signal?.aborted) abort()
    const forgetSignal = signal?.aborted === false ? onAbort(signal, abort) : null
    const forgetClosing = onAbort(this.#closing.signal, stopWith('closed', 'the client was closed'))
    const timer = timeoutMs === null ? null : this.#context.io.timers.after(timeoutMs, late)
    const isCancelled = () => signal?.aborted === true || this.#closing.signal.aborted
    const acquiring = this.#acquire({ name, holder, expiresInS, stop: stop.signal, isCancelled })
    this.#waiting.add(acquiring)
    try {
      return await acquiring
    } finally {
      this.#waiting.delete(acquiring)
      timer?.cancel()
      forgetSignal?.()
      forgetClosing()
    }
  }

  /** Fails the calls that wait for a lock. */
  stopWaiting(): void {
    this.#closing.abort()
  }

  /** Also releases the locks that are held. */
  async close(): Promise<void> {
    this.stopWaiting()
    await Promise.allSettled(this.#waiting)
    await Promise.allSettled([...this.#held].map((lease) => lease.release()))
    this.#context.isClosed = true
  }

  async #acquire(wait: Wait): Promise<Lock> {
    const lease = wait.stop.aborted ? null : await this.#tryOnce(wait)
    if (lease) return lease
    if (wait.stop.aborted) throw wait.stop.reason
    return this.#lines.run(wait.name, wait.stop, () => this.#acquireInTurn(wait))
  }

  async #acquireInTurn(wait: Wait): Promise<Lock> {
    const { name, stop, isCancelled } = wait
    const ticket = new QueueTicket(this.#context, name, stop)
    try {
      while (!stop.aborted) {
        await ticket.untilDue()
        // A wait does not time out on a free lock: the waiters ahead of it may be gone.
        if (isCancelled() || !ticket.isFree) break
        const lease = await this.#tryOnce(wait)
        if (!lease) continue
        ticket.publishTurn()
        return lease
      }
      throw stop.reason
    } finally {
      // The next waiter starts its watches first, which keeps their connection open.
      this.#context.io.timers.soon(() => ticket.leave())
    }
  }

  /** @returns null if the lock is held, or arrived too late and was given back. */
  async #tryOnce(wait: Wait): Promise<Lease | null> {
    const { name, expiresInS, isCancelled } = wait
    const { io, call } = this.#context
    const holder = wait.holder ?? io.random.hex(HOLDER_BYTES)
    const sentMs = io.clock.monotonicMs()
    // The write is never aborted: it could then create a lock that nobody holds.
    const token = await call<bigint | null>(lockRequest(name, holder, expiresInS, null))
    if (token === null) return null
    const lease = new Lease(this.#context, { name, holder, expiresInS, token, sentMs })
    if (isCancelled() || lease.signal.aborted) {
      await lease.release().catch(() => {}) // otherwise it expires
      return null
    }
    this.#held.add(lease)
    lease.signal.addEventListener('abort', () => this.#held.delete(lease))
    return lease
  }
}

interface Grant {
  readonly name: string
  readonly holder: string
  readonly expiresInS: number
  readonly token: bigint
  /** When the write that created the lock was first sent. */
  readonly sentMs: number
}

/** A lock that is held. */
class Lease implements Lock {
  readonly token: bigint
  readonly #context: LeaseContext
  readonly #grant: Grant
  readonly #ended = new AbortController()
  #deadlineMs = 0
  #timers: Timer[] = []
  #watchTimer: Timer | null = null
  #watch: Watch | null = null
  #releasing: Promise<boolean> | null = null

  constructor(context: LeaseContext, grant: Grant) {
    this.#context = context
    this.#grant = grant
    this.token = grant.token
    this.#watchTimer = context.io.timers.after(WATCH_DELAY_MS, () => void this.#observe())
    this.#extend(grant.sentMs)
  }

  get signal(): AbortSignal {
    return this.#ended.signal
  }

  readonly release = (): Promise<boolean> => {
    this.#end('it was released')
    if (this.#context.isClosed) this.#releasing ??= Promise.resolve(false)
    this.#releasing ??= this.#context.call(deleteIfRequest(this.#grant.name, this.token)).then(
      (outcome) => outcome === 'deleted',
      (error) => {
        this.#releasing = null
        throw error
      },
    )
    return this.#releasing
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }

  /** @param sentMs When the write that started the current lease was first sent. */
  #extend(sentMs: number): void {
    const { clock, timers } = this.#context.io
    const leaseMs = 1_000 * this.#grant.expiresInS
    const nowMs = clock.monotonicMs()
    const expire = () => this.#end('its lease could not be renewed in time')
    this.#deadlineMs = sentMs + TRUSTED_SHARE * leaseMs
    if (nowMs >= this.#deadlineMs) return expire()
    for (const timer of this.#timers) timer.cancel()
    this.#timers = [
      timers.after(this.#deadlineMs - nowMs, expire),
      timers.after(Math.max(0, sentMs + RENEWAL_SHARE * leaseMs - nowMs), () => void this.#renew()),
    ]
  }

  async #renew(): Promise<void> {
    const { io, call } = this.#context
    const { name, holder, expiresInS, token } = this.#grant
    while (!this.signal.aborted) {
      const sentMs = io.clock.monotonicMs()
      if (sentMs >= this.#deadlineMs) return // the timer is due
      const request = lockRequest(name, holder, expiresInS, token)
      const renewed = await call<bigint | null>(request).catch(() => undefined)
      if (this.signal.aborted) return
      if (renewed === null) return this.#end('it has expired, or was deleted')
      if (renewed === token) return this.#extend(sentMs)
      await sleep(io.timers, RETRY_MS)
    }
  }

  /** Notices a lost lock before the next renewal does. If the watch fails, renewals still notice. */
  async #observe(): Promise<void> {
    const watch = this.#context.watcher.watch(targetOf(this.#grant.name))
    this.#watch = watch
    let exists = false
    try {
      for await (const event of watch) {
        if (event.type === 'put') exists = event.item.casUnique === this.token
        if (event.type === 'delete') exists = false
        if (event.type !== 'stale' && !exists) this.#end('it has expired, or was deleted')
      }
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
    }
  }

  #end(why: string): void {
    for (const timer of this.#timers) timer.cancel()
    this.#watchTimer?.cancel()
    this.#watch?.end()
    const message = `lock ${shownKey(this.#grant.name)} is no longer held: ${why}`
    this.#ended.abort(new StoreError('lockLost', message))
  }
}
