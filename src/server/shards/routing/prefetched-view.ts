/** The view of one cross-shard read: items prefetched from other shards, and this server's own. */
import { hashOf } from '../../../protocol/key-hash.ts'
import { FetchedItems } from '../../requests/fetched-items.ts'
import type { Items, ReadView } from '../../requests/read-view.ts'
import type { AnyRead, AnyReadsOptions } from './any-reads.ts'

export class PrefetchedView extends FetchedItems implements ReadView {
  readonly #options: AnyReadsOptions
  readonly #read: AnyRead

  /** @param isOvertaken Whether the client may have received newer items than this read found. */
  constructor(options: AnyReadsOptions, read: AnyRead, isOvertaken: boolean) {
    super()
    this.#options = options
    this.#read = read
    const { timeMs } = options.replica.machine
    for (const [key, sent] of isOvertaken ? [] : read.found) {
      // If the key has migrated since, the client may have read it in its new shard.
      if (options.destinations.routes.hasChanged(hashOf(key), read.version)) continue
      this.add(key, sent, timeMs)
    }
    read.found.clear()
  }

  get isFromLeader(): boolean {
    return this.#read.isFromLeader
  }

  itemsFor(key: string): Items | null {
    if (this.has(key)) return this
    const { replica, destinations, isStopped } = this.#options
    const { isOwnRead, version } = this.#read
    if (!isOwnRead || replica.isLoadingSnapshot || isStopped) return null
    const hash = hashOf(key)
    // A key that has arrived since the barrier may have writes that are not applied here yet.
    if (destinations.routes.hasChanged(hash, version)) return null
    return replica.hasHash(hash) ? replica.machine : null
  }

  failureOf(key: string): string | null {
    return this.#read.failures.get(key) ?? null
  }
}
