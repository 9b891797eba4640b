/** The items of the logged state machine and of a volatile cache, for listings, watches and statistics. */

import { ALL_HASHES } from '../../protocol/cluster/hash-ranges.ts'
import type { Unprotected } from '../../protocol/cluster/unprotected-keys.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import type { Config } from '../raft/types.ts'
import type { AppliedState } from './applied-state.ts'
import type { StoredItem } from './item.ts'
import type { ItemObserver, ItemStore } from './item-store.ts'
import type { ItemsPart, StateMachine } from './state-machine.ts'

/** All items that clients see. A state machine is one too. */
export interface AllItems extends Pick<StateMachine, 'config' | 'timeMs' | 'look' | 'itemsAfter'> {
  readonly stores: readonly ItemStore[]
}

export class MergedItems implements AllItems {
  readonly stores: readonly ItemStore[]
  readonly #logged: StateMachine
  readonly #volatile: StateMachine
  readonly #transit: StateMachine

  /** @param transit The items on their way from the cache to the log. The totals omit them. */
  constructor(logged: StateMachine, volatile: StateMachine, transit: StateMachine) {
    this.#transit = transit
    this.stores = [logged.items, volatile.items]
    this.#logged = logged
    this.#volatile = volatile
  }

  get config(): Config {
    return this.#logged.config
  }

  get timeMs(): number {
    return this.#volatile.timeMs
  }

  look(key: string): StoredItem | undefined {
    return this.#logged.look(key) ?? this.#volatile.look(key) ?? this.#transit.look(key)
  }

  /** The page ends where the first of their pages does. */
  itemsAfter(after: string | null, looksMax: number, range = ALL_HASHES): ItemsPart {
    const pages = [this.#logged, this.#volatile, this.#transit].map((machine) =>
      machine.itemsAfter(after, Math.ceil(looksMax / 2), range),
    )
    const [last = null] = pages.flatMap((page) => page.last ?? []).sort(inScanOrder)
    const items = pages
      .flatMap((page) => page.items)
      .filter(([key]) => last === null || inScanOrder(key, last) <= 0)
    return { items: items.sort(([a], [b]) => inScanOrder(a, b)), last }
  }
}

export function totalOf({ stores }: Pick<AllItems, 'stores'>, field: 'count' | 'bytes'): number {
  return stores.reduce((sum, store) => sum + store[field], 0)
}

/** @param prefix Restricts the result to the keys that a user with this prefix may list. */
export function unprotectedIn(
  { stores, isAllCacheVolatile = false }: Pick<AppliedState, 'stores'> & Partial<AppliedState>,
  prefix = '',
): Unprotected {
  const { keep = [], except = [] } = stores[0]?.evictable?.lists ?? {}
  const all = stores.flatMap(({ evictable }) => evictable?.unprotected ?? [])
  const found = all.filter((known) => known.prefix.startsWith(prefix))
  return { found, keep, except, isVolatile: isAllCacheVolatile }
}

export function setObserver({ stores }: AllItems, observer: ItemObserver | null): void {
  for (const store of stores) store.observer = observer
}

function inScanOrder(a: string, b: string): number {
  return hashOf(a) - hashOf(b) || Number(a > b) - Number(a < b)
}
