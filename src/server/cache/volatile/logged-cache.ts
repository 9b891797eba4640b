/** Finds the cached items that are on the disk, which a start with a volatile cache removes. */
import { areSameLists, type EvictionLists } from '../../../protocol/cluster/eviction-settings.ts'
import type { HashRange } from '../../../protocol/cluster/hash-ranges.ts'
import { EVICT_ALL } from '../../../protocol/commands/refused-sets.ts'
import { evictLine } from '../../../protocol/commands/removal-lines.ts'
import { EvictionRule, possibleSessionsUnder } from '../../keystore/evictable.ts'
import type { ItemStore } from '../../keystore/item-store.ts'
import type { StateMachine } from '../../keystore/state-machine.ts'
import { hashSteps } from '../../keystore/use-tracker.ts'

/** How many items one line of the log may remove. */
const REMOVED_AT_ONCE = 128
/** After more changes, all keys are examined again. */
const CHANGED_MAX = 65_536

/** Searches preloaded items ahead of the start, which then has to examine only the keys that have changed. */
export class LoggedCache {
  readonly #items: ItemStore
  /** Is replaced whenever the lists change. */
  readonly #evictable: ItemStore['evictable']
  readonly #changedHashes = new Set<number>()
  #wasEmpty = true

  constructor(items: ItemStore) {
    this.#items = items
    this.#evictable = items.evictable
    if (!items.evictable) return
    const isPossibleSession = possibleSessionsUnder(items.evictable.lists)
    for (const range of hashSteps(items.indexedCount, REMOVED_AT_ONCE))
      this.#wasEmpty &&= items.evictableKeysIn(range).every((key) => isPossibleSession(key))
    items.observer = {
      changed: ({ hash }) => {
        if (this.#changedHashes.size < CHANGED_MAX) this.#changedHashes.add(hash)
      },
      flushed: () => {},
      reclaimed: () => {},
      cleared: () => {},
    }
  }

  /** @returns the only ranges that can have cached items; null if any range can. */
  rangesIn({ evictable }: ItemStore): HashRange[] | null {
    const isKnown = this.#wasEmpty && this.#changedHashes.size < CHANGED_MAX
    if (!isKnown || evictable !== this.#evictable) return null
    return [...this.#changedHashes].map((hash) => [hash, hash])
  }

  /** Call it before any key is watched. */
  close(): void {
    this.#items.observer = null
  }
}

/**
 * The log lines that remove the items which are evictable both now and under `lists`. Items that only
 * become evictable stay, so that another start can correct a mistyped option.
 */
export function* removalsOfCache(
  machine: StateMachine,
  lists: EvictionLists,
  persistsSessions: boolean,
  searched?: LoggedCache,
): Generator<Buffer> {
  const { evictable, indexedCount } = machine.items
  while (evictable?.isCounting) machine.items.countEvictable()
  if (!evictable?.bytes) return
  if (!persistsSessions && areSameLists(evictable.lists, lists)) return yield EVICT_ALL
  const rule = new EvictionRule(lists)
  const exceptions = persistsSessions ? [evictable.lists, lists].map(possibleSessionsUnder) : []
  // Each start with possible sessions examines all keys, so it must not copy their values.
  for (const range of searched?.rangesIn(machine.items) ??
    hashSteps(indexedCount, REMOVED_AT_ONCE)) {
    const victims = machine.items
      .evictableKeysIn(range)
      .filter(
        (key) =>
          !exceptions.some((isPossibleSession) => isPossibleSession(key)) && rule.allowsKey(key),
      )
      .flatMap((key) => {
        const item = machine.look(key)
        return item ? [{ key, ...item }] : []
      })
    while (victims.length > 0) yield evictLine(victims.splice(0, REMOVED_AT_ONCE))
  }
}
