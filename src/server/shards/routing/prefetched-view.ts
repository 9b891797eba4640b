/** The view of one cross-shard read: items prefetched from other shards, and this server's own. */
import { hashOf } from '../../../protocol/key-hash.ts'
import { FoundItem, type StoredItem } from '../../keystore/arena.ts'
import type { Items, ReadView } from '../../requests/read-view.ts'
import type { AnyRead, AnyReadsOptions } from './any-reads.ts'

const found = new FoundItem()

export class PrefetchedView implements ReadView, Items {
  readonly #options: AnyReadsOptions
  readonly #read: AnyRead
  readonly #items = new Map<string, StoredItem | null>()

  /** @param isOvertaken Whether the client may have received newer items than this read found. */
  constructor(options: AnyReadsOptions, read: AnyRead, isOvertaken: boolean) {
    this.#options = options
    this.#read = read
    const { timeMs } = options.replica.machine // lifetimes are reported in this shard's log time
    for (const [key, sent] of isOvertaken ? [] : read.found) {
      // If the key has migrated since, the client may have read it in its new shard.
      if (options.destinations.routes.hasChanged(hashOf(key), read.version)) continue
      if (!sent) this.#items.set(key, null)
      else {
        const { leftMs, ...item } = sent
        this.#items.set(key, { ...item, expiresAtMs: leftMs === 0 ? 0 : timeMs + leftMs })
      }
    }
    read.found.clear()
  }

  /** Drops the prefetched items, which no memory limit counts and later reads may overtake. */
  release(): void {
    this.#items.clear()
  }

  get isFromLeader(): boolean {
    return this.#read.isFromLeader
  }

  itemsFor(key: string): Items | null {
    if (this.#items.has(key)) return this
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

  get(key: string): StoredItem | undefined {
    return this.#items.get(key) ?? undefined
  }

  look(key: string): StoredItem | undefined {
    return this.get(key)
  }

  find(key: string): FoundItem | null {
    const item = this.#items.get(key)
    if (!item) return null
    found.setAlone(key, item)
    return found
  }
}
