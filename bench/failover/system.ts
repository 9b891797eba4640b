/** What a trial needs from a running system. */
import type { Machine } from '../../test/stress/torture/netns.ts'

export const SYSTEMS = [
  'default',
  'cache-lease',
  'lease',
  'five',
  'proxy',
  'library',
  'shards',
  'etcd',
] as const
export type SystemName = (typeof SYSTEMS)[number]

export const VALUE = 'v'.repeat(100)

/** Every call ends within seconds, and throws if it fails. */
export interface Client {
  set(key: string): Promise<unknown>
  has(key: string): Promise<boolean>
  close(): void
}

/** Where clients send their requests. */
export interface Entrance {
  readonly name: string
  /** Absent for the proxy and the library, which survive every fault. */
  readonly member?: Member
  open(): Client
}

export interface Member {
  readonly machine: Machine
  start(): void
  kill(): Promise<void>
  signal(name: NodeJS.Signals): void
  hasBackedOff(): Promise<boolean>
}

export interface System {
  readonly members: readonly Member[]
  readonly entrances: readonly Entrance[]
  readonly hasCache: boolean
  /** Waits until all members work. @returns the leader of each shard, and the sum of their terms. */
  settle(): Promise<{ leaders: readonly Member[]; terms: number }>
  stop(): Promise<void>
}
