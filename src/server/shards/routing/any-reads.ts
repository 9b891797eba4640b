/**
 * One read of keys in any shards: confirms the local shard, and prefetches items from the others.
 * It ends only when the first key is readable or has failed, so a reader that repeats it for the
 * remaining keys always makes progress. It waits for a first key that is migrating.
 */
import { hashOf } from '../../../protocol/key-hash.ts'
import type { SentItem } from '../../peers/peer-messages.ts'
import { LeaderView } from '../../read/leader-reads.ts'
import type { ReadView } from '../../read/read-view.ts'
import { type Reader, readerOf } from '../../read/reads.ts'
import type { RouterOptions } from './destinations.ts'
import type { FoundItems } from './remote-reads.ts'

export interface AnyReadsOptions extends RouterOptions {
  /** Reads of migrating keys add their retries here. */
  readonly retries: (() => void)[]
  isStopped: boolean
}

/** Looks up an item that is already prefetched: null for a miss, undefined if there is none. */
export type PrefetchedLookup = (key: string) => SentItem | null | undefined

export class AnyRead {
  /** Items of other shards. */
  readonly found = new Map<string, SentItem | null>()
  /** Why these keys can't be read. */
  readonly failures = new Map<string, string>()
  readonly #options: AnyReadsOptions
  readonly #keys: readonly string[]
  readonly #reader: Reader
  readonly #startedMs: number
  readonly #done: (failure: string | null) => void
  /** Whether this server has applied all that its own shard had committed when the read began. */
  isOwnRead = false
  /** Whether `found` has items of this server's own shard, because the server is behind. */
  isFromLeader = false
  /** Called when the read starts again. */
  onAgain = () => {}
  /** The version of the routes when the read last started. */
  version = 0
  #leftCount = 0

  /**
   * @param keys If empty, only this server's own shard is confirmed.
   * @param done Receives the reason why no key can be read; null if some can.
   */
  constructor(
    options: AnyReadsOptions,
    keys: readonly string[],
    reader: Reader,
    startedMs: number,
    done: (failure: string | null) => void,
  ) {
    this.#options = options
    this.#keys = keys
    this.#reader = reader
    this.#startedMs = startedMs
    this.#done = done
  }

  /** @param prefetched The items of a barrier that began after the same requests had arrived. */
  start(prefetched?: PrefetchedLookup): void {
    const { replica, destinations, isStopped } = this.#options
    if (isStopped) return this.#done('this server is stopping')
    // Earlier results may now be older than what the client has read in the meantime.
    this.found.clear()
    this.failures.clear()
    this.isOwnRead = this.isFromLeader = false
    this.version = destinations.routes.version
    const { pace, position } = this.#reader
    const confirmOwn = (keys: Reader['keys'], done: (failure: string | null) => void) => {
      const confirmed = (failure: string | null, view?: ReadView) => {
        this.isFromLeader = view !== undefined
        this.isOwnRead = failure === null && !this.isFromLeader
        if (view instanceof LeaderView)
          for (const [key, item] of view.sent) this.found.set(key, item)
        done(failure)
      }
      replica.barrier(readerOf(confirmed, pace, keys, 0, position))
    }
    // A read behind a write names its keys only once that has ended.
    if (this.#keys.length === 0) return confirmOwn(this.#reader.keys, this.#done)
    const keysOf = this.#keysByShard()
    if (prefetched) this.#reuse(prefetched, keysOf)
    this.#leftCount = keysOf.size
    if (keysOf.size === 0) return this.#finish()
    for (const [shard, keys] of keysOf) {
      const remote = destinations.remoteOf(shard)
      if (remote) remote.read(keys, pace, this.#startedMs, (items) => this.#answered(keys, items))
      else
        confirmOwn(
          () => keys,
          (failure) => this.#answered(keys, failure ?? new Map()),
        )
    }
  }

  #keysByShard(): Map<number, string[]> {
    const keysOf = new Map<number, string[]>()
    for (const key of this.#keys) {
      const shard = this.#options.destinations.routes.shardOf(hashOf(key))
      if (shard === null) continue
      const same = keysOf.get(shard)
      if (same) same.push(key)
      else keysOf.set(shard, [key])
    }
    return keysOf
  }

  /**
   * Removes the shards whose next key is prefetched, and adopts their items. A shard is either
   * reused or fetched as a whole, so that its keys are never read from an older state after a newer.
   */
  #reuse(prefetched: PrefetchedLookup, keysOf: Map<number, string[]>): void {
    for (const [shard, keys] of keysOf) {
      for (const key of keys) {
        const item = prefetched(key)
        if (item === undefined) break
        this.found.set(key, item)
        keysOf.delete(shard)
      }
    }
  }

  #answered(keys: readonly string[], result: FoundItems | string): void {
    if (typeof result === 'string') for (const key of keys) this.failures.set(key, result)
    else for (const [key, item] of result) this.found.set(key, item)
    if (--this.#leftCount === 0) this.#finish()
  }

  #finish(): void {
    const { io, replica, destinations, requestTimeoutMs, retries, retrySoon } = this.#options
    const [first = ''] = this.#keys
    const why = this.failures.get(first) ?? null
    const isAllLost = why !== null && this.#keys.every((key) => this.failures.has(key))
    if (isAllLost) return this.#done(why)
    const hash = hashOf(first)
    const isSame = !destinations.routes.hasChanged(hash, this.version)
    const isHere = this.isOwnRead && replica.hasHash(hash)
    if (why !== null || (isSame && (this.found.has(first) || isHere))) return this.#done(null)
    const isLate = io.clock.monotonicMs() >= this.#startedMs + requestTimeoutMs
    if (isLate) return this.#done('timed out while the key was migrating to another shard')
    retries.push(() => {
      this.onAgain()
      this.start()
    })
    retrySoon()
  }
}
