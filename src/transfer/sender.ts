/**
 * Sends one request per item concurrently, for `raftcached client import` and
 * `raftcached restore --live`.
 *
 * Requests for the same key take effect in order. While the cluster has no leader, a request is
 * retried for RETRY_MS, so it must be idempotent. But an attempt with an unknown outcome may still
 * take effect at any later time, so the same run sends no later item with that key.
 */
import { explain } from '../admin/explain.ts'
import type { WriteOptions } from '../client/api.ts'
import { type ErrorCode, StoreError } from '../client/errors.ts'
import { asError, type Io, sleep, type Timer } from '../io/io.ts'
import { MIB } from '../protocol/bytes.ts'
import { InterruptedError } from './errors.ts'
import type { TransferItem } from './item-line.ts'

export const IN_FLIGHT_MAX = 256
const IN_FLIGHT_BYTES_MAX = 8 * MIB
const RETRY_MS = 30_000
const RETRY_PAUSE_MS = 200
/** How long an interrupted run waits for outstanding replies. */
const DRAIN_MS = 1_000
/** The maximum number of items resent after an attempt with an unknown outcome. */
const IN_DOUBT_MAX = 100_000
/** Errors that a retry may resolve. */
const TRANSIENT: readonly ErrorCode[] = ['unknown', 'timeout', 'notStored', 'unreachable']

export interface ImportSenderOptions {
  readonly io: Io
  /** The file that the items come from, for messages. */
  readonly path: string
  readonly timeoutMs?: number | undefined
  /** Stops the run, after a short wait for outstanding replies. */
  readonly signal?: AbortSignal
}

/** One attempt. The options carry the item's flags and expiry time. */
type Attempt = (options: WriteOptions) => Promise<void>

export class Sender {
  readonly #options: ImportSenderOptions
  readonly #keysInFlight = new Set<string>()
  /** Keys resent after an attempt with an unknown outcome, with their positions in the file. */
  readonly #inDoubt = new Map<string, string>()
  #bytesInFlight = 0
  #failure: Error | null = null
  /** Aborted when the run stops waiting for replies. */
  readonly #abandon = new AbortController()
  /** Resolves the promise of `change` when a reply, a failure or a signal arrives. */
  #wake: () => void = () => {}

  constructor(options: ImportSenderOptions) {
    this.#options = options
  }

  /** Whether a failure or a signal has ended the run. Nothing more may be sent then. */
  get isEnding(): boolean {
    return this.#failure !== null || this.#options.signal?.aborted === true
  }

  /**
   * Runs `sendAll`, and then waits for all replies.
   * @returns the first failure; null if there was none.
   */
  async run(sendAll: () => Promise<void>): Promise<Error | null> {
    const { signal, io } = this.#options
    const timers: Timer[] = []
    const interrupt = () => {
      timers.push(io.timers.after(DRAIN_MS, () => this.#abandon.abort()))
      this.#wake()
    }
    signal?.addEventListener('abort', interrupt)
    try {
      await sendAll()
    } catch (error) {
      if (!(error instanceof InterruptedError)) this.#fail(error)
    }
    while (this.#keysInFlight.size > 0) await this.change()
    signal?.removeEventListener('abort', interrupt)
    for (const timer of timers) timer.cancel()
    return this.#failure
  }

  hasRoomFor({ key, value }: TransferItem): boolean {
    if (this.#keysInFlight.size >= IN_FLIGHT_MAX || this.#keysInFlight.has(key)) return false
    const isAlone = this.#bytesInFlight === 0
    return isAlone || this.#bytesInFlight + value.length <= IN_FLIGHT_BYTES_MAX
  }

  /** Waits until something changes. */
  change(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }

  /**
   * Repeats `attempt` until it succeeds. Also resolves if the item fails or is abandoned.
   * @param where The item's position, for messages.
   */
  async send(item: TransferItem, where: string, attempt: Attempt): Promise<void> {
    this.#keysInFlight.add(item.key)
    this.#bytesInFlight += item.value.length
    try {
      this.#assertInOrder(item)
      await this.#retry(item, where, attempt)
    } catch (error) {
      // An abandoned write is not a failure: the resumed run sends this item again.
      if (!this.#abandon.signal.aborted) this.#fail(at(this.#options.path, where, error))
    }
    this.#keysInFlight.delete(item.key)
    this.#bytesInFlight -= item.value.length
    this.#wake()
  }

  /** @throws StoreError if an earlier item with this key may still take effect after this one. */
  #assertInOrder({ key }: TransferItem): void {
    const where = this.#inDoubt.get(key)
    const isFull = this.#inDoubt.size >= IN_DOUBT_MAX
    if (where === undefined && !isFull) return
    const what =
      where === undefined
        ? `${IN_DOUBT_MAX} lines were sent again`
        : `${where} has the same key and was sent again`
    const why = 'after an attempt with an unknown outcome, which may still take effect'
    const advice =
      'when raftcached status shows no unresponsive server, run the same command to resume'
    throw new StoreError('unknown', `not set: ${what} ${why}: ${advice}`)
  }

  async #retry(item: TransferItem, where: string, attempt: Attempt): Promise<void> {
    const { io, timeoutMs } = this.#options
    const { key, flags, expiresAtMs } = item
    const untilMs = io.clock.monotonicMs() + RETRY_MS
    for (;;) {
      try {
        return await attempt({
          flags,
          signal: this.#abandon.signal,
          ...(expiresAtMs === 0 ? {} : { expiresAt: new Date(expiresAtMs) }),
          ...(timeoutMs === undefined ? {} : { timeoutMs }),
        })
      } catch (error) {
        const isTransient = error instanceof StoreError && TRANSIENT.includes(error.code)
        const isOver = !isTransient || this.isEnding || io.clock.monotonicMs() > untilMs
        if (isOver) throw this.#inDoubt.has(key) ? asUnknown(error) : error
        if (!error.definite) this.#inDoubt.set(key, where)
        await sleep(io.timers, RETRY_PAUSE_MS)
      }
    }
  }

  #fail(error: unknown): void {
    this.#failure ??= asError(error)
    this.#wake()
  }
}

/** Turns a definite error into `unknown`, because an earlier attempt may have taken effect. */
function asUnknown(error: unknown): unknown {
  if (!(error instanceof StoreError && error.definite)) return error
  return new StoreError('unknown', `${error.message}; an earlier attempt may have taken effect`)
}

function at(path: string, where: string, error: unknown): Error {
  const message = `${path}: ${where}: ${explain(error)}`
  if (error instanceof StoreError) return new StoreError(error.code, message, error.definite)
  return new Error(message)
}
