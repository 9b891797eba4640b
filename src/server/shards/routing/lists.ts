/**
 * Lists the keys of all shards, a part at a time.
 *
 * Items come in the order of their hashes, and each shard has ranges of these: so the lists of all ranges
 * follow one another, and the last key of a part tells where the next one begins, on any server. While
 * keys move from one shard to another, the list waits for them.
 *
 * In: what clients of this server ask, and what servers of other shards do. Out: parts of lists. What
 * another shard has is asked of its leader, or of another voter if that does not answer.
 */
import type { Io, Timer } from '../../../io/io.ts'
import { parseCas } from '../../../protocol/cas-unique.ts'
import { HASHES, type HashRange } from '../../../protocol/cluster/hash-ranges.ts'
import { rangesOf } from '../../../protocol/cluster/shard-map.ts'
import { hashOf } from '../../../protocol/key-hash.ts'
import type { StoredItem } from '../../keystore/arena.ts'
import {
  LISTED_MAX,
  type List,
  type ListQuestion,
  type ListResp,
  type PeerMessage,
  type ShardView,
} from '../../peers/peer-messages.ts'
import type { ServerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import { readerOf } from '../../requests/reads.ts'

/** Without an answer for so long another server is asked. */
const PATIENCE_MS = 500
/** Nobody could be asked, or who was could not list anything: that is tried again after so long. */
const RETRY_MS = 50

/** What lists say of an item; times are this server's log time. */
export type ListedItem = Omit<StoredItem, 'value' | 'marks'> & {
  readonly value: { readonly length: number }
}

/** As `ItemsPart` of one shard. */
export interface ListedPart {
  readonly items: readonly (readonly [key: string, ListedItem])[]
  /** Behind which the next part begins; null if this is the last one. */
  readonly last: string | null
}

/** @param result A part of the list, or why there is none. */
export type OnListed = (result: ListedPart | string) => void

export interface ListsOptions {
  readonly io: Io
  readonly self: ServerId
  readonly node: Replica
  /** Whether this server has the data of that shard itself. */
  readonly isHere: (shard: number | null) => boolean
  /** Which shard has this hash, and up to which one it has all. */
  readonly rangeFrom: (hash: number) => { readonly shard: number | null; readonly last: number }
  readonly requestTimeoutMs: number
  /** What is known of another shard. */
  readonly view: (shard: number) => ShardView | null
  readonly send: (message: PeerMessage) => number | null
  readonly flush: () => void
}

interface Asked {
  /** From where on; whose that is may change while somebody is asked. */
  readonly first: number
  readonly what: ListQuestion
  readonly untilMs: number
  /** @param end The hash up to which the part has everything, unless it names a last key. */
  readonly done: (result: ListedPart | string, end: number) => void
  /** How often somebody was asked. */
  count: number
  /** Why the last of them could not list anything. */
  failure: string | null
  timer: Timer | null
}

export class Lists {
  readonly #options: ListsOptions
  readonly #asked = new Map<number, Asked>()
  #nextId: number

  constructor(options: ListsOptions) {
    this.#options = options
    // Random, so that no late answer to an earlier run of this server matches.
    this.#nextId = Math.floor(options.io.random.float() * 2 ** 52)
  }

  /**
   * Tells the next part of a list of all items. This server's own are always listed as they are here:
   * if they have to be the newest, a barrier has to come before the list.
   */
  after({ after, looksMax, isLocal }: ListQuestion, done: OnListed): void {
    const items: ListedPart['items'][number][] = []
    const goOn = (first: number, after: string | null) => {
      const what = { after, looksMax: looksMax - items.length, isLocal }
      this.#from(first, what, (part, end) => {
        if (typeof part === 'string') return done(part)
        items.push(...part.items)
        const isEnd = part.last === null && end === HASHES - 1
        const isFull = items.length >= looksMax
        if (part.last !== null || isEnd) return done({ items, last: part.last })
        if (isFull) return done({ items, last: items.at(-1)?.[0] ?? null })
        goOn(end + 1, null)
      })
    }
    goOn(after === null ? 0 : hashOf(after), after)
  }

  #from(first: number, what: ListQuestion, done: Asked['done']): void {
    const { io, requestTimeoutMs } = this.#options
    const untilMs = io.clock.monotonicMs() + requestTimeoutMs
    const id = this.#nextId++
    this.#asked.set(id, { first, what, untilMs, done, count: 0, failure: null, timer: null })
    this.#ask(id)
  }

  #ask(id: number): void {
    const asked = this.#asked.get(id)
    if (!asked) return
    const { io, self, view, send, flush, requestTimeoutMs, rangeFrom, isHere } = this.#options
    const { first, what, untilMs } = asked
    const { shard, last } = rangeFrom(first)
    const range: HashRange = [first, last]
    if (isHere(shard) && this.#has(range)) return this.#end(id, this.#own(what, range), last)
    const leftMs = untilMs - io.clock.monotonicMs()
    if (leftMs <= 0) {
      const late = `shard ${shard} did not answer within ${requestTimeoutMs} ms`
      const why = asked.failure === null ? late : `shard ${shard}: ${asked.failure}`
      return this.#end(id, shard === null ? 'some keys are on their way to another shard' : why)
    }
    const { leader = null, members = [] } = (shard !== null && view(shard)) || {}
    // Others may have joined just now, and have next to nothing.
    const voters = members.filter(({ voter }) => voter).map((member) => member.id)
    const inOrder = [
      ...voters.filter((each) => each === leader),
      ...voters.filter((each) => each !== leader),
    ]
    const to = inOrder[asked.count++ % Math.max(1, inOrder.length)]
    const hasLeft =
      to !== undefined && send({ type: 'list', from: self, to, id, range, ...what }) !== null
    const againMs = hasLeft ? PATIENCE_MS : RETRY_MS
    asked.timer = io.timers.after(Math.min(againMs, leftMs), () => this.#ask(id))
    if (hasLeft) flush()
  }

  #end(id: number, result: ListedPart | string, end = 0): void {
    const asked = this.#asked.get(id)
    this.#asked.delete(id)
    asked?.timer?.cancel()
    asked?.done(result, end)
  }

  receive({ id, failure, last, end, items }: ListResp): void {
    const asked = this.#asked.get(id)
    if (!asked) return
    if (failure !== null) {
      // It may only be stopping: another one is asked, until the time is over.
      asked.failure = failure
      asked.timer?.cancel()
      asked.timer = this.#options.io.timers.after(RETRY_MS, () => this.#ask(id))
      return
    }
    const { logTimeAheadMs } = this.#options.node.clocks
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

  /** Answers a server of another shard, from what this server has. */
  answer({ from, id, range, after, looksMax, isLocal }: Omit<List, 'type' | 'to'>): void {
    const { node, self, send, flush } = this.#options
    const head = { type: 'listResp', from: self, to: from, id, end: range[1] } as const
    const what = { after, looksMax: Math.min(looksMax, LISTED_MAX), isLocal }
    const list = (why: string | null) => {
      const failure = why ?? (this.#has(range) ? null : 'these keys are not here now')
      if (failure !== null) send({ ...head, failure, last: null, items: [] })
      else send({ ...head, failure, ...this.#ownForOthers(what, range) })
      flush()
    }
    if (isLocal || node.canReadNow()) list(null)
    else node.barrier(readerOf(list))
  }

  #has(range: HashRange): boolean {
    const { machine, isLoadingSnapshot } = this.#options.node
    if (isLoadingSnapshot) return false
    const { config, appliedIndex } = machine
    // One that has just started knows neither its ranges nor its items.
    if (!config.shard) return appliedIndex > 0
    return rangesOf(config.shard).some(([first, last]) => first <= range[0] && range[1] <= last)
  }

  #own({ after, looksMax }: ListQuestion, range: HashRange): ListedPart {
    return this.#options.node.machine.itemsAfter(after, looksMax, range)
  }

  #ownForOthers(what: ListQuestion, range: HashRange): Pick<ListResp, 'last' | 'items'> {
    const { logTimeAheadMs } = this.#options.node.clocks
    const { items, last } = this.#own(what, range)
    const listed = items.map(([key, { flags, casUnique, isFetched, accessedS, ...item }]) => ({
      ...{ key, flags, isFetched, accessedS, cas: String(casUnique), bytes: item.value.length },
      expiresAtMs: item.expiresAtMs === 0 ? 0 : Math.round(item.expiresAtMs - logTimeAheadMs),
    }))
    return { items: listed, last }
  }

  stop(): void {
    for (const id of [...this.#asked.keys()]) this.#end(id, 'this server is stopping')
  }
}
