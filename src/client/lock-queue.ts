/**
 * Orders the waiters of a lock, so that a release costs one write instead of one per waiter.
 *
 * A waiter draws a ticket from a counter, and the waiter that acquires the lock publishes its ticket
 * as the current turn. The next ticket tries as soon as the lock is free. Later tickets try only if
 * the lock stays free, so a waiter that died or gave up delays the others only briefly.
 * Random backoff would need no counter, but would starve the waiters that keep losing.
 *
 * The queue is advisory: only the lock's own item grants the lock. If the queue's items are lost or
 * cannot be written, or a client ignores them, the only costs are extra attempts and short delays.
 *
 * A user with a key prefix keeps the queue below that prefix, which it learns from the first denial.
 *
 * Source: the ticket lock with proportional backoff of Mellor-Crummey and Scott, "Algorithms for
 * Scalable Synchronization on Shared-Memory Multiprocessors" (1991).
 */
import type { Io, Timer } from '../io/io.ts'
import { hashOf } from '../protocol/key-hash.ts'
import { ONLY_OWN_KEYS } from '../protocol/memcached/replies.ts'
import type { WatchEvent } from './api.ts'
import { StoreError } from './errors.ts'
import { onAbort } from './on-abort.ts'
import { arithmeticRequest, keyText, type LibraryRequest, storeRequest } from './requests.ts'
import { targetOf } from './watch/iterators.ts'
import type { Watch } from './watch/watch.ts'
import type { Watcher } from './watch/watcher.ts'

const QUEUE_PREFIX = 'raftcached:queue:'
/** A longer prefix of a user leaves no room for the rest of a key. */
const USER_PREFIX_BYTES_MAX = 200
const USER_PREFIX = new RegExp(`${ONLY_OWN_KEYS} ([^ ]+), says server `)
/** The queue's items expire this long after their last change. */
const QUEUE_TTL_S = 600
/** How long a free lock is left to the next ticket. Each doubling of the distance adds as much. */
const TURN_MS = 100
const DELAY_MS_MAX = 1_000

/** What the locks of one client share. */
export interface LockContext {
  readonly io: Io
  readonly watcher: Watcher
  /** Sends a request with the client's timeout. */
  readonly call: <T>(request: LibraryRequest) => Promise<T>
}

export interface QueueContext extends LockContext {
  /** The prefix that the user's keys must have; the client's own prefix until another is known. */
  userPrefix: string
}

/** One waiter's place in the queue of a lock. */
export class QueueTicket {
  readonly #context: QueueContext
  readonly #name: string
  readonly #stop: AbortSignal
  #turnWatch: Watch | null = null
  /** 0 for none. A ticket that is not above the turn is overdue, and does not wait. */
  #ticket = 0
  #isDrawing = false
  /** The latest ticket that acquired the lock; null until it has been read. */
  #turn: number | null = null
  #lockWatch: Watch | null = null
  /** Since when the lock has been free in this turn; null if it is held, or that is unknown. */
  #freeSinceMs: number | null = null
  #failure: unknown = null
  #wake: () => void = () => {}

  constructor(context: QueueContext, name: string, stop: AbortSignal) {
    this.#context = context
    this.#name = name
    this.#stop = stop
    void this.#followTurn()
  }

  /** Whether the lock was free when it was last seen. */
  get isFree(): boolean {
    return this.#freeSinceMs !== null
  }

  /**
   * Resolves when this waiter should try to acquire the lock, or when `stop` is aborted.
   * @throws StoreError if the lock cannot be watched.
   */
  async untilDue(): Promise<void> {
    // A watch may skip states, so an earlier watch could miss that a holder came and went.
    void this.#followLock()
    let hasSeenTurn = false
    while (this.#isWaiting()) {
      if (!hasSeenTurn && this.#turn !== null) {
        hasSeenTurn = true
        if (this.#distance() < 0 && !this.#isDrawing) void this.#drawTicket()
      }
      const leftMs = this.#leftMs()
      if (leftMs !== null && leftMs <= 0) return
      await this.#nextChange(leftMs)
    }
    if (!this.#stop.aborted) throw this.#failure
  }

  /** Makes the following ticket the next. Call it after acquiring the lock. */
  publishTurn(): void {
    if (this.#distance() < 0) return
    const { io, call } = this.#context
    const options = { expiresInS: QUEUE_TTL_S }
    const wallMs = () => io.clock.wallMs()
    const key = this.#keyOf('turn')
    call(storeRequest('set', key, String(this.#ticket), options, wallMs)).catch(() => {})
  }

  leave(): void {
    this.#turnWatch?.end()
    this.#lockWatch?.end()
  }

  /** A hash fits whatever the name's length. Locks whose hashes collide merely share a queue. */
  #keyOf(item: 'tickets' | 'turn'): string {
    const hash = hashOf(keyText('lock', this.#name)).toString(16)
    return `${this.#context.userPrefix}${QUEUE_PREFIX}${hash}:${item}`
  }

  #isWaiting(): boolean {
    return !this.#stop.aborted && this.#failure === null
  }

  /** The number of tickets ahead of this waiter's; negative if it is overdue. */
  #distance(): number {
    return this.#ticket - (this.#turn ?? 0) - 1
  }

  /** The time until this waiter is due; null while the lock is held. */
  #leftMs(): number | null {
    if (this.#freeSinceMs === null) return null
    return Math.ceil(this.#freeSinceMs + this.#delayMs() - this.#context.io.clock.monotonicMs())
  }

  /** How long a free lock is left to others. */
  #delayMs(): number {
    // The queue may be in another shard, whose outage must not stop this lock.
    if (this.#turn === null || this.#isDrawing) return DELAY_MS_MAX
    return Math.min(TURN_MS * Math.log2(1 + Math.max(0, this.#distance())), DELAY_MS_MAX)
  }

  async #drawTicket(): Promise<void> {
    const request = ticketRequest(this.#keyOf('tickets'), (this.#turn ?? 0) + 1)
    this.#isDrawing = true
    this.#ticket = ticketOf(await this.#context.call<bigint | null>(request).catch(() => null))
    this.#isDrawing = false
    this.#wake()
  }

  async #nextChange(timeoutMs: number | null): Promise<void> {
    let timer: Timer | undefined
    const forget = onAbort(this.#stop, () => this.#wake())
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      if (timeoutMs !== null) timer = this.#context.io.timers.after(timeoutMs, resolve)
    })
    timer?.cancel()
    forget()
  }

  async #followTurn(): Promise<void> {
    const context = this.#context
    const triedPrefix = context.userPrefix
    this.#turnWatch = context.watcher.watch(targetOf(this.#keyOf('turn')))
    try {
      for await (const event of this.#turnWatch) this.#setTurn(turnAfter(event, this.#turn ?? 0))
    } catch (error) {
      context.userPrefix = userPrefixIn(error, this.#name) ?? context.userPrefix
      if (context.userPrefix !== triedPrefix) return this.#followTurn()
      this.#setTurn(this.#turn ?? 0)
    }
  }

  #setTurn(turn: number): void {
    // The queue has expired or was deleted, so its numbers start again.
    if (turn < (this.#turn ?? 0)) this.#ticket = 0
    // The lock's watch may have skipped that turn's holder.
    if (turn !== this.#turn && this.isFree) this.#freeSinceMs = this.#context.io.clock.monotonicMs()
    this.#turn = turn
    this.#wake()
  }

  async #followLock(): Promise<void> {
    const { io, watcher } = this.#context
    // The new watch starts first, which keeps the connection open.
    const watch = watcher.watch(targetOf(this.#name))
    this.#lockWatch?.end()
    this.#lockWatch = watch
    this.#freeSinceMs = null
    let exists = false
    try {
      for await (const event of watch) {
        if (event.type === 'stale') throw event.error
        if (event.type !== 'synced') exists = event.type === 'put'
        this.#freeSinceMs = exists ? null : (this.#freeSinceMs ?? io.clock.monotonicMs())
        this.#wake()
      }
    } catch (error) {
      if (watch === this.#lockWatch) this.#failure = error
      this.#wake()
    }
  }
}

/** Increments the counter, or creates it with `first`. Unlike `incr`, it restarts the lifetime. */
function ticketRequest(key: string, first: number): LibraryRequest {
  const text = `ma ${keyText('lock', key)} N${QUEUE_TTL_S} T${QUEUE_TTL_S} J${first} v\r\n`
  return { ...arithmeticRequest('incr', key, 1, undefined, () => 0), text }
}

/** @returns the prefix that a denied watch names; null if there is none that suits this lock. */
function userPrefixIn(error: unknown, lockName: string): string | null {
  if (!(error instanceof StoreError) || error.code !== 'denied') return null
  const prefix = USER_PREFIX.exec(error.message)?.[1]
  if (prefix === undefined || !lockName.startsWith(prefix)) return null
  return Buffer.byteLength(prefix) <= USER_PREFIX_BYTES_MAX ? prefix : null
}

function turnAfter(event: WatchEvent, turn: number): number {
  if (event.type === 'put') return ticketOf(event.item.value.toString())
  return event.type === 'delete' ? 0 : turn
}

/** Any client can write the queue's items, so they may hold anything. */
function ticketOf(value: bigint | string | null): number {
  const ticket = Number(value)
  return Number.isSafeInteger(ticket) && ticket > 0 ? ticket : 0
}
