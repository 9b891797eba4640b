/** A route that many clients share: those that wait for it, and the windows of its links. */

import type { ConnectionLoss, ServerConnection } from '../client/cluster/connection.ts'
import type { Directory } from '../client/cluster/directory.ts'
import type { ReadCounts } from '../client/cluster/read-gate.ts'
import { type RouteOwner, ShardRoute, STALL_MS } from '../client/cluster/route.ts'
import { LANES, type Lane, type LaneName } from '../client/cluster/servers.ts'
import type { Io } from '../io/io.ts'
import type { ShardPosition } from '../protocol/cluster/shard-state.ts'
import { SpareLinks } from './spare-links.ts'
import type { Standby } from './standby.ts'
import { Window } from './window.ts'

export interface SharedRouteOwner {
  readonly directory: Directory
  readonly standby: Standby
  readonly readCounts: ReadCounts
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
export const SERVER_SILENCE_MS_MAX = 3_000

export class SharedRoute implements RouteOwner {
  readonly ordersWrites = true
  readonly readCounts: ReadCounts
  readonly route: ShardRoute
  readonly windows: Readonly<Record<LaneName, Window>>
  readonly spares: SpareLinks
  usedMs: number
  readonly #io: Io
  readonly #owner: SharedRouteOwner
  /** Callers that wait for a link to open, or for the session. */
  readonly #waiting = new Set<() => void>()
  readonly #isUsed = { reads: false, writes: false }
  #isClosed = false

  /** @param io Its streams log in. */
  constructor(io: Io, position: ShardPosition, owner: SharedRouteOwner) {
    this.#io = io
    this.#owner = owner
    this.readCounts = owner.readCounts
    this.usedMs = io.clock.monotonicMs()
    this.route = new ShardRoute(io, owner.directory, position, this)
    this.spares = new SpareLinks(this.route.servers, (lane) => {
      this.#want(lane)
      owner.standby.run()
    })
    this.windows = { reads: new Window(io), writes: new Window(io) }
  }

  followDirectory(): void {
    if (this.route.followDirectory()) this.onRoom()
  }

  /** @returns an open link; null if there is none, and then `retry` is called when there may be. */
  linkFor(isWrite: boolean, nowMs: number, retry: () => void): ServerConnection | null {
    this.usedMs = nowMs
    if (isWrite) this.#isUsed.writes = true
    else this.#isUsed.reads = true
    const link = this.route.choose(isWrite ? WRITE : READ, nowMs)
    if (link?.isOpen) return link
    this.#waiting.add(retry)
    return null
  }

  /** Whether a write may get a number. If not, `retry` is called when it may. */
  mayNumber(link: ServerConnection, nowMs: number, retry: () => void): boolean {
    const { route } = this
    if (route.numbers.prepare(link, nowMs)) {
      route.why = null
      return true
    }
    route.why ??= `server ${link.server} has not opened a session`
    this.#waiting.add(retry)
    return false
  }

  /** Asks for a link to each voter, for the kinds of requests that the clients have sent. */
  prepareFailover(): void {
    for (const name of LANES) if (this.#isUsed[name]) this.#wantVoters(name)
  }

  connectVoters(): void {
    this.#wantVoters('reads')
    this.#owner.standby.run()
  }

  #wantVoters(name: LaneName): void {
    for (const lane of this.route.servers.unconnectedVoters(name)) this.#want(lane)
  }

  #want(lane: Lane): void {
    this.#owner.standby.want(lane, (nowMs) => {
      return this.#isClosed || lane.connection ? null : this.route.servers.connect(lane, nowMs)
    })
  }

  onOpen(link: ServerConnection): void {
    this.#owner.standby.settled(link, null)
    this.onRoom()
  }

  onRoom(): void {
    if (this.#waiting.size === 0) return
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const retry of waiting) retry()
  }

  onReplies(): void {
    this.#owner.onReplies()
  }

  /** Giving up a link makes its writes without a number fail, so a deposed leader's may wait. */
  onStalled(link: ServerConnection): void {
    const { servers, refresher } = this.route
    const nowMs = this.#io.clock.monotonicMs()
    const silentMs = nowMs - (link.silentSinceMs ?? nowMs)
    const isReplaced = servers.hasLeader && !servers.isLeader(link)
    const mayLeave = isReplaced && link.isDeposed && !link.sent.some((each) => each.needsConnection)
    const hasSuccessor = () => isReplaced && servers.isLeader(servers.choose(READ, nowMs))
    refresher.soon()
    if (mayLeave || silentMs > SERVER_SILENCE_MS_MAX || (silentMs >= STALL_MS && hasSuccessor())) {
      link.abandon('does not answer')
    }
  }

  onLost(link: ServerConnection, { why, error, sent, unsent }: ConnectionLoss): void {
    // A server that no client has needed yet may have other users, which must not end the login.
    const wasStandby = this.#owner.standby.settled(link, error ?? new Error(why))
    if (!wasStandby) this.#owner.onLinkLost(error)
    if (!wasStandby && !this.#isClosed && link.state !== 'reset') this.route.refresher.soon()
    this.#io.timers.soon(() => this.onRoom())
    for (const exchange of sent) exchange.onLost?.(why, true)
    for (const exchange of unsent) exchange.onLost?.(why, false)
  }

  onClosed(): void {}

  close(): void {
    this.#isClosed = true
    this.#waiting.clear()
    this.route.close()
  }
}
