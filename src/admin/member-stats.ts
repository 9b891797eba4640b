/** Extracts a member's statistics from its `stats` reply. Rates need two samples. Pure. */

import type { WhenFull } from '../protocol/cluster/settings.ts'
import { COMMANDS } from '../protocol/commands/table.ts'
import type { Observation, Sample } from './observation.ts'

export interface MemberStats {
  /** The versions of raftcached and Node.js. */
  readonly version: string | null
  readonly nodeVersion: string | null
  /** Seconds since it started. */
  readonly uptimeS: number | null
  /** The number of items, and their memory. */
  readonly items: number | null
  readonly itemBytes: number | null
  /** The part of `itemBytes` that is kept: all of it while eviction is off. */
  readonly unevictableBytes: number | null
  /** How many items it has evicted since it started; null while eviction is off. */
  readonly evictions: number | null
  /** The kept items among them. */
  readonly keptEvictions: number | null
  /**
   * How cached items are stored: `durable`, `cacheMode`, `volatile` or `persistSessions`; null
   * while eviction is off.
   */
  readonly cache: 'durable' | 'cacheMode' | 'volatile' | 'persistSessions' | null
  /** `evict` or `refuse`. */
  readonly whenFull: WhenFull | null
  /** The memory limit; 0 if there is none. */
  readonly memoryLimitBytes: number | null
  /** Free disk space; null with `--disk-reserve 0`. */
  readonly diskFreeBytes: number | null
  /** Writes are refused when less than this is free; 0 if nothing is reserved. */
  readonly diskKeptBytes: number | null
  /** The disk is low when less than this is free, counting the log as free. */
  readonly diskWarningBytes: number | null
  /** The size of the log since the last snapshot, and of that snapshot. */
  readonly logBytes: number | null
  readonly keystoreBytes: number | null
  /** Client connections, including that of the query. */
  readonly connections: number | null
  /** The remaining seconds of its back-off, during which it waits longer for a silent leader; otherwise null. */
  readonly backOffS: number | null
  /** Requests of the clients that are connected to this server. */
  readonly readsPerSecond: number | null
  readonly writesPerSecond: number | null
}

export const READS = ['cmd_get']
/** The counters whose sum is the number of writes. */
export const WRITES = [
  ...new Set([...COMMANDS.values()].flatMap(({ counters: c }) => c.total ?? Object.values(c))),
]

export function statsOf({ samples, before }: Observation, id: string): MemberStats {
  const sample = samples.get(id)
  const stat = (name: string) => (sample ? countOf(sample, name) : null)
  return {
    version: sample?.stats.get('store_version') ?? null,
    nodeVersion: sample?.stats.get('node_version') ?? null,
    uptimeS: stat('uptime'),
    items: stat('curr_items'),
    itemBytes: stat('bytes'),
    unevictableBytes: stat('unevictable_bytes') ?? stat('bytes'),
    evictions: stat('unevictable_bytes') === null ? null : stat('evictions'),
    keptEvictions: stat('kept_evictions'),
    cache: sample ? cacheOf(sample) : null,
    whenFull: sample ? (sample.stats.has('when_full') ? 'evict' : 'refuse') : null,
    memoryLimitBytes: stat('limit_maxbytes'),
    diskFreeBytes: stat('disk_free'),
    diskKeptBytes: stat('disk_kept_free'),
    diskWarningBytes: stat('disk_warning_free'),
    logBytes: stat('log_bytes'),
    keystoreBytes: stat('keystore_bytes'),
    connections: stat('curr_connections'),
    backOffS: stat('failover_back_off'),
    readsPerSecond: rateOf(before.get(id), sample, READS),
    writesPerSecond: rateOf(before.get(id), sample, WRITES),
  }
}

function cacheOf({ stats }: Sample): MemberStats['cache'] {
  if (!stats.has('kept_evictions')) return null
  if (stats.has('persist_sessions')) return 'persistSessions'
  return stats.has('volatile_cache')
    ? 'volatile'
    : stats.has('cache_mode')
      ? 'cacheMode'
      : 'durable'
}

export function countOf({ stats }: Sample, name: string): number | null {
  const text = stats.get(name)
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : null
}

/** Requests per second; null after a restart or a counter reset between the samples. */
function rateOf(
  before: Sample | undefined,
  now: Sample | undefined,
  names: readonly string[],
): number | null {
  if (!before || !now || now.atMs <= before.atMs) return null
  if (before.stats.get('pid') !== now.stats.get('pid')) return null
  const total = (sample: Sample) => sum(names.map((name) => countOf(sample, name))) ?? 0
  const count = total(now) - total(before)
  return count < 0 ? null : (1_000 * count) / (now.atMs - before.atMs)
}

/** The sum of the known values; null if none is known. */
export function sum(values: readonly (number | null)[]): number | null {
  const known = values.filter((value) => value !== null)
  return known.length === 0 ? null : known.reduce((total, value) => total + value, 0)
}
