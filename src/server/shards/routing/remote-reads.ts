/**
 * Reads items from a member of another shard, which itself ensures that the read is linearizable.
 * A client's reads complete in order: if a read is resent, so are that client's later reads. A
 * client therefore never sees an older state after a newer one.
 */
import type { ReadsResp, SentItem } from '../../peers/peer-messages.ts'
import { PendingRequests } from '../../peers/pending-requests.ts'
import type { ServerId } from '../../raft/types.ts'

/** Maximum number of keys in one request. */
const KEYS_MAX = 1_000
/** Maximum number of pending keys; further reads are rejected. */
const WAITING_MAX = 100_000
/** Resend timeout. It counts from the last data received, because slow links delay responses. */
const TIMEOUT_MS = 1_000

/** Results by key. A missing key must be requested again, possibly from another shard. */
export type FoundItems = ReadonlyMap<string, SentItem | null>

export interface RemoteRead {
  readonly keys: readonly string[]
  /** Identifies the client. */
  readonly client: object
  readonly deadlineMs: number
  /** @param result The results for at least some keys, or the reason for a failure. */
  done(result: FoundItems | string): void
}

interface SentReads {
  readonly reads: readonly RemoteRead[]
  /** The reads that are resent. Their items in the response to this request are ignored. */
  readonly withdrawn: Set<RemoteRead>
  /** A response that arrived before the response to an earlier request. */
  answer: ReadsResp | null
}

export interface RemoteReadsOptions {
  readonly firstId: number
  /** Returns false if the request certainly was not sent. */
  readonly send: (to: ServerId, id: number, keys: readonly string[]) => boolean
}

export class RemoteReads {
  readonly #options: RemoteReadsOptions
  /** Unsent reads, oldest first. */
  #new: RemoteRead[] = []
  /** All of them were sent to the same server. */
  readonly #asked: PendingRequests<SentReads>
  /** All reads without a result, oldest first. */
  readonly #open = new Set<RemoteRead>()
  #keyCount = 0

  constructor(options: RemoteReadsOptions) {
    this.#options = options
    this.#asked = new PendingRequests(options.firstId)
  }

  add(read: RemoteRead): void {
    if (this.#keyCount >= WAITING_MAX) return read.done('too many reads wait for that shard')
    this.#keyCount += read.keys.length
    this.#open.add(read)
    this.#new.push(read)
  }

  get isIdle(): boolean {
    return this.#open.size === 0
  }

  get isAnyNew(): boolean {
    return this.#new.length > 0
  }

  /** Sends all unsent reads. Returns false if the server is unreachable. */
  ask(to: ServerId, nowMs: number): boolean {
    const { oldest } = this.#asked
    if (oldest && oldest.to !== to) this.#askAgain() // two servers would answer in any order
    while (this.#new.length > 0) {
      let keyCount = 0
      let end = 0
      while (end < this.#new.length) {
        keyCount += (this.#new[end] as RemoteRead).keys.length
        if (end > 0 && keyCount > KEYS_MAX) break
        end++
      }
      const reads = this.#new.slice(0, end)
      const request: SentReads = { reads, withdrawn: new Set(), answer: null }
      const { id } = this.#asked.add(request, to, nowMs + TIMEOUT_MS)
      const keys = reads.flatMap((read) => read.keys)
      if (!this.#options.send(to, id, keys)) {
        this.#asked.take(id)
        return false
      }
      this.#new = this.#new.slice(end)
    }
    return true
  }

  /** Returns false if some reads must be resent: the response was full, or the server failed. */
  answered(answer: ReadsResp, nowMs: number): boolean {
    const request = this.#asked.get(answer.id)?.request
    if (!request) return true
    request.answer = answer
    return this.#deliver(nowMs)
  }

  /** Completes reads in the order of their requests. Returns false if some must be resent. */
  #deliver(nowMs: number): boolean {
    let isComplete = true
    for (const { id, request: oldest } of this.#asked) {
      // A lost response delays the later responses only while a client waits for it.
      if (!oldest.answer && awaitedReads(oldest).some((read) => this.#open.has(read))) break
      this.#asked.take(id)
      if (!oldest.answer) continue
      this.receiving(oldest.answer.from, nowMs)
      const left = this.#take(oldest, oldest.answer).filter((read) => this.#open.has(read))
      if (left.length === 0) continue
      isComplete = false
      this.#new = [...left, ...this.#withdrawAfter(left), ...this.#new]
    }
    return isComplete
  }

  /** Withdraws and returns the reads in flight of the clients whose earlier reads are resent. */
  #withdrawAfter(resent: readonly RemoteRead[]): RemoteRead[] {
    const clients = new Set(resent.map(({ client }) => client))
    const later: RemoteRead[] = []
    for (const { id, request } of this.#asked) {
      for (const read of awaitedReads(request)) {
        if (!clients.has(read.client)) continue
        request.withdrawn.add(read)
        if (this.#open.has(read)) later.push(read)
      }
      if (request.withdrawn.size === request.reads.length) this.#asked.take(id)
    }
    return later
  }

  /** Completes the reads that the response covers, and returns the rest. */
  #take({ reads, withdrawn }: SentReads, { items }: ReadsResp): readonly RemoteRead[] {
    let start = 0
    for (const [at, read] of reads.entries()) {
      if (start >= items.length) return reads.slice(at).filter((left) => !withdrawn.has(left))
      const found = new Map<string, SentItem | null>()
      for (const key of read.keys) {
        const item = items[start++]
        if (item !== undefined && item !== 'moved') found.set(key, item)
      }
      if (!withdrawn.has(read)) this.#end(read, found)
    }
    return []
  }

  #end(read: RemoteRead, result: FoundItems | string): void {
    if (!this.#open.delete(read)) return // it has already timed out
    this.#keyCount -= read.keys.length
    read.done(result)
  }

  /** The leader has changed, so the server that was asked may have failed silently. */
  leaderChanged(id: ServerId | null): void {
    if (id !== null && this.#asked.oldest?.to !== id) this.#askAgain()
  }

  /** Requests to server `id` may be lost. */
  lost(id: ServerId): void {
    if (this.#asked.oldest?.to === id) this.#askAgain()
  }

  /** A long message from `id` is still arriving. Resending would only add load to a slow link. */
  receiving(id: ServerId, nowMs: number): void {
    this.#asked.postpone(id, nowMs + TIMEOUT_MS)
  }

  #askAgain(): void {
    const again = this.#asked.takeAll().flatMap(awaitedReads)
    this.#new = [...again, ...this.#new].filter((read) => this.#open.has(read))
  }

  /** Resends reads that seem lost. Fails timed-out reads with `why`, and returns their number. */
  expire(nowMs: number, why: string): number {
    if (nowMs >= this.#asked.dueMs) this.#askAgain()
    const late: RemoteRead[] = []
    for (const read of this.#open) {
      if (read.deadlineMs > nowMs) break
      late.push(read)
    }
    if (late.length === 0) return 0
    this.#new = this.#new.filter(({ deadlineMs }) => deadlineMs > nowMs)
    for (const read of late) this.#end(read, why)
    this.#deliver(nowMs)
    return late.length
  }

  /** When the next read times out or must be resent. */
  get dueMs(): number {
    const [oldest] = this.#open
    return Math.min(this.#asked.dueMs, oldest?.deadlineMs ?? Number.POSITIVE_INFINITY)
  }

  /** @param result The reason for failure; or an empty map, to retry the reads on another shard. */
  endAll(result: FoundItems | string): void {
    this.#askAgain()
    const all = this.#new
    this.#new = []
    for (const read of all) this.#end(read, result)
  }
}

function awaitedReads({ reads, withdrawn }: SentReads): RemoteRead[] {
  return reads.filter((read) => !withdrawn.has(read))
}
