/**
 * The reads whose items a starting member fetches from another member, which confirms them.
 * A client's reads keep their order by the rule of leader-reads.ts: only its oldest read is fetched.
 */
import type { Io } from '../../io/io.ts'
import type { ReadsResp } from '../peers/peer-messages.ts'
import { FETCHED_KEYS_MAX, LeaderView, WHY_OBSOLETE } from '../read/leader-reads.ts'
import type { Items } from '../read/read-view.ts'
import { keysOfReader, type Reader } from '../read/reads.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import { ENDS, type RelayStream } from './relay-stream.ts'

/** The pause after a request that served no read. */
const RETRY_MS = 20

export interface RelayedReadsOptions {
  readonly io: Io
  readonly requestTimeoutMs: number
  readonly logTimeMs: () => number
  /** null while no member can be asked. */
  readonly stream: () => RelayStream | null
  readonly onTimeout: () => void
}

interface Fetch {
  readonly reader: Reader
  readonly keys: readonly string[]
}

/** Records which of the fetched keys the connection has used. */
class RelayedView extends LeaderView {
  readonly usedKeys = new Set<string>()

  override itemsFor(key: string): Items | null {
    this.usedKeys.add(key)
    return super.itemsFor(key)
  }
}

export class RelayedReads {
  /**
   * How many keys to fetch for a connection that has not used all of a fetch. It drops the rest after a
   * read that changes an item, or when its reply is full, so fetching all again would take quadratic time.
   */
  readonly #keyLimits = new WeakMap<ClientPace, number>()
  readonly #options: RelayedReadsOptions
  /** Oldest first. */
  readonly #waiting = new Set<Reader>()
  /** The request in flight. Reads that arrive meanwhile share the next. */
  #asked: readonly Fetch[] | null = null
  #askedId = 0
  #isDue = false

  constructor(options: RelayedReadsOptions) {
    this.#options = options
  }

  /** @param reader It must name its keys. */
  add(reader: Reader): void {
    const { io, requestTimeoutMs } = this.#options
    reader.deadlineMs = Math.ceil(io.clock.monotonicMs()) + requestTimeoutMs
    this.#waiting.add(reader)
    this.askSoon()
  }

  /** Call it also when a waiting read may have become its client's oldest request. */
  askSoon(): void {
    if (this.#isDue || this.#waiting.size === 0) return
    this.#isDue = true
    this.#options.io.timers.soon(() => {
      this.#isDue = false
      this.#ask()
    })
  }

  #ask(): void {
    const stream = this.#options.stream()
    if (!stream || this.#asked) return
    const fetches = this.#collect()
    if (fetches.length === 0) return
    this.#asked = fetches
    const keys = fetches.flatMap((fetch) => fetch.keys)
    stream.send({ type: 'reads', ...ENDS, id: ++this.#askedId, keys })
    stream.flush()
  }

  #collect(): Fetch[] {
    const fetches: Fetch[] = []
    let roomCount = FETCHED_KEYS_MAX
    for (const reader of [...this.#waiting]) {
      const position = reader.position?.() ?? 'first'
      const limit = Math.min(roomCount, this.#keyLimits.get(reader.pace) ?? roomCount)
      const keys = keysOfReader(reader)?.slice(0, limit) ?? []
      if (position === 'obsolete') this.#end(reader, WHY_OBSOLETE)
      else if (keys.length === 0) this.#end(reader, null, new LeaderView())
      else if (position === 'first') {
        fetches.push({ reader, keys })
        roomCount -= keys.length
        if (roomCount === 0) break
      }
    }
    return fetches
  }

  receive({ id, failure, items }: ReadsResp): void {
    const { io, logTimeMs } = this.#options
    const fetches = this.#asked
    if (!fetches || id !== this.#askedId) return
    this.#asked = null
    let isAnyServed = false
    let at = 0
    for (const { reader, keys } of fetches) {
      const view = new RelayedView(keys, items.slice(at, at + keys.length), logTimeMs())
      at += keys.length
      if (failure === null && !view.has(keys[0] as string)) continue
      isAnyServed = true
      reader.pace.fetchCount++
      this.#end(reader, failure, view)
      this.#adjustLimit(reader.pace, keys.length, view)
      view.release()
    }
    if (isAnyServed) this.askSoon()
    else io.timers.after(RETRY_MS, () => this.askSoon())
  }

  #adjustLimit(client: ClientPace, askedCount: number, { usedKeys, sent }: RelayedView): void {
    if (usedKeys.size < sent.size) this.#keyLimits.set(client, usedKeys.size + 1)
    else if (this.#keyLimits.get(client) === askedCount) this.#keyLimits.set(client, 2 * askedCount)
  }

  #end(reader: Reader, failure: string | null, view?: LeaderView): void {
    if (this.#waiting.delete(reader)) reader.done(failure, view)
  }

  /** Ignores the answer to the request in flight, and repeats that request. */
  askAgain(): void {
    this.#asked = null
    this.askSoon()
  }

  /** Fails the reads that have timed out. */
  expire(nowMs: number): void {
    // A read behind a long reply waits for its own client, and not for the cluster.
    for (const reader of this.#options.stream() ? this.#waiting : []) {
      if (reader.position?.() === 'later')
        reader.deadlineMs = nowMs + this.#options.requestTimeoutMs
    }
    const late = [...this.#waiting].filter(({ deadlineMs }) => deadlineMs <= nowMs)
    if (late.length === 0) return
    // A connection reuses its reader, whose next read must not get the answer to this request.
    this.askAgain()
    const why = `no leader confirmed the read within ${this.#options.requestTimeoutMs} ms`
    for (const reader of late) {
      this.#options.onTimeout()
      this.#end(reader, why)
    }
  }

  takeAll(): Reader[] {
    const all = [...this.#waiting]
    this.#waiting.clear()
    this.#asked = null
    return all
  }
}
