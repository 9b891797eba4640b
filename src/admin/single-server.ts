/** The facts about a `serve` that has no other member: `singleServer` in docs/reference/status.md. Pure. */

import { addressText } from '../io/io.ts'
import type { ServerKind } from '../options/advice.ts'
import {
  coversPrefix,
  type ListName,
  listOfStat,
  type PrefixList,
} from '../protocol/cluster/eviction-settings.ts'
import { unescapeKey } from '../protocol/escaped-key.ts'
import { textOf } from '../protocol/latin1.ts'
import { countOf, type MemberStats, statsOf } from './member-stats.ts'
import type { Observation } from './observation.ts'

type Settings = ReadonlyMap<string, string>

/** Unknown values are null. */
export interface SingleServer {
  /** Where it listens for clients: `host:port`, or the path of a Unix socket. */
  readonly address: string | null
  readonly prefixes: Readonly<Record<ListName, PrefixList>> | null
  /** The prefix that the user is limited to, escaped as the lists are; empty if there is none. */
  readonly userPrefix: string
  readonly keptBytes: number | null
  readonly cacheBytes: number | null
  /** `none` while no key is evictable. */
  readonly cache: MemberStats['cache'] | 'none'
  /** Whether the next start removes the evictable items, although they are on disk now. */
  readonly isVolatilePending: boolean
  readonly hits: number | null
  readonly misses: number | null
  readonly evictions: number | null
  readonly dataDirectory: string | null
  readonly canInvite: boolean
}

/** A server with a load balancer is part of a cluster, even while it is the only member. */
export function isSingleServer({
  status,
  samples,
}: Pick<Observation, 'status' | 'samples'>): boolean {
  const { members, shards, server, leader, isStandalone, hasToken } = status
  if (shards || members.length !== 1 || server === undefined || leader !== server) return false
  // Before version 0.5, only its statistics show that a server is standalone.
  return isStandalone || hasToken || samples.get(server)?.stats.get('load_balancers') === '-'
}

export function serverKindOf(observation: Observation): ServerKind {
  const { hasToken, isStandalone } = observation.status
  if (hasToken) return 'token'
  return isStandalone || isSingleServer(observation) ? 'standalone' : 'dedicated'
}

export function singleServerOf(observation: Observation): SingleServer | null {
  if (!isSingleServer(observation)) return null
  const { status, samples, settings } = observation
  const id = status.server ?? ''
  const sample = samples.get(id)
  const count = (name: string) => (sample ? countOf(sample, name) : null)
  const { itemBytes, unevictableBytes: keptBytes, cache } = statsOf(observation, id)
  const userPrefix = settings?.get('user_prefix') ?? ''
  const directory = settings?.get('data_directory')
  return {
    address: settings ? addressIn(settings) : null,
    prefixes: settings ? prefixesIn(settings, unescapeKey(userPrefix)) : null,
    userPrefix,
    keptBytes,
    cacheBytes: itemBytes === null ? null : Math.max(0, itemBytes - (keptBytes ?? 0)),
    cache: settings ? cacheIn(settings) : cache,
    isVolatilePending:
      settings?.has('volatile_cache_pending') === true && cacheIn(settings) !== 'none',
    hits: count('get_hits'),
    misses: count('get_misses'),
    evictions: count('evictions'),
    dataDirectory: directory ? textOf(unescapeKey(directory)) : null,
    canInvite: status.isStandalone === true || status.hasToken === true,
  }
}

function addressIn(settings: Settings): string | null {
  const socket = settings.get('domain_socket') ?? 'NULL'
  if (socket !== 'NULL') return textOf(socket)
  const host = settings.get('inter')
  return host ? addressText({ host, port: Number(settings.get('tcpport')) }) : null
}

/** Omits the prefixes that match none of the user's keys. */
function prefixesIn(settings: Settings, userPrefix: string): SingleServer['prefixes'] {
  const list = (name: ListName) =>
    listOfStat(settings.get(`${name}_prefixes`)).filter(
      (word) => coversPrefix([word], userPrefix) || unescapeKey(word).startsWith(userPrefix),
    )
  return { evict: list('evict'), keep: list('keep'), except: list('except') }
}

function cacheIn(settings: Settings): SingleServer['cache'] {
  if (!settings.has('evict_prefixes')) return 'none'
  if (settings.has('persist_sessions')) return 'persistSessions'
  if (settings.has('volatile_cache')) return 'volatile'
  return settings.get('cache_mode') === 'on' ? 'cacheMode' : 'durable'
}
