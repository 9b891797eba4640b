/** The unanswered requests of a replica's clients as a whole: whether any wait, and when they time out. */
import type { VolatileCache } from '../cache/volatile/volatile-cache.ts'
import type { DiskWatch } from '../limits/disk-watch.ts'
import { DISK_FAILED } from '../log/file-watch.ts'
import type { LogEntry } from '../log/record.ts'
import type { ForwardResp } from '../peers/peer-messages.ts'
import { whyUnconfirmed } from '../peers/refusals.ts'
import type { Raft } from '../raft/raft.ts'
import type { Reads } from '../read/reads.ts'
import type { RequestMetrics } from '../requests/metrics.ts'
import type { Need } from '../requests/outage-rule.ts'
import type { OutageWatch } from '../requests/outage-watch.ts'
import type { Waiter } from '../requests/writes.ts'
import type { Forwarder } from '../write/forwarder.ts'
import type { Proposals } from '../write/proposals.ts'

/** Holds the requests of this server's clients for other shards. */
export interface CrossShardRouter {
  /** Whether any request is held back only by the batching delay. */
  readonly isAnyWaiting: boolean
  /** Whether all of those requests have been answered. */
  readonly isIdle: boolean
  send(nowMs: number): void
  /** Until a new member has caught up, the router also forwards the writes for this group. */
  receive(message: ForwardResp): void
  /** Takes back a write whose key has migrated; see `ForwarderOptions.onMoved`. */
  moved(command: Buffer, waiter: Waiter, number: number): void
}

/** The parts that a replica may get after its start. */
export interface Attached {
  router: CrossShardRouter | null
  volatileCache: VolatileCache | null
}

export interface OpenRequestsOptions {
  readonly raft: Raft<LogEntry>
  readonly disk: DiskWatch
  readonly forwarder: Forwarder
  readonly proposals: Proposals
  readonly reads: Reads
  readonly outages: OutageWatch
  readonly metrics: RequestMetrics
  readonly attached: Attached
  readonly requestTimeoutMs: number
}

export class OpenRequests {
  /** No leader answers a server that has been removed, so its requests need not wait. */
  isRemoved = false
  readonly #options: OpenRequestsOptions

  constructor(options: OpenRequestsOptions) {
    this.#options = options
  }

  /** Whether all local requests for this group have been answered, and all proposals applied. */
  get isIdle(): boolean {
    return this.isAllAnswered && this.#options.proposals.isIdle
  }

  get isAllAnswered(): boolean {
    const { forwarder, proposals, reads } = this.#options
    return forwarder.isIdle && !proposals.isAnyAwaited && reads.isIdle
  }

  /** Whether any request is held back only by the batching delay. */
  get isAnyWaiting(): boolean {
    const { raft, forwarder, reads, attached } = this.#options
    if (raft.isWaiting || forwarder.isAnyToForward || reads.mayAsk) return true
    return attached.router?.isAnyWaiting ?? false
  }

  /** Whether a turn would gain nothing by waiting for the other input of this event loop iteration. */
  get hasNothingToBatch(): boolean {
    const { forwarder, proposals, reads, attached } = this.#options
    if (attached.router !== null) return false
    return reads.hasAtMostOne && forwarder.isIdle && proposals.isIdle
  }

  /** When the next request times out. */
  get dueMs(): number {
    const { forwarder, proposals, reads } = this.#options
    return Math.min(forwarder.dueMs, proposals.dueMs, reads.dueMs)
  }

  /** In a sharded cluster, a key may move to a shard that works, so each request gets its own time. */
  failsAtOnce(need: Need): boolean {
    const { outages, attached } = this.#options
    return attached.router === null && outages.fails(need)
  }

  expire(nowMs: number): void {
    if (this.isRemoved) return this.failAll('this server was removed from its cluster')
    const { disk, forwarder, proposals, reads } = this.#options
    const { outages, metrics, requestTimeoutMs } = this.#options
    outages.observe(nowMs)
    const writesUntilMs = this.failsAtOnce('write') ? Number.MAX_VALUE : nowMs
    const readsUntilMs = this.failsAtOnce('read') ? Number.MAX_VALUE : nowMs
    forwarder.expire(nowMs, writesUntilMs)
    if (writesUntilMs >= proposals.dueMs)
      proposals.expire(writesUntilMs, whyUnconfirmed(requestTimeoutMs))
    if (readsUntilMs < reads.dueMs) return
    const isFull = !disk.acceptsWrites
    const why = isFull
      ? 'this server is behind and out of disk space: ask another one'
      : `no leader confirmed the read within ${requestTimeoutMs} ms`
    metrics.refuse(isFull ? 'disk' : 'no_leader', reads.expire(readsUntilMs, why))
  }

  failAll(why: string): void {
    const { forwarder, proposals, reads } = this.#options
    forwarder.finishAll(why)
    proposals.expire(Number.POSITIVE_INFINITY, why)
    reads.failAll(why)
  }

  /** Ends the waits for entries that a failed disk will never store. */
  abandonEntries(): void {
    const { proposals, reads } = this.#options
    proposals.expire(Number.POSITIVE_INFINITY, DISK_FAILED)
    reads.reconsider()
  }
}
