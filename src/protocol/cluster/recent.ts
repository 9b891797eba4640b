/**
 * The answer to `stats recent`: what a server has seen lately, as one line of JSON. The web page is
 * made of these. Pure.
 */
import {
  type Check,
  hasShape,
  isBoolean,
  isCount,
  isName,
  listOf,
  oneOf,
  parseObject,
  shaped,
} from './shape.ts'
import { SHARDS_MAX } from './shard-map.ts'

export const REIGNS_MAX = 32
export const SECONDS_MAX = 15 * 60
export const EVENTS_MAX = 100
const NAMES_MAX = 64
const START = 'STAT recent '

export interface Recent {
  readonly reigns: readonly SeenReign[]
  /** One for each second, the newest last. */
  readonly requests: readonly Requests[]
  /** When the newest of those seconds ended. */
  readonly countedMsAgo: number
  /** Why requests were refused in the last seconds, as `Tally` names it. */
  readonly refusals: readonly string[]
  /** The mean time of a sync of the log, in the last second that had any. */
  readonly syncUs: number | null
  readonly events: readonly LoggedEvent[]
  /** Its load balancers that do not answer, as `host:port`. */
  readonly silentBalancers: readonly string[]
  /** How the keys are to be divided (`Plan`); null if nobody has ever asked for that. */
  readonly plan: {
    readonly number: number
    readonly firsts: readonly number[]
    readonly isHeld: boolean
  } | null
}

export type Requests = readonly [reads: number, writes: number, errors: number]

/** A leader, and when this server first and last knew it to lead. */
export interface SeenReign {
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

const SHAPE = {
  reigns: listOf(
    shaped({ term: isCount, leader: isName, firstMsAgo: isCount, lastMsAgo: isCount }),
    REIGNS_MAX,
  ),
  requests: listOf(listOf(isCount, 3), SECONDS_MAX),
  countedMsAgo: isCount,
  refusals: listOf(isName, NAMES_MAX),
  syncUs: orNull(isCount),
  events: listOf(
    shaped({
      number: isCount,
      atMs: Number.isFinite,
      level: oneOf('info', 'warn', 'error'),
      text: (value) => typeof value === 'string',
    }),
    EVENTS_MAX,
  ),
  silentBalancers: listOf(isName, NAMES_MAX),
  plan: orNull(shaped({ number: isCount, firsts: listOf(isCount, SHARDS_MAX), isHeld: isBoolean })),
}

/** The whole reply, with a character for each byte. */
export function recentReply(recent: Recent): string {
  return `${START}${Buffer.from(JSON.stringify(recent)).toString('latin1')}\r\nEND\r\n`
}

/** @returns null if that is no such reply, as from an older server. */
export function readRecent([line = '']: readonly string[]): Recent | null {
  const object = parseObject(Buffer.from(line.slice(START.length), 'latin1').toString())
  return hasShape(object, SHAPE) ? (object as unknown as Recent) : null
}
