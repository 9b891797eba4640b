/**
 * The interface to a system under test. Each system runs on loopback and keeps its data in the
 * temporary directory, so that all use the same disk.
 */
import type { Place } from '../../test/support/cluster.ts'
import type { Endpoint, Kind, Protocol } from '../load/job.ts'

/** raftcached again: queried at its `leader`, with the `text` protocol, or with `sets` alone. */
export type SubjectName = SystemName | 'leader' | 'text' | 'sets'

/**
 * Variants of raftcached: another `build`, two `shards`, a cluster `key`, key plus `tls`, `lease`
 * reads, and `raftcached serve`. `redis` has two asynchronous replicas. With `redis wait`, each write
 * waits for one of the two.
 */
export type SystemName =
  | 'raftcached'
  | 'serve'
  | 'lease'
  | 'shards'
  | 'key'
  | 'tls'
  | 'build'
  | FrontName
  | 'etcd'
  | 'redis'
  | 'redis wait'
  | 'redis alone'
  | 'memcached'
  | 'bare'

/** The systems that stand in front of a cluster, and that cluster. */
export const FRONTS = {
  proxy: 'raftcached',
  twemproxy: 'raftcached',
  library: 'raftcached',
  'lease proxy': 'lease',
  'lease library': 'lease',
  'build proxy': 'build',
} as const

export type FrontName = keyof typeof FRONTS

export function isFront(name: SystemName): name is FrontName {
  return name in FRONTS
}

export interface NamedProcess {
  /** The current role, such as leader. */
  readonly role: string
  readonly pid: number
}

export interface System {
  readonly name: SystemName
  readonly protocol: Protocol
  leader(): Promise<Endpoint>
  /** All endpoints that accept requests. */
  endpoints(): readonly Endpoint[]
  processes(): Promise<readonly NamedProcess[]>
  /** Total log syncs since the start; null if the system has no counter. */
  syncCount(): Promise<number | null>
  /** Counts syncs with strace instead. @returns a function that stops and returns the count. */
  traceSyncs?(): Promise<() => Promise<number | null>>
  /** Waits for asynchronous replicas. @returns the bytes that the slowest replica lacked. */
  catchUp?(): Promise<number>
  /** Stops all processes and removes their data. */
  stop(): Promise<void>
}

export interface StartOptions {
  readonly kind: Kind
  readonly valueBytes: number
  readonly reads: 'quorum' | 'lease'
  /** How to run the other build, if any. */
  readonly build?: Place | null
  /** For a front: the servers behind it. */
  readonly servers?: readonly Endpoint[]
}

/** The system cannot be started with these options on this machine. */
export class UnavailableError extends Error {}
