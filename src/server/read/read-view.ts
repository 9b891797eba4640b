/**
 * The only way for a client's read to reach an item. A view has no items for a key that it cannot
 * answer correctly, so such a key is never mistaken for a miss.
 */
import type { StoredItem } from '../keystore/item.ts'
import { FoundItem } from '../keystore/item.ts'
import type { SentItem } from '../peers/peer-messages.ts'

export interface Items {
  /** @param nowS If given, the item counts as read at this time. */
  get(key: string, nowS?: number): StoredItem | undefined
  /** Like `get`, without a copy: the value is valid only until the next change. */
  look(key: string, nowS?: number): StoredItem | undefined
  /** Finds an item without copying it. The result is valid only until the next call or change. */
  find(key: string, nowS?: number): FoundItem | null
}

/** The items that a view has from other shards. */
export interface Prefetch {
  /** The approximate memory that they take. */
  readonly bytes: number
  /** Set it during the barrier's `done` to use them afterwards, until `release`. */
  isKept: boolean
  release(): void
}

export interface ReadView {
  /**
   * Where to look up this key now. null if the read needs a new barrier: the key is in another
   * shard and not prefetched, it is migrating, it has an obstacle (read-policy.ts), or this server is
   * loading a snapshot.
   */
  itemsFor(key: string): Items | null
  /** Why the barrier failed for this key although it succeeded for others; null if it did not. */
  failureOf(key: string): string | null
  /** Whether it has this shard's items from the leader, because this server is behind. */
  readonly isFromLeader?: boolean
  /** Absent if it has no items that may be kept. */
  readonly prefetch?: Prefetch | undefined
}

/**
 * The items that this server applies a connection's writes to, for reads that overlap with those
 * writes. It has none after a snapshot was loaded, and none for a key that has migrated since.
 */
export interface OverlapView extends ReadView {
  /** Whether the read policy agrees, the key belongs to this shard, and no plan moves it. */
  admits(key: string): boolean
  /** The last two conditions for the keys of one canonical command, or of several plain sets. */
  admitsWrite(commands: Buffer, count: number): boolean
  /** Whether any client is known to mark items as stale. */
  readonly hasInvalidated: boolean
}

const found = new FoundItem()

/** Items from outside the state machine, such as those that another server has sent for one read. */
export class FetchedItems implements Items {
  readonly #items = new Map<string, StoredItem | null>()

  /** @param timeMs This server's log time, in which lifetimes are reported. */
  add(key: string, sent: SentItem | null, timeMs: number): void {
    if (!sent) this.#items.set(key, null)
    else {
      const { leftMs, ...item } = sent
      this.#items.set(key, { ...item, expiresAtMs: leftMs === 0 ? 0 : timeMs + leftMs })
    }
  }

  set(key: string, item: StoredItem): void {
    this.#items.set(key, item)
  }

  has(key: string): boolean {
    return this.#items.has(key)
  }

  /** Drops the items, which no memory limit counts and later reads may overtake. */
  release(): void {
    this.#items.clear()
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
