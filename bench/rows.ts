/** The workloads, one per row, and the systems that each is compared with. */
import type { Kind } from './load/job.ts'
import type { SystemName } from './systems/system.ts'

export interface Row {
  readonly name: string
  readonly kind: Kind
  readonly connectionCount: number
  readonly inFlight: number
  readonly valueBytes: number
  readonly keyCount: number
  /** raftcached's read mode; other systems ignore it. */
  readonly reads: 'quorum' | 'lease'
  /** `other`: one follower. */
  readonly to: 'leader' | 'any' | 'other'
  /** Runs an open loop at half of raftcached's maximum throughput on the same connections. */
  readonly isHalfRate: boolean
  /** At half rate, sends single requests instead of bursts of `inFlight`. */
  readonly comesSingly: boolean
  /** Uses memcached's binary protocol; the text protocol is measured for comparison. */
  readonly isBinary: boolean
  readonly against: readonly SystemName[]
}

const KEY_COUNT = 10_000
/** The total size of the values in a row with large values. */
const DATA_KIB = 25_600
const KIB = 1024

const STORES = ['etcd', 'redis', 'memcached'] as const

/** WAIT blocks its connection, so `redis wait` would be unfair to Redis in a row with pipelines. */
const STORES_BY_KIND = { read: STORES, write: [...STORES, 'redis wait'] } as const

const BASE: Omit<Row, 'name'> = {
  kind: 'write',
  connectionCount: 50,
  inFlight: 1,
  valueBytes: 100,
  keyCount: KEY_COUNT,
  reads: 'quorum',
  to: 'leader',
  isHalfRate: false,
  comesSingly: false,
  isBinary: false,
  against: ['etcd', 'redis', 'bare'],
}

function row(name: string, changes: Partial<Row> = {}): Row {
  return { ...BASE, name, ...changes }
}

const READ: Partial<Row> = { kind: 'read', against: [...STORES, 'bare'] }
const LEASE: Partial<Row> = { ...READ, reads: 'lease' }
const BINARY: Partial<Row> = { isBinary: true, against: [] }
const SECURED: Partial<Row> = { against: ['key', 'tls'] }
const MIX: Partial<Row> = { kind: 'mix', against: ['etcd', 'redis'] }
const ONE_CONNECTION: Partial<Row> = { connectionCount: 1, inFlight: 64, against: [] }

/** The ways in which an application can reach raftcached, besides the leader. */
const PATHS = ['serve', 'proxy'] as const

/** The rows of the chart of throughput against value size. */
export const SIZE_ROWS: readonly Row[] = (['read', 'write'] as const).flatMap((kind) => [
  row(`${kind} 50`, {
    kind,
    against: [
      ...PATHS,
      ...(kind === 'read' ? (['lease', 'lease proxy'] as const) : []),
      'twemproxy',
      ...STORES_BY_KIND[kind],
      'redis alone',
    ],
  }),
  ...[4, 16, 64].map((kib) =>
    row(`${kind} 50 ${kib}KiB`, {
      kind,
      valueBytes: kib * KIB,
      keyCount: DATA_KIB / kib,
      against: STORES_BY_KIND[kind],
    }),
  ),
])

/** The rows of a run without `--rows`, from the simplest requests to the most varied. */
export const DEFAULT_ROWS: readonly Row[] = [
  row('read 1', {
    kind: 'read',
    connectionCount: 1,
    against: [
      ...PATHS,
      'library',
      'lease',
      'lease proxy',
      'lease library',
      ...STORES,
      'redis alone',
    ],
  }),
  row('write 1', {
    connectionCount: 1,
    against: [...PATHS, 'library', ...STORES_BY_KIND.write, 'redis alone'],
  }),
  ...SIZE_ROWS.toSorted((a, b) => a.valueBytes - b.valueBytes),
  row('mix 50x16', { ...MIX, inFlight: 16, against: ['proxy', 'redis'] }),
  row('write 50x16', { inFlight: 16, against: ['proxy', 'etcd', 'redis'] }),
  row('mix 1x64', { ...ONE_CONNECTION, kind: 'mix' }),
  row('even 1x64', { ...ONE_CONNECTION, kind: 'even' }),
]

export const ROWS: readonly Row[] = [
  ...DEFAULT_ROWS,
  row('write 400', { connectionCount: 400 }),
  row('read 400', { ...READ, connectionCount: 400 }),
  row('lease 1 proxy', { ...LEASE, connectionCount: 1, against: ['proxy'] }),
  row('write 1 other', { connectionCount: 1, to: 'other', against: ['etcd'] }),
  row('read 50x16', { ...READ, inFlight: 16 }),
  ...[1, 50, 400].map((connectionCount) =>
    row(`lease ${connectionCount}`, { ...LEASE, connectionCount }),
  ),
  row('lease 50x16', { ...LEASE, inFlight: 16 }),
  row('mix 50', MIX),
  row('write 50 any', { to: 'any', against: ['shards', 'etcd'] }),
  row('read 50 any', { ...READ, to: 'any', against: ['shards', 'etcd'] }),
  row('write 50x16 any', { inFlight: 16, to: 'any', against: ['shards'] }),
  row('read 50x16 any', { ...READ, inFlight: 16, to: 'any', against: ['shards'] }),
  row('mix 50 any', { ...MIX, to: 'any', against: ['etcd'] }),
  row('write 50 binary', BINARY),
  row('write 50x16 binary', { ...BINARY, inFlight: 16 }),
  row('read 50 binary', { ...READ, ...BINARY }),
  row('read 50x16 binary', { ...READ, ...BINARY, inFlight: 16 }),
  row('write 50 guarded', SECURED),
  row('write 50x16 guarded', { ...SECURED, inFlight: 16 }),
  row('read 50 guarded', { ...READ, ...SECURED }),
  row('read 50x16 guarded', { ...READ, ...SECURED, inFlight: 16 }),
  row('write 50 half', { isHalfRate: true, against: ['bare'] }),
  row('write 50x16 half', { inFlight: 16, isHalfRate: true, against: ['bare'] }),
  row('write 50x16 half singly', {
    inFlight: 16,
    isHalfRate: true,
    comesSingly: true,
    against: ['bare'],
  }),
  row('write 400 half', { connectionCount: 400, isHalfRate: true, against: ['bare'] }),
]

/** @throws if no row has this name. */
export function findRow(name: string): Row {
  const found = ROWS.find((row) => row.name === name)
  if (found) return found
  throw new Error(`no row '${name}'; there are ${ROWS.map((row) => row.name).join(', ')}`)
}
