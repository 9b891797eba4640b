/**
 * Exports memcached's statistics under the names used by Prometheus' memcached_exporter, so that
 * existing dashboards and alerts work. Statistics missing from the `stats` replies are omitted.
 * As in memcached, `stats reset` resets the counters, which Prometheus treats as a restart.
 *
 * Source: pkg/exporter/exporter.go of github.com/prometheus/memcached_exporter.
 */

import { parseStats } from '../protocol/memcached/stat-lines.ts'
import type { Exposition, MetricSample } from './exposition.ts'

export type StatsReply = (words: readonly string[]) => string | Iterator<string, unknown>

type Row = readonly [stat: string, type: 'gauge' | 'counter', name: string, help: string]
type Stats = ReadonlyMap<string, string>

const GENERAL: readonly Row[] = [
  // The exporter's type is counter, but `promtool check metrics` wants other names for counters.
  ['uptime', 'gauge', 'uptime_seconds', 'Time since this server started.'],
  ['time', 'gauge', 'time_seconds', 'Current Unix time on this server.'],
  ['rusage_user', 'counter', 'process_user_cpu_seconds_total', 'CPU time in user mode.'],
  ['rusage_system', 'counter', 'process_system_cpu_seconds_total', 'CPU time in the kernel.'],
  ['bytes_read', 'counter', 'read_bytes_total', 'Bytes read from clients.'],
  ['bytes_written', 'counter', 'written_bytes_total', 'Bytes sent to clients.'],
  ['curr_connections', 'gauge', 'current_connections', 'Open client connections.'],
  ['max_connections', 'gauge', 'max_connections', 'Client connection limit.'],
  ['total_connections', 'counter', 'connections_total', 'Accepted connections.'],
  [
    'rejected_connections',
    'counter',
    'connections_rejected_total',
    'Connections rejected at the limit.',
  ],
  ['conn_yields', 'counter', 'connections_yielded_total', 'Times a connection yielded to others.'],
  [
    'listen_disabled_num',
    'counter',
    'connections_listener_disabled_total',
    'Times the server stopped accepting connections.',
  ],
  ['accepting_conns', 'gauge', 'accepting_connections', 'Whether connections are accepted.'],
  ['bytes', 'gauge', 'current_bytes', 'Memory used by items.'],
  ['limit_maxbytes', 'gauge', 'limit_bytes', 'Item memory limit; 0 if unlimited.'],
  ['total_malloced', 'gauge', 'malloced_bytes', 'Memory allocated for items.'],
  ['curr_items', 'gauge', 'current_items', 'Items currently stored.'],
  ['total_items', 'counter', 'items_total', 'Items stored through this server.'],
  ['evictions', 'counter', 'items_evicted_total', "Items evicted from this server's shard."],
  ['reclaimed', 'counter', 'items_reclaimed_total', 'Expired items that were removed.'],
  ['store_too_large', 'counter', 'item_too_large_total', 'Values rejected as too large.'],
  ['store_no_memory', 'counter', 'item_no_memory_total', 'Values rejected for lack of space.'],
]

/** Per slab class, from `stats items` and `stats slabs`. */
const SLABS: readonly Row[] = [
  ['number', 'gauge', 'current_items', 'Items in this class.'],
  ['age', 'gauge', 'items_age_seconds', 'Age of the oldest item in this class.'],
  ['evicted', 'counter', 'items_evicted_total', 'Items evicted from this class.'],
  [
    'evicted_unfetched',
    'counter',
    'items_evicted_unfetched_total',
    'Items evicted without having been read.',
  ],
  ['outofmemory', 'counter', 'items_outofmemory_total', 'Items rejected for lack of space.'],
  ['reclaimed', 'counter', 'items_reclaimed_total', 'Expired items removed from this class.'],
  ['tailrepairs', 'counter', 'items_tailrepairs_total', 'LRU tail repairs.'],
  ['chunk_size', 'gauge', 'chunk_size_bytes', 'Chunk size of this class.'],
  ['chunks_per_page', 'gauge', 'chunks_per_page', 'Chunks per page in this class.'],
  ['total_pages', 'gauge', 'current_pages', 'Pages of this class.'],
  ['total_chunks', 'gauge', 'current_chunks', 'Chunks of this class.'],
  ['used_chunks', 'gauge', 'chunks_used', 'Chunks that hold an item.'],
  ['free_chunks', 'gauge', 'chunks_free', 'Free chunks.'],
  ['free_chunks_end', 'gauge', 'chunks_free_end', 'Free chunks at the end of the last page.'],
  ['mem_requested', 'gauge', 'mem_requested_bytes', 'Memory used by items in this class.'],
]

const COMMANDS = 'Requests by command and outcome.'

export function writeMemcached(out: Exposition, reply: StatsReply): void {
  const slabs = statsIn(reply(['slabs']))
  const general = new Map([...slabs, ...statsIn(reply([]))])
  out.gauge('memcached_up', 'Whether this server is up.', 1)
  const version = general.get('version')
  if (version !== undefined) {
    const help = 'The memcached protocol version, as a label.'
    out.add('gauge', 'memcached_version', help, [[{ version }, 1]])
  }
  for (const [stat, type, name, help] of GENERAL) {
    const value = general.get(stat)
    if (value !== undefined) out.add(type, `memcached_${name}`, help, [[{}, Number(value)]])
  }
  out.add('counter', 'memcached_commands_total', COMMANDS, [
    ...commands(general, ['cas_misses', 'cas_hits', 'cas_badval']),
    ...sample(general, 'cmd_flush', { command: 'flush', status: 'hit' }),
  ])
  writeSlabs(out, byClass([...statsIn(reply(['items'])), ...slabs]))
}

function writeSlabs(out: Exposition, classes: ReadonlyMap<string, Stats>): void {
  for (const [stat, type, name, help] of SLABS) {
    const samples = [...classes].flatMap(([slab, stats]) => sample(stats, stat, { slab }))
    out.add(type, `memcached_slab_${name}`, help, samples)
  }
  const all = [...classes].flatMap(([slab, stats]) =>
    commands(stats, ['cas_hits', 'cas_badval'], { slab }),
  )
  out.add('counter', 'memcached_slab_commands_total', `${COMMANDS.slice(0, -1)}, by class.`, all)
}

/** @param casStats What `cmd_set` counts besides plain sets. */
function commands(stats: Stats, casStats: readonly string[], labels = {}): MetricSample[] {
  const samples = ['get', 'delete', 'incr', 'decr', 'cas', 'touch'].flatMap((command) => [
    ...sample(stats, `${command}_hits`, { ...labels, command, status: 'hit' }),
    ...sample(stats, `${command}_misses`, { ...labels, command, status: 'miss' }),
  ])
  samples.push(...sample(stats, 'cas_badval', { ...labels, command: 'cas', status: 'badval' }))
  const cas = casStats.reduce((sum, stat) => sum + Number(stats.get(stat)), 0)
  for (const [set, count] of sample(stats, 'cmd_set', { ...labels, command: 'set' })) {
    if (!Number.isNaN(cas)) samples.push([{ ...set, status: 'hit' }, count - cas])
  }
  return samples
}

/** @returns one sample, or none if the statistic is missing. */
function sample(stats: Stats, stat: string, labels: MetricSample[0]): MetricSample[] {
  const value = stats.get(stat)
  return value === undefined ? [] : [[labels, Number(value)]]
}

/** Only replies about connections are streamed, and those are not needed here. */
function statsIn(reply: ReturnType<StatsReply>): Stats {
  return parseStats(typeof reply === 'string' ? reply.split('\r\n') : [])
}

/** Groups statistics such as `items:1:number` and `1:used_chunks` by slab class. */
function byClass(all: readonly (readonly [string, string])[]): Map<string, Stats> {
  const classes = new Map<string, Map<string, string>>()
  for (const [name, value] of all) {
    const [, slab, stat] = /^(?:items:)?(\d+):(\w+)$/.exec(name) ?? []
    if (slab === undefined || stat === undefined) continue
    classes.getOrInsert(slab, new Map()).set(stat, value)
  }
  return classes
}
