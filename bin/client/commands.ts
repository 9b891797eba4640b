/**
 * The client's command table, shared by the command line, the prompt and scripts (session.ts). A
 * negative answer from the store, such as a missing key, is a reply; all errors are thrown.
 */

import { describeStatus } from '../../src/admin/status-screen.ts'
import type { Client, WriteOptions } from '../../src/client/api.ts'
import { IS_LISTED } from '../../src/client/list-keys.ts'
import type { Disk } from '../../src/io/io.ts'
import type { ClusterStatus } from '../../src/protocol/cluster/status.ts'
import { decodeUtf8 } from '../../src/protocol/latin1.ts'
import { printable, valueJson } from '../../src/protocol/printable.ts'
import { hashImage } from './image-hash.ts'
import { UsageError } from './outcome.ts'
import {
  type CliReply,
  done,
  listedKey,
  noKeys,
  noSuchKey,
  notDone,
  quotedValue,
  shown,
} from './reply.ts'

/** What commands need to run. */
export interface CliContext {
  readonly client: Client
  readonly disk: Disk
  readonly status: () => Promise<ClusterStatus>
  /** The timeout of each call. */
  readonly timeoutMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

export interface Option {
  /** The placeholder for its value; null if it has none. */
  readonly value: string | null
  readonly help: string
}

export const CLI_OPTIONS = {
  expires: {
    value: '<seconds>',
    help: 'time to live (default: no expiry; cas keeps the current expiry)',
  },
  flags: { value: '<number>', help: 'a number from 0 to 4294967295 stored with the value' },
  cas: { value: '<unique>', help: 'store only if the item still has this CAS unique (see gets)' },
  local: { value: null, help: 'read from one server without the leader; may be stale' },
  delay: { value: '<seconds>', help: 'flush after this delay' },
  all: { value: null, help: 'remove kept keys and locks too, even in cache mode' },
} as const satisfies Readonly<Record<string, Option>>

export type CliOptionName = keyof typeof CLI_OPTIONS
export type CliOptions = Readonly<Partial<Record<CliOptionName, string>>>

export interface CliCommand {
  readonly name: string
  /** The parameters: `<needed>`, `[optional]`, `<many...>`. Those named `key` are keys. */
  readonly params: string
  readonly options: readonly CliOptionName[]
  readonly help: string
  /** An example of the command, as it is typed after `client` or at the prompt. */
  readonly example: string
  /** Whether the last parameter is the rest of the line, verbatim. */
  readonly takesRest?: boolean
  /** @param args As many as `params` allows. */
  run(
    context: CliContext,
    args: readonly Buffer[],
    options: CliOptions,
  ): Promise<readonly CliReply[]>
}

const WRITE: readonly CliOptionName[] = ['expires', 'flags']

export const CLI_COMMANDS: readonly CliCommand[] = [
  {
    name: 'get',
    params: '<key...>',
    options: ['local'],
    help: 'print `key value` for each key',
    example: 'get greeting other',
    run: async (context, args, options) => {
      const keys = args.map(wordOf)
      const values = await context.client.get(keys, readOptions(context, options))
      return keys.map((key) => {
        const value = values.get(key)
        return value ? shown(key, value, { key, found: true }) : noSuchKey(key)
      })
    },
  },
  {
    name: 'gets',
    params: '<key...>',
    options: ['local'],
    help: 'print `key cas-unique flags value` for each key',
    example: 'gets greeting',
    run: async (context, args, options) => {
      const keys = args.map(wordOf)
      const items = await context.client.gets(keys, readOptions(context, options))
      return keys.map((key) => {
        const item = items.get(key)
        if (!item) return noSuchKey(key)
        const { value, flags } = item
        const casUnique = String(item.casUnique)
        const json = { key, found: true, casUnique, flags }
        return shown(`${key} ${casUnique} ${flags}`, value, json)
      })
    },
  },
  {
    name: 'read',
    params: '<key>',
    options: ['local'],
    help: 'print the value of a key',
    example: 'read greeting',
    run: async (context, args, options) => {
      const [key = ''] = args.map(wordOf)
      const value = await context.client.get(key, readOptions(context, options))
      return [value ? shown('', value, { key, found: true }) : noSuchKey(key)]
    },
  },
  {
    name: 'keys',
    params: '[prefix]',
    options: [],
    help: 'list all keys, or those with a prefix',
    example: 'keys session:',
    run: async (context, args) => {
      const prefix = wordOf(args[0])
      const replies = await Array.fromAsync(keysWith(context, prefix), listedKey)
      return replies.length > 0 ? replies : [noKeys(prefix)]
    },
  },
  {
    name: 'set',
    params: '<key> <value>',
    options: [...WRITE, 'cas'],
    help: 'store a value; prints STORED',
    example: 'set greeting "hello world" --expires 3600',
    run: setItem,
  },
  {
    name: 'write',
    params: '<key> <value>',
    options: WRITE,
    help: 'the same as set',
    example: 'write greeting "hello world"',
    run: setItem,
  },
  conditionalStore('add', 'it has a value', {
    options: WRITE,
    help: 'store a value only if the key does not exist',
    example: 'add lock me --expires 30',
  }),
  conditionalStore('replace', 'it has no value', {
    options: WRITE,
    help: 'store a value only if the key exists',
    example: 'replace greeting hi',
  }),
  conditionalStore('append', 'it has no value, or the two together would be too long', {
    options: [],
    help: 'append to an existing value',
    example: 'append greeting ", and goodbye"',
  }),
  conditionalStore('prepend', 'it has no value, or the two together would be too long', {
    options: [],
    help: 'prepend to an existing value',
    example: 'prepend greeting "well: "',
  }),
  {
    name: 'cas',
    params: '<key> <expected> <value>',
    options: WRITE,
    help: 'replace the value if it equals <expected>; prints the old value',
    example: 'cas greeting hello hi',
    run: compareAndSwap,
  },
  count('incr', {
    help: 'increment a number (default: by 1); prints the result',
    example: 'incr visits 5',
  }),
  count('decr', {
    help: 'decrement a number, stopping at 0; prints the result',
    example: 'decr stock',
  }),
  {
    name: 'delete',
    params: '<key>',
    options: [],
    help: 'remove a key',
    example: 'delete greeting',
    run: async (context, args) => {
      const [key = ''] = args.map(wordOf)
      const existed = await context.client.delete(key, callOptions(context))
      return [existed ? done('DELETED', { key, deleted: true }) : noSuchKey(key)]
    },
  },
  {
    name: 'touch',
    params: '<key> <seconds>',
    options: [],
    help: 'set a new time to live; 0 means no expiry',
    example: 'touch greeting 3600',
    run: async (context, args) => {
      const [key = '', time = ''] = args.map(wordOf)
      const seconds = wholeNumber('seconds', time)
      const existed = await context.client.touch(key, seconds, callOptions(context))
      return [existed ? done('TOUCHED', { key, touched: true }) : noSuchKey(key)]
    },
  },
  {
    name: 'flush',
    params: '',
    options: ['delay', 'all'],
    help: 'remove all items; in cache mode, only the cache',
    example: 'flush --delay 60',
    run: async (context, _args, { delay, all }) => {
      const delayS = delay === undefined ? {} : { delayS: wholeNumber('--delay', delay) }
      await context.client.flushAll({ ...callOptions(context), ...delayS, all: all !== undefined })
      return [done('OK', { flushed: true })]
    },
  },
  {
    name: 'stats',
    params: '[about]',
    options: [],
    help: 'print leader statistics, or one group such as settings',
    example: 'stats settings',
    run: async (context, args) => {
      const [about] = args.map(wordOf)
      const stats = await context.client.stats(about, callOptions(context))
      const lines = [...stats].map(([name, value]) => printable(Buffer.from(`${name} ${value}`)))
      return [done(lines.join('\n'), Object.fromEntries(stats))]
    },
  },
  {
    name: 'iset',
    params: '<image> <metadata...>',
    options: [],
    help: 'store the rest of the line under the average hash of an image',
    example: 'iset cat.jpg a cat, asleep on the keyboard',
    takesRest: true,
    run: async (context, args) => {
      const [image = Buffer.alloc(0), metadata = Buffer.alloc(0)] = args
      const key = await hashImage(context.disk, wordOf(image))
      await context.client.set(key, metadata, callOptions(context))
      return [done(`STORED ${key}`, { key, stored: true })]
    },
  },
  {
    name: 'iget',
    params: '<image>',
    options: ['local'],
    help: 'print what is stored under the average hash of an image',
    example: 'iget cat.jpg',
    run: async (context, args, options) => {
      const key = await hashImage(context.disk, wordOf(args[0]))
      const value = await context.client.get(key, readOptions(context, options))
      if (value) return [shown('', value, { key, found: true })]
      return [notDone(`nothing is stored for this image (${key})`, { key, found: false })]
    },
  },
  {
    name: 'status',
    params: '',
    options: [],
    help: 'print the cluster members and the leader',
    example: 'status',
    run: async ({ status }) => {
      const cluster = await status()
      return [done(describeStatus(cluster).trimEnd(), cluster)]
    },
  },
]

function conditionalStore(
  name: 'add' | 'replace' | 'append' | 'prepend',
  whyNot: string,
  about: Pick<CliCommand, 'options' | 'help' | 'example'>,
): CliCommand {
  return {
    name,
    params: '<key> <value>',
    ...about,
    run: async (context, args, options) => {
      const [key, value] = keyAndValue(args)
      const isStored = await context.client[name](key, value, writeOptions(context, options))
      return [stored(key, isStored, whyNot)]
    },
  }
}

function count(name: 'incr' | 'decr', about: Pick<CliCommand, 'help' | 'example'>): CliCommand {
  return {
    name,
    params: '<key> [by]',
    options: [],
    ...about,
    run: async (context, args) => {
      const [key, by] = keyAndAmount(args)
      return [sumReply(key, await context.client[name](key, by, callOptions(context)))]
    },
  }
}

async function setItem(
  context: CliContext,
  args: readonly Buffer[],
  options: CliOptions,
): Promise<CliReply[]> {
  const [key, value] = keyAndValue(args)
  const { client } = context
  const write = writeOptions(context, options)
  if (options.cas === undefined) {
    await client.set(key, value, write)
    return [stored(key, true, '')]
  }
  const casUnique = BigInt(wholeNumber('--cas', options.cas, BigInt))
  const result = await client.cas(key, value, casUnique, write)
  if (result === 'notFound') return [noSuchKey(key)]
  return [stored(key, result === 'stored', 'it has changed since')]
}

/** Stores a value if the old value is as expected. memcached's `cas` compares CAS uniques. */
async function compareAndSwap(
  context: CliContext,
  args: readonly Buffer[],
  options: CliOptions,
): Promise<CliReply[]> {
  const [word, expected = Buffer.alloc(0), value = Buffer.alloc(0)] = args
  const key = wordOf(word)
  let old: Buffer | null = null
  let isSwapped = false
  await context.client.update(
    key,
    (found) => {
      old = found
      isSwapped = found?.equals(expected) ?? false
      return isSwapped ? value : undefined
    },
    writeOptions(context, options),
  )
  return [swapped(key, isSwapped, old)]
}

function swapped(key: string, isSwapped: boolean, old: Buffer | null): CliReply {
  const json = { key, swapped: isSwapped, old: old && valueJson(old) }
  if (!old) return notDone(`not swapped: no such key: ${printable(Buffer.from(key))}`, json)
  return isSwapped
    ? done(`swapped: it was ${quotedValue(old)}`, json)
    : notDone(`not swapped: it is ${quotedValue(old)}`, json)
}

function stored(key: string, isStored: boolean, whyNot: string): CliReply {
  const json = { key, stored: isStored }
  if (isStored) return done('STORED', json)
  return notDone(`not stored: ${printable(Buffer.from(key))}: ${whyNot}`, json)
}

function sumReply(key: string, sum: bigint | null): CliReply {
  return sum === null ? noSuchKey(key) : done(String(sum), { key, found: true, value: String(sum) })
}

/** Decodes a non-value argument. @throws UsageError if it is not UTF-8: the key would change. */
function wordOf(bytes: Buffer = Buffer.alloc(0)): string {
  const text = decodeUtf8(bytes)
  if (text !== null) return text
  throw new UsageError(`not UTF-8: ${quotedValue(bytes)}; only a value may be any bytes`)
}

export function keyAndValue(args: readonly Buffer[]): [string, Buffer] {
  return [wordOf(args[0]), args[1] ?? Buffer.alloc(0)]
}

function keyAndAmount(args: readonly Buffer[]): [string, bigint] {
  const [key = '', by = '1'] = args.map(wordOf)
  return [key, wholeNumber('amount', by, BigInt)]
}

/** Includes the keys that only other clients can store. @throws UsageError for a pattern. */
export function keysWith(context: CliContext, prefix: string): AsyncIterable<string> {
  assertNoPattern(prefix)
  const options = { prefix, ...callOptions(context), [IS_LISTED]: true }
  return context.client.keys(options)
}

export function assertNoPattern(prefix: string): void {
  if (prefix.endsWith('*')) throw new UsageError('a prefix is not a pattern: remove the *')
}

export function callOptions({ timeoutMs, signal }: CliContext) {
  return { ...(timeoutMs === undefined ? {} : { timeoutMs }), ...(signal ? { signal } : {}) }
}

function readOptions(context: CliContext, { local }: CliOptions) {
  const read = local === undefined ? ('linearizable' as const) : ('local' as const)
  return { ...callOptions(context), read }
}

function writeOptions(context: CliContext, { expires, flags }: CliOptions): WriteOptions {
  return {
    ...callOptions(context),
    ...(expires === undefined ? {} : { expiresInS: wholeNumber('--expires', expires) }),
    ...(flags === undefined ? {} : { flags: wholeNumber('--flags', flags) }),
  }
}

function wholeNumber(what: string, text: string): number
function wholeNumber(what: string, text: string, convert: (text: string) => bigint): bigint
function wholeNumber(
  what: string,
  text: string,
  convert: (text: string) => number | bigint = Number,
): number | bigint {
  if (!/^\d+$/.test(text)) {
    throw new UsageError(`${what}: must be a non-negative integer, not ${JSON.stringify(text)}`)
  }
  return convert(text)
}
