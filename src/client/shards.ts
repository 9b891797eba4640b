/**
 * Routes each call to the shard that owns its key. Each shard has its own Caller and connections,
 * so an unresponsive shard does not delay calls to the others. Multi-key and keyless requests go to
 * several shards concurrently, and their results are merged (join.ts).
 */
import type { Io } from '../io/io.ts'
import type { ShardPosition } from '../protocol/cluster/shard-state.ts'
import type { Caller, OwnerOf } from './caller.ts'
import { type Directory, keyOfShard, UNSHARDED } from './cluster/directory.ts'
import { failureOfAll, mergeResults, partsOf } from './join.ts'
import type { KeyOrder, KeyTurn } from './key-order.ts'
import type { LibraryRequest } from './requests.ts'

/** How long `stats` waits for the shard map. */
const SHARD_MAP_WAIT_MS = 500

type CreateCaller = (position: ShardPosition, ownerOf: OwnerOf) => Caller

export class ShardedCaller {
  readonly #directory: Directory
  readonly #io: Io
  readonly #order: KeyOrder
  readonly #createCaller: CreateCaller
  /** The caller for an unsharded cluster, also used while the shard count is unknown. */
  readonly #unsharded: Caller
  /**
   * Callers by shard count and index, created on demand. The count is part of the key because a
   * program may outlive a cluster that is wiped and restarted with different shards.
   */
  readonly #callers = new Map<number, Caller>()
  /** Pending `stats` calls, which at times are not held by any caller. */
  readonly #pendingStats = new Set<Promise<unknown>>()

  constructor(io: Io, directory: Directory, order: KeyOrder, createCaller: CreateCaller) {
    this.#order = order
    this.#io = io
    this.#directory = directory
    this.#createCaller = createCaller
    this.#unsharded = this.#create(UNSHARDED)
    directory.onRefreshed = () => this.#followDirectory()
  }

  #create(position: ShardPosition): Caller {
    return this.#createCaller(position, (key, shard) => this.#ownerOf(key, shard))
  }

  /** See `OwnerOf`. */
  #ownerOf(key: string, shard: number | null): Caller {
    const { shardCount } = this.#directory
    if (shard === null || shardCount === 1)
      return this.#callerOf(this.#directory.shardOf(key), shardCount)
    return this.#callerOf(shard, Math.max(shardCount, shard + 1))
  }

  /** See `Caller`. */
  discover(): Promise<Error | null> {
    return this.#unsharded.discover()
  }

  call<T>(request: LibraryRequest, timeoutMs: number, signal: AbortSignal | undefined): Promise<T> {
    if (request.verb === 'stats') {
      const pending = this.#stats(request, timeoutMs, signal)
      this.#pendingStats.add(pending)
      return pending.finally(() => this.#pendingStats.delete(pending)) as Promise<T>
    }
    const { shardCount } = this.#directory
    if (shardCount === 1) return this.#callAt(this.#unsharded, request, timeoutMs, signal)
    const { key } = request
    if (key === '') {
      // The program may modify its key list before the call settles.
      const kept = { ...request, keys: request.keys && [...request.keys] }
      return this.#callSeveral(kept, shardCount, timeoutMs, signal) as Promise<T>
    }
    const shard = this.#directory.shardOf(key)
    return this.#callAt(this.#callerOf(shard, shardCount), request, timeoutMs, signal)
  }

  /** Sends one of several requests of a call, which holds its turn until all have settled. */
  callInTurn<T>(
    turn: KeyTurn,
    request: LibraryRequest,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<T> {
    return this.#ownerOf(request.key, null).call(request, timeoutMs, signal, turn, () => {})
  }

  #callAt<T>(
    caller: Caller,
    request: LibraryRequest,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<T> {
    return caller.call(request, timeoutMs, signal, this.#order.enter(request), this.#leave)
  }

  readonly #leave = (turn: KeyTurn): void => this.#order.leave(turn)

  /** Servers do not forward `stats`, so it needs the current shard map. */
  async #stats(request: LibraryRequest, timeoutMs: number, signal: AbortSignal | undefined) {
    const { clock, timers } = this.#io
    const endMs = clock.monotonicMs() + timeoutMs
    if (this.#directory.shardCount === 1) {
      const counts = await this.#callAt<Map<string, string>>(
        this.#unsharded,
        request,
        timeoutMs,
        signal,
      )
      if (!counts.has('shard')) return counts
    }
    const late = new AbortController()
    const timer = timers.after(Math.min(SHARD_MAP_WAIT_MS, timeoutMs / 2), () => late.abort())
    // If the query fails, the cached map may suffice.
    await this.#directory.refresh(UNSHARDED, late.signal).catch(() => {})
    timer.cancel()
    this.#followDirectory()
    const leftMs = Math.max(1, Math.round(endMs - clock.monotonicMs()))
    return this.#callSeveral(request, this.#directory.shardCount, leftMs, signal)
  }

  #followDirectory(): void {
    for (const caller of this.#all) caller.followDirectory()
  }

  async #callSeveral(
    request: LibraryRequest,
    count: number,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<unknown> {
    const parts = [...partsOf(request, count, (key) => this.#directory.shardOf(key))]
    const outcomes = await Promise.allSettled(
      parts.map(([shard, part]) =>
        this.#callAt(this.#callerOf(shard, count), part, timeoutMs, signal),
      ),
    )
    const results = outcomes.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
    const errors = outcomes.flatMap((each) => (each.status === 'rejected' ? [each.reason] : []))
    if (errors.length > 0) throw failureOfAll(errors, results.length > 0 && !request.isRead)
    return mergeResults(request, results)
  }

  #callerOf(index: number, count: number): Caller {
    if (count === 1) return this.#unsharded
    const key = keyOfShard({ index, count })
    let caller = this.#callers.get(key)
    if (!caller) {
      caller = this.#create({ index, count })
      this.#callers.set(key, caller)
    }
    return caller
  }

  get #all(): Caller[] {
    return [this.#unsharded, ...this.#callers.values()]
  }

  /** Resolves when all calls have settled. */
  async idle(): Promise<void> {
    await Promise.allSettled(this.#pendingStats)
    // A write whose key has migrated may move to a caller that was already idle.
    do await Promise.all(this.#all.map((caller) => caller.idle()))
    while (!this.#all.every((caller) => caller.isIdle))
  }

  /** Closes all connections. Call it only when no call is pending. */
  async close(): Promise<void> {
    this.#directory.close()
    await Promise.all(this.#all.map((caller) => caller.close()))
  }
}
