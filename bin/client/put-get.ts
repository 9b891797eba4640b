/**
 * `raftcached client --put KEY --val VALUE` and `raftcached client --get KEY`, for compatibility
 * with stores that have a manager and storage nodes. Replies name the leader of the key's shard,
 * such as `server3`.
 */
import { shardOf } from '../../src/client/placing.ts'
import type { ClusterStatus } from '../../src/protocol/cluster/status.ts'
import { printable, valueJson } from '../../src/protocol/printable.ts'
import { compareNumbered } from '../../src/protocol/words.ts'
import { type CliCommand, type CliContext, callOptions, keyAndValue } from './commands.ts'
import { UsageError } from './outcome.ts'
import { type CliReply, done, noSuchKey } from './reply.ts'

export interface PutGetFlags {
  readonly put?: string
  readonly val?: string
  readonly get?: string
}

export const PUT_GET_HELP = `\
With --put or --get it stores or reads one key, and names a server:
  raftcached client --put key1 --val value1    prints OK, server3
  raftcached client --get key1                 prints key1, value1, server3
The server is the leader of the key's shard; server3 is the third cluster member in port
order. If no leader is known at that moment, the name is omitted.`

const PUT: CliCommand = {
  name: '--put',
  params: '<key> <value>',
  options: [],
  help: 'store a value',
  example: '--put key1 --val value1',
  run: async (context, args) => {
    const [key, value] = keyAndValue(args)
    await context.client.put(key, value, callOptions(context))
    const server = await ownerOf(key, context)
    return [done(['OK', ...namesOf(server)].join(', '), { key, stored: true, server })]
  },
}

const GET: CliCommand = {
  name: '--get',
  params: '<key>',
  options: [],
  help: 'print a key, its value and a server',
  example: '--get key1',
  run: async (context, args) => {
    const [key] = keyAndValue(args)
    const value = await context.client.get(key, callOptions(context))
    return [value ? found(key, value, await ownerOf(key, context)) : noSuchKey(key)]
  },
}

/**
 * @returns the command that the flags select, with its arguments; null if they select none.
 * @throws UsageError if the flags conflict.
 */
export function commandOf({
  put,
  val,
  get,
}: PutGetFlags): { readonly command: CliCommand; readonly words: readonly string[] } | null {
  if (put !== undefined && get !== undefined) {
    throw new UsageError('use either --put or --get, not both')
  }
  if (put === undefined && val !== undefined) {
    throw new UsageError('--val is the value of a key: name the key with --put')
  }
  if (put !== undefined && val === undefined) {
    throw new UsageError(`--put ${put} has no value: give it with --val`)
  }
  if (put !== undefined && val !== undefined) return { command: PUT, words: [put, val] }
  return get === undefined ? null : { command: GET, words: [get] }
}

/** The leader of the key's shard; null if unknown, which is no failure: the call has succeeded. */
async function ownerOf(key: string, { status }: CliContext): Promise<string | null> {
  const cluster = await status().catch(() => null)
  return cluster && serverNameOf(cluster, key)
}

export function serverNameOf(
  { members, leader, shards = [] }: ClusterStatus,
  key: string,
): string | null {
  const owner = shards.length > 1 ? shards[shardOf(key, shards)]?.leader : leader
  const inOrder = [...members].sort((a, b) => a.cport - b.cport || compareNumbered(a.cip, b.cip))
  const at = inOrder.findIndex(({ id }) => id === owner)
  return at === -1 ? null : `server${at + 1}`
}

function found(key: string, value: Buffer, server: string | null): CliReply {
  const before = Buffer.from(`${key}, `)
  const suffix = namesOf(server)
    .map((name) => `, ${name}`)
    .join('')
  return {
    isDone: true,
    text: `${printable(before)}${printable(value)}${suffix}`,
    bytes: Buffer.concat([before, value, Buffer.from(suffix)]),
    value,
    json: { key, found: true, ...valueJson(value), server },
  }
}

function namesOf(server: string | null): string[] {
  return server === null ? [] : [server]
}
