/**
 * Makes reads of this server's clients wait until everything that was committed before them can be
 * read here.
 *
 * In: reads as they come, answers to requests for a read index, and how far entries are applied.
 * Out: requests for a read index, through Raft, and for each read the word that it may be made or
 * has failed.
 *
 * One request serves all reads that came since the one before. While it is on its way, new reads
 * gather for the next. If its answer seems lost, the index is asked for again. See ReadIndex in
 * Raft's dissertation, 6.4.
 */

import { ClientPace } from './batch-delay.ts'
import type { ReadView } from './read-view.ts'

/** A read index is asked for again if there is no answer for this long. */
const RETRY_MS = 250

/** Waits until reads may be made here: one read, or all that came together on one connection. */
export interface Reader {
  /** That of the connection whose reads these are. */
  readonly pace: ClientPace
  /** Set when it begins to wait. */
  deadlineMs: number
  /** The key that will be read, if it is known and only one: its memory is fetched early. */
  readonly key?: string
  /** Where there are several keys: those that are read next, some hundred at most. */
  readonly keys?: () => readonly string[]
  /**
   * Where there are several shards: of one client's readers those with the lowest turn are told first, and
   * of these the one that came first. 0 if absent.
   */
  readonly turn?: number
  /**
   * @param failure Why the reads cannot be executed; null if they can.
   * @param view What a read across shards may see. Absent if the local replica alone confirmed the read.
   */
  done(failure: string | null, view?: ReadView): void
}

export function readerOf(
  done: Reader['done'],
  pace = new ClientPace(),
  keys?: () => readonly string[],
  turn = 0,
): Reader {
  return keys ? { pace, deadlineMs: 0, done, keys, turn } : { pace, deadlineMs: 0, done }
}

interface AskedReads {
  reads: Reader[]
  /** When the index was last asked for. */
  askedMs: number
  readonly ids: number[]
}

export interface ReadsOptions {
  /** Random, so that no late answer to an earlier run of this server matches. */
  readonly firstId: number
  /** @returns false if nobody can be asked for a read index now. */
  readonly ask: (id: number) => boolean
  readonly onServed: (read: Reader) => void
}

export class Reads {
  readonly #options: ReadsOptions
  #nextId: number
  /** Reads for which no index was asked yet, the oldest first. */
  #new: Reader[] = []
  /**
   * Reads whose index was asked for, by the id of the request. If it was asked for again, the reads
   * are here under each id, and any of the answers will do.
   */
  readonly #asked = new Map<number, AskedReads>()
  /** Reads whose index is known but not applied here yet. */
  #unapplied: { readonly index: number; readonly reads: Reader[] }[] = []

  constructor(options: ReadsOptions) {
    this.#options = options
    this.#nextId = options.firstId
  }

  add(read: Reader): void {
    this.#new.push(read)
  }

  get isIdle(): boolean {
    return this.#new.length === 0 && this.#asked.size === 0 && this.#unapplied.length === 0
  }

  /** Whether there are reads for which no index was asked yet. */
  get isAnyNew(): boolean {
    return this.#new.length > 0
  }

  /** Whether a request for a read index is on its way. */
  get isAsking(): boolean {
    return this.#asked.size > 0
  }

  /** Whether `ask` would ask now. */
  get mayAsk(): boolean {
    return this.#new.length > 0 && !this.isAsking
  }

  /**
   * Asks for a read index for all new reads, unless a request is on its way.
   * @returns the reads for which it was asked.
   */
  ask(nowMs: number): readonly Reader[] {
    if (!this.mayAsk) return []
    const id = this.#nextId++
    if (!this.#options.ask(id)) return []
    const reads = this.#new
    this.#asked.set(id, { reads, askedMs: nowMs, ids: [id] })
    this.#new = []
    return reads
  }

  indexKnown(id: number, index: number): void {
    const asked = this.#asked.get(id)
    if (!asked) return
    for (const each of asked.ids) this.#asked.delete(each)
    this.#unapplied.push({ index, reads: asked.reads })
  }

  serve(appliedIndex: number): void {
    if (this.#unapplied.length === 0) return
    const served = this.#unapplied.filter(({ index }) => index <= appliedIndex)
    if (served.length === 0) return
    this.#unapplied = this.#unapplied.filter(({ index }) => index > appliedIndex)
    for (const { reads } of served) {
      for (const read of reads) {
        read.done(null)
        this.#options.onServed(read)
      }
    }
  }

  /**
   * Fails reads whose time is over, because of `why`; asks again if an answer seems lost.
   * @returns how many have failed.
   */
  expire(nowMs: number, why: string): number {
    const late: Reader[] = []
    const keep = (reads: Reader[]): Reader[] => {
      if (reads.every((read) => read.deadlineMs > nowMs)) return reads
      for (const read of reads) if (read.deadlineMs <= nowMs) late.push(read)
      return reads.filter((read) => read.deadlineMs > nowMs)
    }
    for (const asked of new Set(this.#asked.values())) {
      asked.reads = keep(asked.reads)
      if (asked.reads.length === 0) {
        for (const id of asked.ids) this.#asked.delete(id)
      } else if (nowMs - asked.askedMs >= RETRY_MS) {
        const id = this.#nextId++
        asked.askedMs = nowMs
        if (!this.#options.ask(id)) continue
        asked.ids.push(id)
        this.#asked.set(id, asked)
      }
    }
    this.#new = keep(this.#new)
    if (this.#unapplied.length > 0) {
      this.#unapplied = this.#unapplied
        .map(({ index, reads }) => ({ index, reads: keep(reads) }))
        .filter(({ reads }) => reads.length > 0)
    }
    // This comes last because `done` may add the next read at once.
    for (const read of late) read.done(why)
    return late.length
  }

  /** When the oldest reads fail, or their index has to be asked for again. */
  get dueMs(): number {
    const [asked] = this.#asked.values()
    const [unapplied] = this.#unapplied
    return Math.min(
      asked ? asked.askedMs + RETRY_MS : Number.POSITIVE_INFINITY,
      asked?.reads[0]?.deadlineMs ?? Number.POSITIVE_INFINITY,
      this.#new[0]?.deadlineMs ?? Number.POSITIVE_INFINITY,
      unapplied?.reads[0]?.deadlineMs ?? Number.POSITIVE_INFINITY,
    )
  }

  /**
   * To be called when the leader may have changed: the old one may not answer any more, so every
   * index is asked for anew.
   */
  forgetAsked(): void {
    const asked = [...new Set(this.#asked.values())].flatMap(({ reads }) => reads)
    this.#new = asked.concat(this.#new).sort((a, b) => a.deadlineMs - b.deadlineMs)
    this.#asked.clear()
  }

  failAll(why: string): void {
    const batches = [...new Set(this.#asked.values()), ...this.#unapplied]
    const all = [...this.#new, ...batches.flatMap(({ reads }) => reads)]
    this.#new = []
    this.#asked.clear()
    this.#unapplied = []
    for (const read of all) read.done(why)
  }
}
