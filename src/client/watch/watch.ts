/**
 * One watch: its subscriptions on the servers, and the iterator that its consumer reads.
 *
 * Each hash is assigned to at most one subscription at a time, and is reassigned only after that
 * one has given it up. The next subscription starts with a read barrier, so no key goes backwards,
 * whichever server or shard it comes from.
 */
import type { Io, Timer } from '../../io/io.ts'
import {
  difference,
  type HashRange,
  intersection,
  union,
} from '../../protocol/cluster/hash-ranges.ts'
import { textOf } from '../../protocol/latin1.ts'
import {
  changeBytes,
  FOLLOW_WINDOW_BYTES,
  formatTarget,
  hashesOf,
  rangeWords,
  type WatchTarget,
} from '../../protocol/memcached/follow.ts'
import type { WatchEvent } from '../api.ts'
import { StoreError } from '../errors.ts'
import { shownKey } from '../requests.ts'
import type { Link, Receiver } from './link.ts'
import { View } from './view.ts'

type Ranges = readonly HashRange[]

export interface WatchOwner {
  /** Some of the watch's ranges have lost their subscription. */
  onUnassigned(watch: Watch): void
  /** The server has failed, or does not own some of the ranges that it was asked for. */
  onUseless(server: string): void
  onProgress(): void
  /** The watch's memory use has changed. @returns false if it must end for that reason. */
  onResized(bytes: number, change: number): boolean
  onEnded(watch: Watch): void
}

interface Subscription {
  readonly link: Link
  readonly id: number
  ranges: Ranges
  /** The ranges of the scan in progress, and their known keys that it has not reported yet. */
  scan: { readonly ranges: Ranges; readonly unseen: Set<string> } | null
  unacknowledgedBytes: number
}

const DONE = { done: true, value: undefined } as const

/** The keys of its events are latin1. */
export class Watch implements AsyncIterableIterator<WatchEvent> {
  /** The ranges that need a subscription. */
  unassigned: Ranges
  /** Why the last attempt to subscribe failed. */
  lastError: StoreError | null = null
  isEnded = false
  readonly #io: Io
  readonly #target: WatchTarget
  readonly #timeoutMs: number
  readonly #owner: WatchOwner
  readonly #view = new View()
  readonly #subscriptions = new Map<Link, Subscription>()
  /** The ranges that are not known to be current. */
  #unsynced: Ranges = []
  /** The part of those that `#staleTimer` waits for. During resharding, others keep following. */
  #awaited: Ranges = []
  #staleTimer: Timer | null = null
  #syncedMs: number
  #countedBytes = 0
  #failure: StoreError | null = null
  #waiting: (() => void)[] = []

  /** @param timeoutMs How long the watch may be out of sync before it reports `stale`. */
  constructor(io: Io, target: WatchTarget, timeoutMs: number, owner: WatchOwner) {
    this.#io = io
    this.#target = target
    this.#timeoutMs = timeoutMs
    this.#owner = owner
    this.#syncedMs = io.clock.monotonicMs()
    this.unassigned = [hashesOf(target)]
    this.#markUnsynced(this.unassigned)
  }

  /** Approximate memory use. */
  get bytes(): number {
    return this.#countedBytes
  }

  // ---------------------------------------------------------------- the consumer

  [Symbol.asyncIterator](): this {
    return this
  }

  async next(): Promise<IteratorResult<WatchEvent>> {
    while (!this.isEnded) {
      const event = this.#view.take()
      // Also without an event: a delete may have cancelled the backlog that paused a subscription.
      for (const subscription of this.#subscriptions.values()) this.#acknowledge(subscription)
      if (event) {
        this.#countMemory()
        return { done: false, value: event }
      }
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    }
    const failure = this.#failure
    this.#failure = null
    if (failure) throw failure
    return DONE
  }

  async return(): Promise<IteratorResult<WatchEvent>> {
    this.end()
    return DONE
  }

  /** @param failure Thrown to the consumer. */
  end(failure?: StoreError): void {
    if (this.isEnded) return
    this.isEnded = true
    this.#failure = failure ? this.#named(failure) : null
    this.#staleTimer?.cancel()
    for (const { link, id } of this.#subscriptions.values()) link.remove(id)
    this.#subscriptions.clear()
    this.#owner.onResized(0, -this.#countedBytes)
    this.#owner.onEnded(this)
    this.#wake()
  }

  #wake(): void {
    if (this.#waiting.length > 0) for (const resolve of this.#waiting.splice(0)) resolve()
  }

  #named({ code, message }: StoreError): StoreError {
    const { key, isPrefix } = this.#target
    const what = `watch ${isPrefix ? 'prefix ' : ''}${shownKey(textOf(key))}`
    return new StoreError(code, `${what}: ${message}`, true)
  }

  // ---------------------------------------------------------------- the servers

  /** Subscribes to these unassigned ranges on the link's server. */
  assign(link: Link, ranges: Ranges): void {
    const subscription = this.#subscriptions.get(link) ?? this.#subscribe(link)
    subscription.ranges = union(subscription.ranges, ranges)
    this.unassigned = difference(this.unassigned, ranges)
    const head = `follow ${subscription.id} ${formatTarget(this.#target)}`
    for (const word of rangeWords(ranges)) link.send(`${head} ${word}`)
  }

  #subscribe(link: Link): Subscription {
    const receiver: Receiver = {
      onReset: (ranges) => {
        subscription.scan = { ranges, unseen: this.#view.keysIn(ranges) }
        this.lastError = null
        this.#markUnsynced(ranges)
      },
      onState: (key, item) => {
        subscription.scan?.unseen.delete(key)
        subscription.unacknowledgedBytes += changeBytes(key, item?.value.length)
        this.#view.report(key, item)
        this.#acknowledge(subscription)
        this.#countMemory()
        this.#wake()
      },
      onSynced: () => this.#endScan(subscription),
      onMoved: (ranges) => {
        const why = `server ${link.server} does not own the keys: they may be migrating`
        this.#unassign(subscription, ranges, new StoreError('notRead', why))
      },
      onLost: (error, confirmedMs) => {
        this.#unassign(subscription, subscription.ranges, error, confirmedMs)
      },
      onFailed: (error) => this.end(error),
    }
    const id = link.add(receiver)
    const subscription: Subscription = { link, id, ranges: [], scan: null, unacknowledgedBytes: 0 }
    this.#subscriptions.set(link, subscription)
    return subscription
  }

  /** A known key that a complete scan did not report was deleted. */
  #endScan(subscription: Subscription): void {
    const { scan } = subscription
    if (!scan) return
    subscription.scan = null
    for (const key of scan.unseen) this.#view.report(key, null)
    this.#markSynced(scan.ranges)
    this.#owner.onProgress()
    this.#countMemory()
    this.#wake()
  }

  #unassign(subscription: Subscription, lost: Ranges, error: StoreError, sinceMs?: number): void {
    const ranges = intersection(subscription.ranges, lost)
    subscription.ranges = difference(subscription.ranges, ranges)
    if (subscription.ranges.length === 0) {
      this.#subscriptions.delete(subscription.link)
      subscription.link.remove(subscription.id)
    } else if (subscription.scan) {
      // The scan no longer says anything about these ranges.
      const { unseen, ranges: scanned } = subscription.scan
      for (const key of this.#view.keysIn(ranges)) unseen.delete(key)
      subscription.scan = { unseen, ranges: difference(scanned, ranges) }
    }
    this.#owner.onUseless(subscription.link.server)
    this.lastError = error
    this.unassigned = union(this.unassigned, ranges)
    this.#markUnsynced(ranges, sinceMs)
    this.#owner.onUnassigned(this)
  }

  /** Lets the server send more, unless the consumer is behind. */
  #acknowledge(subscription: Subscription): void {
    const { link, id, unacknowledgedBytes } = subscription
    if (
      unacknowledgedBytes < FOLLOW_WINDOW_BYTES / 2 ||
      this.#view.pendingBytes >= FOLLOW_WINDOW_BYTES
    )
      return
    subscription.unacknowledgedBytes = 0
    link.send(`follow-ack ${id} ${unacknowledgedBytes}`)
  }

  #countMemory(): void {
    const { bytes } = this.#view
    const change = bytes - this.#countedBytes
    this.#countedBytes = bytes
    if (this.#owner.onResized(bytes, change)) return
    const why = 'the watched keys need too much memory: watch a longer prefix, or fewer prefixes'
    this.end(new StoreError('busy', why))
  }

  // ---------------------------------------------------------------- staleness

  /** @param sinceMs When the ranges were last known to be current. */
  #markUnsynced(ranges: Ranges, sinceMs = this.#io.clock.monotonicMs()): void {
    this.#unsynced = union(this.#unsynced, ranges)
    if (this.#awaited.length === 0) this.#awaitSync(Math.max(sinceMs, this.#syncedMs))
  }

  #markSynced(ranges: Ranges): void {
    this.#unsynced = difference(this.#unsynced, ranges)
    this.#awaited = difference(this.#awaited, ranges)
    if (this.#awaited.length > 0) return
    this.#staleTimer?.cancel()
    this.#syncedMs = this.#io.clock.monotonicMs()
    if (this.#unsynced.length > 0) this.#awaitSync(this.#syncedMs)
    else this.#view.reportStatus(null)
  }

  #awaitSync(sinceMs: number): void {
    const { clock, timers } = this.#io
    this.#awaited = this.#unsynced
    const leftMs = Math.max(0, sinceMs + this.#timeoutMs - clock.monotonicMs())
    this.#staleTimer = timers.after(leftMs, () => {
      const { code = 'timeout', message = 'the keys are still being read' } = this.lastError ?? {}
      const error = new StoreError(code, `not in sync for ${this.#timeoutMs} ms: ${message}`)
      this.#view.reportStatus(this.#named(error))
      this.#wake()
    })
  }
}
