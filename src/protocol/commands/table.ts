/**
 * The table of logged commands. Parsing, validation, routing, permissions, statistics and limits
 * all read it. docs/internals/architecture.md lists what else a new command needs.
 */

import { CR, SPACE } from '../bytes.ts'
import { canonicalFlags, canonicalSeconds, canonicalUint64 } from '../numbers.ts'

/** The options (see commands.ts), each with the function that normalizes its value, if any. */
export const OPTIONS = {
  compare: canonicalUint64,
  unique: canonicalUint64,
  win: null,
  stale: null,
  clear: null,
  flags: canonicalFlags,
  exptime: canonicalSeconds,
  vivify: canonicalSeconds,
  recache: canonicalSeconds,
  initial: canonicalUint64,
  keep: null,
  replaced: null,
  pin: null,
  too_large: null,
  no_memory: null,
  no_disk: null,
  evict_all: null,
  missed: null,
  base64: null,
} as const
export type OptionName = keyof typeof OPTIONS

/**
 * A word between the verb and the options. `key` comes first and selects the shard; a command
 * without it goes to all shards. `exptime` is the expiry, `bytes` the length of a value that
 * follows the line, and `number` the optional sequence number of a `flush_all`, or `all`.
 */
export type Operand = 'key' | 'flags' | 'exptime' | 'bytes' | 'casUnique' | 'delta' | 'number'

export interface CommandSpec<Counter extends string = string> {
  readonly operands: readonly Operand[]
  readonly options: readonly OptionName[]
  /** What it does to the item's value, which decides whether a full server accepts it. */
  readonly effect: 'creates' | 'replaces' | 'extends' | 'counts' | 'keeps' | 'removes'
  readonly permission: 'write' | 'admin'
  /** The `stats` counters for every use, and for a success, a NOT_FOUND and an EXISTS. */
  readonly counters: Readonly<Partial<Record<'total' | 'hit' | 'miss' | 'conflict', Counter>>>
}

const WRITE = { permission: 'write' } as const
const STORE = {
  ...WRITE,
  operands: ['key', 'flags', 'exptime', 'bytes'],
  counters: { total: 'cmd_set' },
} as const
const CREATE = { ...STORE, effect: 'creates' } as const
const ARITHMETIC = {
  ...WRITE,
  operands: ['key', 'delta'],
  options: ['compare', 'unique', 'exptime', 'vivify', 'initial', 'base64'],
  effect: 'counts',
} as const

/** `stats` lists the counters in the order of this table, which is memcached's. */
const TABLE = {
  set: { ...CREATE, options: ['unique', 'keep', 'replaced', 'pin', 'base64'] },
  add: { ...CREATE, options: ['unique', 'pin', 'base64'] },
  replace: { ...STORE, options: ['unique', 'keep', 'pin', 'base64'], effect: 'replaces' },
  append: { ...STORE, options: ['compare', 'unique', 'vivify', 'base64'], effect: 'extends' },
  prepend: { ...STORE, options: ['compare', 'unique', 'vivify', 'base64'], effect: 'extends' },
  delete: {
    ...WRITE,
    operands: ['key'],
    options: [
      'compare',
      'unique',
      'stale',
      'clear',
      'flags',
      'exptime',
      'too_large',
      'no_memory',
      'no_disk',
      'evict_all',
      'missed',
      'base64',
    ],
    effect: 'removes',
    counters: { miss: 'delete_misses', hit: 'delete_hits', conflict: 'delete_misses' },
  },
  incr: { ...ARITHMETIC, counters: { miss: 'incr_misses', hit: 'incr_hits' } },
  decr: { ...ARITHMETIC, counters: { miss: 'decr_misses', hit: 'decr_hits' } },
  cas: {
    ...WRITE,
    operands: [...STORE.operands, 'casUnique'],
    options: ['unique', 'stale', 'keep', 'pin', 'base64'],
    effect: 'replaces',
    counters: { total: 'cmd_set', miss: 'cas_misses', hit: 'cas_hits', conflict: 'cas_badval' },
  },
  touch: {
    ...WRITE,
    operands: ['key', 'exptime'],
    options: [],
    effect: 'keeps',
    counters: { total: 'cmd_touch', hit: 'touch_hits', miss: 'touch_misses' },
  },
  /** A read that changes the item: its expiry, or which client is to refresh it. */
  get: {
    ...WRITE,
    operands: ['key'],
    options: ['win', 'unique', 'exptime', 'vivify', 'recache', 'base64'],
    effect: 'keeps',
    counters: {},
  },
  flush_all: {
    operands: ['exptime', 'number'],
    options: [],
    effect: 'removes',
    permission: 'admin',
    counters: { total: 'cmd_flush' },
  },
} as const satisfies Record<string, CommandSpec>

export type Verb = keyof typeof TABLE
type Row<V extends Verb> = (typeof TABLE)[V]
/** The commands that carry a value. */
export type StoreVerb = {
  [V in Verb]: 'bytes' extends Row<V>['operands'][number] ? V : never
}[Verb]
export type Counter = { [V in Verb]: Row<V>['counters'][keyof Row<V>['counters']] }[Verb]

export const COMMANDS: ReadonlyMap<string, CommandSpec<Counter>> = new Map(Object.entries(TABLE))

/** The log's other lines: Raft's own entries, and those of sessions, migration and removal. */
export const INTERNAL_VERBS = [
  'noop',
  'time',
  'config',
  'open',
  'once',
  'by',
  'void',
  'moved',
  'wipe',
  'load',
  'evict',
  'sweep',
  'flush_range',
  'flushed',
  'empty',
  'empty_step',
] as const
export type LogVerb = Verb | (typeof INTERNAL_VERBS)[number]

const VERBS_BY_INITIAL: LogVerb[][] = Array.from({ length: 256 }, () => [])
for (const verb of [...(COMMANDS.keys() as Iterable<Verb>), ...INTERNAL_VERBS]) {
  VERBS_BY_INITIAL[verb.charCodeAt(0)]?.push(verb)
}

/** Whether the line at `start` has this verb. Allocates nothing. */
export function hasVerb(bytes: Buffer, verb: LogVerb, start = 0): boolean {
  for (let at = 0; at < verb.length; at++) {
    if (bytes[start + at] !== verb.charCodeAt(at)) return false
  }
  const next = bytes[start + verb.length]
  return next === SPACE || next === CR
}

/** The verb of the line at `start`; '' if this version does not know it. Allocates nothing. */
export function verbAt(bytes: Buffer, start = 0): LogVerb | '' {
  const verbs = VERBS_BY_INITIAL[bytes[start] ?? 0] as LogVerb[]
  for (const verb of verbs) if (hasVerb(bytes, verb, start)) return verb
  return ''
}

/** The row of the command at `start`; undefined for any other line. */
export function specAt(bytes: Buffer, start = 0): CommandSpec<Counter> | undefined {
  return COMMANDS.get(verbAt(bytes, start))
}

export function isStoreVerb(verb: string): verb is StoreVerb {
  return COMMANDS.get(verb)?.operands.includes('bytes') ?? false
}
