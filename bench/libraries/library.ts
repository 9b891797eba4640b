/**
 * The benchmark's interface to a client library. Each adapter uses the library's native style
 * (callbacks or promises), so that none pays for a wrapper that its users would not need.
 */
import type { Endpoint } from '../load/job.ts'
import { connectMemcacheClient } from './memcache-client.ts'
import { connectMemcached } from './memcached.ts'
import { connectRaftcached } from './raftcached.ts'

export interface Library {
  set(key: string, value: string, done: Done): void
  /** Fails if the key is missing. */
  get(key: string, done: Done): void
}

export type Done = (error?: unknown) => void

export interface Servers {
  readonly balancer: Endpoint
  readonly leader: Endpoint
}

/** Keyed by the name shown in the results. */
export const LIBRARIES: Readonly<Record<string, (servers: Servers) => Promise<Library>>> = {
  raftcached: connectRaftcached,
  'memcached, 10 connections': (servers) => connectMemcached(servers, 10),
  'memcached, 50 connections': (servers) => connectMemcached(servers, 50),
  'memcache-client': connectMemcacheClient,
}

export const WORKS = ['set', 'get', 'set and get in turns'] as const

export interface LibraryJob {
  readonly library: string
  readonly work: (typeof WORKS)[number]
  readonly servers: Servers
  readonly inFlight: number
  readonly keyCount: number
  readonly valueBytes: number
  readonly warmUpMs: number
  readonly measureMs: number
}

export interface LibraryResult {
  /** Calls per second. */
  readonly rate: number
  /** Client CPU time per call. */
  readonly cpuUs: number
}

export type LibraryMessage =
  | { readonly type: 'ready' }
  | { readonly type: 'result'; readonly result: LibraryResult }
  | { readonly type: 'failed'; readonly why: string }
