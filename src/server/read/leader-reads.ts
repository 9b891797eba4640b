/**
 * While this follower is behind, fetches the items of waiting reads from the leader. The reads keep
 * waiting here too, and whichever answer comes first is used.
 *
 * Only a client's oldest read is fetched, so it cannot see an older state than the read before it.
 * It may see a newer state than this server has confirmed for the client's later reads, so those
 * must be confirmed again: see `ClientPace.fetchCount`.
 */
import type { PeerMessage, ReadsResp, SentItem } from '../peers/peer-messages.ts'
import { PendingRequests } from '../peers/pending-requests.ts'
import type { ServerId } from '../raft/types.ts'
import type { Lag } from './lag.ts'
import type { Items, ReadView } from './read-view.ts'
import { FetchedItems } from './read-view.ts'
import { keysOfReader, type Reader, type Reads, type UnappliedReads } from './reads.ts'

/** Maximum number of keys in one request. */
export const FETCHED_KEYS_MAX = 1_000
/** An unanswered request is repeated after this time. */
const TIMEOUT_MS = 1_000
/** How often waiting reads are examined, and the pause after a request that served none. */
const POLL_MS = 20

export const WHY_OBSOLETE = 'the read is obsolete'

export interface LeaderReadsOptions {
  readonly self: ServerId
  readonly firstId: number
  readonly reads: Reads
  readonly lag: Lag
  /** null unless another server leads. */
  readonly leader: () => ServerId | null
  readonly logTimeMs: () => number
  /** Returns false if the message certainly was not sent. */
  readonly send: (message: PeerMessage) => boolean
}

interface Fetch {
  readonly group: UnappliedReads
  readonly reader: Reader
  readonly keys: readonly string[]
}

/** The leader's items for one reader. They are available only during its `done`. */
export class LeaderView extends FetchedItems implements ReadView {
  readonly isFromLeader = true
  readonly sent = new Map<string, SentItem | null>()

  /** @param items As in `ReadsResp`. @param timeMs See `FetchedItems.add`. */
  constructor(keys: readonly string[] = [], items: ReadsResp['items'] = [], timeMs = 0) {
    super()
    for (const [at, key] of keys.entries()) {
      const item = items[at]
      if (item === undefined || item === 'moved') continue
      this.sent.set(key, item)
      this.add(key, item, timeMs)
    }
  }

  override release(): void {
    super.release()
    this.sent.clear()
  }

  itemsFor(key: string): Items | null {
    return this.has(key) ? this : null
  }

  failureOf(): null {
    return null
  }
}

export class LeaderReads {
  readonly #options: LeaderReadsOptions
  /** The request in flight. Reads that arrive meanwhile share the next. */
  readonly #asked: PendingRequests<readonly Fetch[]>
  /** The end of the pause after a request that served no read. */
  #notBeforeMs = 0

  constructor(options: LeaderReadsOptions) {
    this.#options = options
    this.#asked = new PendingRequests(options.firstId)
  }

  /** When `send` should be called next. */
  dueMs(nowMs: number): number {
    const { reads, lag, leader } = this.#options
    if (reads.unapplied.length === 0 || leader() === null) return Number.POSITIVE_INFINITY
    return lag.isBehind(nowMs) ? nowMs + POLL_MS : lag.lateAtMs
  }

  send(nowMs: number): void {
    const { self, reads, lag, leader, send } = this.#options
    if (reads.unapplied.length === 0 || !lag.isBehind(nowMs)) return
    const to = leader()
    const asked = this.#asked.oldest
    const isWaiting = asked ? asked.to === to && nowMs < asked.dueMs : nowMs < this.#notBeforeMs
    if (to === null || isWaiting) return
    const fetches = this.#collect()
    this.#asked.takeAll()
    if (fetches.length === 0) return
    const keys = fetches.flatMap((fetch) => fetch.keys)
    const { id } = this.#asked.add(fetches, to, nowMs + TIMEOUT_MS)
    if (send({ type: 'reads', from: self, to, id, keys })) return
    this.#asked.take(id)
    this.#notBeforeMs = nowMs + POLL_MS
  }

  #collect(): Fetch[] {
    const { reads } = this.#options
    const fetches: Fetch[] = []
    let keyCount = 0
    for (const group of [...reads.unapplied]) {
      for (const reader of [...group.reads]) {
        const position = reader.position?.() ?? 'first'
        // In a sharded cluster it would hold up the reader that has replaced it.
        if (position === 'obsolete') reads.serveOne(group, reader, WHY_OBSOLETE)
        if (position !== 'first' || keyCount === FETCHED_KEYS_MAX) continue
        const all = keysOfReader(reader) ?? []
        const keys = all.slice(0, FETCHED_KEYS_MAX - keyCount)
        keyCount += keys.length
        if (keys.length > 0) fetches.push({ group, reader, keys })
      }
    }
    return fetches
  }

  receive({ id, items }: ReadsResp, nowMs: number): void {
    const { reads, logTimeMs } = this.#options
    const fetches = this.#asked.take(id)
    if (!fetches) return
    this.#notBeforeMs = nowMs + POLL_MS
    let at = 0
    for (const { group, reader, keys } of fetches) {
      const view = new LeaderView(keys, items.slice(at, at + keys.length), logTimeMs())
      at += keys.length
      if (view.has(keys[0] as string)) {
        this.#notBeforeMs = 0
        reads.serveOne(group, reader, null, view)
      }
      view.release()
    }
  }
}
