/**
 * Assigns sequence numbers to a client's writes. The cluster applies each number at most once, so a
 * write with an unknown outcome is idempotent and can be resent.
 *
 * Numbers are scoped to a session, which belongs to one shard. It is requested before the first
 * write, and the cluster expires it after a minute without use.
 */
import type { Io } from '../../io/io.ts'
import type { ShardPosition } from '../../protocol/cluster/shard-state.ts'
import { onceLine, SESSION_REPLY } from '../../protocol/commands/session-lines.ts'
import {
  type ErrorKind,
  errorReplyOf,
  shardCountIn,
} from '../../protocol/memcached/error-replies.ts'
import { quickBackoffMs } from '../backoff.ts'
import type { Exchange, ServerConnection } from './connection.ts'

/** The cluster stores outcomes for at most this many numbers past the oldest pending one. */
const AHEAD_MAX = 10_000
/** A session idle for this long may expire soon, so a new one is opened. */
const IDLE_MS = 20_000
/** Delay before requesting a session again after an error. */
const REFUSED_MS = 1_000
/** How long a request for a session keeps its connection from counting as idle. */
const REQUEST_MS_MAX = 10_000

/** The refusals of a session that end with a failover. */
const TRANSIENT: readonly ErrorKind[] = ['notStored', 'unknown', 'unavailable']

interface Session {
  readonly id: number
  lastNumber: number
  /** All writes up to this sequence number have settled. Sent as `heard` in the `once` line. */
  heard: number
  readonly open: Set<number>
}

/** A write's sequence number, sent with each attempt. */
export interface WriteNumber {
  readonly session: Session
  readonly number: number
}

export interface SequencerOptions {
  readonly io: Io
  readonly shard: ShardPosition
  /**
   * Whether writes wait for a number while a shard has no leader or a session has no numbers left.
   * Otherwise they are sent without one.
   */
  readonly insists: boolean
  /** A server opened no session, as after resharding. */
  onRefused(why: string, nowMs: number): void
  /** A request for a session has been answered, so `prepare` may succeed. */
  onAnswered(connection: ServerConnection): void
}

export class WriteSequencer {
  readonly #options: SequencerOptions
  /** The request line that opens a session. */
  #request: string
  #session: Session | null = null
  /** The connections on which a session is being requested. */
  readonly #requesting = new WeakSet<ServerConnection>()
  /** Whether sessions are requested from shard 0 because this shard was removed. */
  #isBorrowed = false
  #usedMs = 0
  /** Until this time, writes carry no sequence number. */
  #unnumberedUntilMs = 0
  /** Consecutive transient refusals, and when to ask again. */
  #refusalCount = 0
  #retryAtMs = 0

  constructor(options: SequencerOptions) {
    this.#options = options
    this.#request = requestFor(options.shard)
  }

  /** Whether `next` may be called. If not, this requests a session on the open connection. */
  prepare(connection: ServerConnection, nowMs: number): boolean {
    // A write that stays in doubt must not block all others, so they get a new session.
    const isUsedUp = this.#options.insists && this.#isExhausted
    if (isUsedUp || this.#isIdle(nowMs)) this.#session = null
    if (this.#session || nowMs < this.#unnumberedUntilMs) return true
    if (!this.#requesting.has(connection) && nowMs >= this.#retryAtMs) this.#ask(connection, nowMs)
    return false
  }

  #ask(connection: ServerConnection, askedMs: number): void {
    const { clock } = this.#options.io
    const exchange: Exchange = {
      isAwaited: () => clock.monotonicMs() < askedMs + REQUEST_MS_MAX,
      writeTo: (output) => output.add(this.#request, null),
      onValueStart: () => {},
      onValuePart: () => {},
      onStatistic: () => {},
      onReply: (line) => {
        this.#requesting.delete(connection)
        // Another connection may have opened a session first.
        if (!this.#session) this.#handleReply(line, clock.monotonicMs())
        this.#options.onAnswered(connection)
      },
    }
    this.#requesting.add(connection)
    connection.sendFirst(exchange, askedMs)
  }

  #handleReply(line: string, nowMs: number): void {
    const { insists, io, onRefused } = this.#options
    const [word, id = ''] = line.split(' ')
    if (word === SESSION_REPLY && /^\d{1,16}$/.test(id)) {
      this.#session = { id: Number(id), lastNumber: 0, heard: 0, open: new Set() }
      this.#usedMs = nowMs
      this.#refusalCount = 0
      return
    }
    const refusal = errorReplyOf(line)
    const count = refusal && shardCountIn(refusal)
    const isOutdated = count !== null && this.#adoptShardCount(count)
    if (insists && refusal && TRANSIENT.includes(refusal.kind)) {
      this.#retryAtMs = nowMs + quickBackoffMs(++this.#refusalCount, io.random)
    } else if (!isOutdated) this.#unnumberedUntilMs = nowMs + REFUSED_MS
    onRefused(refusal?.reason ?? line, nowMs)
  }

  /**
   * After resharding, a session with any shard suffices, because its replies say where keys have
   * migrated.
   * @returns whether the request for a session has changed.
   */
  #adoptShardCount(count: number): boolean {
    const { index } = this.#options.shard
    const before = this.#request
    this.#isBorrowed = index >= count
    this.#request = requestFor({ index: this.#isBorrowed ? 0 : index, count })
    return this.#request !== before
  }

  /** Handles a redirect. If the session was borrowed from shard 0, this shard may exist again. */
  moved(): void {
    if (!this.#isBorrowed) return
    this.#isBorrowed = false
    this.#session = null
    this.#request = requestFor(this.#options.shard)
  }

  #isIdle(nowMs: number): boolean {
    return nowMs - this.#usedMs > IDLE_MS
  }

  get #isExhausted(): boolean {
    const session = this.#session
    return session !== null && session.lastNumber >= session.heard + AHEAD_MAX
  }

  /** Whether new numbers belong to the same session as this one. */
  continues({ session }: WriteNumber): boolean {
    return session === this.#session
  }

  /** The next sequence number; null if none is available. */
  next(nowMs: number): WriteNumber | null {
    const session = this.#session
    if (!session || this.#isExhausted || this.#isIdle(nowMs)) return null
    this.#usedMs = nowMs
    const number = ++session.lastNumber
    session.open.add(number)
    return { session, number }
  }

  /** Discards a session that the cluster no longer knows. */
  onSessionExpired({ session }: WriteNumber): void {
    if (this.#session === session) this.#session = null
  }
}

/** Marks a write as settled: the cluster may forget its outcome, and will never apply it later. */
export function release({ session, number }: WriteNumber): void {
  session.open.delete(number)
  while (session.heard < session.lastNumber && !session.open.has(session.heard + 1)) {
    session.heard++
  }
}

function requestFor({ index, count }: ShardPosition): string {
  return count === 1 ? 'session\r\n' : `session ${index} ${count}\r\n`
}

/** The `once` line that precedes the request. @param after See `Once`. */
export function onceLineOf({ session: { id, heard }, number }: WriteNumber, after = 0): string {
  return onceLine({ session: id, number, heard, after })
}
