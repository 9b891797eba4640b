/** Items from outside the state machine, such as those that another server has sent for one read. */
import { FoundItem, type StoredItem } from '../keystore/item.ts'
import type { SentItem } from '../peers/peer-messages.ts'
import type { Items } from './read-view.ts'

const found = new FoundItem()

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
