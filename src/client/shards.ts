/**
 * Gives each call to the shard that has its key. Each shard has a Caller of its own, with connections to
 * that shard's servers, so one that does not answer holds up no calls for the others.
 *
 * In: requests. Out: their results. What is about many keys, or about none, goes to several shards at the
 * same time, and has one result (join.ts).
 */
import type { Io } from '../io/io.ts'
import type { ShardPlace } from '../protocol/cluster/shard-map.ts'
import type { Caller, OwnerOf } from './caller.ts'
import type { Directory } from './directory.ts'
import { failureOfAll, joined, partsOf } from './join.ts'
import type { Request } from './requests.ts'

const WHOLE: ShardPlace = { index: 0, count: 1 }
/** So long `stats` waits for news of the shards. */
const LEARN_MS = 500

type CreateCaller = (place: ShardPlace, ownerOf: OwnerOf) => Caller

export class ShardedCaller {
  readonly #directory: Directory
  readonly #io: Io
  readonly #createCaller: CreateCaller
  /** For a cluster that is not divided, and for as long as it is not known how many shards there are. */
  readonly #whole: Caller
  /**
   * For the shards of a cluster that has several, made when they are needed. They are kept by how many there
   * are: a program may go on when all data is deleted and its servers begin anew with other shards.
   */
  readonly #callers = new Map<number, Map<number, Caller>>()
  /** Calls of `stats`, which are with no caller at times. */
  readonly #counting = new Set<Promise<unknown>>()

  constructor(io: Io, directory: Directory, createCaller: CreateCaller) {
    this.#io = io
    this.#directory = directory
    this.#createCaller = createCaller
    this.#whole = this.#create(WHOLE)
  }

  #create(place: ShardPlace): Caller {
    return this.#createCaller(place, (key, shard) => this.#ownerOf(key, shard))
  }

  /** See `OwnerOf`. */
  #ownerOf(key: string, shard: number | null): Caller {
    const { shardCount } = this.#directory
    if (shard === null || shardCount === 1)
      return this.#callerOf(this.#directory.shardOf(key), shardCount)
    return this.#callerOf(shard, Math.max(shardCount, shard + 1))
  }

  /**
   * Asks for the servers for the first time.
   * @throws StoreError `unreachable` or `login`
   */
  start(): Promise<void> {
    return this.#whole.start()
  }

  call<T>(request: Request, timeoutMs: number, signal: AbortSignal | undefined): Promise<T> {
    if (request.verb === 'stats') {
      const counting = this.#count(request, timeoutMs, signal)
      this.#counting.add(counting)
      return counting.finally(() => this.#counting.delete(counting)) as Promise<T>
    }
    const { shardCount } = this.#directory
    if (shardCount === 1) return this.#whole.call(request, timeoutMs, signal)
    const { key } = request
    if (key === '') {
      // The program may change its list before there is a result.
      const kept = { ...request, keys: request.keys && [...request.keys] }
      return this.#callSeveral(kept, shardCount, timeoutMs, signal) as Promise<T>
    }
    const shard = this.#directory.shardOf(key)
    return this.#callerOf(shard, shardCount).call(request, timeoutMs, signal)
  }

  /** No server passes on `stats`, so it has to be known which shards there are now. */
  async #count(request: Request, timeoutMs: number, signal: AbortSignal | undefined) {
    const { clock, timers } = this.#io
    const endMs = clock.monotonicMs() + timeoutMs
    if (this.#directory.shardCount === 1) {
      const counts = await this.#whole.call<Map<string, string>>(request, timeoutMs, signal)
      if (!counts.has('shard')) return counts
    }
    const late = new AbortController()
    const timer = timers.after(Math.min(LEARN_MS, timeoutMs / 2), () => late.abort())
    const known = this.#directory.newest(WHOLE)?.servers ?? []
    await this.#directory.learn(WHOLE, known, late.signal).catch(() => {}) // what is known may do
    timer.cancel()
    for (const caller of this.#all) caller.followDirectory()
    const leftMs = Math.max(1, Math.round(endMs - clock.monotonicMs()))
    return this.#callSeveral(request, this.#directory.shardCount, leftMs, signal)
  }

  async #callSeveral(
    request: Request,
    count: number,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<unknown> {
    const parts = [...partsOf(request, count, (key) => this.#directory.shardOf(key))]
    const outcomes = await Promise.allSettled(
      parts.map(([shard, part]) => this.#callerOf(shard, count).call(part, timeoutMs, signal)),
    )
    const results = outcomes.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
    const errors = outcomes.flatMap((each) => (each.status === 'rejected' ? [each.reason] : []))
    if (errors.length > 0) throw failureOfAll(errors, results.length > 0 && !request.isRead)
    return joined(request, results)
  }

  #callerOf(index: number, count: number): Caller {
    if (count === 1) return this.#whole
    let callers = this.#callers.get(count)
    if (!callers) {
      callers = new Map()
      this.#callers.set(count, callers)
    }
    let caller = callers.get(index)
    if (!caller) {
      caller = this.#create({ index, count })
      callers.set(index, caller)
    }
    return caller
  }

  get #all(): Caller[] {
    return [this.#whole, ...[...this.#callers.values()].flatMap((callers) => [...callers.values()])]
  }

  /** Resolves when all calls have ended. */
  async idle(): Promise<void> {
    await Promise.allSettled(this.#counting)
    // A write whose key has moved may go to one that was idle before.
    do await Promise.all(this.#all.map((caller) => caller.idle()))
    while (!this.#all.every((caller) => caller.isIdle))
  }

  /**
   * Closes all connections, and resolves when they are closed. To be called only when no call is
   * left.
   */
  async close(): Promise<void> {
    await Promise.all(this.#all.map((caller) => caller.close()))
  }
}
