/**
 * Tracks a shard's servers and the connections to them, and chooses a connection for each request.
 *
 * Reads and writes use separate connections, opened on demand. Replies keep their order, so a read
 * would otherwise wait for the sync of every write before it.
 *
 * An unreachable server is retried with backoff; an unresponsive one gets no requests until it
 * replies. Servers of other shards get requests only while all of this shard's servers are
 * unreachable, so a leaderless shard puts no load on the others.
 */
import { type Address, addressText, type Io } from '../../io/io.ts'
import { backoffMs } from '../backoff.ts'
import { type ConnectionOwner, ServerConnection } from './connection.ts'
import type { ShardServers } from './status-reply.ts'

export const LANES = ['reads', 'writes'] as const
export type LaneName = (typeof LANES)[number]

/** One of a server's connections, or the time at which it may be reopened. */
export interface Lane {
  readonly address: Address
  readonly name: LaneName
  connection: ServerConnection | null
  failureCount: number
  /** Whether the last connection attempt failed before it opened. */
  isUnreachable: boolean
  retryAtMs: number
}

interface Server {
  readonly address: Address
  /** Whether the server belongs to another shard. */
  isOther: boolean
  readonly reads: Lane
  readonly writes: Lane
  /** Further lanes for writes, which only a proxy adds. */
  readonly spares: Lane[]
}

/** What decides where a request is sent. */
export interface Destination {
  readonly isRead: boolean
  readonly isLocal: boolean
}

export function laneOf({ isRead }: Destination): LaneName {
  return isRead ? 'reads' : 'writes'
}

/** How long a server is avoided after it has stalled. */
const AVOID_MS = 1_000
/** The additional pause before `connectVoters` tries a server again: per failure, and at most. */
const VOTER_PAUSE_MS = { step: 500, most: 30_000 } as const

export class Servers {
  readonly #io: Io
  readonly #owners: Readonly<Record<LaneName, ConnectionOwner>>
  /** By address, in the order in which to try them. */
  #servers = new Map<string, Server>()
  #leader: Server | null = null
  /** The last server that was named as the leader, even if none is now. */
  #lastLeader: Server | null = null
  #voters: readonly Server[] = []
  /** The server for local reads. It is sticky, so that successive reads rarely go back in time. */
  #local: Server | null = null
  /** All connections that are not closed yet. */
  readonly #lanes = new Map<ServerConnection, Lane>()

  /** @param owners They must pass on the events `onOpen`, `onLost` and `onClosed`. */
  constructor(io: Io, owners: Readonly<Record<LaneName, ConnectionOwner>>) {
    this.#io = io
    this.#owners = owners
  }

  /** The addresses of this shard's servers, its leader first. */
  get addresses(): Address[] {
    return this.#own.map(({ address }) => address)
  }

  get #own(): Server[] {
    return [...this.#servers.values()].filter(({ isOther }) => !isOther)
  }

  get connections(): Iterable<ServerConnection> {
    return this.#lanes.keys()
  }

  get connectionCount(): number {
    return this.#lanes.size
  }

  get hasLeader(): boolean {
    return this.#leader !== null
  }

  isLeader(connection: ServerConnection | null): boolean {
    return leadsTo(connection, this.#leader)
  }

  /** Like `isLeader`, but also true while that leader's successor is unknown. */
  isLastLeader(connection: ServerConnection): boolean {
    return leadsTo(connection, this.#lastLeader)
  }

  /** Whether a leader is known, and has neither refused a connection nor stalled. */
  get isLeaderResponsive(): boolean {
    const leader = this.#leader
    const isFailing = ({ isUnreachable, connection }: Lane) =>
      isUnreachable || connection?.isStalled
    return leader !== null && !isFailing(leader.reads) && !isFailing(leader.writes)
  }

  update({ servers, others, leader, voters }: ShardServers): void {
    const before = this.#servers
    this.#servers = new Map()
    const own = leader ? [leader, ...servers] : servers
    for (const [at, address] of [...own, ...others].entries()) {
      const name = addressText(address)
      if (this.#servers.has(name)) continue
      const server = before.get(name) ?? createServer(address)
      server.isOther = at >= own.length
      this.#servers.set(name, server)
    }
    this.#voters = voters.flatMap((address) => this.#servers.get(addressText(address)) ?? [])
    this.#leader = leader ? (this.#servers.get(addressText(leader)) ?? null) : null
    if (this.#leader) {
      markDeposed(this.#lastLeader, true)
      markDeposed(this.#leader, false)
      this.#lastLeader = this.#leader
    }
    // A server that left the cluster may never apply another entry, so local reads go elsewhere.
    if (this.#local && this.#servers.get(addressText(this.#local.address)) !== this.#local) {
      this.#local = null
    }
  }

  /** Chooses the connection for a request; null if no server may be tried now. */
  choose(request: Destination, nowMs: number): ServerConnection | null {
    const { isLocal } = request
    const lane = laneOf(request)
    const preferred = (isLocal ? this.#local : this.#leader)?.[lane] ?? null
    const own = preferred?.connection?.acceptsRequests() ? preferred.connection : null
    if (own && isTrusted(preferred)) return own
    // Reconnect to a failed server in the background while another server gets the request. The
    // failed server gets requests again once it has accepted this client.
    const tried = own ?? (!isLocal && preferred ? this.connect(preferred, nowMs) : null)
    const connection = tried && isTrusted(preferred) ? tried : this.#chooseAny(lane, nowMs)
    if (connection && isLocal) {
      for (const server of this.#servers.values()) {
        if (server[lane].connection === connection) this.#local = server
      }
    }
    return connection
  }

  /**
   * Prefers an open connection, then a server that has not failed, then any that may be tried. The
   * last leader's connection comes first: a server that reports no leader may itself be cut off.
   */
  #chooseAny(name: LaneName, nowMs: number): ServerConnection | null {
    const own = this.#own.map((server) => server[name])
    const isOwnGone = own.every(({ isUnreachable }) => isUnreachable)
    const lanes = isOwnGone ? [...this.#servers.values()].map((server) => server[name]) : own
    const usable = lanes.filter(
      ({ connection }) => connection?.isOpen && connection.acceptsRequests(),
    )
    const open = usable.find((lane) => lane === this.#lastLeader?.[name]) ?? usable[0]
    if (open) return open.connection
    const fresh = lanes.filter((lane) => lane.failureCount === 0)
    const opening = lanes.filter(({ connection }) => connection !== null)
    for (const lane of [...fresh, ...opening, ...lanes]) {
      const connection = this.connect(lane, nowMs)
      if (connection) return connection
    }
    return null
  }

  /** The lane's connection, opened if needed; null if it accepts no requests or is in backoff. */
  connect(lane: Lane, nowMs: number): ServerConnection | null {
    if (lane.connection) return lane.connection.acceptsRequests() ? lane.connection : null
    if (lane.retryAtMs > nowMs) return null
    lane.connection = new ServerConnection(this.#io, lane.address, this.#owners[lane.name])
    this.#lanes.set(lane.connection, lane)
    return lane.connection
  }

  /** The leader's spare lanes; null unless this is its main connection for writes. */
  sparesBeside(connection: ServerConnection): readonly Lane[] | null {
    return this.#leader?.writes.connection === connection ? this.#leader.spares : null
  }

  /** Adds a spare lane to the leader, if there is one. */
  addSpare(): Lane | null {
    if (!this.#leader) return null
    const lane = createLane(this.#leader.address, 'writes')
    this.#leader.spares.push(lane)
    return lane
  }

  /** The voters' lanes of this name that have no connection. */
  unconnectedVoters(name: LaneName): Lane[] {
    return this.#voters.map((server) => server[name]).filter(({ connection }) => !connection)
  }

  /** The other voters' read connections that accept requests. */
  votersBeside(connection: ServerConnection): ServerConnection[] {
    const open: ServerConnection[] = []
    for (const { reads } of this.#voters) {
      const other = reads.connection
      if (other?.isOpen && other !== connection && other.acceptsRequests()) open.push(other)
    }
    return open
  }

  /**
   * Whether this connection leads to the leader, and enough voters for a quorum are responsive.
   * @param overdueMs A voter that has been silent since this time is not.
   */
  hasQuorumWith(connection: ServerConnection, overdueMs: number): boolean {
    const isResponsive = ({ silentSinceMs }: ServerConnection) =>
      (silentSinceMs ?? Number.POSITIVE_INFINITY) > overdueMs
    const count = this.votersBeside(connection).filter(isResponsive).length
    return this.isLeader(connection) && count > 0 && 2 * (count + 1) > this.#voters.length
  }

  /** Opens the voters' read connections. No request waits for them, so failures pause for long. */
  connectVoters(nowMs: number): void {
    for (const lane of this.unconnectedVoters('reads')) {
      const pauseMs = Math.min(lane.failureCount * VOTER_PAUSE_MS.step, VOTER_PAUSE_MS.most)
      if (nowMs >= lane.retryAtMs + pauseMs) this.connect(lane, nowMs)
    }
  }

  onOpen(connection: ServerConnection): void {
    const lane = this.#lanes.get(connection) as Lane
    lane.failureCount = 0
    lane.isUnreachable = false
  }

  /** Call it before the connection's requests are sent elsewhere. */
  onLost(connection: ServerConnection): void {
    const { state, isStalled } = connection
    const lane = this.#lanes.get(connection) as Lane
    lane.connection = null
    if (state === 'reset') return
    lane.failureCount++
    lane.isUnreachable = state === 'unreachable'
    // An unresponsive server may still accept connections immediately, so wait longer.
    const pauseMs = isStalled ? AVOID_MS : backoffMs(lane.failureCount, this.#io.random)
    lane.retryAtMs = this.#io.clock.monotonicMs() + pauseMs
  }

  onClosed(connection: ServerConnection): void {
    this.#lanes.delete(connection)
  }

  /** Why a connection is not needed once it is idle; null if it is. */
  whyUnneeded(connection: ServerConnection): string | null {
    const server = this.#servers.get(connection.server)
    if (!server) return 'left the cluster'
    const isSpare = server.spares.some((lane) => lane.connection === connection)
    const isUnneeded = isSpare ? server !== this.#lastLeader : server.isOther && this.#isOwnOpen
    return isUnneeded ? 'is not needed any more' : null
  }

  get #isOwnOpen(): boolean {
    return this.#own.some((server) => LANES.some((name) => server[name].connection?.isOpen))
  }

  /** The earliest time at which a server's backoff ends. */
  nextRetryMs(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const { reads, writes } of this.#servers.values()) {
      for (const { connection, retryAtMs } of [reads, writes]) {
        if (!connection && retryAtMs > nowMs) nextMs = Math.min(nextMs, retryAtMs)
      }
    }
    return nextMs
  }
}

/** Whether the lane may be given requests before its connection is open. */
function isTrusted(lane: Lane | null): boolean {
  return lane !== null && (lane.failureCount === 0 || lane.connection?.isOpen === true)
}

function leadsTo(connection: ServerConnection | null, server: Server | null): boolean {
  if (connection === null || server === null) return false
  if (server.reads.connection === connection || server.writes.connection === connection) return true
  return server.spares.some((lane) => lane.connection === connection)
}

function markDeposed(server: Server | null, isDeposed: boolean): void {
  for (const { connection } of server ? [server.reads, server.writes, ...server.spares] : []) {
    if (connection) connection.isDeposed = isDeposed
  }
}

function createLane(address: Address, name: LaneName): Lane {
  return { address, name, connection: null, failureCount: 0, isUnreachable: false, retryAtMs: 0 }
}

function createServer(address: Address): Server {
  return {
    address,
    isOther: false,
    reads: createLane(address, 'reads'),
    writes: createLane(address, 'writes'),
    spares: [],
  }
}
