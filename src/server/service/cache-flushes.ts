/**
 * Completes `flush_all` in cache mode, where it removes only the evictable items.
 *
 * The log decides what a flush means. With shards, it answers that the flush is
 * selective. This server then scans the hash space with `flush_range` commands, each of which removes
 * about a thousand items. They are routed like writes of a key, so they wait for a migration, follow it, and
 * survive a failover. Each step is a legal eviction, so a scan may be repeated, and needs no replicated cursor.
 */

import type { Clock, Timers } from '../../io/io.ts'
import { type BackoffRange, retryDelayMs } from '../../protocol/backoff.ts'
import { HASHES } from '../../protocol/cluster/hash-ranges.ts'
import {
  CACHE_IS_FLUSHED,
  FLUSH_IS_SCHEDULED,
  flushedLine,
  flushRangeLine,
  isFlushOfAll,
  nextHashIn,
  versionInReply,
} from '../../protocol/commands/flush-lines.ts'
import { EVICT_ALL } from '../../protocol/commands/refused-sets.ts'
import { isOnceAt, readOnce } from '../../protocol/commands/session-lines.ts'
import { FLUSH_IS_RUNNING } from '../../protocol/memcached/error-replies.ts'
import type { WriteOutcome } from '../peers/peer-outcomes.ts'
import { WHY_COUNTING } from '../peers/refusals.ts'
import type { Replica } from '../replica/replica.ts'
import { ClientState, type Waiter, waiterOf } from '../requests/writes.ts'

/** The hash space is divided into this many parts, which are scanned concurrently. */
const PARTS = 8
/** Delay before a failed step is repeated. */
const RETRY_MS = 50
/** Delay before a failed delayed flush is repeated. It doubles with each failure. */
const RESCAN: BackoffRange = { firstMs: 500, maxMs: 30_000 }
/**
 * A numbered flush gets "outcome unknown" after this long, and its sender repeats it. Other clients
 * of a proxy share its connection, and must not wait for the whole scan.
 */
const ATTEMPT_MS = 100
/** The longest wait for the count of the evictable items. */
const COUNT_MS_MAX = 60_000
/** How many numbered flushes are remembered for their retries. */
const NUMBERED_MAX = 1_000

const STILL_RUNNING: WriteOutcome = { kind: 'unknown', why: FLUSH_IS_RUNNING }
const WAS_BEHIND: WriteOutcome = {
  kind: 'unknown',
  why: 'this server was behind, and has not flushed the kept items: flush again',
}

export interface CacheFlushesOptions {
  readonly io: { readonly clock: Clock; readonly timers: Timers }
  readonly requestTimeoutMs: number
  readonly replica: () => Replica | null
  readonly hasShards: () => boolean
  readonly write: (command: Buffer, waiter: Waiter) => void
}

/** One pass over the hash space. It completes the flushes that were logged before it began. */
class Scan {
  leftCount = PARTS
  /**
   * A shard needs at least this version of the eviction settings, which reach it by gossip. With older
   * settings it would spare evictable items or remove kept items, so it refuses the step.
   */
  version = 0
  /** Why a part has failed; null if none has. */
  failure: string | null = null
  readonly waiters = new Set<() => void>()

  get isDone(): boolean {
    return this.leftCount === 0
  }
}

export class CacheFlushes {
  readonly #options: CacheFlushesOptions
  #running: Scan | null = null
  /** Begins when `#running` ends. */
  #queued: Scan | null = null
  /** By session and sequence number, oldest first. */
  readonly #numbered = new Map<string, Scan>()
  /** The term and the time of the delayed flush that this server has last begun. */
  #delayed = ''
  /** Consecutive failures of delayed flushes. */
  #failureCount = 0
  #retryAtMs = 0

  constructor(options: CacheFlushesOptions) {
    this.#options = options
  }

  /** @param command A `flush_all`, which may be numbered; valid only during the call. */
  flush(command: Buffer, waiter: Waiter, sinceMs = this.#nowMs): void {
    const { io, write, hasShards } = this.#options
    const once = isOnceAt(command, 0) ? readOnce(command, 0) : null
    const isOfAll = isFlushOfAll(command)
    const mayWait = this.#nowMs < sinceMs + COUNT_MS_MAX
    const copy = Buffer.from(command)
    const wait = (): void => {
      if (once && this.#nowMs >= sinceMs + ATTEMPT_MS) waiter.done(STILL_RUNNING)
      else io.timers.after(RETRY_MS, () => this.flush(copy, waiter, sinceMs))
    }
    // A volatile cache passes a flush on to the log as `EVICT_ALL`, also outside cache mode.
    if (mayWait && !isOfAll && this.#needsCount(EVICT_ALL) && !hasShards()) return wait()
    const onLogged = (outcome: WriteOutcome): void => {
      if (mayWait && outcome.kind === 'notStored' && outcome.why === WHY_COUNTING) return wait()
      if (outcome.kind !== 'applied') return waiter.done(outcome)
      const { reply } = outcome
      // Shard 0 may have flushed before it knew of the other shards.
      const version = reply === CACHE_IS_FLUSHED && hasShards() ? 0 : versionInReply(reply)
      const isInternal = reply === FLUSH_IS_SCHEDULED || reply === CACHE_IS_FLUSHED
      if (version === null && !isInternal) waiter.done(outcome)
      else if (isOfAll) waiter.done(WAS_BEHIND)
      else if (version === null) waiter.done({ ...outcome, reply: 'OK' })
      else this.#complete(once && `${once.session} ${once.number}`, version, outcome.index, waiter)
    }
    write(command, waiterOf(waiter.client, onLogged))
  }

  /** Removes the evictable items of all shards, in any mode. */
  scan(done: (failure: string | null) => void): void {
    const scan = this.#nextScan(this.#options.replica()?.machine.evictionVersion ?? 0)
    scan.waiters.add(() => done(scan.failure))
  }

  /** Call it in each turn: the leader runs a delayed flush that is due. */
  runDue(): void {
    const replica = this.#options.replica()
    const dueMs = replica?.machine.cache.dueFlushMs
    if (!dueMs || replica.raft.role !== 'leader') return
    const name = `${replica.raft.term} ${dueMs}`
    if (name === this.#delayed || this.#nowMs < this.#retryAtMs) return
    if (replica.machine.flushesAtOnce) {
      const line = flushedLine(dueMs)
      if (!this.#needsCount(line) && replica.proposeInternal(line, 1)) this.#delayed = name
      return
    }
    this.#delayed = name
    const scan = this.#nextScan(replica.machine.evictionVersion)
    scan.waiters.add(() => {
      const isComplete = scan.failure === null && replica === this.#options.replica()
      if (isComplete && replica.proposeInternal(flushedLine(dueMs), 1)) this.#failureCount = 0
      else {
        const pauseMs = retryDelayMs(RESCAN, this.#failureCount++)
        this.#retryAtMs = this.#nowMs + pauseMs
        this.#delayed = ''
      }
    })
  }

  #needsCount(command: Buffer): boolean {
    const replica = this.#options.replica()
    return replica?.machine.needsCount(command, replica.raft.config) === true
  }

  /** @param number Identifies a numbered flush. */
  #complete(number: string | null, version: number, index: number, waiter: Waiter): void {
    const scan = number === null ? this.#nextScan(version) : this.#scanOf(number, version)
    const answer = (): void => {
      timer?.cancel()
      scan.waiters.delete(answer)
      const why = `not all evictable items were flushed: ${scan.failure}`
      if (!scan.isDone) waiter.done(STILL_RUNNING)
      else if (scan.failure !== null) waiter.done({ kind: 'unknown', why })
      else waiter.done({ kind: 'applied', reply: 'OK', index })
    }
    const timer = number === null ? null : this.#options.io.timers.after(ATTEMPT_MS, answer)
    if (scan.isDone) answer()
    else scan.waiters.add(answer)
  }

  #scanOf(number: string, version: number): Scan {
    const known = this.#numbered.get(number)
    if (known && known.failure === null) return known
    const scan = this.#nextScan(version)
    const [oldest = ''] = this.#numbered.keys()
    if (this.#numbered.size >= NUMBERED_MAX) this.#numbered.delete(oldest)
    this.#numbered.set(number, scan)
    return scan
  }

  /** A scan that has not begun before this call. It never ends during the call. */
  #nextScan(version: number): Scan {
    this.#queued ??= new Scan()
    const scan = this.#queued
    scan.version = Math.max(scan.version, version)
    if (!this.#running) this.#startQueued()
    return scan
  }

  #startQueued(): void {
    const scan = this.#queued
    this.#running = scan
    this.#queued = null
    if (!scan) return
    const width = HASHES / PARTS
    for (let first = 0; first < HASHES; first += width) this.#step(scan, first, first + width - 1)
  }

  /** @param sinceMs When this part of the scan last made progress. */
  #step(scan: Scan, first: number, last: number, sinceMs = this.#nowMs): void {
    const { io, requestTimeoutMs, write } = this.#options
    if (first > last) return this.#endPart(scan)
    const done = (outcome: WriteOutcome): void => {
      const next = outcome.kind === 'applied' ? nextHashIn(outcome.reply) : null
      if (next !== null) return this.#step(scan, next, last)
      io.timers.after(RETRY_MS, () => {
        if (this.#nowMs < sinceMs + requestTimeoutMs) return this.#step(scan, first, last, sinceMs)
        scan.failure ??= outcome.kind === 'applied' ? outcome.reply : outcome.why
        this.#endPart(scan)
      })
    }
    write(flushRangeLine([first, last], scan.version), waiterOf(new ClientState(), done))
  }

  #endPart(scan: Scan): void {
    if (--scan.leftCount > 0) return
    this.#startQueued()
    for (const answer of [...scan.waiters]) answer()
  }

  get #nowMs(): number {
    return this.#options.io.clock.monotonicMs()
  }
}
