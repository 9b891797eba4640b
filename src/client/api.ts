/**
 * The types of the client library that programs import.
 *
 * `connect` is in client.ts. docs/ERRORS.md has all error codes, with what to do about each.
 *
 *     const client = await connect('127.0.0.1:5002')
 *     await client.set('greeting', 'hello', { expiresInS: 3_600 })
 *     const value = await client.get('greeting') // a Buffer, or null
 *     await client.close()
 */
import type { Address, ClientTls, Io } from '../io/io.ts'
import type { Login } from './login.ts'

export type { Address, ClientTls, Login }

/**
 * An address: `host:port`, with an IPv6 address in brackets, or an object with `host` and `port`.
 */
export type Where = Address | string

/**
 * Where the cluster is: the addresses of its load balancers, or `{ servers: [...] }` with the
 * addresses of servers if there is no load balancer. One that answers is enough: it names the
 * others.
 */
export type Cluster = Where | readonly Where[] | { readonly servers: readonly Where[] }

/** Options of `connect`. */
export interface ConnectOptions {
  /** The user and password to log in with, if the servers were started with `--auth-file`. */
  readonly login?: Login | null
  /**
   * Speaks TLS to servers and load balancers, if those were started with `--tls-cert`. With `true`
   * their certificates have to be of an authority that Node trusts.
   */
  readonly tls?: boolean | ClientTls | null
  /**
   * How long each call may take, its retries included, unless the call has its own `timeoutMs`. The
   * default is 5,000.
   */
  readonly timeoutMs?: number
  /** Replaces clock, timers and network in tests. */
  readonly io?: Io
}

/** Options of every call. */
export interface CallOptions {
  /** How long the call may take in milliseconds, its retries included. */
  readonly timeoutMs?: number
  /** Ends the call at once when it is aborted. A write that was already sent may still happen. */
  readonly signal?: AbortSignal
}

/** Options of `get` and `gets`. */
export interface ReadOptions extends CallOptions {
  /**
   * How current the result has to be.
   *
   * - `linearizable`, the default: the read sees every write that was acknowledged to any client
   *   before the call.
   * - `local`: one server answers at once with what it has, which may be out of date. A later local
   *   read may even return an older value.
   */
  readonly read?: 'linearizable' | 'local'
}

/** Options of calls that store a value. A number in their place means `expiresInS`. */
export interface WriteOptions extends CallOptions {
  /** A number from 0 to 2^32 - 1 that is stored with the value. */
  readonly flags?: number
  /**
   * Expires the item after this many whole seconds. With 0, or without this option, it does not
   * expire. For more than thirty days the time is computed with this machine's clock.
   */
  readonly expiresInS?: number
  /** Another name for `expiresInS`, in seconds too. */
  readonly ttl?: number
  /** Expires the item at this time, rounded up to a second. Use it instead of `expiresInS`. */
  readonly expiresAt?: Date
}

/** An item: its value, and what is stored with it. */
export interface Item {
  readonly value: Buffer
  readonly flags: number
  /** A number that changes with every change of the item. Pass it to `cas`. */
  readonly casUnique: bigint
}

/** A value to store. Do not change the bytes of a Buffer until the call has succeeded or failed. */
export type Value = Buffer | string

/**
 * A connection to a cluster, made by `connect`.
 *
 * A call that fails rejects with a `StoreError`, whose `definite` says whether the call certainly
 * had no effect.
 *
 * Many calls can be made at the same time. Writes are sent in the order of the calls, and so are
 * reads, but neither waits for the other, and a call that is repeated after a failure may be
 * overtaken. In a cluster of several shards, calls to one shard do not wait for those to another. Await
 * a call if the next one relies on its effect.
 */
export interface Client {
  /**
   * Reads the value of a key.
   * @returns the value, or null if the key has none.
   */
  get(key: string, options?: ReadOptions): Promise<Buffer | null>
  /**
   * Reads the values of many keys, at most 512 KiB of keys at once.
   * @returns a Map from key to value, without the keys that have no value.
   */
  get(keys: readonly string[], options?: ReadOptions): Promise<Map<string, Buffer>>
  /**
   * Reads an item: its value, its flags and its CAS unique.
   * @returns the item, or null if the key has none.
   */
  gets(key: string, options?: ReadOptions): Promise<Item | null>
  /**
   * Reads the items of many keys, at most 512 KiB of keys at once.
   * @returns a Map from key to item, without the keys that have none.
   */
  gets(keys: readonly string[], options?: ReadOptions): Promise<Map<string, Item>>

  /** Stores a value, whether or not the key has one already. */
  set(key: string, value: Value, options?: WriteOptions | number): Promise<void>
  /**
   * Stores a value only if the key has none yet.
   * @returns whether it was stored.
   */
  add(key: string, value: Value, options?: WriteOptions | number): Promise<boolean>
  /**
   * Stores a value only if the key has one already.
   * @returns whether it was stored.
   */
  replace(key: string, value: Value, options?: WriteOptions | number): Promise<boolean>
  /**
   * Adds bytes to the end of a key's value.
   * @returns whether they were added. They are not if the key has no value, or if the result would
   * be longer than the cluster allows.
   */
  append(key: string, value: Value, options?: CallOptions): Promise<boolean>
  /**
   * Adds bytes to the beginning of a key's value.
   * @returns whether they were added, as for `append`.
   */
  prepend(key: string, value: Value, options?: CallOptions): Promise<boolean>
  /**
   * Stores a value only if the item has not changed since `gets` returned it.
   * @param casUnique The `casUnique` of that item.
   * @returns `stored`, `exists` if the item has changed since, or `notFound` if it is gone.
   */
  cas(
    key: string,
    value: Value,
    casUnique: bigint,
    options?: WriteOptions | number,
  ): Promise<'stored' | 'exists' | 'notFound'>
  /**
   * Deletes the item of a key.
   * @returns whether the key had a value.
   */
  delete(key: string, options?: CallOptions): Promise<boolean>
  /**
   * Adds to a number that is stored as decimal digits. The number stays below 2^64: beyond that it
   * starts at 0 again.
   * @param by How much to add; 1 unless given.
   * @returns the new number, or null if the key has no value.
   */
  incr(key: string, by?: number | bigint, options?: CallOptions): Promise<bigint | null>
  /**
   * Subtracts from a number that is stored as decimal digits, and stops at 0.
   * @param by How much to subtract; 1 unless given.
   * @returns the new number, or null if the key has no value.
   */
  decr(key: string, by?: number | bigint, options?: CallOptions): Promise<bigint | null>
  /**
   * Changes when an item expires.
   * @param expiresInS Whole seconds from now; with 0 the item does not expire.
   * @returns whether the key had a value.
   */
  touch(key: string, expiresInS: number, options?: CallOptions): Promise<boolean>
  /**
   * Changes the value of a key with a function, and starts again if another client changed it
   * meanwhile.
   *
   * It reads the value, calls `change` and writes the result back, at most `UPDATE_ATTEMPTS_MAX`
   * times. An existing item keeps its flags and its expiry unless `options` sets others.
   * @param change Gets the value, or null if there is none, and returns the new value, null to
   * delete the item, or undefined to leave it as it is. It is called once for each attempt.
   * @returns the value that the key has afterwards, or null.
   */
  update(
    key: string,
    change: (value: Buffer | null) => Value | null | undefined,
    options?: WriteOptions | number,
  ): Promise<Buffer | null>
  /** Removes all items, at once or after `delayS` seconds. */
  flushAll(options?: CallOptions & { readonly delayS?: number }): Promise<void>
  /**
   * Reads the statistics of the server that leads, or of another one if the leader can't be
   * reached. In a cluster of several shards these are the sums over all shards; a group is that of
   * the first shard.
   * @param about One of memcached's groups of statistics, such as `settings`.
   * @returns a Map from name to value.
   */
  stats(about?: string, options?: CallOptions): Promise<Map<string, string>>
  /** Closes the client: waits until all earlier calls have ended, then closes the connections. */
  close(): Promise<void>

  /** Does the same as `set`. Stores that have a manager and storage nodes often name it so. */
  put(key: string, value: Value, options?: WriteOptions | number): Promise<void>
  /** Does the same as `close`, under the name that such stores have for it. */
  finalize(): Promise<void>
}

/** How many times `update` tries before it fails with the code `conflict`. */
export const UPDATE_ATTEMPTS_MAX = 100
