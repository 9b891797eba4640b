/**
 * The client library's public types. `connect` is in client.ts; docs/reference/library.md lists the errors.
 *
 *     const client = await connect('127.0.0.1:5002')
 *     await client.set('greeting', 'hello', { expiresInS: 3_600 })
 *     const value = await client.get('greeting') // a Buffer, or null
 *     await client.close()
 */
import type { EventEmitter } from 'node:events'
import type { Address, ClientTls, Io } from '../io/io.ts'
import type { StoreError } from './errors.ts'
import type { Login } from './login.ts'

export type { Address, ClientTls, Login }

/** `host:port`, with an IPv6 address in brackets, or an object with `host` and `port`. */
export type Where = Address | string

/**
 * The addresses of the cluster's load balancers, or `{ servers: [...] }` if it has none. One
 * reachable address is enough: the client discovers the servers from it.
 */
export type Cluster = Where | readonly Where[] | { readonly servers: readonly Where[] }

/** Options of `connect`. */
export interface ConnectOptions {
  /** The user and password to log in with, if the servers were started with `--auth-file`. */
  readonly login?: Login | null | undefined
  /**
   * Connects with TLS, for servers and load balancers started with `--tls-cert`. With `true`, their
   * certificates must be signed by an authority that Node trusts.
   */
  readonly tls?: boolean | ClientTls | null | undefined
  /** The timeout of `connect`, and the default for each call, in milliseconds. Default: 5,000. */
  readonly timeoutMs?: number | undefined
  /** Aborts `connect`. It has no effect on a client that was returned. */
  readonly signal?: AbortSignal | undefined
  /**
   * Is put before every key that a call names, and removed from every key that it returns. `keys`,
   * `watch` and `flushAll` then cover only the keys with this prefix.
   */
  readonly keyPrefix?: string | undefined
  /** Replaces clock, timers and network in tests. */
  readonly io?: Io | undefined
}

/** Options of every call. */
export interface CallOptions {
  /** The timeout of the call in milliseconds, including retries. */
  readonly timeoutMs?: number | undefined
  /** Aborts the call immediately. A write that was already sent may still take effect. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `get` and `gets`. */
export interface ReadOptions extends CallOptions {
  /**
   * The consistency level.
   *
   * - `linearizable` (default): the read sees every write that was acknowledged to any client
   *   before the call.
   * - `local`: one server answers immediately from its own copy, which may be stale. A later local
   *   read may even return an older value.
   */
  readonly read?: 'linearizable' | 'local' | undefined
}

/** Options of calls that store a value. Passing a number instead sets `expiresInS`. */
export interface WriteOptions extends CallOptions {
  /** A number from 0 to 2^32 - 1 that is stored with the value. */
  readonly flags?: number | undefined
  /**
   * Expires the item after this many whole seconds. Default: 0, no expiry. Beyond thirty days, the
   * expiry time is computed with this machine's clock.
   */
  readonly expiresInS?: number | undefined
  /** An alias of `expiresInS`, also in seconds. */
  readonly ttl?: number | undefined
  /** Expires the item at this time, rounded up to a second. Use it instead of `expiresInS`. */
  readonly expiresAt?: Date | undefined
}

/** Options of `incr` and `decr`. */
export interface CountOptions extends Omit<WriteOptions, 'flags'> {
  /**
   * Creates a missing item with this number, which is then the result. The expiry options apply
   * only to an item that is created.
   */
  readonly initial?: number | bigint | undefined
}

type InitialCountOptions = CountOptions & { readonly initial: number | bigint }

/** Options of `delete`. */
export interface DeleteOptions extends CallOptions {
  /** Deletes the item only if it still has this CAS unique. */
  readonly casUnique?: bigint | undefined
}

/** Options of `flushAll`. Without `timeoutMs`, it waits for as long as the flush makes progress. */
export interface FlushOptions extends CallOptions {
  /** Flushes after this many seconds, instead of immediately. */
  readonly delayS?: number | undefined
  /** Removes kept keys and locks too, even in cache mode. */
  readonly all?: boolean | undefined
}

/** Options of `keys`. The timeout applies to each wait for a server that has failed. */
export interface KeysOptions extends CallOptions {
  /** Default: all keys. */
  readonly prefix?: string | undefined
}

/** Options of `lock`. */
export interface LockOptions {
  /** The lease in whole seconds: how long the lock outlasts a holder that has died. Default: 10. */
  readonly expiresInS?: number | undefined
  /** Fails with the code `conflict` after waiting this long; 0 tries once. Default: no limit. */
  readonly timeoutMs?: number | undefined
  /** Names the holder. It becomes the value of the lock's key, which others can read or watch. */
  readonly holder?: string | undefined
  /** Ends the wait. It has no effect on a lock that was acquired. */
  readonly signal?: AbortSignal | undefined
}

/** A lock that is held. It renews itself until it is released or lost. */
export interface Lock {
  /**
   * The fencing token, which is larger than that of every earlier holder. A paused holder may not
   * know that it has lost the lock, so a resource should reject tokens below the largest it has seen.
   */
  readonly token: bigint
  /** Aborted before the lease can have run out, when the lock is known to be lost, and on release. */
  readonly signal: AbortSignal
  /**
   * Releases the lock, unless it has passed to another holder.
   * @returns whether it was still held.
   */
  release(): Promise<boolean>
  /** Calls `release`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

/** A value with its metadata. */
export interface Item<T = Buffer> {
  readonly value: T
  readonly flags: number
  /** The item's version, which changes on every modification. Pass it to `cas`. */
  readonly casUnique: bigint
}

/** An item as a watch reports it. */
export interface WatchedItem<T = Buffer> extends Item<T> {
  /** When the item expires, in Unix milliseconds; null if it never does. */
  readonly expiresAtMs: number | null
}

/**
 * What a watch of a prefix yields.
 *
 * - `put` and `delete`: a key has this item now, or none.
 * - `synced`: the events so far add up to the complete state.
 * - `stale`: the watch has been out of sync for `timeoutMs`. It keeps trying, and then yields the
 *   differences and `synced`.
 */
export type WatchEvent<T = Buffer> =
  | { readonly type: 'put'; readonly key: string; readonly item: WatchedItem<T> }
  | { readonly type: 'delete'; readonly key: string }
  | { readonly type: 'synced' }
  | { readonly type: 'stale'; readonly error: StoreError }

/** Options of `watch`. */
export interface WatchOptions {
  /**
   * How long the watch may be out of sync before it says so, in milliseconds. Default: 5,000,
   * whatever the client's timeout is.
   */
  readonly timeoutMs?: number | undefined
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `watch` for one key. The callbacks run while the iterator is being awaited. */
export interface KeyWatchOptions extends WatchOptions {
  /**
   * Called when the watch has been out of sync for `timeoutMs`; it then keeps trying. Without this
   * callback, the iterator throws the error instead.
   */
  readonly onStale?: ((error: StoreError) => void) | undefined
  /** Called when the watch is in sync: at its start, and again after `onStale`. */
  readonly onSynced?: (() => void) | undefined
}

/** A value to store. Do not change its bytes until the call has succeeded or failed. */
export type Value = Uint8Array | string

/** The callback of `update`. Returns a value, null to delete the item, or undefined to keep it. */
export type Change<In = Value, Out = Buffer> = (
  value: Out | null,
) => In | null | undefined | PromiseLike<In | null | undefined>

/** The callback of `getOrSet`. */
export type Compute<T = Value> = () => T | PromiseLike<T>

/** What the tracing channel `raftcached:call` publishes about a call. */
export interface CallTrace {
  /** The method, such as `get`. */
  readonly operation: string
  /** The key's first word with its separator, such as `user:`; empty if it has none. */
  readonly keyGroup: string
  /** Set if the call has failed. A `StoreError` has its code here, but not its usual message. */
  readonly error?: Error
}

/** The events of a client. They alternate, and need no reaction: the client reconnects by itself. */
export interface ClientEvents {
  /** The store, or one of its shards, has not answered for at least a second. */
  disconnect: [error: StoreError]
  /** The store answers again. */
  connect: []
}

/** The calls that carry values. They store the type `In`, and return the type `Out`. */
export interface Values<In, Out = In> {
  /**
   * Reads the value of a key.
   * @returns the value, or null if the key has none.
   */
  get(key: string, options?: ReadOptions): Promise<Out | null>
  /**
   * Reads the values of many keys, at most 512 KiB of keys at once.
   * @returns a Map from key to value, without the keys that have no value.
   */
  get(keys: readonly string[], options?: ReadOptions): Promise<Map<string, Out>>
  /**
   * Reads an item: its value, its flags and its CAS unique.
   * @returns the item, or null if the key has none.
   */
  gets(key: string, options?: ReadOptions): Promise<Item<Out> | null>
  /**
   * Reads the items of many keys, at most 512 KiB of keys at once.
   * @returns a Map from key to item, without the keys that have none.
   */
  gets(keys: readonly string[], options?: ReadOptions): Promise<Map<string, Item<Out>>>

  /** Stores a value, whether or not the key has one already. */
  set(key: string, value: In, options?: WriteOptions | number): Promise<void>
  /**
   * Stores a value only if the key has none yet.
   * @returns whether it was stored.
   */
  add(key: string, value: In, options?: WriteOptions | number): Promise<boolean>
  /**
   * Stores a value only if the key has one already.
   * @returns whether it was stored.
   */
  replace(key: string, value: In, options?: WriteOptions | number): Promise<boolean>
  /**
   * Stores a value only if the item has not changed since `gets` returned it.
   * @param casUnique The `casUnique` of that item.
   * @returns `stored`, `exists` if the item has changed since, or `notFound` if it is gone.
   */
  cas(
    key: string,
    value: In,
    casUnique: bigint,
    options?: WriteOptions | number,
  ): Promise<'stored' | 'exists' | 'notFound'>
  /**
   * Reads the value of a key, and changes its expiry in the same step.
   * @returns the value, or null if the key has none.
   */
  getAndTouch(key: string, expiresInS: number, options?: CallOptions): Promise<Out | null>
  /**
   * Atomically changes the value of a key with a function, retrying if another client modifies it.
   *
   * Reads the value, calls `change` and writes the result back, at most `UPDATE_ATTEMPTS_MAX`
   * times. An existing item keeps its flags and expiry unless `options` overrides them.
   * @param change Called once per attempt with the value, or null if there is none. Returns the new
   * value, null to delete the item, or undefined to leave it unchanged. It may be async; the
   * timeout does not count the time that it waits. Later calls on the key wait for it, except for
   * those that it makes itself.
   * @returns the key's resulting value, or null.
   */
  update(key: string, change: Change<In, Out>, options?: WriteOptions | number): Promise<Out | null>
  /**
   * Reads the value of a key. If it has none, one caller among all clients computes and stores it,
   * and the others wait. If that caller's process dies, another takes over within 10 s.
   * @param compute If it throws, nothing is stored, and this client's waiting callers get its error.
   * @param options Only a `timeoutMs` that is given here limits the wait for the computation.
   */
  getOrSet(key: string, compute: Compute<In>, options?: WriteOptions | number): Promise<Out>
  /**
   * Yields the key's current item, or null if it has none, and then each change: writes, deletes,
   * expiry, eviction and flushes. It converges on the current state and never goes backwards, but
   * may skip intermediate values. It starts when it is first awaited, and ends with `break`, the
   * signal or `close`.
   */
  watch(key: string, options?: KeyWatchOptions): AsyncIterableIterator<WatchedItem<Out> | null>
  /** Watches all keys with a prefix: yields their items, then `synced`, then their changes. */
  watch(
    keys: { readonly prefix: string },
    options?: WatchOptions,
  ): AsyncIterableIterator<WatchEvent<Out>>
}

/**
 * A connection to a cluster, created by `connect`.
 *
 * A failed call rejects with a `StoreError`, whose `definite` is true if the call certainly had no
 * effect. Once an outage has lasted as long as a call's timeout, such calls fail at once.
 *
 * Calls on one key take effect in the order in which they were made, even if they are not awaited.
 * Calls on different keys are independent. Local reads keep no order, and a write that has failed
 * with an unknown outcome may still take effect after later calls.
 */
export interface Client extends Values<Value, Buffer>, EventEmitter<ClientEvents> {
  /** Returns the calls that carry values, with strings in UTF-8 instead of Buffers. */
  strings(): Values<string>
  /**
   * Returns the calls that carry values, with values that are stored as JSON. Reading anything else
   * fails with the code `notJson`. Nothing checks that a stored value has the type `T`.
   */
  json<T = unknown>(): Values<T>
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
   * Deletes the item of a key.
   * @returns whether an item was deleted.
   */
  delete(key: string, options?: DeleteOptions): Promise<boolean>
  /**
   * Increments a number stored as decimal digits. The number wraps around to 0 at 2^64.
   * @param by The amount to add. Default: 1.
   * @returns the new number, or null if the key has no value and `initial` is not given.
   */
  incr(key: string, by: number | bigint, options: InitialCountOptions): Promise<bigint>
  incr(key: string, by?: number | bigint, options?: CountOptions): Promise<bigint | null>
  /**
   * Decrements a number stored as decimal digits, stopping at 0.
   * @param by The amount to subtract. Default: 1.
   * @returns the new number, or null if the key has no value and `initial` is not given.
   */
  decr(key: string, by: number | bigint, options: InitialCountOptions): Promise<bigint>
  decr(key: string, by?: number | bigint, options?: CountOptions): Promise<bigint | null>
  /**
   * Changes when an item expires.
   * @param expiresInS Whole seconds from now; with 0 the item does not expire.
   * @returns whether the key had a value.
   */
  touch(key: string, expiresInS: number, options?: CallOptions): Promise<boolean>
  /**
   * Reads how long an item has left.
   * @returns whole seconds; Infinity if the item does not expire; null if the key has no value.
   */
  ttl(key: string, options?: CallOptions): Promise<number | null>
  /**
   * Yields each key with a prefix once, in no particular order. A key that is created or deleted
   * meanwhile may be yielded or not. The servers scan all keys, whatever the prefix. Keys with
   * spaces or control characters, which only other clients can store, are left out.
   */
  keys(options?: KeysOptions): AsyncIterableIterator<string>
  /**
   * Removes all items. In cache mode it removes only the evictable ones, unless `all` is set. A failed
   * flush may have cleared some shards; `definite` is then false. With a `keyPrefix`, it deletes the
   * keys with that prefix one by one, and needs `all` in cache mode.
   */
  flushAll(options?: FlushOptions): Promise<void>
  /**
   * Reads the statistics of the leader, or of another server if the leader is unreachable. In a
   * sharded cluster, counters are summed over all shards and a group comes from shard 0.
   * @param about One of memcached's groups of statistics, such as `settings`.
   * @returns a Map from name to value.
   */
  stats(about?: string, options?: CallOptions): Promise<Map<string, string>>
  /**
   * Waits until no other client holds the lock, and acquires it. Waiters are served only roughly in order.
   * @param name The lock's key. It must not be used for anything else.
   */
  lock(name: string, options?: LockOptions): Promise<Lock>
  /** Releases all locks, ends all watches, waits for pending calls, and closes the connections. */
  close(): Promise<void>
  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>

  /** An alias of `set`. */
  put(key: string, value: Value, options?: WriteOptions | number): Promise<void>
  /** An alias of `close`. */
  finalize(): Promise<void>
}

/** How many times `update` tries before it fails with the code `conflict`. */
export const UPDATE_ATTEMPTS_MAX = 100
