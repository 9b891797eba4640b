/**
 * Builds the replies to `stats`. Pure.
 *
 * Names and formats are memcached's, for compatibility with its tools and libraries. LRU
 * statistics are omitted, or 0 where tools sum them. Statistics that memcached lacks come last:
 * those that `raftcached status` shows (version, load balancers, disk), `log_syncs` and the memory.
 *
 * Source: memcached's doc/protocol.txt and the replies of 1.6.45.
 */

import { type Address, addressText, type SocketFile } from '../../io/io.ts'
import { MIB } from '../../protocol/bytes.ts'
import {
  type EvictionLists,
  isEvicting,
  LIST_NAMES,
  LISTS,
  type PrefixList,
  statOfList,
} from '../../protocol/cluster/eviction-settings.ts'
import { SETTINGS, type SettingValues, wordOf } from '../../protocol/cluster/settings.ts'
import { statsOfUnprotected, type Unprotected } from '../../protocol/cluster/unprotected-keys.ts'
import { escapeKey } from '../../protocol/escaped-key.ts'
import { bytesOf } from '../../protocol/latin1.ts'
import { DUMPS, PROTOCOL_VERSION } from '../../protocol/memcached/requests.ts'
import type { Removals } from '../keystore/item-store.ts'
import type { DiskFacts } from '../limits/disk-watch.ts'
import type { MemoryUse } from '../replica/info.ts'
import type { PartsOfReply } from './dump-reply.ts'
import { CLASS, cachedumpReply, dumpReply, type ItemLists } from './dump-reply.ts'
import type { Stats } from './stats.ts'

export interface ServerFacts extends ItemLists {
  /** The program version; null if unknown. */
  readonly version: string | null
  /** The load balancers with which this server registers. */
  readonly balancers: readonly Address[]
  /** This server's shard; absent in an unsharded cluster. */
  readonly shard?: number | undefined
  readonly pid: number
  readonly nodeVersion?: string | undefined
  readonly uptimeS: number
  readonly wallMs: number
  readonly userCpuMs: number
  readonly systemCpuMs: number
  readonly itemCount: number
  readonly itemBytes: number
  /** The part of `itemBytes` that is kept; absent while eviction is off. */
  readonly unevictableBytes?: number | undefined
  /** False with `persistsSessions`, because more than the kept keys then survive a restart. */
  readonly hasVolatileCache?: boolean
  readonly persistsSessions?: boolean
  /** Whether a volatile cache begins at the next start with eviction on. */
  readonly isVolatilePending?: boolean
  /** The prefixes of `keep` that have matched no key here. */
  readonly unmatchedKeep?: PrefixList | undefined
  readonly unprotected?: Unprotected | undefined
  /** Absent before the server belongs to a cluster. */
  readonly removals?: Removals | undefined
  readonly logSyncCount: number
  /** null before the server belongs to a cluster. */
  readonly disk: DiskFacts | null
  /** Infinity if there is no limit. */
  readonly memoryLimitBytes: number
  /** Absent before the server belongs to a cluster, as is `isViewOpen`. */
  readonly memory?: MemoryUse | undefined
  /** Whether a snapshot is being written from memory. */
  readonly isViewOpen?: boolean | undefined
  readonly settings: SettingValues
  /** See `Raft.backOffMs`. */
  readonly backOffMs?: number | undefined
  readonly eviction?: EvictionLists | undefined
  readonly connectionsMax: number
  readonly idleTimeoutS: number
  readonly verbosity: number
  readonly client: Address
  readonly socket?: SocketFile | undefined
  /** The data directory; absent if the user may not see it. */
  readonly directory?: string | undefined
  /** The key prefix that the user is limited to. */
  readonly userPrefix?: string
  readonly isAuthNeeded: boolean
  readonly mayShutDown: boolean
  readonly connectionCount: number
  readonly connections: () => Iterable<ConnectionFacts>
}

export interface ConnectionFacts {
  readonly remote: Address
  readonly idleS: number
}

/** As in memcached, a subcommand may be abbreviated, and the first match wins. */
const SUBCOMMANDS = [
  'reset',
  'detail',
  'settings',
  'cachedump',
  'conns',
  'items',
  'slabs',
  'sizes',
] as const

const END = 'END\r\n'
/** The size of memcached's slab pages. */
const PAGE_BYTES = MIB
/** memcached's counters per slab class. */
const CLASS_COUNTS = [
  'get_hits',
  'cmd_set',
  'delete_hits',
  'incr_hits',
  'decr_hits',
  'cas_hits',
  'cas_badval',
  'touch_hits',
] as const
/** The number of lines in one part of `stats conns`. */
const PART_LINES = 400

/** @returns the reply to `stats <words>`, in parts if it is long. */
export function statsReply(
  words: readonly string[],
  stats: Stats,
  facts: ServerFacts,
): string | PartsOfReply {
  const [word, argument = '', limit] = words
  if (word === undefined) return list(general(stats, facts))
  if (word === DUMPS.metadump) return dumpReply('metadump', argument, facts)
  if (word === DUMPS.mgdump) return dumpReply('mgdump', argument, facts)
  switch (subcommandOf(word)) {
    case 'reset':
      stats.reset()
      facts.removals?.reset()
      return 'RESET\r\n'
    case 'detail':
      return detailReply(argument, stats)
    case 'settings':
      return list(settings(stats, facts))
    case 'cachedump':
      return limit === undefined
        ? 'CLIENT_ERROR bad command line\r\n'
        : cachedumpReply(argument, limit, facts)
    case 'conns':
      return connections(facts)
    case 'items':
      return list(items(stats, facts))
    case 'slabs':
      return list(slabs(stats, facts))
    case 'sizes':
      return list([['sizes_status', 'disabled']])
    default:
      return 'ERROR\r\n'
  }
}

/** Whether the subcommand reveals other users' keys, connections or actions, or changes the counters. */
export function isAboutOthers([word, ...rest]: readonly string[]): boolean {
  if (word === 'recent') return rest.includes('audit')
  if (word === 'usage') return true
  return word !== undefined && ['reset', 'detail', 'conns'].includes(subcommandOf(word) ?? '')
}

export function isAboutSettings([word]: readonly string[]): boolean {
  return word !== undefined && subcommandOf(word) === 'settings'
}

function subcommandOf(word: string) {
  return SUBCOMMANDS.find((subcommand) => subcommand.startsWith(word))
}

type Line = readonly [name: string, value: string | number]

function list(lines: readonly Line[]): string {
  return statLines(lines) + END
}

function statLines(lines: readonly Line[]): string {
  return lines.map(([name, value]) => `STAT ${name} ${value}\r\n`).join('')
}

function detailReply(word: string, stats: Stats): string {
  switch (word) {
    case 'on':
    case 'off':
      stats.isDetailed = word === 'on'
      return 'OK\r\n'
    case 'dump':
      return stats.detail
    default:
      return 'CLIENT_ERROR usage: stats detail on|off|dump\r\n'
  }
}

function general(stats: Stats, facts: ServerFacts): Line[] {
  const { unmatchedKeep = [] } = facts
  const { total_items, ...counts } = stats.counts
  const { total_connections, rejected_connections, ...commands } = counts
  return [
    ['pid', facts.pid],
    ['uptime', facts.uptimeS],
    ['time', Math.floor(facts.wallMs / 1000)],
    ['version', PROTOCOL_VERSION],
    ['pointer_size', 64],
    ['rusage_user', seconds(facts.userCpuMs)],
    ['rusage_system', seconds(facts.systemCpuMs)],
    ['max_connections', facts.connectionsMax],
    ['curr_connections', facts.connectionCount],
    ['total_connections', total_connections],
    ['rejected_connections', rejected_connections],
    ['connection_structures', facts.connectionCount],
    ...Object.entries(commands),
    ['get_expired', 0],
    ['get_flushed', 0],
    ['bytes_read', stats.bytesRead],
    ['bytes_written', stats.bytesWritten],
    ['limit_maxbytes', memoryLimit(facts)],
    ['accepting_conns', 1],
    ['listen_disabled_num', 0],
    ['time_in_listen_disabled_us', 0],
    ['threads', 1],
    ['bytes', facts.itemBytes],
    ['curr_items', facts.itemCount],
    ['total_items', total_items],
    ['evictions', facts.removals?.evicted ?? 0],
    ['evicted_unfetched', facts.removals?.evictedUnfetched ?? 0],
    ['reclaimed', facts.removals?.expired ?? 0],
    ['lrutail_reflocked', 0],
    ['conn_yields', 0],
    ['lru_crawler_starts', 0],
    ['crawler_reclaimed', 0],
    ['crawler_items_checked', 0],
    ['moves_to_cold', 0],
    ['moves_to_warm', 0],
    ['moves_within_lru', 0],
    ['direct_reclaims', 0],
    ...(facts.version === null ? [] : ([['store_version', facts.version]] as const)),
    ...(facts.nodeVersion ? ([['node_version', facts.nodeVersion]] as const) : []),
    ...(facts.shard === undefined ? [] : ([['shard', facts.shard]] as const)),
    ['load_balancers', facts.balancers.map(addressText).join() || '-'],
    ...(facts.isAuthNeeded ? ([['access_denied', stats.deniedCount]] as const) : []),
    ...eviction(facts),
    ...(unmatchedKeep.length === 0
      ? []
      : ([['unmatched_keep_prefixes', statOfList(unmatchedKeep)]] as const)),
    ...(facts.unprotected ? statsOfUnprotected(facts.unprotected) : []),
    ['log_syncs', facts.logSyncCount],
    ...(facts.backOffMs
      ? ([['failover_back_off', Math.ceil(facts.backOffMs / 1000)]] as const)
      : []),
    ...disk(facts.disk),
    ...memory(facts),
  ]
}

function eviction(facts: ServerFacts): Line[] {
  const { unevictableBytes, removals, settings, hasVolatileCache, persistsSessions } = facts
  if (unevictableBytes === undefined) return []
  const modes = {
    when_full: settings.whenFull,
    cache_mode: settings.cacheMode,
    volatile_cache: hasVolatileCache ? 'on' : undefined,
    persist_sessions: persistsSessions ? 'on' : undefined,
  }
  return [
    ['unevictable_bytes', unevictableBytes],
    ['kept_evictions', removals?.evictedKept ?? 0],
    ...Object.entries(modes).flatMap(([name, word]): Line[] => (word ? [[name, word]] : [])),
  ]
}

function memory({ memory, isViewOpen }: ServerFacts): Line[] {
  if (!memory) return []
  const parts = Object.entries(memory).map(([part, bytes]): Line => [`memory_${part}`, bytes])
  return [...parts, ['snapshot_in_progress', Number(isViewOpen)]]
}

function disk(facts: DiskFacts | null): Line[] {
  if (!facts) return []
  const { freeBytes, keptBytes, warningBytes, logBytes, keystoreBytes } = facts
  return [
    ...(freeBytes === null ? [] : ([['disk_free', freeBytes]] as const)),
    ['disk_kept_free', keptBytes],
    ['disk_warning_free', warningBytes],
    ['log_bytes', logBytes],
    ['keystore_bytes', keystoreBytes],
  ]
}

function settings({ isDetailed }: Stats, facts: ServerFacts): Line[] {
  return [
    ['maxbytes', memoryLimit(facts)],
    ['maxconns', facts.connectionsMax],
    ['tcpport', facts.client.port],
    ['udpport', 0],
    ['inter', facts.client.host],
    ['verbosity', facts.verbosity],
    ['oldest', 0],
    ['evictions', isEvicting(facts.eviction) || facts.settings.whenFull ? 'on' : 'off'],
    ['domain_socket', facts.socket ? bytesOf(facts.socket.path) : 'NULL'],
    ['umask', (facts.socket?.mode ?? 0o700).toString(8)],
    ['shutdown_command', yesNo(facts.mayShutDown)],
    ['growth_factor', '1.25'],
    ['chunk_size', 48],
    ['num_threads', 1],
    ['stat_key_prefix', ':'],
    ['detail_enabled', yesNo(isDetailed)],
    ['cas_enabled', 'yes'],
    ['binding_protocol', 'ascii'],
    ['auth_enabled_sasl', 'no'],
    ['auth_enabled_ascii', yesNo(facts.isAuthNeeded)],
    ...SETTINGS.map((setting): Line => [setting.stat, wordOf(setting, facts.settings)]),
    ...evictionLists(facts),
    ...(facts.hasVolatileCache ? ([['volatile_cache', 'on']] as const) : []),
    ...(facts.persistsSessions ? ([['persist_sessions', 'on']] as const) : []),
    ...(facts.isVolatilePending ? ([['volatile_cache_pending', 'on']] as const) : []),
    ...(facts.directory
      ? ([['data_directory', escapeKey(bytesOf(facts.directory))]] as const)
      : []),
    ...(facts.userPrefix ? ([['user_prefix', escapeKey(facts.userPrefix)]] as const) : []),
    ['maxconns_fast', 'yes'],
    ['flush_enabled', 'yes'],
    ['dump_enabled', 'yes'],
    ['lru_crawler', 'no'],
    ['lru_maintainer_thread', 'no'],
    ['idle_timeout', facts.idleTimeoutS],
    ['client_flags_size', 4],
  ]
}

/** The lists that are not empty. */
function evictionLists({ eviction }: ServerFacts): Line[] {
  return LIST_NAMES.flatMap((name): Line[] => {
    const list = eviction?.[name] ?? []
    return list.length === 0 ? [] : [[LISTS[name].stat, statOfList(list)]]
  })
}

/** Yields the reply in parts, because there may be many connections. */
function* connections({
  client,
  socket,
  connections: open,
}: ServerFacts): Generator<string, string> {
  const own = `tcp:${addressText(client)}`
  let lines: Line[] = [
    ['0:addr', own],
    ['0:state', 'conn_listening'],
    ['0:secs_since_last_cmd', 0],
  ]
  let at = 0
  if (socket) {
    at++
    lines.push(
      [`${at}:addr`, bytesOf(`unix:${socket.path}`)],
      [`${at}:state`, 'conn_listening'],
      [`${at}:secs_since_last_cmd`, 0],
    )
  }
  for (const { remote, idleS } of open()) {
    at++
    const from = bytesOf(addressText(remote))
    const isLocal = from.startsWith('unix:')
    lines.push(
      [`${at}:addr`, isLocal ? from : `tcp:${from}`],
      [`${at}:listen_addr`, isLocal ? from : own],
      [`${at}:state`, idleS === 0 ? 'conn_parse_cmd' : 'conn_read'],
      [`${at}:secs_since_last_cmd`, idleS],
    )
    if (lines.length < PART_LINES) continue
    yield statLines(lines)
    lines = []
  }
  yield statLines(lines)
  return END
}

/** There is no LRU: as in memcached without a maintainer, items are cold and LRU counters are 0. */
function items({ counts }: Stats, { itemCount, itemBytes, removals }: ServerFacts): Line[] {
  if (itemCount === 0) return []
  const zeros = [
    'number_hot',
    'number_warm',
    'age_hot',
    'age_warm',
    'evicted_nonzero',
    'evicted_time',
    'tailrepairs',
    'expired_unfetched',
    'evicted_active',
    'crawler_reclaimed',
    'crawler_items_checked',
    'lrutail_reflocked',
    'moves_to_cold',
    'moves_to_warm',
    'moves_within_lru',
    'direct_reclaims',
    'hits_to_hot',
    'hits_to_warm',
    'hits_to_temp',
  ]
  const lines: Line[] = [
    ['number', itemCount],
    ['number_cold', itemCount],
    ['age', 0],
    ['mem_requested', itemBytes],
    ['evicted', removals?.evicted ?? 0],
    ['evicted_unfetched', removals?.evictedUnfetched ?? 0],
    ['reclaimed', removals?.expired ?? 0],
    ['outofmemory', counts.store_no_memory],
    ['hits_to_cold', counts.get_hits],
    ...zeros.map((name): Line => [name, 0]),
  ]
  return lines.map(([name, value]) => [`items:${CLASS}:${name}`, value])
}

/** Reports the average item size as the chunk size, so no chunk is free. */
function slabs({ counts }: Stats, { itemCount, itemBytes }: ServerFacts): Line[] {
  const total: Line = ['total_malloced', itemBytes]
  if (itemCount === 0) return [['active_slabs', 0], total]
  const chunkBytes = Math.ceil(itemBytes / itemCount)
  const chunksPerPage = Math.max(1, Math.floor(PAGE_BYTES / chunkBytes))
  const lines: Line[] = [
    ['chunk_size', chunkBytes],
    ['chunks_per_page', chunksPerPage],
    ['total_pages', Math.ceil(itemCount / chunksPerPage)],
    ['total_chunks', itemCount],
    ['used_chunks', itemCount],
    ['free_chunks', 0],
    ['free_chunks_end', 0],
    ...CLASS_COUNTS.map((name): Line => [name, counts[name]]),
  ]
  const ofClass = lines.map(([name, value]): Line => [`${CLASS}:${name}`, value])
  return [...ofClass, ['active_slabs', 1], total]
}

function memoryLimit({ memoryLimitBytes }: ServerFacts): number {
  return Number.isFinite(memoryLimitBytes) ? memoryLimitBytes : 0
}

function seconds(ms: number): string {
  return (ms / 1000).toFixed(6)
}

function yesNo(is: boolean): string {
  return is ? 'yes' : 'no'
}
