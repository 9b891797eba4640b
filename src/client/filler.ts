/**
 * Implements `getOrSet`. The callers in this client share one fill, and fills in different clients
 * take a lock, so the first computes the value and the others find it. If that client dies, its
 * lease expires and the next one computes.
 *
 * A fill stores nothing if this client has written the key since the call. It would otherwise undo
 * a later `delete`, and plain reads would have to wait for the computation to prevent that.
 */
import type { Timers } from '../io/io.ts'
import { hashOf } from '../protocol/key-hash.ts'
import type { CallOptions, Lock, Value } from './api.ts'
import { StoreError } from './errors.ts'
import { keyBytes, keyString } from './key-strings.ts'
import { onAbort } from './on-abort.ts'
import { bufferOf, isLibraryKey, shownKey } from './requests.ts'

/** A suffix keeps the lock within the prefix to which a user may be restricted. */
export const FILL_LOCK_SUFFIX = ':raftcached-fill'
const SHORTENED_KEY_BYTES = 220
/** A computation that hangs would block its key in all processes. A longer `timeoutMs` extends this. */
const COMPUTE_MS_MAX = 60_000

export interface FillCalls {
  /** The caller's own read. The other calls serve all callers, so they ignore its limits. */
  getFirst(): Promise<Buffer | null>
  get(): Promise<Buffer | null>
  lock(name: string): Promise<Lock>
  compute(): Value | PromiseLike<Value>
  /** Validates the value. @returns a function that stores it, unless the key has one. */
  prepareAdd(value: Value): () => Promise<unknown>
  /** Makes `close` wait. */
  track<T>(fill: Promise<T>): Promise<T>
}

/** What the calls for one key share. */
interface Fill {
  /** The calls and the computation that use it. */
  userCount: number
  isOutdated: boolean
  result: Promise<Buffer> | null
}

export class Filler {
  readonly #timers: Timers
  /** Those that are not outdated. */
  readonly #fills = new Map<string, Fill>()

  constructor(timers: Timers) {
    this.#timers = timers
  }

  /** Call it when the program writes or deletes a value. @param key Empty for a flush. */
  onWrite(key: string): void {
    if (this.#fills.size === 0) return
    for (const each of key === '' ? this.#fills.keys() : [key]) {
      const fill = this.#fills.get(each)
      if (fill) fill.isOutdated = true
      this.#fills.delete(each)
    }
  }

  getOrSet(key: string, limits: CallOptions, calls: FillCalls): Promise<Buffer> {
    const fill = this.#fills.getOrInsertComputed(key, () => ({
      userCount: 0,
      isOutdated: false,
      result: null,
    }))
    return this.#use(key, fill, async () => {
      const found = await calls.getFirst()
      if (found) return found
      const timeoutMs = Math.max(limits.timeoutMs ?? 0, COMPUTE_MS_MAX)
      const compute = () => this.#await(key, Promise.try(calls.compute), { timeoutMs })
      const bounded = { ...calls, compute }
      fill.result ??= calls.track(this.#use(key, fill, () => fillOnce(key, fill, bounded)))
      return this.#await(key, fill.result, limits)
    })
  }

  async #use(key: string, fill: Fill, task: () => Promise<Buffer>): Promise<Buffer> {
    fill.userCount++
    try {
      return await task()
    } finally {
      if (--fill.userCount === 0 && !fill.isOutdated) this.#fills.delete(key)
    }
  }

  /** A caller that gives up does not end the fill. */
  #await<T>(key: string, result: Promise<T>, { timeoutMs, signal }: CallOptions): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    const giveUp = (code: 'timeout' | 'aborted', why: string) => () =>
      reject(new StoreError(code, `getOrSet ${shownKey(key)}: ${why}`))
    const late = giveUp('timeout', `the value was not computed within ${timeoutMs} ms`)
    const abort = giveUp(
      'aborted',
      'aborted while the value was being computed, which may still be stored',
    )
    const timer = timeoutMs === undefined ? null : this.#timers.after(timeoutMs, late)
    const forget = signal?.aborted ? abort() : signal && onAbort(signal, abort)
    result.then(resolve, reject)
    return promise.finally(() => {
      timer?.cancel()
      forget?.()
    })
  }
}

async function fillOnce(key: string, fill: Fill, calls: FillCalls): Promise<Buffer> {
  let lock: Lock | undefined
  try {
    lock = await calls.lock(lockNameOf(key))
    const found = await calls.get()
    if (found) return found
    const value = await calls.compute()
    const add = calls.prepareAdd(value)
    if (!fill.isOutdated) await add()
    return bufferOf(value)
  } finally {
    fill.result = null
    lock?.release().catch(() => {}) // otherwise it expires
  }
}

/** Long keys whose hashes collide merely share a lock. */
function lockNameOf(key: string): string {
  if (isLibraryKey(key + FILL_LOCK_SUFFIX)) return key + FILL_LOCK_SUFFIX
  const bytes = keyBytes(key)
  const start = keyString(bytes.slice(0, SHORTENED_KEY_BYTES))
  return start + hashOf(bytes).toString(16) + FILL_LOCK_SUFFIX
}
