/**
 * Reads keys of any shards: its own shard's are confirmed to be readable here, and the others' items are
 * fetched.
 *
 * The first key always has its item, or a reason why it can't be read, before anybody is told. So who asks
 * again for what is missing comes further each time. While a key is on its way to another shard, the read
 * waits for it.
 */
import { hashOf } from '../../../protocol/key-hash.ts'
import type { SentItem } from '../../peers/peer-messages.ts'
import type { Replica } from '../../replica/replica.ts'
import type { ClientPace } from '../../requests/batch-delay.ts'
import { readerOf } from '../../requests/reads.ts'
import type { FoundItems } from './remote-reads.ts'
import type { Routes } from './routes.ts'

export interface AnyReadsOptions {
  readonly node: Replica
  /** Whether this server has the shard's data itself. */
  readonly isHere: (shard: number) => boolean
  readonly routes: Routes
  /** Reads keys of another shard. */
  readonly readFrom: (
    shard: number,
    keys: readonly string[],
    nowMs: number,
    done: (items: FoundItems | string) => void,
  ) => void
  /** Calls back soon, or once keys have arrived at another shard. */
  readonly later: (goOn: () => void) => void
  /** Then nobody can be asked any more. */
  readonly isStopped: () => boolean
  readonly nowMs: () => number
  readonly requestTimeoutMs: number
}

export class AnyRead {
  /** Items of other shards. */
  readonly found = new Map<string, SentItem | null>()
  /** Why these keys can't be read. */
  readonly failures = new Map<string, string>()
  readonly #options: AnyReadsOptions
  readonly #keys: readonly string[]
  readonly #pace: ClientPace
  readonly #startedMs: number
  readonly #done: (failure: string | null) => void
  /** Whether this server has all that its own shard had committed when this began. */
  isOwnRead = false
  /** Is called when it begins anew. */
  onAgain = () => {}
  /** That of the routes when its items were asked for last. */
  version = 0
  #leftCount = 0

  /**
   * @param keys None, if anything of this server's own shard will be read.
   * @param done Is told why no key can be read; null if some can.
   */
  constructor(
    options: AnyReadsOptions,
    keys: readonly string[],
    pace: ClientPace,
    startedMs: number,
    done: (failure: string | null) => void,
  ) {
    this.#options = options
    this.#keys = keys
    this.#pace = pace
    this.#startedMs = startedMs
    this.#done = done
  }

  start(): void {
    if (this.#options.isStopped()) return this.#done('this server is stopping')
    // What was found before may be older by now than what the client has read meanwhile.
    this.found.clear()
    this.failures.clear()
    this.isOwnRead = false
    this.version = this.#options.routes.version
    const { node, isHere, readFrom } = this.#options
    const confirmOwn = (done: (failure: string | null) => void) => {
      const confirmed = (failure: string | null) => {
        this.isOwnRead = failure === null
        done(failure)
      }
      node.barrier(readerOf(confirmed, this.#pace))
    }
    if (this.#keys.length === 0) return confirmOwn(this.#done)
    const keysOf = this.#keysByShard()
    this.#leftCount = keysOf.size
    if (keysOf.size === 0) return this.#finish()
    for (const [shard, keys] of keysOf) {
      if (isHere(shard)) confirmOwn((failure) => this.#answered(keys, failure ?? new Map()))
      else readFrom(shard, keys, this.#startedMs, (items) => this.#answered(keys, items))
    }
  }

  #keysByShard(): Map<number, string[]> {
    const keysOf = new Map<number, string[]>()
    for (const key of this.#keys) {
      const shard = this.#options.routes.shardOf(hashOf(key))
      if (shard === null) continue
      const same = keysOf.get(shard)
      if (same) same.push(key)
      else keysOf.set(shard, [key])
    }
    return keysOf
  }

  #answered(keys: readonly string[], result: FoundItems | string): void {
    if (typeof result === 'string') for (const key of keys) this.failures.set(key, result)
    else for (const [key, item] of result) this.found.set(key, item)
    if (--this.#leftCount === 0) this.#finish()
  }

  #finish(): void {
    const { node, routes, nowMs, requestTimeoutMs, later } = this.#options
    const [first = ''] = this.#keys
    const why = this.failures.get(first) ?? null
    const isAllLost = why !== null && this.#keys.every((key) => this.failures.has(key))
    if (isAllLost) return this.#done(why)
    const hash = hashOf(first)
    const isSame = !routes.hasChanged(hash, this.version)
    const isHere = this.isOwnRead && node.hasHash(hash)
    if (why !== null || (isSame && (this.found.has(first) || isHere))) return this.#done(null)
    const isLate = nowMs() >= this.#startedMs + requestTimeoutMs
    if (isLate) this.#done('its key did not arrive at another shard in time')
    else {
      later(() => {
        this.onAgain()
        this.start()
      })
    }
  }
}
