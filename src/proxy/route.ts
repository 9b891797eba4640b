/**
 * How one login reaches one shard: its links to the shard's servers, and the session that numbers
 * its writes. Server selection, backoff and numbering are the library's.
 */
import { backoffMs } from '../client/backoff.ts'
import type { ShardServers } from '../client/directory.ts'
import { WriteSequencer } from '../client/numbers.ts'
import { Servers } from '../client/servers.ts'
import type { Address, Io } from '../io/io.ts'
import type { ShardPosition } from '../protocol/cluster/shard-map.ts'
import { OLDER_SERVERS } from '../protocol/memcached/replies.ts'
import { type Exchange, Link } from './link.ts'

export interface RouteOwner {
  /** Asks the directory again soon. */
  refreshSoon(position: ShardPosition): void
  onReplies(): void
  /** @param error Why a link was closed. */
  onLinkLost(error: Error | null): void
}

const READ = { isRead: true, isLocal: false }
const WRITE = { isRead: false, isLocal: false }
/**
 * A silent link is given up after this long even if no other server is known to lead. It exceeds
 * the servers' default request timeout, so that their definite errors arrive first.
 */
export const SILENCE_MS_MAX = 3_000
/** Retries are at most this many doublings apart, so that a failover is noticed quickly. */
export const BACKOFF_STEPS_MAX = 4
/** Refusals of a session that last: writes then go without a number. */
const NO_SESSIONS = new RegExp(
  `^(ERROR|CLIENT_ERROR|SERVER_ERROR (out of|too many|not stored: (not a command|${OLDER_SERVERS})))`,
)

export class Route {
  readonly position: ShardPosition
  readonly numbers: WriteSequencer
  /** Why the last request could not be sent. */
  why = 'no server is known'
  usedMs: number
  readonly #io: Io
  readonly #owner: RouteOwner
  readonly #servers: Servers<Link>
  /** Callers that wait for a link to open, or for the session. */
  readonly #waiting = new Set<() => void>()
  #isOpeningSession = false
  #sessionFailureCount = 0
  #sessionDueMs = 0

  /** @param io Its streams log in. */
  constructor(io: Io, position: ShardPosition, owner: RouteOwner) {
    this.#io = io
    this.position = position
    this.#owner = owner
    this.usedMs = io.clock.monotonicMs()
    this.numbers = new WriteSequencer(io.clock, position, () => this.refreshSoon())
    this.#servers = new Servers(io, (address, _lane, events) => {
      return new Link(io, address, {
        onOpen: () => {
          events.onOpen()
          this.#wake()
        },
        onReplies: () => owner.onReplies(),
        onLost: (why, error) => {
          events.onLost()
          this.why = why
          owner.onLinkLost(error)
          this.refreshSoon()
          io.timers.soon(() => this.#wake())
        },
        onClosed: events.onClosed,
      })
    })
  }

  /** The shard's servers, its leader first. */
  get addresses(): Address[] {
    return this.#servers.addresses
  }

  get linkCount(): number {
    return this.#servers.openCount
  }

  update(servers: ShardServers): void {
    this.#servers.update(servers)
    this.#wake()
  }

  refreshSoon(): void {
    this.#owner.refreshSoon(this.position)
  }

  /** @returns an open link; null if there is none, and then `retry` is called when there may be. */
  linkFor(isWrite: boolean, nowMs: number, retry: () => void): Link | null {
    this.usedMs = nowMs
    const link = this.#servers.choose(isWrite ? WRITE : READ, nowMs)
    if (!this.#servers.isLeader(link)) this.refreshSoon()
    if (link?.isOpen && !link.isFull) return link
    this.#waiting.add(retry)
    return null
  }

  /** Whether `numbers.next` may be called. If not, `retry` is called when it may be. */
  mayNumber(link: Link, nowMs: number, retry: () => void): boolean {
    if (!this.numbers.needsSession(nowMs)) return !this.numbers.isExhausted
    this.#waiting.add(retry)
    if (this.#isOpeningSession || nowMs < this.#sessionDueMs) return false
    this.#isOpeningSession = true
    this.why = `server ${link.server} has not opened a session`
    link.send(this.#sessionRequest, this.numbers.request, null, nowMs)
    return false
  }

  readonly #sessionRequest: Exchange = {
    onFragment: () => {},
    onLost: () => {
      this.#isOpeningSession = false
    },
    onReply: (line) => {
      this.#isOpeningSession = false
      // Unlike the library, the proxy waits out a failover instead of sending unnumbered writes.
      const isFinal = !line.startsWith('SERVER_ERROR') || NO_SESSIONS.test(line)
      if (isFinal || / the cluster has (one|\d+) shard/.test(line))
        this.numbers.onSessionReply(line)
      if (isFinal) this.#sessionFailureCount = 0
      else {
        const steps = Math.min(++this.#sessionFailureCount, BACKOFF_STEPS_MAX)
        this.#sessionDueMs = this.#io.clock.monotonicMs() + backoffMs(steps, this.#io.random)
        this.why = line.replace(/^SERVER_ERROR [^:]*: /, '')
        this.refreshSoon()
      }
      this.#wake()
    },
  }

  #wake(): void {
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const retry of waiting) retry()
  }

  /** Gives up links that do not open, and silent ones if another server leads. */
  check(nowMs: number): void {
    this.#servers.check(nowMs, (link) => {
      this.refreshSoon()
      const isLate = nowMs - (link.unresponsiveSinceMs ?? nowMs) > SILENCE_MS_MAX
      const isReplaced = () =>
        !this.#servers.isLeader(link) && this.#servers.isLeader(this.#servers.choose(READ, nowMs))
      if (isLate || isReplaced()) link.abandon('does not answer')
    })
  }

  close(): void {
    this.#waiting.clear()
    this.#servers.close()
  }
}
