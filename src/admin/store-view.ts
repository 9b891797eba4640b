/**
 * Describes a single server or a cluster in topics, which the status screen and the web page only lay out. Pure.
 * A fact that the server did not report is omitted, never guessed.
 */

import { SERVICE_DIRECTORY } from '../options/service-paths.ts'
import type { Phrase, SingleServerView, ViewTopic } from '../page/snapshot.ts'
import {
  ALL_KEYS,
  coversPrefix,
  hasDeclaredCache,
  keptEntriesOf,
  type PrefixList,
  prefixesOf,
  SESSIONS_PERSIST,
} from '../protocol/cluster/eviction-settings.ts'
import { unescapeKey } from '../protocol/escaped-key.ts'
import { bytesOf } from '../protocol/latin1.ts'
import { printableKey } from '../protocol/printable.ts'
import { describeAgo, describeSpan, secondsText, shortCountText, shortSizeText } from './format.ts'
import { type MemberStats, sum } from './member-stats.ts'
import type { Overview } from './overview.ts'
import type { SingleServer } from './single-server.ts'
import { onePerShard, type StoreFacts } from './store-facts.ts'

export type { Phrase, SingleServerView, ViewTopic }

type Groups = SingleServerView['groups']

/** Which of the optional steps are offered: a first backup, and then more machines. */
export type Offers = 'all' | 'first' | 'none'

const NO_FAILOVER = 'one, so there is no failover'

/** @param flags The flags with which a command reaches this server. */
export function singleServerView(
  overview: Overview,
  flags = '',
  offers: Offers = 'all',
): SingleServerView | null {
  const { singleServer: server, members } = overview
  const [member] = members
  if (!server || !member) return null
  const lastBackup = backup(overview, flags, offers)
  const offersMachines = offers === 'all' || (offers === 'first' && !lastBackup.command)
  return {
    name: `server ${member.id}${server.address === null ? '' : ` at ${server.address}`}`,
    groups: groupsOf({
      Items: [memory(server, member), ...keptAndCache(server, member)],
      Durability: [restart(server, overview), data(member, server.dataDirectory), lastBackup],
      Activity: [hitRate(server), evictions(server, member), clients(member)],
      Server: [
        version(member),
        offersMachines ? machines(server, overview, flags) : topic('Machines', NO_FAILOVER),
      ],
    }),
  }
}

/** The same topics for a cluster, as if it were one server; none for a single server. */
export function clusterGroups(overview: Overview, flags = '', offers: Offers = 'all'): Groups {
  const { store } = overview
  if (!store) return []
  const total = totalOf(overview)
  const lastBackup = backup(overview, flags, offers)
  if (!total) return groupsOf({ Durability: [overview.backup ? lastBackup : null] })
  return groupsOf({
    Items: [memory(store, total), ...keptAndCache(store, total)],
    Durability: [restart(store, overview), data(total, null), lastBackup],
    Activity: [hitRate(store), evictions(store, total), clients(total)],
    Server: [version(total)],
  })
}

/** Counts each item once, and the clients of all members. The free space is that of the fullest disk. */
function totalOf({ members, readsPerSecond, writesPerSecond }: Overview): MemberStats | null {
  const copies = onePerShard(members)
  const [first] = copies
  if (!first) return null
  const free = members.flatMap(({ diskFreeBytes }) => diskFreeBytes ?? [])
  const limits = copies.map((each) => each.memoryLimitBytes)
  return {
    ...first,
    uptimeS: null,
    items: sum(copies.map((each) => each.items)),
    itemBytes: sum(copies.map((each) => each.itemBytes)),
    memoryLimitBytes: limits.includes(0) ? 0 : sum(limits),
    keptEvictions: sum(copies.map((each) => each.keptEvictions)),
    logBytes: sum(copies.map((each) => each.logBytes)),
    keystoreBytes: sum(copies.map((each) => each.keystoreBytes)),
    diskFreeBytes: free.length > 0 ? Math.min(...free) : null,
    connections: sum(members.map((each) => each.connections)),
    readsPerSecond,
    writesPerSecond,
  }
}

function groupsOf(byTitle: Readonly<Record<string, readonly (ViewTopic | null)[]>>): Groups {
  return Object.entries(byTitle)
    .map(([title, topics]) => ({ title, topics: topics.filter((each) => each !== null) }))
    .filter(({ topics }) => topics.length > 0)
}

/** Adds flags to a command line, before any `--`. */
export function withFlags(command: string, flags = ''): string {
  return flags ? command.replace(/ -- |$/, (end) => ` ${flags}${end}`) : command
}

function topic(
  title: string,
  value: string,
  ...notes: (Phrase | string | false | null)[]
): ViewTopic {
  const phrases = notes.flatMap((note) => (note ? [typeof note === 'string' ? [note] : note] : []))
  return { title, value, notes: phrases }
}

function countedShort(count: number, noun: string): string {
  return `${shortCountText(count)} ${noun}${count === 1 ? '' : 's'}`
}

/** @param bytes A latin1 string. */
function literal(bytes: string): Phrase[number] {
  return { literal: printableKey(bytes) }
}

// ---------------------------------------------------------------- items

function memory({ keptBytes, cacheBytes }: StoreFacts, member: MemberStats): ViewTopic | null {
  const { items, itemBytes, memoryLimitBytes: limit } = member
  if (items === null || itemBytes === null) return null
  const used = `${shortSizeText(itemBytes)}${limit ? ` of ${shortSizeText(limit)}` : ', no limit'}`
  const whole = Math.max(1, limit ?? 0, itemBytes)
  return {
    ...topic('Memory', `${used}, ${countedShort(items, 'item')}`),
    shares: { kept: (keptBytes ?? 0) / whole, cache: (cacheBytes ?? 0) / whole },
  }
}

const STORAGE = {
  none: null,
  durable: 'on disk; a flush removes the kept items too',
  cacheMode: 'cache mode, on disk; a flush spares the kept items',
  volatile: 'volatile cache, in memory only; a flush spares the kept items',
  persistSessions: 'a flush removes them all, and spares the kept items',
} as const

const WHEN_FULL = {
  refuse: 'never evicted: writes fail once kept items fill the memory',
  evict: 'evicted only as a last resort, the least used first',
} as const

function keptAndCache(server: StoreFacts, { whenFull }: MemberStats): ViewTopic[] {
  const { keptBytes, cacheBytes, prefixes, userPrefix, cache } = server
  if (keptBytes === null || cacheBytes === null) return []
  const keys = prefixes && describeKeys(prefixes)
  const scope = userPrefix ? ['within', literal(unescapeKey(userPrefix)), 'only:'] : []
  const kept = [keys && [...scope, ...keys.kept], whenFull && WHEN_FULL[whenFull]]
  const cached = [keys && [...scope, ...keys.cache], cache && STORAGE[cache]]
  return [
    { ...topic('Kept', shortSizeText(keptBytes), ...kept), legend: 'kept' },
    { ...topic('Cache', shortSizeText(cacheBytes), ...cached), legend: 'cache' },
  ]
}

/** A key is cache if it matches `evict`, unless it matches `keep` or `keepId`, and no exception. */
function describeKeys(lists: NonNullable<StoreFacts['prefixes']>): {
  kept: Phrase
  cache: Phrase
} {
  const keepsAll = lists.keep.includes(ALL_KEYS)
  const evict = keepsAll ? intersection(lists.evict, lists.except) : lists.evict
  const entries = keptEntriesOf(lists)
  const overruled = coveredBy(lists.except, entries)
  const effective = keepsAll ? [] : entries.filter((word) => !overruled.includes(word))
  const keep = intersection(effective, evict)
  const except = intersection(keep, lists.except)
  const literals = (list: PrefixList) => prefixesOf(list).map(literal)
  const keysOf = (list: PrefixList) => ['keys that begin with', ...literals(list)]
  const suffixes = (lists.exceptSuffix ?? []).map((word) => `*${word}`)
  const exceptions = literals([...except, ...suffixes])
  const kept = [
    ...(lists.keepId ? ['keys that match', ...literals(keep)] : keysOf(keep)),
    ...(exceptions.length > 0 ? ['except', ...exceptions] : []),
  ]
  if (evict.length === 0) return { kept: ['all keys'], cache: ['no keys'] }
  if (evict.includes(ALL_KEYS)) {
    return keep.length === 0
      ? { kept: ['no prefix is kept'], cache: ['all keys'] }
      : { kept, cache: ['all other keys'] }
  }
  const others = ['keys that do not begin with', ...literals(evict)]
  return keep.length === 0
    ? { kept: others, cache: keysOf(evict) }
    : { kept: [...others, 'and', ...kept], cache: ['all other keys'] }
}

/** The prefixes of the keys that match both lists. */
function intersection(a: PrefixList, b: PrefixList): PrefixList {
  return [...new Set([...coveredBy(b, a), ...coveredBy(a, b)])]
}

function coveredBy(cover: PrefixList, list: PrefixList): PrefixList {
  return list.filter((word) => prefixesOf([word]).every((prefix) => coversPrefix(cover, prefix)))
}

// ---------------------------------------------------------------- durability

function restart(server: StoreFacts, { problems, singleServer }: Overview): ViewTopic | null {
  const { cache, cacheBytes, isVolatilePending, prefixes } = server
  const has = (wanted: string) => problems.some(({ code }) => code === wanted)
  const loses = (what: string, note: string) => topic('Restart', `loses ${what}`, note)
  if (has('filesLost'))
    return { ...loses('everything', 'the data directory is gone'), isAlarming: true }
  if (has('diskFailed'))
    return { ...topic('Restart', 'may lose everything', 'the disk has failed'), isAlarming: true }
  if (cache === null) return null
  const size = cacheBytes === null ? '' : ` (${shortSizeText(cacheBytes)})`
  if (isVolatilePending)
    return loses(`the cache${size}`, 'the next start makes it volatile; kept items survive')
  if (cache === 'persistSessions') return loses('the cache', SESSIONS_PERSIST)
  if (cache === 'cacheMode' && prefixes && hasDeclaredCache(prefixes))
    return loses(
      'no kept item',
      `${singleServer ? 'a stop or a reboot' : 'an outage'} empties the cache`,
    )
  if (cache === 'cacheMode')
    return loses('nothing', 'a crash may lose the items cached just before it')
  if (cache !== 'volatile') return loses('nothing', 'all items also survive a crash')
  const isAlarming = has('sessionsVolatile')
  const what = `the cache${size}${isAlarming ? ', with the sessions that are not kept' : ''}`
  return { ...loses(what, 'kept items survive a restart and a crash'), isAlarming }
}

function data(member: MemberStats, dataDirectory: string | null): ViewTopic | null {
  const { logBytes, keystoreBytes, diskFreeBytes } = member
  if (logBytes === null || keystoreBytes === null) return null
  const free = diskFreeBytes === null ? '' : `, ${shortSizeText(diskFreeBytes)} free`
  const where = dataDirectory !== null && ['in', literal(bytesOf(dataDirectory))]
  return topic('Data', `${shortSizeText(logBytes + keystoreBytes)} on disk${free}`, where)
}

function backup({ backup = {} }: Overview, flags: string, offers: Offers): ViewTopic {
  const { ageMs, everyMs, failure } = backup
  const isDue = offers !== 'none' && ageMs === undefined && everyMs === undefined
  return {
    ...topic(
      'Last backup',
      ageMs === undefined ? 'none recorded' : describeAgo(ageMs),
      everyMs !== undefined && `scheduled every ${describeSpan(everyMs)}`,
      failure !== undefined && 'the latest attempt failed',
    ),
    isAlarming: failure !== undefined,
    ...(isDue && { command: withFlags('raftcached backup --to backups', flags) }),
  }
}

// ---------------------------------------------------------------- activity

function hitRate({ hits, misses }: StoreFacts): ViewTopic | null {
  if (hits === null || misses === null) return null
  const reads = hits + misses
  if (reads === 0) return topic('Hit rate', 'no reads yet')
  // Rounded down, so that 100 % means no miss.
  const percent = (Math.floor((1_000 * hits) / reads) / 10).toFixed(1)
  return topic('Hit rate', `${percent} % of ${countedShort(reads, 'read')} so far`)
}

function evictions({ evictions }: StoreFacts, { keptEvictions }: MemberStats): ViewTopic | null {
  if (evictions === null) return null
  const kept = keptEvictions ? `, including ${countedShort(keptEvictions, 'kept item')}` : ''
  return topic('Evictions', `${evictions === 0 ? 'none' : shortCountText(evictions)} so far${kept}`)
}

function clients({ connections, readsPerSecond, writesPerSecond }: MemberStats): ViewTopic | null {
  if (connections === null) return null
  const rates =
    readsPerSecond === null || writesPerSecond === null
      ? ''
      : `, ${shortCountText(readsPerSecond)} reads/s, ${shortCountText(writesPerSecond)} writes/s`
  return topic('Clients', `${countedShort(connections, 'connection')}${rates}`)
}

// ---------------------------------------------------------------- server

function version({ version, nodeVersion, uptimeS }: MemberStats): ViewTopic | null {
  if (version === null) return null
  const runtime = nodeVersion === null ? '' : ` on Node.js ${nodeVersion}`
  const uptime = uptimeS === null ? '' : `, up ${secondsText(uptimeS)}`
  return topic('Version', `${version}${runtime}${uptime}`)
}

function machines(
  { dataDirectory }: SingleServer,
  { hasToken }: Overview,
  flags: string,
): ViewTopic {
  const advising = (...note: Phrase) => topic('Machines', NO_FAILOVER, note)
  // Without --cluster, the command would restart the service, which is another server.
  if (dataDirectory !== null && dataDirectory !== SERVICE_DIRECTORY) {
    if (hasToken) {
      return advising('to add two more, copy its token file to them, and run', {
        literal: 'raftcached serve --cluster FILE',
      })
    }
    return {
      ...advising('to add two more, run this on its machine, as its user'),
      command: withFlags('raftcached invite --cluster cluster.token', flags),
    }
  }
  if (dataDirectory === SERVICE_DIRECTORY)
    return {
      ...advising('to add two more, run this on its machine'),
      command: 'sudo raftcached invite',
    }
  return {
    ...advising(
      'to add two more, run this on its machine; add',
      { literal: '--cluster FILE' },
      'and',
      { literal: '--server HOST:PORT' },
      'if you started the server yourself',
    ),
    command: 'sudo raftcached invite',
  }
}
