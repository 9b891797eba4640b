/**
 * The rules by which a store empties its cache after applications may have failed to invalidate it
 * (docs/internals/design/outages.md). Log entries are replayed by them. Pure.
 */
import { EVICTION_SETTINGS, hasDeclaredCache } from '../../protocol/cluster/eviction-settings.ts'
import { persistsSessions } from '../../protocol/cluster/settings.ts'
import { isBoolean, type Shaped, shaped } from '../../protocol/cluster/shape.ts'
import { SINCE } from '../../protocol/cluster/versions.ts'
import type { ServerCause } from '../../protocol/commands/empty-lines.ts'
import { configProtocol } from '../raft/config.ts'
import type { Config } from '../raft/types.ts'
import { EvictionRule, possibleSessionsUnder } from './evictable.ts'

/** The wait after a server's first flush, and the limit to which it doubles. */
const WAIT_MS = { first: 5_000, max: 320_000 } as const
/** A flush counts as a server's first if it comes this long after the end of the wait. */
const CALM_MS = 600_000
const RECORDS_MAX = 16

/** One automatic flush. Its fields are disk format. */
export interface Emptying {
  readonly cause: ServerCause | 'outage'
  /** The server that has asked for it; empty after an outage. */
  readonly server: string
  /** In log time. */
  readonly atMs: number
  /** How long that server may not ask again. */
  readonly waitMs: number
}

export const CACHE_SCOPE = { lists: shaped(EVICTION_SETTINGS), sparesSessions: isBoolean }
/** Which keys an automatic flush removes. */
export type CacheScope = Shaped<typeof CACHE_SCOPE>

/** Whether the operator has told the cache from the sessions, so that it may be removed unasked. */
export function hasDisposableCache({ cacheMode, eviction }: Config): boolean {
  return cacheMode === 'on' && eviction !== undefined && hasDeclaredCache(eviction)
}

/** Whether the log may remove that cache, which takes members that know how. */
export function emptiesCache(config: Config): boolean {
  return hasDisposableCache(config) && configProtocol(config) >= SINCE.outages
}

/** @returns null unless the store `emptiesCache`. */
export function cacheScopeOf(config: Config): CacheScope | null {
  const { eviction: lists } = config
  return lists && emptiesCache(config) ? { lists, sparesSessions: persistsSessions(config) } : null
}

export function keysInScope({ lists, sparesSessions }: CacheScope): (key: string) => boolean {
  const rule = new EvictionRule(lists)
  const isSpared = sparesSessions ? possibleSessionsUnder(lists) : null
  return (key) => rule.allowsKey(key) && !isSpared?.(key)
}

/** How long this server has yet to wait before it may empty the cache again. */
export function emptyingWaitMs(
  records: readonly Emptying[],
  server: string,
  timeMs: number,
): number {
  const last = records.find((record) => record.server === server)
  return last ? Math.max(0, last.atMs + last.waitMs - timeMs) : 0
}

/** @param records The last flush of each server, oldest first. */
export function withEmptying(
  records: readonly Emptying[],
  { cause, server }: Pick<Emptying, 'cause' | 'server'>,
  atMs: number,
): Emptying[] {
  const recent = records.filter((record) => atMs < record.atMs + record.waitMs + CALM_MS)
  const last = recent.find((record) => record.server === server)
  const doubledMs = last ? Math.min(2 * last.waitMs, WAIT_MS.max) : WAIT_MS.first
  const added = { cause, server, atMs, waitMs: cause === 'outage' ? 0 : doubledMs }
  return [...recent.filter((record) => record !== last), added].slice(-RECORDS_MAX)
}

/** @param who Names the server that has asked. */
export function describeEmptying(cause: Emptying['cause'], who: string): string {
  const why = {
    outage: 'the servers had stopped, or had no leader for longer than the request timeout',
    closed: `the port of ${who} was closed`,
    silent: `${who} did not answer for longer than the request timeout`,
    refused: `${who} has missed writes, and does not know all of their keys`,
  }[cause]
  return `because ${why}, so cached keys may have been outdated; kept keys stay`
}
