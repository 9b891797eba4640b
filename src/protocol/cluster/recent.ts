/** The reply to `stats recent`: a server's recent history in JSON, for the web page. Pure. */
import {
  type Check,
  countWithin,
  hasShape,
  isBoolean,
  isCount,
  isName,
  listOf,
  oneOf,
  optional,
  parseObject,
  shaped,
} from './shape.ts'
import { type Plan, SHARDS_MAX } from './shard-map.ts'

export const LEADER_PERIODS_MAX = 32
export const SECONDS_MAX = 15 * 60
export const EVENTS_MAX = 100
const NAMES_MAX = 64
const START = 'STAT recent '

export interface Recent {
  /** Leader history. Like all property names here, `reigns` is part of the JSON format. */
  readonly reigns: readonly ReportedLeaderPeriod[]
  /** One entry per second, newest last. */
  readonly requests: readonly Requests[]
  /** When the newest second ended. */
  readonly countedMsAgo: number
  /** Reasons for recently rejected requests, as named by `RequestMetrics`. */
  readonly refusals: readonly string[]
  /** Mean log sync latency in the last second that had a sync. */
  readonly syncUs: number | null
  readonly events: readonly LoggedEvent[]
  /** The events of the audit trail, if an administrator asked with the word `audit`. */
  readonly audit?: readonly LoggedEvent[]
  /** Absent from older servers. */
  readonly cache?: CacheCounts
  /** Unresponsive load balancers, as `host:port`. */
  readonly silentBalancers: readonly string[]
  /** The resharding plan (`Plan`); null if resharding was never requested. */
  readonly plan: Pick<Plan, 'number' | 'firsts' | 'base' | 'isHeld'> | null
}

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

/** A leadership period, as observed by this server. */
export interface ReportedLeaderPeriod {
  readonly term: number
  readonly leader: string
  readonly firstMsAgo: number
  readonly lastMsAgo: number
}

export interface LoggedEvent {
  readonly number: number
  readonly atMs: number
  readonly level: 'info' | 'warn' | 'error'
  readonly text: string
}

const orNull =
  (check: Check): Check =>
  (value) =>
    value === null || check(value)

const areEvents = listOf(
  shaped({
    number: isCount,
    atMs: Number.isFinite,
    level: oneOf('info', 'warn', 'error'),
    text: (value) => typeof value === 'string',
  }),
  EVENTS_MAX,
)

const SHAPE = {
  reigns: listOf(
    shaped({ term: isCount, leader: isName, firstMsAgo: isCount, lastMsAgo: isCount }),
    LEADER_PERIODS_MAX,
  ),
  requests: listOf(listOf(isCount, 3), SECONDS_MAX),
  countedMsAgo: isCount,
  refusals: listOf(isName, NAMES_MAX),
  syncUs: orNull(isCount),
  events: areEvents,
  audit: optional(areEvents),
  cache: optional(shaped(Object.fromEntries(CACHE_COUNTS.map((name) => [name, isCount])))),
  silentBalancers: listOf(isName, NAMES_MAX),
  plan: orNull(
    shaped({
      number: isCount,
      firsts: listOf(isCount, SHARDS_MAX),
      base: optional(countWithin(1, SHARDS_MAX)),
      isHeld: isBoolean,
    }),
  ),
}

/** The complete reply as a latin1 string. */
export function recentReply(recent: Recent): string {
  return `${START}${Buffer.from(JSON.stringify(recent)).toString('latin1')}\r\nEND\r\n`
}

/** @returns null for any other reply, such as that of an older server. */
export function readRecent([line = '']: readonly string[]): Recent | null {
  const object = parseObject(Buffer.from(line.slice(START.length), 'latin1').toString())
  return hasShape(object, SHAPE) ? (object as unknown as Recent) : null
}
