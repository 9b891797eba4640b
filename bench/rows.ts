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
const LARGE_KEY_COUNT = 400
const KIB = 1024

const ONE_BY_ONE = [1, 50, 400] as const

const WRITE_PEERS = ['etcd', 'redis', 'bare'] as const
const READ_PEERS = ['etcd', 'redis', 'memcached', 'bare'] as const

const BASE: Omit<Row, 'name'> = {
  ...{ kind: 'write', connectionCount: 50, inFlight: 1 },
  ...{ valueBytes: 100, keyCount: KEY_COUNT, reads: 'quorum', to: 'leader', isHalfRate: false },
  comesSingly: false,
  isBinary: false,
  against: WRITE_PEERS,
}

function row(name: string, changes: Partial<Row> = {}): Row {
  return { ...BASE, name, ...changes }
}

const LEASE: Partial<Row> = { kind: 'read', reads: 'lease', against: READ_PEERS }
const READ: Partial<Row> = { kind: 'read', against: READ_PEERS }
const BINARY: Partial<Row> = { isBinary: true, against: [] }
const SECURED: Partial<Row> = { against: ['key', 'tls'] }
const MIX: Partial<Row> = { kind: 'mix', against: ['etcd', 'redis'] }
const LARGE: Partial<Row> = { valueBytes: 64 * KIB, keyCount: LARGE_KEY_COUNT }

export const ROWS: readonly Row[] = [
  ...ONE_BY_ONE.map((connectionCount) => row(`write ${connectionCount}`, { connectionCount })),
  row('write 1 other', { connectionCount: 1, to: 'other', against: ['etcd'] }),
  row('write 50x16', { inFlight: 16 }),
  ...ONE_BY_ONE.map((connectionCount) =>
    row(`read ${connectionCount}`, { ...READ, connectionCount }),
  ),
  row('read 50x16', { ...READ, inFlight: 16 }),
  ...ONE_BY_ONE.map((connectionCount) =>
    row(`lease ${connectionCount}`, { ...LEASE, connectionCount }),
  ),
  row('lease 50x16', { ...LEASE, inFlight: 16 }),
  row('mix 50', MIX),
  row('mix 50x16', { ...MIX, inFlight: 16 }),
  row('write 50 1KiB', { valueBytes: KIB }),
  row('read 50 1KiB', { ...READ, valueBytes: KIB }),
  row('write 50 64KiB', LARGE),
  row('read 50 64KiB', { ...READ, ...LARGE }),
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
    ...{ inFlight: 16, isHalfRate: true, comesSingly: true, against: ['bare'] },
  }),
  row('write 400 half', { connectionCount: 400, isHalfRate: true, against: ['bare'] }),
]

/** @throws if no row has this name. */
export function findRow(name: string): Row {
  const found = ROWS.find((row) => row.name === name)
  if (found) return found
  throw new Error(`no row '${name}'; there are ${ROWS.map((row) => row.name).join(', ')}`)
}
