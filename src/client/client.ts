/**
 * The client library's entry point. api.ts describes the calls and errors.ts their failures;
 * shards.ts routes each call to its shard, and caller.ts sends and retries it.
 */

import { EventEmitter } from 'node:events'
import type { Io } from '../io/io.ts'
import { codeOf } from '../io/io.ts'
import { createNodeIo } from '../io/node-js.ts'
import { contextFor } from '../io/tls.ts'
import type {
  CallOptions,
  Change,
  Client,
  ClientEvents,
  ClientTls,
  Cluster,
  Compute,
  ConnectOptions,
  CountOptions,
  DeleteOptions,
  FlushOptions,
  Item,
  KeysOptions,
  KeyWatchOptions,
  Lock,
  LockOptions,
  ReadOptions,
  Value,
  Values,
  WatchEvent,
  WatchedItem,
  WatchOptions,
  WriteOptions,
} from './api.ts'
import { Caller } from './caller.ts'
import { Directory } from './cluster/directory.ts'
import { TRIES_ONCE, untilDiscovered } from './discovery.ts'
import { StoreError } from './errors.ts'
import { ConnectionEvents } from './events.ts'
import { Filler } from './filler.ts'
import { flushPrefix } from './flush-prefix.ts'
import { INSPECT, type Inspector, type ItemState, inspectRequest } from './inspect.ts'
import { KeyOrder } from './key-order.ts'
import { KeyPrefix } from './key-prefix.ts'
import { IS_LISTED, listKeys } from './list-keys.ts'
import { Locker } from './lock.ts'
import type { LockContext } from './lock-queue.ts'
import { withLogin } from './login.ts'
import { checkOnlyField, checkOptions } from './option-names.ts'
import {
  arithmeticRequest,
  casKeepingRequest,
  deleteIfRequest,
  deleteListedRequest,
  deleteRequest,
  flushRequest,
  getAndTouchRequest,
  getManyRequest,
  getRequest,
  isAboveAnyLimit,
  type LibraryRequest,
  type LibraryStoreVerb,
  removeOldValueRequest,
  setListedRequest,
  statsRequest,
  storeRequest,
  timeLeftRequest,
  touchRequest,
} from './requests.ts'
import { ShardedCaller } from './shards.ts'
import { withTls } from './tls.ts'
import { traced } from './tracing.ts'
import { type Codec, JSON_VALUES, STRINGS, TypedValues } from './typed-values.ts'
import { Updater } from './updater.ts'
import { iterate, keyStates, prefixEvents, targetOf } from './watch/iterators.ts'
import { WATCH_TIMEOUT_MS, Watcher } from './watch/watcher.ts'
import { parseCluster } from './where.ts'
import { writeOptionsOf } from './write-options.ts'

export type {
  Address,
  CallOptions,
  CallTrace,
  Change,
  Client,
  ClientEvents,
  ClientTls,
  Cluster,
  Compute,
  ConnectOptions,
  CountOptions,
  DeleteOptions,
  FlushOptions,
  Item,
  KeysOptions,
  KeyWatchOptions,
  Lock,
  LockOptions,
  Login,
  ReadOptions,
  Value,
  Values,
  WatchEvent,
  WatchedItem,
  WatchOptions,
  Where,
  WriteOptions,
} from './api.ts'
export { UPDATE_ATTEMPTS_MAX } from './api.ts'
export { ERROR_CODES, type ErrorCode, StoreError } from './errors.ts'

const TIMEOUT_MS = 5_000
const LEASE_S = 10
const TIMEOUT_MS_MAX = 24 * 3_600 * 1_000

/**
 * Connects to a cluster and discovers its servers, trying until the timeout. Connections to servers
 * are opened on demand.
 * @param cluster The addresses of load balancers, or `{ servers: [...] }`; each is `host:port`.
 * @returns the client. Close it with `close`.
 * @throws StoreError `unreachable`, `login`, `aborted` or `invalid` if no server can be discovered.
 */
export function connect(cluster: Cluster, options: ConnectOptions = {}): Promise<Client> {
  return ShardsClient.connect(cluster, options)
}

function checkedTls(given: true | ClientTls): ClientTls {
  if (typeof given === 'object') checkOptions('connect: tls', given)
  try {
    if (given !== true && typeof given !== 'object') throw new Error('it must be true or an object')
    const tls = given === true ? {} : { ...given }
    if (typeof (tls.servername ?? '') !== 'string') throw new Error('servername must be a string')
    contextFor(tls)
    return tls
  } catch (error) {
    throw new StoreError('invalid', `connect: tls can't be used: ${(error as Error).message}`)
  }
}

/** An alias of `connect`. */
export const init = connect

class ShardsClient extends EventEmitter<ClientEvents> implements Client, Inspector {
  readonly #io: Io
  readonly #shards: ShardedCaller
  readonly #order: KeyOrder
  readonly #filler: Filler
  readonly #locker: Locker
  /** Takes the locks of `getOrSet`. `close` leaves them to the computations, which it waits for. */
  readonly #fillLocker: Locker
  readonly #updater: Updater
  readonly #watcher: Watcher
  readonly #prefix: KeyPrefix
  readonly #timeoutMs: number
  readonly #wallMs: () => number
  readonly #compoundCalls = new Set<Promise<unknown>>()
  #closing: Promise<void> | null = null

  static async connect(cluster: Cluster, options: ConnectOptions): Promise<Client> {
    const client = new ShardsClient(cluster, options)
    const shards = client.#shards
    const timeoutMs = Object.hasOwn(options, TRIES_ONCE) ? 0 : client.#timeoutMs
    try {
      await untilDiscovered(client.#io, () => shards.discover(), timeoutMs, options.signal)
    } catch (error) {
      await shards.close()
      throw error
    }
    return client
  }

  constructor(cluster: Cluster, options: ConnectOptions) {
    super()
    const { balancers, servers } = parseCluster(cluster)
    checkOptions('connect', options)
    this.#prefix = new KeyPrefix(options.keyPrefix)
    const timeoutMs = checkedTimeout('connect', options.timeoutMs, TIMEOUT_MS)
    const tls = options.tls ? checkedTls(options.tls) : null
    const io = withTls(options.io ?? createNodeIo(), tls && (() => tls))
    const serversIo = withLogin(io, options.login ?? null)
    const directory = new Directory(io, serversIo, balancers, servers)
    const events = new ConnectionEvents(this, io.timers)
    this.#io = io
    this.#filler = new Filler(io.timers)
    this.#updater = new Updater(io)
    this.#order = new KeyOrder(this.#updater)
    this.#shards = new ShardedCaller(io, directory, this.#order, (shard, ownerOf) => {
      return new Caller(serversIo, directory, shard, ownerOf, events)
    })
    this.#watcher = new Watcher(serversIo, directory)
    this.#timeoutMs = timeoutMs
    this.#wallMs = () => io.clock.wallMs()
    const lockContext: LockContext = {
      io,
      watcher: this.#watcher,
      call: (request) => this.#shards.call(request, timeoutMs, undefined),
    }
    this.#locker = new Locker(lockContext, this.#prefix.text)
    this.#fillLocker = new Locker(lockContext, this.#prefix.text)
  }

  strings(): Values<string> {
    return new TypedValues(this, STRINGS)
  }

  json<T>(): Values<T> {
    return new TypedValues(this, JSON_VALUES as Codec<T>)
  }

  get(key: string, options?: ReadOptions): Promise<Buffer | null>
  get(keys: readonly string[], options?: ReadOptions): Promise<Map<string, Buffer>>
  get(key: string | readonly string[], options?: ReadOptions) {
    return this.#get<Buffer>('get', key, options)
  }

  gets(key: string, options?: ReadOptions): Promise<Item | null>
  gets(keys: readonly string[], options?: ReadOptions): Promise<Map<string, Item>>
  gets(key: string | readonly string[], options?: ReadOptions) {
    return this.#get<Item>('gets', key, options)
  }

  #get<T>(
    verb: 'get' | 'gets',
    key: string | readonly string[],
    options: ReadOptions | undefined,
  ): Promise<(T | null) & Map<string, T>> {
    if (Array.isArray(key) && key.length === 0) return Promise.resolve(new Map() as never)
    const prefix = this.#prefix
    const result = this.#call<never>(verb, options, () => {
      checkOptions(verb, options)
      const isLocal = isLocalRead(verb, options)
      if (!Array.isArray(key)) return getRequest(verb, prefix.add(key as string), isLocal)
      return getManyRequest(
        verb,
        key.map((each) => prefix.add(each)),
        isLocal,
      )
    })
    if (prefix.text === '' || !Array.isArray(key)) return result
    return result.then((found) => prefix.removeFromAll(found) as never)
  }

  set(
    key: string,
    value: Value,
    options?: WriteOptions | number,
    ...surplus: unknown[]
  ): Promise<void> {
    return this.#store('set', key, value, options, surplus)
  }

  add(
    key: string,
    value: Value,
    options?: WriteOptions | number,
    ...surplus: unknown[]
  ): Promise<boolean> {
    return this.#store('add', key, value, options, surplus)
  }

  replace(
    key: string,
    value: Value,
    options?: WriteOptions | number,
    ...surplus: unknown[]
  ): Promise<boolean> {
    return this.#store('replace', key, value, options, surplus)
  }

  append(
    key: string,
    value: Value,
    options?: CallOptions,
    ...surplus: unknown[]
  ): Promise<boolean> {
    return this.#store('append', key, value, options, surplus)
  }

  prepend(
    key: string,
    value: Value,
    options?: CallOptions,
    ...surplus: unknown[]
  ): Promise<boolean> {
    return this.#store('prepend', key, value, options, surplus)
  }

  cas(
    key: string,
    value: Value,
    casUnique: bigint,
    options?: WriteOptions | number,
    ...surplus: unknown[]
  ): Promise<'stored' | 'exists' | 'notFound'> {
    return this.#store('cas', key, value, options, surplus, casUnique)
  }

  #store<T>(
    verb: LibraryStoreVerb,
    name: string,
    value: Value,
    given: WriteOptions | number | undefined,
    surplus: readonly unknown[],
    casUnique?: bigint,
  ): Promise<T> {
    const key = this.#prefix.add(name)
    const limits = typeof given === 'number' ? undefined : given
    const createRequest = (): LibraryRequest => {
      const options = writeOptionsOf(verb, given)
      checkOptions(verb, options, surplus)
      if (((options as DeleteOptions | undefined)?.casUnique ?? casUnique) !== casUnique) {
        throw new StoreError(
          'invalid',
          'cas: the option casUnique differs from the argument: give it once',
        )
      }
      if (verb === 'set' && isListed(options)) {
        return setListedRequest(key, value, options, this.#wallMs)
      }
      return storeRequest(verb, key, value, options, this.#wallMs, casUnique)
    }
    if (verb === 'set' && isAboveAnyLimit(value)) return this.#refuseSet(key, limits, createRequest)
    return this.#call(verb, limits, createRequest)
  }

  /** No server sees such a value, so this client removes the old one, before its later calls. */
  async #refuseSet(
    key: string,
    limits: CallOptions | undefined,
    createRequest: () => LibraryRequest,
  ): Promise<never> {
    let refusal: unknown
    try {
      createRequest()
    } catch (error) {
      refusal = error
    }
    if (codeOf(refusal) === 'tooLarge') {
      await this.#call('set', limits, () => removeOldValueRequest(key)).catch(() => {})
    }
    throw refusal
  }

  delete(name: string, options?: DeleteOptions, ...surplus: unknown[]): Promise<boolean> {
    const key = this.#prefix.add(name)
    const cas = options?.casUnique
    const outcome = this.#call<boolean | string>('delete', options, () => {
      checkOptions('delete', options, surplus)
      if (isListed(options)) return deleteListedRequest(key)
      return cas === undefined ? deleteRequest(key) : deleteIfRequest(key, cas)
    })
    return cas === undefined
      ? (outcome as Promise<boolean>)
      : outcome.then((word) => word === 'deleted')
  }

  incr(key: string, by?: number | bigint, options?: CountOptions, ...surplus: unknown[]) {
    return this.#count('incr', key, by, options, surplus)
  }

  decr(key: string, by?: number | bigint, options?: CountOptions, ...surplus: unknown[]) {
    return this.#count('decr', key, by, options, surplus)
  }

  /** Without `initial`, the result may also be null, as the overloads of `Client` say. */
  #count(
    verb: 'incr' | 'decr',
    key: string,
    by: number | bigint = 1,
    options: CountOptions | undefined,
    surplus: readonly unknown[],
  ): Promise<bigint> {
    return this.#call(verb, options, () => {
      checkOptions(verb, options, surplus)
      return arithmeticRequest(verb, this.#prefix.add(key), by, options, this.#wallMs)
    })
  }

  touch(
    key: string,
    expiresInS: number,
    options?: CallOptions,
    ...surplus: unknown[]
  ): Promise<boolean> {
    return this.#call('touch', options, () => {
      checkOptions('touch', options, surplus)
      return touchRequest(this.#prefix.add(key), expiresInS, this.#wallMs)
    })
  }

  getAndTouch(
    key: string,
    expiresInS: number,
    options?: CallOptions,
    ...surplus: unknown[]
  ): Promise<Buffer | null> {
    return this.#call('getAndTouch', options, () => {
      checkOptions('getAndTouch', options, surplus)
      return getAndTouchRequest(this.#prefix.add(key), expiresInS, this.#wallMs)
    })
  }

  async ttl(key: string, options?: CallOptions): Promise<number | null> {
    const leftS = await this.#call<number | null>('ttl', options, () => {
      checkOptions('ttl', options)
      return timeLeftRequest(this.#prefix.add(key))
    })
    return leftS === 0 ? Number.POSITIVE_INFINITY : leftS
  }

  async *keys(given: KeysOptions = {}, ...surplus: unknown[]): AsyncIterableIterator<string> {
    // Plain JavaScript may pass the prefix itself; ignoring it would list all keys.
    const options: KeysOptions = typeof given === 'string' ? { prefix: given } : given
    checkOptions('keys', options, surplus)
    for await (const stored of this.#storedKeys(options.prefix ?? '', options)) {
      const key = this.#shownKey(stored, options)
      if (key !== null) yield key
    }
  }

  #storedKeys(prefix: string, options: CallOptions): AsyncIterable<string> {
    const timeoutMs = checkedTimeout('keys', options.timeoutMs, this.#timeoutMs)
    const target = targetOf({ prefix: this.#prefix.addToPrefix(prefix) })
    if (this.#closing) throw closedError('keys')
    const start = () => this.#watcher.watch({ ...target, isKeysOnly: true })
    return listKeys(start, this.#io.timers, timeoutMs, options.signal)
  }

  /** @returns null for a key that `keys` and `watch` leave out. */
  #shownKey(stored: string, options: object): string | null {
    return isListed(options) ? stored : this.#prefix.remove(stored)
  }

  flushAll(given?: FlushOptions, ...surplus: unknown[]): Promise<void> {
    // Plain JavaScript may pass the delay itself; ignoring it would flush at once.
    const options: FlushOptions | undefined = typeof given === 'number' ? { delayS: given } : given
    if (this.#prefix.text !== '') {
      return traced('flushAll', '', () => this.#flushPrefix(options ?? {}, surplus))
    }
    return this.#call('flushAll', given, () => {
      checkOptions('flushAll', options, surplus)
      const request = flushRequest(options?.delayS ?? 0, options?.all === true, this.#wallMs)
      return { ...request, isLong: options?.timeoutMs === undefined }
    })
  }

  async #flushPrefix(options: FlushOptions, surplus: readonly unknown[]): Promise<void> {
    if (this.#closing) throw closedError('flushAll')
    checkOptions('flushAll', options, surplus)
    const timeoutMs = checkedTimeout('flushAll', options.timeoutMs, this.#timeoutMs)
    const { signal } = options
    const anyRead = timeLeftRequest(this.#prefix.text)
    this.#filler.onWrite('')
    const turn = this.#order.enterAll()
    const flushing = flushPrefix(options, {
      untilTurn: () => this.#shards.callInTurn(turn, anyRead, timeoutMs, signal),
      keys: () => this.#storedKeys('', options),
      call: (request) => this.#shards.call(request, timeoutMs, signal),
    })
    await this.#track(flushing.finally(() => this.#order.leave(turn)))
  }

  /** Makes `close` wait for a call that consists of several requests. */
  #track<T>(call: Promise<T>): Promise<T> {
    this.#compoundCalls.add(call)
    return call.finally(() => this.#compoundCalls.delete(call))
  }

  stats(about = '', options?: CallOptions): Promise<Map<string, string>> {
    return this.#call('stats', options, () => {
      checkOptions('stats', options)
      return statsRequest(about)
    })
  }

  update(
    key: string,
    change: Change,
    options?: WriteOptions | number,
    ...surplus: unknown[]
  ): Promise<Buffer | null> {
    return traced('update', key, () => this.#update(key, change, options, surplus))
  }

  async #update(
    name: string,
    change: Change,
    given: WriteOptions | number | undefined,
    surplus: readonly unknown[],
  ): Promise<Buffer | null> {
    if (this.#closing) throw closedError('update')
    const options = writeOptionsOf('update', given) ?? {}
    checkOptions('update', options, surplus)
    const timeoutMs = checkedTimeout('update', options.timeoutMs, this.#timeoutMs)
    const { signal } = options
    const key = this.#prefix.add(name)
    const read = getRequest('gets', key, false)
    this.#filler.onWrite(key)
    const turn = this.#order.enterKey(key, 'exclusive')
    const call = <T>(request: LibraryRequest, leftMs: number) =>
      this.#shards.callInTurn<T>(turn, request, leftMs, signal)
    const updating = this.#updater.update(key, change, timeoutMs, signal, {
      gets: (leftMs) => call(read, leftMs),
      add: (value, leftMs) => call(storeRequest('add', key, value, options, this.#wallMs), leftMs),
      cas: (value, item, leftMs) => {
        const { casUnique } = item
        const write = { ...options, flags: options.flags ?? item.flags }
        const isKeeping = write.expiresInS === undefined && write.expiresAt === undefined
        const request = isKeeping
          ? casKeepingRequest(key, value, write, casUnique)
          : storeRequest('cas', key, value, write, this.#wallMs, casUnique)
        return call(request, leftMs)
      },
      deleteIf: (casUnique, leftMs) => call(deleteIfRequest(key, casUnique), leftMs),
    })
    return this.#track(updating.finally(() => this.#order.leave(turn)))
  }

  getOrSet(
    key: string,
    compute: Compute,
    options?: WriteOptions | number,
    ...surplus: unknown[]
  ): Promise<Buffer> {
    return traced('getOrSet', key, () => this.#getOrSet(key, compute, options, surplus))
  }

  async #getOrSet(
    name: string,
    compute: Compute,
    given: WriteOptions | number | undefined,
    surplus: readonly unknown[],
  ): Promise<Buffer> {
    if (this.#closing) throw closedError('getOrSet')
    const options = writeOptionsOf('getOrSet', given) ?? {}
    checkOptions('getOrSet', options, surplus)
    if (typeof compute !== 'function') {
      throw new StoreError(
        'invalid',
        'getOrSet: the second argument must be a function that computes the value',
      )
    }
    const timeoutMs = checkedTimeout('getOrSet', options.timeoutMs, this.#timeoutMs)
    const key = this.#prefix.add(name)
    const read = getRequest('get', key, false)
    const call = <T>(request: LibraryRequest) =>
      this.#shards.call<T>(request, this.#timeoutMs, undefined)
    return this.#filler.getOrSet(key, options, {
      getFirst: () => this.#shards.call(read, timeoutMs, options.signal),
      get: () => call(read),
      lock: async (name) => {
        if (this.#closing) throw closedError('getOrSet')
        const task = { name, expiresInS: LEASE_S, timeoutMs: null, signal: undefined }
        return this.#fillLocker.lock(task)
      },
      compute,
      prepareAdd: (value) => {
        const request = storeRequest('add', key, value, options, this.#wallMs)
        return () => call(request)
      },
      track: (fill) => this.#track(fill),
    })
  }

  watch(key: string, options?: KeyWatchOptions): AsyncIterableIterator<WatchedItem | null>
  watch(
    keys: { readonly prefix: string },
    options?: WatchOptions,
  ): AsyncIterableIterator<WatchEvent>
  watch(what: string | { readonly prefix: string }, options: KeyWatchOptions = {}) {
    const start = () => {
      if (this.#closing) throw closedError('watch')
      checkOptions('watch', options)
      const timeoutMs = checkedTimeout('watch', options.timeoutMs, WATCH_TIMEOUT_MS)
      if (typeof what === 'string')
        return this.#watcher.watch(targetOf(this.#prefix.add(what)), timeoutMs)
      checkOnlyField('watch', what ?? {}, 'prefix')
      return this.#watcher.watch(
        targetOf({ prefix: this.#prefix.addToPrefix(what?.prefix) }),
        timeoutMs,
      )
    }
    return typeof what === 'string'
      ? iterate(start, options.signal, keyStates(options))
      : iterate(
          start,
          options.signal,
          prefixEvents((key) => this.#shownKey(key, options)),
        )
  }

  lock(name: string, options?: LockOptions): Promise<Lock> {
    return traced('lock', name, () => this.#lock(name, options))
  }

  async #lock(name: string, given: LockOptions | undefined): Promise<Lock> {
    if (this.#closing) throw closedError('lock')
    const options = writeOptionsOf('lock', given)
    checkOptions('lock', options)
    const { expiresInS = LEASE_S, timeoutMs, signal } = options ?? {}
    if (timeoutMs !== 0) checkedTimeout('lock', timeoutMs, 0)
    return this.#locker.lock({
      name: this.#prefix.add(name),
      holder: given?.holder,
      expiresInS,
      timeoutMs: timeoutMs ?? null,
      signal,
    })
  }

  [INSPECT](key: string, options?: CallOptions): Promise<ItemState | null> {
    return this.#call('inspect', options, () => inspectRequest(this.#prefix.add(key)))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const releasing = this.#locker.close()
    this.#fillLocker.stopWaiting()
    this.#watcher.close()
    await releasing
    await Promise.allSettled(this.#compoundCalls)
    await this.#shards.idle()
    await this.#shards.close()
  }

  put(
    key: string,
    value: Value,
    options?: WriteOptions | number,
    ...surplus: unknown[]
  ): Promise<void> {
    return this.set(key, value, options, ...surplus)
  }

  finalize(): Promise<void> {
    return this.close()
  }

  /** @param createRequest May throw a StoreError. */
  #call<T>(
    verb: string,
    options: CallOptions | undefined,
    createRequest: () => LibraryRequest,
  ): Promise<T> {
    try {
      if (this.#closing) throw closedError(verb)
      const timeoutMs = checkedTimeout(verb, options?.timeoutMs, this.#timeoutMs)
      const request = createRequest()
      const isTouch = verb === 'touch' || verb === 'getAndTouch'
      if (!request.isRead && !isTouch) this.#filler.onWrite(request.key)
      const key = request.key.slice(this.#prefix.text.length)
      return traced(verb, key, () => this.#shards.call<T>(request, timeoutMs, options?.signal))
    } catch (error) {
      return Promise.reject(error)
    }
  }
}

function isListed(options: object | undefined): boolean {
  return Object.hasOwn(options || {}, IS_LISTED)
}

function closedError(verb: string): StoreError {
  return new StoreError('closed', `${verb}: this client was closed: connect again`)
}

function isLocalRead(verb: string, options: ReadOptions | undefined): boolean {
  const read = options?.read ?? 'linearizable'
  if (read === 'linearizable') return false
  if (read === 'local') return true
  throw new StoreError('invalid', `${verb}: read must be linearizable or local: ${String(read)}`)
}

function checkedTimeout(verb: string, given: number | undefined, otherwise: number): number {
  if (given === undefined) return otherwise
  if (typeof given === 'number' && given > 0 && given <= TIMEOUT_MS_MAX) return given
  const rule = `timeoutMs must be a number above 0, at most ${TIMEOUT_MS_MAX}`
  throw new StoreError('invalid', `${verb}: ${rule}: ${String(given)}`)
}
