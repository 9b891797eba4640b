/**
 * Numbers a client's writes, so that one may be sent again when nobody can say what became of it: the
 * cluster applies each number once.
 *
 * The numbers count within a session. The cluster opens it when a connection asks, before the first
 * write, and ends it when it was not used for a minute. Without one, writes have no number: servers
 * of earlier versions know no sessions.
 *
 * A session belongs to one shard, so each shard's writes have numbers of their own.
 */
import type { Clock } from '../io/io.ts'
import type { ShardPlace } from '../protocol/cluster/shard-map.ts'
import { onceLine, SESSION_REPLY } from '../protocol/commands/session-lines.ts'

/** The cluster keeps outcomes of a client up to so many numbers behind the oldest that it waits for. */
const AHEAD_MAX = 10_000
/** A session that was not used for so long may be over soon, and another one is opened. */
const IDLE_MS = 20_000
/** When to ask again after a refusal: of servers that know no sessions, and for another reason. */
const UNKNOWN_MS = 60_000
const REFUSED_MS = 1_000

interface WriteSession {
  readonly id: number
  lastNumber: number
  /** All numbers up to this one belong to calls that have ended. */
  heard: number
  readonly open: Set<number>
}

/** The number of a call. It is sent with each attempt. */
export interface CallNumber {
  readonly session: WriteSession
  readonly number: number
}

export class Numbers {
  /** Asks a server for a session. */
  request: string
  readonly #shard: ShardPlace
  readonly #clock: Clock
  readonly #onRefused: (nowMs: number) => void
  #session: WriteSession | null = null
  /** Whether sessions are asked of the first shard, as its own one has ended. */
  #isBorrowed = false
  #usedMs = 0
  /** Until then writes have no number. */
  #withoutUntilMs = 0

  /** @param onRefused A server knows sessions and opens none: the cluster may have other shards by now. */
  constructor(clock: Clock, shard: ShardPlace, onRefused: (nowMs: number) => void) {
    this.#onRefused = onRefused
    this.#shard = shard
    this.request = requestFor(shard)
    this.#clock = clock
  }

  /** Whether a connection is to ask for a session before it sends further writes. */
  mustAsk(nowMs: number): boolean {
    if (this.#session && nowMs - this.#usedMs > IDLE_MS) this.#session = null
    return this.#session === null && nowMs >= this.#withoutUntilMs
  }

  /** The answer to `request`. */
  answered(line: string): void {
    const nowMs = this.#clock.monotonicMs()
    const [word, id = ''] = line.split(' ')
    if (this.#session) return // another connection has asked too, and was faster
    if (word === SESSION_REPLY && /^\d{1,16}$/.test(id)) {
      this.#session = { id: Number(id), lastNumber: 0, heard: 0, open: new Set() }
      this.#usedMs = nowMs
    } else {
      const isUnknown =
        line === 'ERROR' || line.startsWith('SERVER_ERROR not stored: not a command')
      if (!this.#takeCount(line))
        this.#withoutUntilMs = nowMs + (isUnknown ? UNKNOWN_MS : REFUSED_MS)
      if (!isUnknown) this.#onRefused(nowMs)
    }
  }

  /**
   * A refusal may tell that the number of shards has changed. A session of any shard will do then: its answers
   * say where keys have moved to.
   * @returns whether there is something else to ask for now.
   */
  #takeCount(refusal: string): boolean {
    const [, told] = /the cluster has (one|\d+) shard/.exec(refusal) ?? []
    if (told === undefined) return false
    const count = told === 'one' ? 1 : Number(told)
    const before = this.request
    this.#isBorrowed = this.#shard.index >= count
    this.request = requestFor({ index: this.#isBorrowed ? 0 : this.#shard.index, count })
    return this.request !== before
  }

  /** A key is not of the session's shard. If that stood in for one that had ended, this one may be back. */
  moved(): void {
    if (!this.#isBorrowed) return
    this.#isBorrowed = false
    this.#session = null
    this.request = requestFor(this.#shard)
  }

  /** The next number; null if writes have none now. */
  next(nowMs: number): CallNumber | null {
    const session = this.#session
    if (!session || session.lastNumber >= session.heard + AHEAD_MAX) return null
    this.#usedMs = nowMs
    const number = ++session.lastNumber
    session.open.add(number)
    return { session, number }
  }

  /** The call has ended: the cluster may forget its outcome, and never applies it from now on. */
  end({ session, number }: CallNumber): void {
    session.open.delete(number)
    while (session.heard < session.lastNumber && !session.open.has(session.heard + 1)) {
      session.heard++
    }
  }

  /** The cluster does not know this session any more. */
  over({ session }: CallNumber): void {
    if (this.#session === session) this.#session = null
  }
}

function requestFor({ index, count }: ShardPlace): string {
  return count === 1 ? 'session\r\n' : `session ${index} ${count}\r\n`
}

/** The line that goes before the request. */
export function lineOf({ session: { id, heard }, number }: CallNumber): string {
  return onceLine({ session: id, number, heard })
}
