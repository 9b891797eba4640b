/**
 * How one login reaches one shard: its connections to the shard's servers, the session that numbers
 * its writes, and the search for a new leader when a server falls silent.
 *
 * A route has no timer. Its owner calls `check` while requests are pending.
 */
import type { Io } from '../../io/io.ts'
import type { ShardPosition } from '../../protocol/cluster/shard-state.ts'
import type { ConnectionLoss, ConnectionOwner, ServerConnection } from './connection.ts'
import type { Directory } from './directory.ts'
import { type ReadCounts, ReadGate, type ReadGateOwner } from './read-gate.ts'
import type { Refresher } from './refresher.ts'
import { WriteSequencer } from './sequencer.ts'
import { type Destination, type LaneName, Servers } from './servers.ts'

/** After this much silence, other servers are asked whether the leader has changed. */
export const SUSPECT_MS = 50
/** After this much, a server gets no further requests until it replies. */
export const STALL_MS = 1_000
const CONNECT_MS = 1_000

export interface RouteOwner {
  /**
   * Whether it sends the writes of many clients in order (`after`). It then numbers them itself,
   * and waits for a number where a route would send a write without one.
   */
  readonly ordersWrites: boolean
  readonly readCounts: ReadCounts
  /** Opens the missing read connections to the voters, which confirm reads (read-gate.ts). */
  connectVoters(nowMs: number): void
  onOpen(connection: ServerConnection): void
  /** Requests that had to wait may be accepted now. */
  onRoom(): void
  /** Called after all replies of a chunk. */
  onReplies(): void
  /** Called at each check while a reply is overdue, or a deposed leader is silent. */
  onStalled(connection: ServerConnection, isNew: boolean): void
  onLost(connection: ServerConnection, loss: ConnectionLoss): void
  onClosed(): void
}

export class ShardRoute implements ReadGateOwner {
  readonly position: ShardPosition
  readonly servers: Servers
  readonly numbers: WriteSequencer
  readonly refresher: Refresher
  /** The last reason why a server could not be used. */
  why: string | null = null
  readonly counts: ReadCounts
  readonly #io: Io
  readonly #directory: Directory
  readonly #owner: RouteOwner
  /** The version of the directory that `servers` reflects. */
  #version = -1

  /** @param io Its streams log in. */
  constructor(io: Io, directory: Directory, position: ShardPosition, owner: RouteOwner) {
    this.position = position
    this.counts = owner.readCounts
    this.#io = io
    this.#directory = directory
    this.#owner = owner
    this.refresher = directory.refresherOf(position)
    this.numbers = new WriteSequencer({
      io,
      shard: position,
      insists: owner.ordersWrites,
      onRefused: (why) => {
        this.why = why
        this.refresher.soon()
      },
      onAnswered: (connection) => {
        connection.scheduleFlush()
        owner.onRoom()
      },
    })
    this.servers = new Servers(directory.withClusterCheck(io), {
      reads: this.#ownerOf('reads'),
      writes: this.#ownerOf('writes'),
    })
    this.followDirectory()
  }

  #ownerOf(lane: LaneName): ConnectionOwner {
    const owner = this.#owner
    const needsSession = lane === 'writes' && !owner.ordersWrites
    return {
      probes: owner.ordersWrites,
      mayWrite: (connection, nowMs) => !needsSession || this.numbers.prepare(connection, nowMs),
      onOpen: (connection) => {
        if (lane === 'reads') connection.gate = new ReadGate(this.#io, connection, this)
        else connection.acceptProvisional(this.#io.clock.monotonicMs())
        this.servers.onOpen(connection)
        owner.onOpen(connection)
      },
      onReplies: (wasBlocked) => {
        if (wasBlocked) owner.onRoom()
        owner.onReplies()
      },
      onLost: (connection, loss) => {
        this.servers.onLost(connection)
        this.why = loss.why
        owner.onLost(connection, loss)
      },
      onClosed: (connection) => {
        this.servers.onClosed(connection)
        owner.onClosed()
      },
    }
  }

  /** Applies the directory's latest reply. @returns whether it was new. */
  followDirectory(): boolean {
    const directory = this.#directory
    if (this.#version === directory.version) return false
    this.#version = directory.version
    this.servers.update(directory.newest(this.position) ?? directory.seeds)
    return true
  }

  /** Chooses the connection for a request; null if no server may be tried now. */
  choose(request: Destination, nowMs: number): ServerConnection | null {
    const connection = this.servers.choose(request, nowMs)
    const isSecondBest = request.isLocal ? !connection : !this.servers.isLeader(connection)
    if (isSecondBest) this.refresher.soon()
    return connection
  }

  votersBeside(connection: ServerConnection): ServerConnection[] {
    return this.servers.votersBeside(connection)
  }

  prepareVoters(connection: ServerConnection, nowMs: number): boolean {
    const { servers } = this
    if (servers.isLeader(connection)) this.#owner.connectVoters(nowMs)
    return servers.hasQuorumWith(connection, nowMs - SUSPECT_MS)
  }

  onDeposed(): void {
    this.refresher.soon()
  }

  /** Adds to the reason for a failure that this client has refused another cluster, if it has. */
  explain(why: string): string {
    const { whyStaying } = this.#directory
    return whyStaying === null || why.includes(whyStaying) ? why : `${why}; ${whyStaying}`
  }

  /**
   * Handles silent servers, closes connections that are not needed, and refreshes the directory.
   * @returns when to check again.
   */
  check(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const connection of this.servers.connections) {
      if (!connection.isLost) nextMs = Math.min(nextMs, this.#checkConnection(connection, nowMs))
    }
    return Math.min(nextMs, this.refresher.poll(nowMs))
  }

  #checkConnection(connection: ServerConnection, nowMs: number): number {
    const whyUnneeded = this.servers.whyUnneeded(connection)
    const sinceMs = connection.silentSinceMs
    if (whyUnneeded !== null && connection.isIdle) connection.abandon(whyUnneeded)
    if (connection.isLost || sinceMs === null) return Number.POSITIVE_INFINITY
    if (nowMs < sinceMs + SUSPECT_MS) return sinceMs + SUSPECT_MS
    const isReplaced = connection.isDeposed && this.servers.hasLeader
    if (this.servers.isLastLeader(connection)) this.refresher.suspect(connection.server, nowMs)
    const dueMs = sinceMs + (connection.isOpen ? STALL_MS : CONNECT_MS)
    if (nowMs < dueMs && !isReplaced) return dueMs
    if (!connection.isOpen) {
      const why = `did not accept the connection within ${CONNECT_MS} ms`
      connection.abandon(isReplaced ? 'does not answer' : why)
      return Number.POSITIVE_INFINITY
    }
    const isNew = !connection.isStalled
    connection.isStalled = true
    this.#owner.onStalled(connection, isNew)
    if (connection.isIdle) connection.abandon('does not answer')
    return Number.POSITIVE_INFINITY
  }

  close(): void {
    for (const connection of this.servers.connections) connection.abandon('is not needed any more')
  }
}
