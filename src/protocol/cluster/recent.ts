/** The reply to `stats recent`: a server's recent history in JSON, for the web page. Pure. */

import { parseStat } from '../memcached/stat-lines.ts'
import {
  type Check,
  fieldsOf,
  hasShape,
  isBoolean,
  isCount,
  isName,
  isNumber,
  isText,
  listOf,
  oneOf,
  optional,
  orNull,
  parseObject,
  type Shaped,
  shaped,
} from './shape.ts'
import { LAYOUT } from './shard-state.ts'

export const LEADER_PERIODS_MAX = 32
export const SECONDS_MAX = 15 * 60
export const EVENTS_MAX = 100
const NAMES_MAX = 64

/** Sums over the last `spanMs`. `reads` and `writes` count the latencies in `readUs` and `writeUs`. */
export const CACHE_COUNTS = [
  'spanMs',
  'hits',
  'misses',
  'evictions',
  'reads',
  'readUs',
  'writes',
  'writeUs',
] as const
export type CacheCounts = Readonly<Record<(typeof CACHE_COUNTS)[number], number>>

export type Requests = readonly [reads: number, writes: number, errors: number]

const areRequests = listOf(isCount, 3, 3) as Check<Requests>

const LEADER_PERIOD = {
  term: isCount,
  leader: isName,
  firstMsAgo: isCount,
  lastMsAgo: isCount,
}
/** A leadership period, as observed by this server. */
export type ReportedLeaderPeriod = Shaped<typeof LEADER_PERIOD>

const EVENT = {
  number: isCount,
  atMs: isNumber,
  level: oneOf('info', 'warn', 'error'),
  text: isText,
}
export type LoggedEvent = Shaped<typeof EVENT>

const RECENT = {
  /** Leader history. Like all property names here, `reigns` is part of the JSON format. */
  reigns: listOf(shaped(LEADER_PERIOD), LEADER_PERIODS_MAX),
  /** One entry per second, newest last. */
  requests: listOf(areRequests, SECONDS_MAX),
  /** When the newest second ended. */
  countedMsAgo: isCount,
  /** Reasons for recently rejected requests, as named by `RequestMetrics`. */
  refusals: listOf(isName, NAMES_MAX),
  /** Mean log sync latency in the last second that had a sync. */
  syncUs: orNull(isCount),
  events: listOf(shaped(EVENT), EVENTS_MAX),
  /** The events of the audit trail, if an administrator asked with the word `audit`. */
  audit: optional(listOf(shaped(EVENT), EVENTS_MAX)),
  cache: shaped(fieldsOf(CACHE_COUNTS, isCount)),
  /** Unresponsive load balancers, as `host:port`. */
  silentBalancers: listOf(isName, NAMES_MAX),
  /** The resharding plan (`Plan`); null if resharding was never requested. */
  plan: orNull(shaped({ ...LAYOUT, number: isCount, isHeld: isBoolean })),
}
export type Recent = Shaped<typeof RECENT>

/** The complete reply as a latin1 string. */
export function recentReply(recent: Recent): string {
  return `STAT recent ${Buffer.from(JSON.stringify(recent)).toString('latin1')}\r\nEND\r\n`
}

/** @returns null for any other reply, such as an error. */
export function readRecent([line = '']: readonly string[]): Recent | null {
  const object = parseObject(Buffer.from(parseStat(line)?.[1] ?? '', 'latin1').toString())
  return hasShape(object, RECENT) ? object : null
}
