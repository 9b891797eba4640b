/**
 * Backpressure: bounds the total memory of incomplete or unanswered requests and of unread replies.
 *
 * While a pool is less than half full, only the per-connection limits apply. Beyond that, each
 * connection may hold a fraction of the remainder, so the largest consumers pause first and memory
 * is always left for others. A small amount per connection is always allowed and is not counted.
 *
 * Requests and replies have separate pools. In a shared pool, requests could use all the memory and
 * then deadlock waiting for memory for their replies.
 */
import type { Clock, Timers } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'

/** The default of a proxy, and the most that a server has by default. */
export const CLIENT_MEMORY_BYTES = 256 * MIB
/** What a connection may always hold in each pool. */
export const LITTLE_BYTES = 16 * 1024
/** The fraction of the remainder that a connection may hold once a pool is half full. */
const REMAINDER_RATIO = 1 / 16
/** The fraction that a connection may take if it holds nothing, and no connection is waiting. */
const UNCONTESTED_RATIO = 1 / 4
/** After waiting this long, a connection may use any free memory, regardless of its share. */
const STARVATION_MS = 5_000
/** A connection that holds memory without progress for this long, while others wait, is closed. */
export const HOLD_UP_MS = 10_000
/** Maximum number of waiters woken per event loop turn. */
const WAKE_MAX = 16

/** The default budget of a server with this memory limit. `peakMemoryBytes` includes it. */
export function clientMemoryFor(memoryLimitBytes: number): number {
  return Math.min(CLIENT_MEMORY_BYTES, Math.max(32 * MIB, Math.floor(memoryLimitBytes / 8)))
}

export interface ClientBudget {
  readonly memoryBytes: number
  readonly receivedBytes: number
}

/**
 * A derived budget makes clients wait sooner than the largest one, but does not reject them sooner.
 * @param chosenBytes The operator's limit, which includes everything.
 */
export function clientBudgetOf(chosenBytes: number | undefined, limitBytes: number): ClientBudget {
  if (chosenBytes !== undefined) return { memoryBytes: chosenBytes, receivedBytes: 0 }
  const memoryBytes = clientMemoryFor(limitBytes)
  return { memoryBytes, receivedBytes: (CLIENT_MEMORY_BYTES - memoryBytes) / 2 }
}

export class MemoryPool {
  readonly #limitBytes: number
  readonly #timers: Timers
  readonly clock: Clock
  /** Connections waiting for memory, the most recently woken last. */
  readonly #waiting = new Set<Holding>()
  #bytes = 0
  /** Whether usage is so low that no connection is throttled. */
  isAmple = true
  #isWakeDue = false
  /** The waiter that is being woken. */
  #woken: Holding | null = null
  /** How many waiters have not been woken since memory was last released. */
  #unwokenCount = 0

  constructor(limitBytes: number, { timers, clock }: { timers: Timers; clock: Clock }) {
    this.#limitBytes = limitBytes
    this.#timers = timers
    this.clock = clock
  }

  get bytes(): number {
    return this.#bytes
  }

  get isFull(): boolean {
    return this.#bytes >= this.#limitBytes
  }

  /**
   * Whether too little is left to keep the received data of further waiters. The remainder is
   * reserved for the current waiters, which otherwise could never proceed.
   */
  get isNearlyFull(): boolean {
    return this.#bytes >= this.#limitBytes * (1 - REMAINDER_RATIO)
  }

  /** How much one connection may hold now. */
  get partBytes(): number {
    return this.isAmple ? Number.POSITIVE_INFINITY : this.shareBytes
  }

  /** How much one connection may hold if the pool is at least half full. */
  get shareBytes(): number {
    return Math.max(LITTLE_BYTES, (this.#limitBytes - this.#bytes) * REMAINDER_RATIO)
  }

  /** How much a connection that holds nothing may take without waiting for its share. */
  get uncontestedBytes(): number {
    return this.isAnyoneWaiting ? 0 : (this.#limitBytes - this.#bytes) * UNCONTESTED_RATIO
  }

  /** Whether no connection would be throttled after this much more is used. */
  staysAmple(bytes: number): boolean {
    return 2 * (this.#bytes + bytes) < this.#limitBytes
  }

  get isAnyoneWaiting(): boolean {
    return this.#waiting.size > 0
  }

  /** Whether a connection would pass no other that waits. */
  isTurnOf(holding: Holding): boolean {
    return holding === this.#woken || !this.isAnyoneWaiting
  }

  add(bytes: number): void {
    this.#bytes += bytes
    this.isAmple = 2 * this.#bytes < this.#limitBytes
    if (bytes >= 0) return
    this.#unwokenCount = this.#waiting.size
    this.#wakeSoon()
  }

  wait(holding: Holding): void {
    this.#waiting.add(holding)
    if (this.isAmple) this.#wakeSoon()
  }

  /** @returns whether the connection was waiting. */
  forget(holding: Holding): boolean {
    return this.#waiting.delete(holding)
  }

  /** Wakes waiters because memory may be free. A waiter that finds none waits again. */
  #wakeSoon(): void {
    if (this.#isWakeDue || this.#waiting.size === 0) return
    this.#isWakeDue = true
    this.#timers.soon(() => {
      this.#isWakeDue = false
      const woken: Holding[] = []
      for (const holding of this.#waiting) if (woken.push(holding) === WAKE_MAX) break
      this.#unwokenCount -= woken.length
      let hasAnyResumed = false
      for (const holding of woken) {
        this.#waiting.delete(holding)
        this.#woken = holding
        holding.onRoom()
        this.#woken = null
        if (!this.#waiting.has(holding)) hasAnyResumed = true
      }
      if (hasAnyResumed || this.#unwokenCount > 0) this.#wakeSoon()
    })
  }
}

/** One connection's allocation in a pool. */
export class Holding {
  readonly pool: MemoryPool
  /** Called when an allocation that `mayHold` refused may now fit. */
  readonly onRoom: () => void
  #bytes = 0
  /** When the connection started waiting for memory; null if it is not waiting. */
  #waitsSinceMs: number | null = null

  constructor(pool: MemoryPool, onRoom: () => void) {
    this.pool = pool
    this.onRoom = onRoom
  }

  /** Whether any memory is charged to the pool. */
  get isAny(): boolean {
    return this.#bytes > 0
  }

  set(held: number): void {
    const bytes = held > LITTLE_BYTES ? held : 0
    if (bytes === this.#bytes) return
    const change = bytes - this.#bytes
    this.#bytes = bytes
    this.pool.add(change)
  }

  /** Whether the connection may grow to `bytes`. If not, `onRoom` is called later. */
  mayHold(bytes: number): boolean {
    const { pool } = this
    // Memory that has just become free belongs to those that have waited for it.
    const isInTurn = this.#waitsSinceMs !== null || pool.isTurnOf(this)
    if (
      bytes <= (isInTurn ? pool.partBytes : pool.shareBytes) ||
      (this.#bytes === 0 && this.#waitsSinceMs === null && bytes <= pool.uncontestedBytes) ||
      (this.#isStarved && !pool.isFull)
    ) {
      this.#waitsSinceMs = null
      return true
    }
    this.#waitsSinceMs ??= pool.clock.monotonicMs()
    pool.wait(this)
    return false
  }

  get #isStarved(): boolean {
    const sinceMs = this.#waitsSinceMs
    return sinceMs !== null && this.pool.clock.monotonicMs() - sinceMs > STARVATION_MS
  }

  /** Call periodically: wakes a long-time waiter even if no memory was released. */
  check(): void {
    if (this.#isStarved && this.pool.forget(this)) this.onRoom()
  }

  close(): void {
    this.pool.forget(this)
    this.set(0)
  }
}
