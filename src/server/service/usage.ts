/** Reports the items by key prefix, or by a longer prefix or a form from the eviction settings. Pure. */

import { formsOf, NO_EVICTION, prefixesIn } from '../../protocol/cluster/eviction-settings.ts'
import { largestOf, mergedPrefixes, type Usage } from '../../protocol/cluster/usage.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import { withoutIds } from '../../protocol/programs/hidden-ids.ts'
import { type ItemStore, itemBytes } from '../keystore/item-store.ts'
import { totalOf } from '../keystore/merged-items.ts'
import { groupByPrefix } from '../keystore/prefix-groups.ts'

/** Examining this many items blocks a server for some tens of milliseconds. */
const SAMPLE_ITEMS = 10_000

export function usageOf(...stores: readonly ItemStore[]): Usage {
  const sample = stores.flatMap((items) => items.sample(SAMPLE_ITEMS / stores.length))
  const lists = stores[0]?.evictable?.lists ?? NO_EVICTION
  const configured = prefixesIn(lists).sort((a, b) => b.length - a.length)
  const forms = formsOf(lists.keepId)
  const rows = groupByPrefix(sample).flatMap(([shared, members]) => {
    // Several keys of one session can share a prefix that has its ID.
    const shown = configured.includes(shared) ? shared : withoutIds(shared)
    return members.map(({ key, valueBytes, isKept, weight }) => {
      const longer = configured.find((each) => each.length > shared.length && key.startsWith(each))
      return {
        prefix: (isKept && forms.find((form) => form.matches(key))?.text) || (longer ?? shown),
        items: weight,
        bytes: weight * itemBytes(key.length, valueBytes),
        isKept,
      }
    })
  })
  return {
    items: totalOf({ stores }, 'count'),
    bytes: totalOf({ stores }, 'bytes'),
    examinedItems: sample.length,
    prefixes: mergedPrefixes(rows).map((row) => ({
      prefix: escapeKey(row.prefix),
      items: Math.round(row.items),
      bytes: Math.round(row.bytes),
      isKept: row.isKept,
    })),
    largest: largestOf(sample).map(({ key, valueBytes, isKept }) => {
      return { key: escapeKey(withoutIds(key)), valueBytes, isKept }
    }),
  }
}
