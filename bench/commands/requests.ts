/** The requests of the common clients, on 20,000 items of 300 bytes. */
import { connect } from 'node:net'
import { OPCODE } from '../../src/protocol/memcached/binary-replies.ts'
import { Link } from './link.ts'
import type { Load } from './turns.ts'

export const KEPT_PREFIX = 'session:'
const KEY_COUNT = 20_000
/** Large items and counters are fewer. */
const FEW_COUNT = 1_000
const QUIET_GET_KEY = 0x0d
const PREPARED_COUNT = 250
const VALUE = 'x'.repeat(300)
const LARGE_VALUE = 'x'.repeat(16_384)

export interface Server {
  readonly port: number
  readonly pid: number
}

/** Names the item of a group that a request uses. */
type KeyOf = (group?: string, position?: number) => string

export interface Request {
  readonly make: (keyOf: KeyOf) => string
  /** The lines or packets that answer it. */
  readonly replyCount: number
}

const request = (replyCount: number, make: Request['make']): Request => ({ make, replyCount })
const twenty = (keyOf: KeyOf): string[] => Array.from({ length: 20 }, (_, at) => keyOf('page', at))

export const REQUESTS: Readonly<Record<string, Request>> = {
  get: request(3, (key) => `get ${key()}\r\n`),
  'get, a miss': request(1, (key) => `get ${key('none')}\r\n`),
  'get of 20 keys': request(41, (key) => `get ${twenty(key).join(' ')}\r\n`),
  'get, 16 kB': request(3, (key) => `get ${key('large')}\r\n`),
  set: request(1, (key) => setOf(key(), VALUE)),
  'set, 16 kB': request(1, (key) => setOf(key('large'), LARGE_VALUE)),
  'add and delete': request(
    2,
    (key) => `add ${key('lock')} 0 30 1\r\n1\r\ndelete ${key('lock')}\r\n`,
  ),
  incr: request(1, (key) => `incr ${key('count')} 1\r\n`),
  touch: request(1, (key) => `touch ${key()} 3600\r\n`),
  gat: request(3, (key) => `gat 3600 ${key()}\r\n`),
  'meta get': request(2, (key) => `mg ${key()} v f\r\n`),
  '20 meta gets': request(41, (key) => {
    const gets = twenty(key).map((each) => `mg ${each} v f k q s\r\n`)
    return `${gets.join('')}mn\r\n`
  }),
  'meta set': request(1, (key) => `ms ${key()} 300 c F1 T3600 MS\r\n${VALUE}\r\n`),
  'binary get': request(1, (key) => packetOf(OPCODE.getKey, key())),
  '20 binary gets': request(21, (key) => {
    const gets = twenty(key).map((each) => packetOf(QUIET_GET_KEY, each))
    return gets.join('') + packetOf(OPCODE.noop, '')
  }),
  'binary set': request(1, (key) => packetOf(OPCODE.set, key(), '\0'.repeat(8), VALUE)),
}

export function setOf(key: string, value: string): string {
  return `set ${key} 0 3600 ${value.length}\r\n${value}\r\n`
}

function packetOf(opcode: number, key: string, extras = '', value = ''): string {
  const header = Buffer.alloc(24)
  header.set([0x80, opcode, 0, key.length, extras.length])
  header.writeUInt32BE(extras.length + key.length + value.length, 8)
  return header.toString('latin1') + extras + key + value
}

/** Consecutive numbers name distant keys. */
function keyAt(prefix: string, group: string, number: number): string {
  const count = group === 'large' || group === 'count' ? FEW_COUNT : KEY_COUNT
  return `${prefix}${group}:${String((number * 7_919) % count).padStart(20, '0')}`
}

export async function storeItems({ port }: Server, prefix: string): Promise<void> {
  const link = await Link.open(connect(port, '127.0.0.1'))
  const groups = [
    ['page', VALUE, KEY_COUNT],
    ['large', LARGE_VALUE, FEW_COUNT],
    ['count', '0', FEW_COUNT],
  ] as const
  for (const [group, value, count] of groups) {
    const sets = Array.from({ length: count }, (_, at) => setOf(keyAt(prefix, group, at), value))
    await link.ask(Buffer.from(sets.join('')), count)
  }
  link.close()
}

const prepared = new Map<string, readonly Buffer[]>()

/** @param depth The requests that each client keeps in flight. */
export function loadOf(server: Server, request: Request, prefix: string, depth: number): Load {
  const make = (number: number): string =>
    request.make((group = 'page', position) =>
      keyAt(prefix, group, position === undefined ? number : 20 * number + position),
    )
  const batchAt = (at: number): Buffer => {
    const requests = Array.from({ length: depth }, (_, each) => make(at * depth + each))
    return Buffer.from(requests.join(''), 'latin1')
  }
  const batches = prepared.getOrInsertComputed(`${depth} ${make(0)}`, () =>
    Array.from({ length: PREPARED_COUNT }, (_, at) => batchAt(at)),
  )
  const open = async () => {
    const link = await Link.open(connect(server.port, '127.0.0.1'))
    const call = (number: number) =>
      link.ask(batches[number % PREPARED_COUNT] as Buffer, depth * request.replyCount)
    return { call, close: () => link.close() }
  }
  return { pids: [server.pid], requestsPerCall: depth, open }
}
