/** Messages between the benchmark and a load generator process. */

export type Protocol = 'memcached' | 'binary' | 'redis' | 'redis wait' | 'etcd' | 'library'
/** `mix` is nine reads to one write, and `even` one to one. */
export type Kind = 'read' | 'write' | 'mix' | 'even'

export interface Endpoint {
  readonly host: string
  readonly port: number
  /** For TLS: the CA that signed the server's certificate. */
  readonly ca?: string | undefined
}

export interface Job {
  readonly protocol: Protocol
  /** Connections are assigned to these round-robin. */
  readonly endpoints: readonly Endpoint[]
  readonly connectionCount: number
  /** Maximum requests in flight per connection; in an open loop, the burst size. */
  readonly inFlight: number
  readonly kind: Kind
  readonly valueBytes: number
  readonly keyCount: number
  /** If true, writes each key once; otherwise uses random keys until the time is up. */
  readonly isFill: boolean
  readonly leadInMs: number
  readonly measureMs: number
  /** Open-loop request rate, spread evenly over time and connections; null for a closed loop. */
  readonly ratePerS: number | null
  readonly seed: number
}

export interface LoadResult {
  /** Length of the measurement interval. */
  readonly ms: number
  /** Replies within the interval. */
  readonly count: number
  /** All replies, including those outside the interval. */
  readonly totalCount: number
  /** The writes among `totalCount`. */
  readonly totalWriteCount: number
  readonly errorCount: number
  readonly firstError: string | null
  /** Latency histogram buckets. */
  readonly latencies: readonly number[]
}

export type LoadMessage =
  | { readonly type: 'begun' }
  /** The measurement interval has ended; requests may still be in flight. */
  | { readonly type: 'ended' }
  | { readonly type: 'result'; readonly result: LoadResult }
