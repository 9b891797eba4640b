/**
 * Lists the keys of all shards, one page at a time.
 *
 * Items are listed in hash order, range by range, so the last key of a page is a cursor that works
 * on any server. A listing waits for migrating keys. Another shard's keys are requested from its
 * leader, or from another voter if the leader does not respond.
 */
import type { Io, Timer } from '../../../io/io.ts'
import { parseCas } from '../../../protocol/cas-unique.ts'
import { HASHES, type HashRange } from '../../../protocol/cluster/hash-ranges.ts'
import { rangesOf } from '../../../protocol/cluster/shard-map.ts'
import { hashOf } from '../../../protocol/key-hash.ts'
import type { StoredItem } from '../../keystore/item.ts'
import {
  LISTED_MAX,
  type List,
  type ListQuestion,
  type ListResp,
  type PeerMessage,
  type ShardView,
} from '../../peers/peer-messages.ts'
import {
  firstRequestId,
  type PendingRequest,
  PendingRequests,
} from '../../peers/pending-requests.ts'
import type { ServerId } from '../../raft/types.ts'
import { readerOf } from '../../read/reads.ts'
import type { Replica } from '../../replica/replica.ts'

/** How long to wait for a response before asking another server. */
const TIMEOUT_MS = 500
/** Retry delay after a request could not be sent or has failed. */
const RETRY_MS = 50

/** An item's metadata. Times are in this server's log time. */
export type ListedItem = Omit<StoredItem, 'value' | 'marks'> & {
  readonly value: { readonly length: number }
}

/** One page, like `ItemsPart` for a single shard. */
export interface ListedPart {
  readonly items: readonly (readonly [key: string, ListedItem])[]
  /** The key after which the next page starts; null on the last page. */
  readonly last: string | null
}

/** @param result A page, or the reason for a failure. */
export type OnListed = (result: ListedPart | string) => void

export interface ListsOptions {
  readonly io: Io
  readonly self: ServerId
  readonly replica: Replica
  /** Whether this server has the shard's data. */
  readonly isHere: (shard: number | null) => boolean
  /** The shard that owns a hash, and the last hash of its contiguous range. */
  readonly rangeFrom: (hash: number) => { readonly shard: number | null; readonly last: number }
  readonly requestTimeoutMs: number
  readonly view: (shard: number) => ShardView | null
  readonly send: (message: PeerMessage) => boolean
  readonly flush: () => void
}

interface Asked {
  /** The first hash to list. Its owner may change between attempts. */
  readonly first: number
  readonly what: ListQuestion
  readonly untilMs: number
  /** @param end The last hash that the page covers, unless it names a last key. */
  readonly done: (result: ListedPart | string, end: number) => void
  /** The number of attempts. */
  count: number
  /** Why the last attempt failed. */
  failure: string | null
}

export class Lists {
  readonly #options: ListsOptions
  readonly #asked: PendingRequests<Asked>
  #timer: Timer | null = null

  constructor(options: ListsOptions) {
    this.#options = options
    this.#asked = new PendingRequests(firstRequestId(options.io.random))
  }

  /** Lists the next page. Unless `isLocal`, each shard's part follows a read barrier. */
  after({ after, looksMax, isLocal }: ListQuestion, done: OnListed): void {
    const items: ListedPart['items'][number][] = []
    const listFrom = (first: number, after: string | null) => {
      const what = { after, looksMax: looksMax - items.length, isLocal }
      this.#from(first, what, (part, end) => {
        if (typeof part === 'string') return done(part)
        items.push(...part.items)
        const isEnd = part.last === null && end === HASHES - 1
        const isFull = items.length >= looksMax
        if (part.last !== null || isEnd) return done({ items, last: part.last })
        if (isFull) return done({ items, last: items.at(-1)?.[0] ?? null })
        listFrom(end + 1, null)
      })
    }
    listFrom(after === null ? 0 : hashOf(after), after)
  }

  #from(first: number, what: ListQuestion, done: Asked['done']): void {
    const { io, requestTimeoutMs } = this.#options
    const untilMs = io.clock.monotonicMs() + requestTimeoutMs
    const asked = { first, what, untilMs, done, count: 0, failure: null }
    this.#ask(this.#asked.add(asked, null, Number.POSITIVE_INFINITY).id)
  }

  /** @param isConfirmed Whether this server's own shard has just passed a read barrier. */
  #ask(id: number, isConfirmed = false): void {
    const pending = this.#asked.get(id)
    if (!pending) return
    pending.dueMs = Number.POSITIVE_INFINITY
    const asked = pending.request
    const { io, self, replica, view, send, flush, requestTimeoutMs, rangeFrom, isHere } =
      this.#options
    const { first, what, untilMs } = asked
    const { shard, last } = rangeFrom(first)
    const range: HashRange = [first, last]
    if (isHere(shard) && this.#has(range)) {
      if (isConfirmed || what.isLocal || replica.canReadNow('shard')) {
        return this.#end(id, this.#own(what, range), last)
      }
      return replica.barrier(
        readerOf((why) => (why === null ? this.#ask(id, true) : this.#end(id, why))),
      )
    }
    const leftMs = untilMs - io.clock.monotonicMs()
    if (leftMs <= 0) {
      const late = `shard ${shard} did not answer within ${requestTimeoutMs} ms`
      const why = asked.failure === null ? late : `shard ${shard}: ${asked.failure}`
      return this.#end(id, shard === null ? 'some keys are migrating to another shard' : why)
    }
    const { leader = null, members = [] } = (shard !== null && view(shard)) || {}
    // Learners may have just joined, and have almost no data.
    const voters = members.filter(({ voter }) => voter).map((member) => member.id)
    const inOrder = [
      ...voters.filter((each) => each === leader),
      ...voters.filter((each) => each !== leader),
    ]
    const to = inOrder[asked.count++ % Math.max(1, inOrder.length)]
    const hasLeft = to !== undefined && send({ type: 'list', from: self, to, id, range, ...what })
    const againMs = hasLeft ? TIMEOUT_MS : RETRY_MS
    pending.to = to ?? null
    this.#retryAfter(pending, Math.min(againMs, leftMs))
    if (hasLeft) flush()
  }

  #retryAfter(pending: PendingRequest<Asked>, delayMs: number): void {
    pending.dueMs = this.#options.io.clock.monotonicMs() + delayMs
    this.#arm()
  }

  /** Sets the timer for the next retry. */
  #arm(): void {
    const { clock, timers } = this.#options.io
    const { dueMs } = this.#asked
    this.#timer?.cancel()
    if (dueMs === Number.POSITIVE_INFINITY) return
    this.#timer = timers.after(Math.max(0, dueMs - clock.monotonicMs()), () => {
      for (const pending of [...this.#asked]) if (pending.dueMs <= dueMs) this.#ask(pending.id)
      this.#arm()
    })
  }

  #end(id: number, result: ListedPart | string, end = 0): void {
    const asked = this.#asked.take(id)
    this.#arm()
    asked?.done(result, end)
  }

  receive({ id, failure, last, end, items }: ListResp): void {
    const pending = this.#asked.get(id)
    if (!pending) return
    if (failure !== null) {
      // That server may only be stopping, so try others until the deadline.
      pending.request.failure = failure
      return this.#retryAfter(pending, RETRY_MS)
    }
    const { logTimeAheadMs } = this.#options.replica.clocks
    const listed = items.map(({ key, bytes, cas, expiresAtMs, ...rest }) => {
      const item = {
        ...rest,
        expiresAtMs: expiresAtMs === 0 ? 0 : expiresAtMs + logTimeAheadMs,
        casUnique: parseCas(cas) ?? 0,
        value: { length: bytes },
      }
      return [key, item] as const
    })
    this.#end(id, { items: listed, last }, end)
  }

  /** Serves a request from a server of another shard. */
  answer({ from, id, range, after, looksMax, isLocal }: Omit<List, 'type' | 'to'>): void {
    const { replica, self, send, flush } = this.#options
    const head = { type: 'listResp', from: self, to: from, id, end: range[1] } as const
    const what = { after, looksMax: Math.min(looksMax, LISTED_MAX), isLocal }
    const list = (why: string | null) => {
      const failure =
        why ?? (this.#has(range) ? null : 'this server does not currently own these keys')
      if (failure !== null) send({ ...head, failure, last: null, items: [] })
      else send({ ...head, failure, ...this.#ownForOthers(what, range) })
      flush()
    }
    if (isLocal || replica.canReadNow('shard')) list(null)
    else replica.barrier(readerOf(list))
  }

  #has(range: HashRange): boolean {
    const { machine, isLoadingSnapshot } = this.#options.replica
    if (isLoadingSnapshot) return false
    const { config, appliedIndex } = machine
    // A server that has just started knows neither its ranges nor its items.
    if (!config.shard) return appliedIndex > 0
    return rangesOf(config.shard).some(([first, last]) => first <= range[0] && range[1] <= last)
  }

  #own({ after, looksMax }: ListQuestion, range: HashRange): ListedPart {
    return this.#options.replica.machine.itemsAfter(after, looksMax, range)
  }

  #ownForOthers(what: ListQuestion, range: HashRange): Pick<ListResp, 'last' | 'items'> {
    const { logTimeAheadMs } = this.#options.replica.clocks
    const { items, last } = this.#own(what, range)
    const listed = items.map(([key, { flags, casUnique, isFetched, accessedS, ...item }]) => ({
      key,
      flags,
      isFetched,
      accessedS,
      cas: String(casUnique),
      bytes: item.value.length,
      expiresAtMs: item.expiresAtMs === 0 ? 0 : Math.round(item.expiresAtMs - logTimeAheadMs),
    }))
    return { items: listed, last }
  }

  stop(): void {
    for (const { id } of [...this.#asked]) this.#end(id, 'this server is stopping')
  }
}
