/**
 * Runs the watches of HTTP clients. A server has only its own shard's items, so it watches through
 * the client library, with the caller's login. Callers with the same login share its connections.
 */
import { whyNotOwn } from '../auth/permissions.ts'
import type { Users } from '../auth/users.ts'
import type { WatchEvent } from '../client/api.ts'
import { Directory } from '../client/cluster/directory.ts'
import { StoreError } from '../client/errors.ts'
import { withLogin } from '../client/login.ts'
import type { Watch } from '../client/watch/watch.ts'
import { Watcher } from '../client/watch/watcher.ts'
import { whenInputEnds } from '../io/http.ts'
import type { Address, Io, Timer } from '../io/io.ts'
import { bytesOf, textOf } from '../protocol/latin1.ts'
import type { WatchTarget } from '../protocol/memcached/follow.ts'
import type { HttpCall } from './call.ts'
import type { HttpFailure } from './failures.ts'
import { StreamMemory } from './stream-memory.ts'

/** How often idle watches are checked for changed permissions, and for a shutdown. */
const CHECK_MS = 250

export interface WatchersOptions {
  /** Connects to the cluster's client ports. */
  readonly io: Io
  /** This server's client port. */
  readonly server: Address
  readonly users: Users | null
  readonly memoryBytes: number
  readonly isStopped: () => boolean
}

export interface WatchFailure {
  readonly error: HttpFailure
  readonly message: string
}

export class Watchers {
  readonly #options: WatchersOptions
  readonly #memory: StreamMemory
  /** By user name. */
  readonly #watchers = new Map<string, { readonly password: string; readonly watcher: Watcher }>()
  /** The open watches, each with its permission check. */
  readonly #checks = new Map<Watch, () => Promise<void>>()
  #timer: Timer | null = null

  constructor(options: WatchersOptions) {
    this.#options = options
    this.#memory = new StreamMemory(options.memoryBytes, options.io.clock)
  }

  /**
   * A long poll: passes events to `isKnown` until it returns false, the time is up, or the client
   * may have left. @returns why the watch failed; null if it did not.
   */
  async poll(
    call: HttpCall,
    target: WatchTarget,
    limitMs: number,
    isKnown: (event: WatchEvent) => boolean,
  ): Promise<WatchFailure | null> {
    if (call.isGone) return null
    const watch = this.#watcherFor(call).watch(target)
    const timer = this.#options.io.timers.after(limitMs, () => watch.end())
    const cancel = whenInputEnds(call.request.socket, () => watch.end())
    try {
      return await this.#follow(call, target, watch, isKnown)
    } finally {
      timer.cancel()
      cancel()
    }
  }

  /** Writes all events to the client. @returns why the watch failed; null if it did not. */
  async stream(
    call: HttpCall,
    target: WatchTarget,
    encode: (event: WatchEvent) => Buffer,
  ): Promise<WatchFailure | null> {
    if (call.isGone) return null
    const watch = this.#watcherFor(call).watch(target)
    return this.#follow(call, target, watch, async (event) => {
      await this.#memory.write(call, watch, encode(event))
      return true
    })
  }

  /**
   * Passes events to `onEvent` until it returns false, the watch ends, the client disconnects, or
   * the server stops. The keys of the events are latin1.
   */
  async #follow(
    call: HttpCall,
    target: WatchTarget,
    watch: Watch,
    onEvent: (event: WatchEvent) => boolean | Promise<boolean>,
  ): Promise<WatchFailure | null> {
    const check = this.#permissionCheck(call, target, watch)
    call.response.once('close', () => watch.end())
    this.#checks.set(watch, check)
    this.#timer ??= this.#options.io.timers.after(CHECK_MS, this.#checkAll)
    try {
      for await (const event of watch) {
        await check()
        if (!watch.isEnded && !(await onEvent(event))) break
      }
      return null
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      if (error.code === 'denied' || error.code === 'login') call.onDenied?.(bytesOf(error.message))
      return watchFailureOf(error)
    } finally {
      this.#checks.delete(watch)
    }
  }

  #watcherFor({ login }: HttpCall): Watcher {
    const { user = '', password = '' } = login ?? {}
    const known = this.#watchers.get(user)
    if (known?.password === password) return known.watcher
    const { server } = this.#options
    const io = withLogin(this.#options.io, login)
    const watcher = new Watcher(io, new Directory(io, io, [], [server]), this.#memory)
    this.#watchers.set(user, { password, watcher })
    return watcher
  }

  /** The other servers check the login too, but their users may differ from this server's. */
  #permissionCheck(
    { credentials }: HttpCall,
    { key }: WatchTarget,
    watch: Watch,
  ): () => Promise<void> {
    const { users } = this.#options
    let version: number | null = null
    let checked = Promise.resolve()
    if (!users || !credentials) return () => checked
    const check = async () => {
      const user = await users.check(credentials, true)
      if (typeof user === 'string') {
        return watch.end(new StoreError('login', 'this user or password is not valid any more'))
      }
      const why = whyNotOwn(user, key)
      if (why !== null) watch.end(new StoreError('denied', textOf(why)))
    }
    return () => {
      if (version !== users.version) checked = check()
      version = users.version
      return checked
    }
  }

  readonly #checkAll = (): void => {
    const { io, isStopped } = this.#options
    this.#timer = this.#checks.size > 0 ? io.timers.after(CHECK_MS, this.#checkAll) : null
    for (const [watch, check] of this.#checks) {
      if (isStopped()) watch.end()
      else void check()
    }
  }
}

export function watchFailureOf({ code, message }: StoreError): WatchFailure {
  const isShared = code === 'login' || code === 'denied' || code === 'busy'
  return { error: isShared ? code : 'notRead', message }
}
