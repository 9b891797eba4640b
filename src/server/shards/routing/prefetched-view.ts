/** The view of one cross-shard read: items prefetched from other shards, and this server's own. */
import { hashOf } from '../../../protocol/key-hash.ts'
import type { SentItem } from '../../peers/peer-messages.ts'
import type { Items, Prefetch, ReadView } from '../../read/read-view.ts'
import { FetchedItems } from '../../read/read-view.ts'
import type { AnyRead, AnyReadsOptions } from './any-reads.ts'

/** Approximate memory of an item besides its value. */
const ITEM_BYTES = 256

export class PrefetchedView extends FetchedItems implements ReadView, Prefetch {
  bytes = 0
  isKept = false
  readonly #sent = new Map<string, SentItem | null>()
  readonly #options: AnyReadsOptions
  readonly #read: AnyRead

  /** @param isOvertaken Whether the client may have received newer items than this read found. */
  constructor(options: AnyReadsOptions, read: AnyRead, isOvertaken: boolean) {
    super()
    this.#options = options
    this.#read = read
    for (const [key, sent] of isOvertaken ? [] : read.found) {
      this.#sent.set(key, sent)
      this.bytes += ITEM_BYTES + (sent?.value.length ?? 0)
    }
    read.found.clear()
  }

  get isFromLeader(): boolean {
    return this.#read.isFromLeader
  }

  /** Items from this shard's leader are not kept: this server's own may soon be newer. */
  get prefetch(): Prefetch | undefined {
    return this.#sent.size > 0 && !this.isFromLeader ? this : undefined
  }

  /** The prefetched item, or null for a miss; undefined if the key must be fetched. */
  sentItem(key: string): SentItem | null | undefined {
    const sent = this.#sent.get(key)
    if (sent === undefined) return undefined
    // If the key has migrated since, the client may have read it in its new shard.
    const { routes } = this.#options.destinations
    return routes.hasChanged(hashOf(key), this.#read.version) ? undefined : sent
  }

  override release(): void {
    super.release()
    this.#sent.clear()
  }

  itemsFor(key: string): Items | null {
    const { replica, destinations, isStopped } = this.#options
    const sent = this.sentItem(key)
    if (sent !== undefined) {
      // Converted only now, so that the remaining lifetime is the one that the other shard reported.
      this.add(key, sent, replica.raft.logTimeMs)
      return this
    }
    const { isOwnRead, version } = this.#read
    if (!isOwnRead || replica.isLoadingSnapshot || isStopped) return null
    const hash = hashOf(key)
    // A key that has arrived since the barrier may have writes that are not applied here yet.
    if (destinations.routes.hasChanged(hash, version)) return null
    return replica.hasHash(hash) ? replica.policy.itemsFor(key) : null
  }

  failureOf(key: string): string | null {
    const { failures, isOwnRead } = this.#read
    const { policy } = this.#options.replica
    const mayBeRefused = isOwnRead && !policy.isClear && this.#options.replica.hasHash(hashOf(key))
    return failures.get(key) ?? (mayBeRefused ? policy.refusalOf(key) : null)
  }
}
