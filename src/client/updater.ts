/**
 * Implements `update`: a read-modify-write loop that retries on conflict.
 *
 * Attempts and time are bounded. From the second conflict on, a random backoff keeps clients from
 * colliding repeatedly. A write with an unknown outcome ends the loop, because another attempt
 * could apply the change twice.
 *
 * A client's updates of one key run one at a time. An update's time limit begins when the earlier
 * updates have ended, because their callbacks may wait for any time.
 *
 * The servers preserve the item's expiry to the millisecond.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Io } from '../io/io.ts'
import { type BackoffRange, retryDelayMs } from '../protocol/backoff.ts'
import { type Change, type Item, UPDATE_ATTEMPTS_MAX, type Value } from './api.ts'
import { StoreError } from './errors.ts'
import type { Updates } from './key-order.ts'
import { onAbort } from './on-abort.ts'
import { bufferOf, shownKey } from './requests.ts'
import { WaitingLines } from './waiting-lines.ts'

/** The calls that an update is made of. */
export interface UpdateCalls {
  gets(timeoutMs: number): Promise<Item | null>
  add(value: Value, timeoutMs: number): Promise<boolean>
  cas(value: Value, item: Item, timeoutMs: number): Promise<'stored' | 'exists' | 'notFound'>
  deleteIf(casUnique: bigint, timeoutMs: number): Promise<'deleted' | 'exists' | 'notFound'>
}

const PAUSE: BackoffRange = { firstMs: 1, maxMs: 50 }

export class Updater implements Updates {
  readonly #io: Io
  readonly #lines = new WaitingLines()
  /** Tasks that a callback has started inherit its entry, and may outlive it. */
  readonly #callback = new AsyncLocalStorage<{ isRunning: boolean }>()

  constructor(io: Io) {
    this.#io = io
  }

  get isInCallback(): boolean {
    return this.#callback.getStore()?.isRunning === true
  }

  has(key: string): boolean {
    return this.#lines.has(key)
  }

  /**
   * @returns the value that the key has afterwards.
   * @throws StoreError, or what `change` throws
   */
  update(
    key: string,
    change: Change,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    calls: UpdateCalls,
  ): Promise<Buffer | null> {
    const run = () => this.#update(key, change, timeoutMs, signal, calls)
    if (signal?.aborted || (this.isInCallback && this.has(key))) return run()
    return this.#runInLine(key, signal ?? new AbortController().signal, run)
  }

  async #runInLine<T>(key: string, signal: AbortSignal, run: () => Promise<T>): Promise<T> {
    let running: Promise<T> | undefined
    const task = () => {
      running = run()
      return Promise.allSettled([running]) // a failure must not reach the updates behind it
    }
    await this.#lines.run(key, signal, task).catch(() => {})
    if (running) return running
    throw new StoreError('aborted', `update ${shownKey(key)}: aborted before it was sent`, true)
  }

  async #update(
    key: string,
    change: Change,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    calls: UpdateCalls,
  ): Promise<Buffer | null> {
    let deadlineMs = this.#io.clock.monotonicMs() + timeoutMs
    const conflict = (count: number) => {
      const why = `another client changed it during each of ${count} attempts: try again later`
      return new StoreError('conflict', `update ${shownKey(key)}: ${why}`)
    }
    for (let count = 0; count < UPDATE_ATTEMPTS_MAX; count++) {
      if (count >= 2) await this.#pause(count - 2, signal)
      const leftMs = () => deadlineMs - this.#io.clock.monotonicMs()
      if (count > 0 && leftMs() <= 0) throw conflict(count)
      const item = await calls.gets(leftMs())
      const callback = { isRunning: true }
      let value: ReturnType<Change>
      try {
        value = this.#callback.run(callback, change, item?.value ?? null)
        if (isPromise(value)) {
          // The timeout is for the store, so it stands still while the program waits for other things.
          const restMs = leftMs()
          value = await value
          deadlineMs = this.#io.clock.monotonicMs() + restMs
        }
      } finally {
        callback.isRunning = false
      }
      if (value === undefined) return item?.value ?? null
      // Write the result of a slow `change` even if the deadline has passed.
      const writeMs = Math.max(1, leftMs())
      if (value === null) {
        if (!item || (await calls.deleteIf(item.casUnique, writeMs)) !== 'exists') return null
      } else if (item) {
        if ((await calls.cas(value, item, writeMs)) === 'stored') return bufferOf(value)
      } else if (await calls.add(value, writeMs)) return bufferOf(value)
    }
    throw conflict(UPDATE_ATTEMPTS_MAX)
  }

  /** Waits for a random time, or until the signal is aborted, which then fails the next call. */
  #pause(count: number, signal: AbortSignal | undefined): Promise<void> {
    const wholeMs = retryDelayMs(PAUSE, count)
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel()
        forget?.()
        resolve()
      }
      const timer = this.#io.timers.after(wholeMs * this.#io.random.float(), end)
      const forget = signal && onAbort(signal, end)
    })
  }
}

function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | null)?.then === 'function'
}
