/**
 * Assigns sequence numbers to a client's writes. The cluster applies each number at most once, so a
 * write with an unknown outcome is idempotent and can be resent.
 *
 * Numbers are scoped to a session, which belongs to one shard. A connection requests the session
 * before the first write, and the cluster expires it after a minute without use. Servers of earlier
 * versions have no sessions; writes then carry no number.
 */
import type { Clock } from '../io/io.ts'
import type { ShardPosition } from '../protocol/cluster/shard-map.ts'
import { onceLine, SESSION_REPLY } from '../protocol/commands/session-lines.ts'

/** The cluster stores outcomes for at most this many numbers past the oldest pending one. */
const AHEAD_MAX = 10_000
/** A session idle for this long may expire soon, so a new one is opened. */
const IDLE_MS = 20_000
/** Delay before requesting a session again: if sessions are unsupported, and after other errors. */
const UNSUPPORTED_MS = 60_000
const REFUSED_MS = 1_000

interface WriteSession {
  readonly id: number
  lastNumber: number
  /** All calls up to this sequence number have settled. Sent as `heard` in the `once` line. */
  heard: number
  readonly open: Set<number>
}

/** A call's sequence number, sent with each attempt. */
export interface CallNumber {
  readonly session: WriteSession
  readonly number: number
}

export class WriteSequencer {
  /** The request line that opens a session. */
  request: string
  readonly #shard: ShardPosition
  readonly #clock: Clock
  readonly #onRefused: (nowMs: number) => void
  #session: WriteSession | null = null
  /** Whether sessions are requested from shard 0 because this shard was removed. */
  #isBorrowed = false
  #usedMs = 0
  /** Until this time, writes carry no sequence number. */
  #unnumberedUntilMs = 0

  /** @param onRefused Called if a server supports sessions but opens none, as after resharding. */
  constructor(clock: Clock, shard: ShardPosition, onRefused: (nowMs: number) => void) {
    this.#onRefused = onRefused
    this.#shard = shard
    this.request = requestFor(shard)
    this.#clock = clock
  }

  /** Whether a connection must request a session before it sends further writes. */
  needsSession(nowMs: number): boolean {
    if (this.#session && nowMs - this.#usedMs > IDLE_MS) this.#session = null
    return this.#session === null && nowMs >= this.#unnumberedUntilMs
  }

  /** Handles the reply to `request`. */
  onSessionReply(line: string): void {
    const nowMs = this.#clock.monotonicMs()
    const [word, id = ''] = line.split(' ')
    if (this.#session) return // another connection opened one first
    if (word === SESSION_REPLY && /^\d{1,16}$/.test(id)) {
      this.#session = { id: Number(id), lastNumber: 0, heard: 0, open: new Set() }
      this.#usedMs = nowMs
    } else {
      const isUnsupported =
        line === 'ERROR' || line.startsWith('SERVER_ERROR not stored: not a command')
      if (!this.#updateShardCount(line))
        this.#unnumberedUntilMs = nowMs + (isUnsupported ? UNSUPPORTED_MS : REFUSED_MS)
      if (!isUnsupported) this.#onRefused(nowMs)
    }
  }

  /**
   * A rejection may report a new shard count. A session with any shard then suffices, because its
   * replies say where keys have migrated. Released clients match this text too, so it is frozen.
   * @returns whether `request` changed.
   */
  #updateShardCount(refusal: string): boolean {
    const [, reported] = /the cluster has (one|\d+) shard/.exec(refusal) ?? []
    if (reported === undefined) return false
    const count = reported === 'one' ? 1 : Number(reported)
    const before = this.request
    this.#isBorrowed = this.#shard.index >= count
    this.request = requestFor({ index: this.#isBorrowed ? 0 : this.#shard.index, count })
    return this.request !== before
  }

  /** Handles a redirect. If the session was borrowed from shard 0, this shard may exist again. */
  moved(): void {
    if (!this.#isBorrowed) return
    this.#isBorrowed = false
    this.#session = null
    this.request = requestFor(this.#shard)
  }

  /** Whether `next` has no number only because too many calls are pending. */
  get isExhausted(): boolean {
    const session = this.#session
    return session !== null && session.lastNumber >= session.heard + AHEAD_MAX
  }

  /** Whether new numbers belong to the same session as this one. */
  continues({ session }: CallNumber): boolean {
    return session === this.#session
  }

  /** The next sequence number; null if none is available. */
  next(nowMs: number): CallNumber | null {
    const session = this.#session
    if (!session || this.isExhausted) return null
    this.#usedMs = nowMs
    const number = ++session.lastNumber
    session.open.add(number)
    return { session, number }
  }

  /** Marks a call as settled: the cluster may forget its outcome, and will never apply it later. */
  end({ session, number }: CallNumber): void {
    session.open.delete(number)
    while (session.heard < session.lastNumber && !session.open.has(session.heard + 1)) {
      session.heard++
    }
  }

  /** Discards a session that the cluster no longer knows. */
  onSessionExpired({ session }: CallNumber): void {
    if (this.#session === session) this.#session = null
  }
}

function requestFor({ index, count }: ShardPosition): string {
  return count === 1 ? 'session\r\n' : `session ${index} ${count}\r\n`
}

/** The `once` line that precedes the request. @param after See `Once`. */
export function lineOf({ session: { id, heard }, number }: CallNumber, after = 0): string {
  return onceLine({ session: id, number, heard, after })
}
