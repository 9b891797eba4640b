/**
 * Reads items of another shard: asks one of its members, and another one if that is lost.
 *
 * In: keys, and answers. Out: for each read the items that were found, or why there are none. A member
 * makes sure itself that what it reads is the newest. Reads are made in the order in which they came:
 * where one has to be asked again, so have all behind it. So a client never sees an older state than
 * before.
 */
import type { ReadsResp, SentItem } from '../../peers/peer-messages.ts'
import type { ServerId } from '../../raft/types.ts'

/** One question has so many keys at most. */
const KEYS_MAX = 1_000
/** So many keys may wait for answers; further reads are refused. */
const WAITING_MAX = 100_000
/**
 * Without an answer for so long reads are asked again. Answers come one after the other, and long ones take
 * their time on a thin link: so this counts from when the last one came, or a part of one.
 */
const PATIENCE_MS = 1_000

/** What was found, by key. Keys that are missing have to be asked for again, maybe of another shard. */
export type FoundItems = ReadonlyMap<string, SentItem | null>

export interface RemoteRead {
  readonly keys: readonly string[]
  readonly deadlineMs: number
  /** @param result What was found, for some of the keys at least; or why nothing could be read. */
  done(result: FoundItems | string): void
}

interface Question {
  readonly to: ServerId
  readonly sentMs: number
  readonly reads: readonly RemoteRead[]
  /** It came before that of an earlier question. */
  answer: ReadsResp | null
}

export interface RemoteReadsOptions {
  /** Random, so that no late answer to an earlier run of this server matches. */
  readonly firstId: number
  /** @returns whether the question leaves, as far as is known. */
  readonly send: (to: ServerId, id: number, keys: readonly string[]) => boolean
}

export class RemoteReads {
  readonly #options: RemoteReadsOptions
  #nextId: number
  /** In the order in which they came. */
  #new: RemoteRead[] = []
  readonly #asked = new Map<number, Question>()
  /** All that have no result yet, in the order in which they came. */
  readonly #open = new Set<RemoteRead>()
  #keyCount = 0
  /** When the answer to an oldest question came last, or a part of any. */
  #heardMs = Number.NEGATIVE_INFINITY

  constructor(options: RemoteReadsOptions) {
    this.#options = options
    this.#nextId = options.firstId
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

  /** Asks for everything that nobody was asked for yet. @returns false if that server can't be asked. */
  ask(to: ServerId, nowMs: number): boolean {
    const [oldest] = this.#asked.values()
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
      const id = this.#nextId++
      const keys = reads.flatMap((read) => read.keys)
      if (!this.#options.send(to, id, keys)) return false
      this.#new = this.#new.slice(end)
      this.#asked.set(id, { to, sentMs: nowMs, reads, answer: null })
    }
    return true
  }

  /**
   * @returns false if some reads have to be asked again: the answer had no room for them, or that server could
   * not read, for example because it stops. Then another one may, until the reads' time is over.
   */
  answered(answer: ReadsResp, nowMs: number): boolean {
    const question = this.#asked.get(answer.id)
    if (!question) return true
    question.answer = answer
    for (const [id, { reads, answer }] of this.#asked) {
      if (!answer) return true
      this.#heardMs = nowMs
      this.#asked.delete(id)
      const left = this.#take(reads, answer).filter((read) => this.#open.has(read))
      if (left.length === 0) continue
      this.#askAgain()
      this.#new = [...left, ...this.#new]
      return false
    }
    return true
  }

  /** @returns the reads that the answer does not have. */
  #take(reads: readonly RemoteRead[], { items }: ReadsResp): readonly RemoteRead[] {
    let start = 0
    for (const [at, read] of reads.entries()) {
      if (start >= items.length) return reads.slice(at)
      const found = new Map<string, SentItem | null>()
      for (const key of read.keys) {
        const item = items[start++]
        if (item !== undefined && item !== 'moved') found.set(key, item)
      }
      this.#end(read, found)
    }
    return []
  }

  #end(read: RemoteRead, result: FoundItems | string): void {
    if (!this.#open.delete(read)) return // its time was over before the answer came
    this.#keyCount -= read.keys.length
    read.done(result)
  }

  /** There is another leader, and whoever was asked before may be gone without a word. */
  ledBy(id: ServerId | null): void {
    const [oldest] = this.#asked.values()
    if (id !== null && oldest?.to !== id) this.#askAgain()
  }

  /** What that server was asked may be lost. */
  lost(id: ServerId): void {
    const [oldest] = this.#asked.values()
    if (oldest?.to === id) this.#askAgain()
  }

  /**
   * A long message from this server is still coming in. The answers are that, or behind it: to ask again
   * would only bring them twice, and make a thin link thinner.
   */
  receiving(id: ServerId, nowMs: number): void {
    const [oldest] = this.#asked.values()
    if (oldest?.to === id) this.#heardMs = nowMs
  }

  #askAgain(): void {
    const again = [...this.#asked.values()].flatMap(({ reads }) => reads)
    this.#asked.clear()
    this.#new = [...again, ...this.#new].filter((read) => this.#open.has(read))
  }

  /**
   * Fails reads whose time is over, because of `why`; asks again where an answer seems lost.
   * @returns how many have failed.
   */
  expire(nowMs: number, why: string): number {
    if (nowMs >= this.#askAgainMs) this.#askAgain()
    const late: RemoteRead[] = []
    for (const read of this.#open) {
      if (read.deadlineMs > nowMs) break
      late.push(read)
    }
    if (late.length === 0) return 0
    this.#new = this.#new.filter(({ deadlineMs }) => deadlineMs > nowMs)
    for (const read of late) this.#end(read, why)
    return late.length
  }

  /** When an answer seems lost. */
  get #askAgainMs(): number {
    const [asked] = this.#asked.values()
    if (!asked) return Number.POSITIVE_INFINITY
    return Math.max(asked.sentMs, this.#heardMs) + PATIENCE_MS
  }

  /** When something is over, or has to be asked again. */
  get dueMs(): number {
    const [oldest] = this.#open
    return Math.min(this.#askAgainMs, oldest?.deadlineMs ?? Number.POSITIVE_INFINITY)
  }

  /** @param result Why they fail; or no items, so that they are asked of another shard. */
  endAll(result: FoundItems | string): void {
    this.#askAgain()
    const all = this.#new
    this.#new = []
    for (const read of all) this.#end(read, result)
  }
}
