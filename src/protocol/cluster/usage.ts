/** The reply to `stats usage`: what a server's shard stores, by key prefix. Pure. */
import { hasShape, isBoolean, isCount, listOf, parseObject, shaped } from './shape.ts'

/** The most rows of each list. */
export const PREFIXES_MAX = 100
export const LARGEST_MAX = 10

export interface PrefixUsage {
  /** Empty for the keys that share no prefix with others. */
  readonly prefix: string
  readonly items: number
  /** The memory that they take, as counted against the limit. */
  readonly bytes: number
  /** Whether they are never evicted. A prefix with both kinds of items has two rows. */
  readonly isKept: boolean
}

export interface LargeItem {
  readonly key: string
  readonly valueBytes: number
  readonly isKept: boolean
}

/** On the wire, keys and prefixes are escaped as in escaped-key.ts. */
export interface Usage {
  readonly items: number
  readonly bytes: number
  /** If it is below `items`, the prefixes are estimates, and the largest items are the sample's. */
  readonly examinedItems: number
  /** Both are sorted by descending size. */
  readonly prefixes: readonly PrefixUsage[]
  readonly largest: readonly LargeItem[]
}

const START = 'STAT usage '

const isText = (value: unknown): boolean => typeof value === 'string'

const SHAPE = {
  items: isCount,
  bytes: isCount,
  examinedItems: isCount,
  prefixes: listOf(
    shaped({ prefix: isText, items: isCount, bytes: isCount, isKept: isBoolean }),
    PREFIXES_MAX,
  ),
  largest: listOf(shaped({ key: isText, valueBytes: isCount, isKept: isBoolean }), LARGEST_MAX),
}

export function usageReply(usage: Usage): string {
  return `${START}${JSON.stringify(usage)}\r\nEND\r\n`
}

/** @returns null for any other reply, such as that of an older server. */
export function readUsage(line: string): Usage | null {
  const object = line.startsWith(START) ? parseObject(line.slice(START.length)) : null
  return hasShape(object, SHAPE) ? (object as unknown as Usage) : null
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
