/** What a server or a cluster keeps and caches: `store` in docs/reference/status.md. Pure. */

import {
  coversPrefix,
  type EvictionLists,
  listsIn,
  listsOf,
  type PrefixList,
} from '../protocol/cluster/eviction-settings.ts'
import { unescapeKey } from '../protocol/escaped-key.ts'
import { countOf, type MemberStats, sum } from './member-stats.ts'
import type { Observation } from './observation.ts'
import { isMember, type MemberOverview } from './observed-shard.ts'

export type Settings = ReadonlyMap<string, string>

/** Unknown values are null. */
export interface StoreFacts {
  /** The lists `evict`, `keep`, `keepId`, `except` and `exceptSuffix`, percent-encoded; `["all"]` matches every key. `keepId` and `exceptSuffix` are absent while they are empty. */
  readonly prefixes: (EvictionLists & { readonly except: PrefixList }) | null
  /** The prefix that the user is limited to, escaped as the lists are; empty if there is none. */
  readonly userPrefix: string
  /** The memory of kept items and locks. */
  readonly keptBytes: number | null
  /** The memory of cached items. */
  readonly cacheBytes: number | null
  /** As for a member, but `none` while every key is kept. */
  readonly cache: MemberStats['cache'] | 'none'
  /** Whether the next start removes the cached items, although they are on disk now. */
  readonly isVolatilePending: boolean
  /** Reads that found their key, since the start or `stats reset`. */
  readonly hits: number | null
  /** Reads that found nothing. */
  readonly misses: number | null
  /** Items that were evicted. */
  readonly evictions: number | null
}

export function storeFactsOf(
  { samples, settings }: Observation,
  members: readonly MemberOverview[],
): StoreFacts {
  const copies = onePerShard(members)
  const count = (name: string, those: readonly MemberOverview[]) =>
    sum(those.flatMap(({ id }) => samples.get(id) ?? []).map((sample) => countOf(sample, name)))
  const itemBytes = sum(copies.map((each) => each.itemBytes))
  const keptBytes = sum(copies.map((each) => each.unevictableBytes))
  const userPrefix = settings?.get('user_prefix') ?? ''
  return {
    prefixes: settings ? visibleLists(settings, unescapeKey(userPrefix)) : null,
    userPrefix,
    keptBytes,
    cacheBytes: itemBytes === null ? null : Math.max(0, itemBytes - (keptBytes ?? 0)),
    cache: settings ? cacheIn(settings) : (copies[0]?.cache ?? null),
    isVolatilePending:
      settings?.has('volatile_cache_pending') === true && cacheIn(settings) !== 'none',
    hits: count('get_hits', members),
    misses: count('get_misses', members),
    evictions: count('evictions', copies),
  }
}

/**
 * The members whose items add up to the whole store, preferably the leaders.
 * @returns none if a shard has sent no statistics, because a partial sum would look like a loss.
 */
export function onePerShard(members: readonly MemberOverview[]): MemberOverview[] {
  const chosen = [...new Set(members.map(({ shard }) => shard))].map((shard) => {
    const known = members.filter(
      (each) =>
        each.shard === shard && each.cluster !== null && isMember(each) && each.items !== null,
    )
    return known.find(({ role }) => role === 'leader') ?? known.find(({ voter }) => voter)
  })
  return chosen.every((member) => member !== undefined) ? chosen : []
}

/** Omits the prefixes that match none of the user's keys. */
function visibleLists(settings: Settings, userPrefix: string): StoreFacts['prefixes'] {
  const lists = listsIn(settings)
  const applies = (word: string): boolean =>
    coversPrefix([word], userPrefix) || unescapeKey(word).startsWith(userPrefix)
  const { evict, keep, except, keepId } = listsOf((name) => lists[name].filter(applies))
  const { exceptSuffix } = lists
  return {
    evict,
    keep,
    except,
    ...(keepId.length > 0 && { keepId }),
    ...(exceptSuffix.length > 0 && { exceptSuffix }),
  }
}

function cacheIn(settings: Settings): StoreFacts['cache'] {
  if (!settings.has('evict_prefixes')) return 'none'
  if (settings.has('persist_sessions')) return 'persistSessions'
  if (settings.has('volatile_cache')) return 'volatile'
  return settings.get('cache_mode') === 'on' ? 'cacheMode' : 'durable'
}
