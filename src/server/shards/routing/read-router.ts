/** Confirms reads in the shards that own their keys, and serves each client's reads in order. */
import { hashOf } from '../../../protocol/key-hash.ts'
import { keysOfReader, type Reader } from '../../read/reads.ts'
import type { ClientPace } from '../../requests/batch-delay.ts'
import { AnyRead, type AnyReadsOptions } from './any-reads.ts'
import type { RouterOptions } from './destinations.ts'
import { InOrder } from './in-order.ts'
import { PrefetchedView } from './prefetched-view.ts'

export class ReadRouter {
  readonly #options: AnyReadsOptions
  /** By client, because shards may answer in any order. */
  readonly #queues = new WeakMap<ClientPace, InOrder>()

  constructor(options: RouterOptions) {
    this.#options = { ...options, retries: [], isStopped: false }
  }

  /** Whether this server has the key's data. */
  isLocal(key: string): boolean {
    const { replica, destinations, position, throttle } = this.#options
    throttle.requestArrived()
    const hash = hashOf(key)
    const isHere = replica.hasHash(hash) && destinations.hasData
    return isHere && destinations.routes.shardOf(hash) === position.index
  }

  /** Whether a request may take long: its key is migrating, or its shard has no leader. */
  isUnavailable(hash: number): boolean {
    const { destinations } = this.#options
    const shard = destinations.routes.shardOf(hash)
    return shard === null || destinations.isUnavailable(shard)
  }

  /**
   * Gives the reader a view of its keys, or the reason why none can be read. The view may omit long
   * values and migrated keys. A client's readers are served in the order of `turn`.
   */
  barrier(reader: Reader): void {
    const { replica, throttle, onAnswered } = this.#options
    const { pace } = reader
    throttle.requestArrived()
    const keys = keysOfReader(reader) ?? []
    let failure: string | null = null
    const read = new AnyRead(
      this.#options,
      keys,
      reader,
      replica.batching.requestArrived(pace),
      (why) => {
        failure = why
        replica.batching.clientAnswered(pace)
        queued.ready()
        onAnswered()
      },
    )
    if (!this.#queues.has(pace)) this.#queues.set(pace, new InOrder())
    const queued = (this.#queues.get(pace) as InOrder).add((isOvertaken) => {
      if (failure !== null) return reader.done(failure)
      const view = new PrefetchedView(this.#options, read, isOvertaken)
      reader.done(null, view)
      if (!view.isKept) view.release()
    }, reader.turn)
    read.onAgain = queued.again
    const { previous } = reader
    const isReusable = previous instanceof PrefetchedView && previous.prefetch !== undefined
    read.start(isReusable ? (key) => previous.sentItem(key) : undefined)
  }

  get isAnyHeld(): boolean {
    return this.#options.retries.length > 0
  }

  retry(): void {
    for (const retry of this.#options.retries.splice(0)) retry()
  }

  stop(): void {
    this.#options.isStopped = true
    this.retry()
  }
}
