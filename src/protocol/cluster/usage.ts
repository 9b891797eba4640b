/** The reply to `stats usage`: what a server's shard stores, by key prefix. Pure. */

import { parseStat } from '../memcached/stat-lines.ts'
import {
  hasShape,
  isBoolean,
  isCount,
  isText,
  listOf,
  parseObject,
  type Shaped,
  shaped,
} from './shape.ts'

/** The most rows of each list. */
export const PREFIXES_MAX = 100
export const LARGEST_MAX = 10

const PREFIX_USAGE = {
  /** Empty for the keys that share no prefix with others. */
  prefix: isText,
  items: isCount,
  /** The memory that they take, as counted against the limit. */
  bytes: isCount,
  /** Whether they are never evicted. A prefix with both kinds of items has two rows. */
  isKept: isBoolean,
}
export type PrefixUsage = Shaped<typeof PREFIX_USAGE>

const LARGE_ITEM = {
  /** Without its IDs, which may be those of a session. */
  key: isText,
  valueBytes: isCount,
  isKept: isBoolean,
}
export type LargeItem = Shaped<typeof LARGE_ITEM>

const USAGE = {
  items: isCount,
  bytes: isCount,
  /** If it is below `items`, the prefixes are estimates, and the largest items are the sample's. */
  examinedItems: isCount,
  /** Both are sorted by descending size. */
  prefixes: listOf(shaped(PREFIX_USAGE), PREFIXES_MAX),
  largest: listOf(shaped(LARGE_ITEM), LARGEST_MAX),
}
/** On the wire, keys and prefixes are escaped as in escaped-key.ts. */
export type Usage = Shaped<typeof USAGE>

export function usageReply(usage: Usage): string {
  return `STAT usage ${JSON.stringify(usage)}\r\nEND\r\n`
}

/** @returns null for any other reply, such as an error. */
export function readUsage(line: string): Usage | null {
  const [name, value = ''] = parseStat(line) ?? []
  const object = name === 'usage' ? parseObject(value) : null
  return hasShape(object, USAGE) ? object : null
}

/** Adds up the rows of each prefix. The smallest count as keys without a prefix if there are too many. */
export function mergedPrefixes(rows: readonly PrefixUsage[]): PrefixUsage[] {
  const sums = summed(rows)
  if (sums.length <= PREFIXES_MAX) return sums
  // Kept and evictable items without a prefix need a row each.
  return summed(sums.map((row, at) => (at < PREFIXES_MAX - 2 ? row : { ...row, prefix: '' })))
}

function summed(rows: readonly PrefixUsage[]): PrefixUsage[] {
  const sums = new Map<string, PrefixUsage>()
  for (const row of rows) {
    const name = `${row.isKept} ${row.prefix}`
    const { items = 0, bytes = 0 } = sums.get(name) ?? {}
    sums.set(name, { ...row, items: items + row.items, bytes: bytes + row.bytes })
  }
  return [...sums.values()].sort((a, b) => b.bytes - a.bytes)
}

export function largestOf(items: readonly LargeItem[]): LargeItem[] {
  return items.toSorted((a, b) => b.valueBytes - a.valueBytes).slice(0, LARGEST_MAX)
}
