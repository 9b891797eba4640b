/** Finds out what all shards store, by key prefix. */
import { keyString } from '../client/key-strings.ts'
import { largestOf, mergedPrefixes, readUsage, type Usage } from '../protocol/cluster/usage.ts'
import { unescapeKey } from '../protocol/escaped-key.ts'
import { errorReplyOf } from '../protocol/memcached/error-replies.ts'
import { WRONG_PROTOCOL } from '../protocol/words.ts'
import { askAllLeaders, withEndMarker } from './ask-leader.ts'
import type { ClusterAccess } from './cluster.ts'

/** Its keys and prefixes are strings as the library has them. */
export interface ClusterUsage extends Usage {
  readonly isSampled: boolean
}

/** @throws Error if a shard has no leader, or its leader refuses. */
export async function fetchUsage(cluster: ClusterAccess): Promise<ClusterUsage> {
  const shards = await askAllLeaders(cluster, withEndMarker('stats usage'), usageIn)
  const total = (of: (usage: Usage) => number) => shards.reduce((sum, each) => sum + of(each), 0)
  const textOf = (escaped: string) => keyString(unescapeKey(escaped))
  const prefixes = mergedPrefixes(shards.flatMap((each) => each.prefixes))
  const largest = largestOf(shards.flatMap((each) => each.largest))
  return {
    items: total(({ items }) => items),
    bytes: total(({ bytes }) => bytes),
    isSampled: shards.some(({ items, examinedItems }) => examinedItems < items),
    examinedItems: total(({ examinedItems }) => examinedItems),
    prefixes: prefixes.map((row) => ({ ...row, prefix: textOf(row.prefix) })),
    largest: largest.map((item) => ({ ...item, key: textOf(item.key) })),
  }
}

function usageIn([line = '']: readonly string[]): Usage {
  const usage = readUsage(line)
  if (usage) return usage
  throw new Error(errorReplyOf(line)?.message ?? `a leader ${WRONG_PROTOCOL}`)
}
