/**
 * Tracks the known servers and the connections to them, and chooses a connection for each call.
 *
 * Reads and writes use separate connections, opened on demand. Replies keep their order, so a read
 * would otherwise wait for the sync of every write before it.
 *
 * An unreachable server is retried with backoff; an unresponsive one gets no calls until it
 * replies. Servers of other shards get calls only while all of this shard's servers are
 * unreachable, so a leaderless shard puts no load on the others.
 */
import { type Address, addressText, type Io } from '../io/io.ts'
import { backoffMs } from './backoff.ts'
import type { ShardServers } from './directory.ts'

/** A connection to one server: a `Session` of the library, or a `Link` of the proxy. */
export interface ServerConnection {
  /** The server's address. */
  readonly server: string
  readonly startedMs: number
  readonly isOpen: boolean
  readonly isLost: boolean
  readonly isIdle: boolean
  /** When the server last made progress; null if no reply is outstanding. */
  readonly unresponsiveSinceMs: number | null
  isStalled: boolean
  acceptsCalls(): boolean
  abandon(why: string): void
}

/** What a connection must report. `onLost` comes before its calls are sent elsewhere. */
export interface ConnectionEvents {
  onOpen(): void
  onLost(): void
  onClosed(): void
}

type Connect<C> = (address: Address, lane: LaneName, events: ConnectionEvents) => C

/** One of a server's two connections, or the time at which it may be reopened. */
interface Lane<C> {
  readonly address: Address
  readonly name: LaneName
  session: C | null
  failureCount: number
  /** Whether the last connection attempt failed before it opened. */
  isUnreachable: boolean
  retryAtMs: number
}

interface Server<C> {
  readonly address: Address
  /** Whether the server belongs to another shard. */
  isOther: boolean
  readonly reads: Lane<C>
  readonly writes: Lane<C>
}

export const LANES = ['reads', 'writes'] as const
export type LaneName = (typeof LANES)[number]

/** What decides where a request is sent. */
interface Destination {
  readonly isRead: boolean
  readonly isLocal: boolean
}

export function laneOf({ isRead }: Destination): LaneName {
  return isRead ? 'reads' : 'writes'
}

const CONNECT_MS = 1_000
export const STALL_MS = 1_000

export class Servers<C extends ServerConnection> {
  readonly #io: Io
  readonly #connect: Connect<C>
  /** By address, in the order in which to try them. */
  #servers = new Map<string, Server<C>>()
  #leader: Server<C> | null = null
  /** The server for local reads. It is sticky, so that successive reads rarely go back in time. */
  #local: Server<C> | null = null
  /** All sessions whose connection is not closed yet. */
  readonly #sessions = new Set<C>()

  constructor(io: Io, connect: Connect<C>) {
    this.#io = io
    this.#connect = connect
  }

  /** The addresses of this shard's servers. */
  get addresses(): Address[] {
    return this.#own.map(({ address }) => address)
  }

  get #own(): Server<C>[] {
    return [...this.#servers.values()].filter(({ isOther }) => !isOther)
  }

  get openCount(): number {
    return this.#sessions.size
  }

  isLeader(session: C | null): boolean {
    const leader = this.#leader
    return (
      session !== null && (leader?.reads.session === session || leader?.writes.session === session)
    )
  }

  update({ servers, others, leader }: ShardServers): void {
    const before = this.#servers
    this.#servers = new Map()
    const own = leader ? [leader, ...servers] : servers
    for (const [at, address] of [...own, ...others].entries()) {
      const name = addressText(address)
      if (this.#servers.has(name)) continue
      const server = before.get(name) ?? createServer<C>(address)
      server.isOther = at >= own.length
      this.#servers.set(name, server)
    }
    this.#leader = leader ? (this.#servers.get(addressText(leader)) ?? null) : null
    // A server that left the cluster may never apply another entry, so local reads go elsewhere.
    if (this.#local && this.#servers.get(addressText(this.#local.address)) !== this.#local) {
      this.#local = null
    }
  }

  /** Chooses the connection for a request; null if no server may be tried now. */
  choose(request: Destination, nowMs: number): C | null {
    const { isLocal } = request
    const lane = laneOf(request)
    const preferred = (isLocal ? this.#local : this.#leader)?.[lane] ?? null
    const own = preferred?.session?.acceptsCalls() ? preferred.session : null
    if (own && isTrusted(preferred)) return own
    // Reconnect to a failed server in the background while another server gets the call. The failed
    // server gets calls again once it has accepted this client.
    const tried = own ?? (!isLocal && preferred ? this.#try(preferred, nowMs) : null)
    const session = tried && isTrusted(preferred) ? tried : this.#chooseAny(lane, nowMs)
    if (session && isLocal) {
      for (const server of this.#servers.values()) {
        if (server[lane].session === session) this.#local = server
      }
    }
    return session
  }

  /** Prefers an open connection, then a server that has not failed, then any that may be tried. */
  #chooseAny(name: LaneName, nowMs: number): C | null {
    const own = this.#own.map((server) => server[name])
    const isOwnGone = own.every(({ isUnreachable }) => isUnreachable)
    const lanes = isOwnGone ? [...this.#servers.values()].map((server) => server[name]) : own
    const open = lanes.find(({ session }) => session?.isOpen && session.acceptsCalls())
    if (open) return open.session
    const fresh = lanes.filter((lane) => lane.failureCount === 0)
    const opening = lanes.filter(({ session }) => session !== null)
    for (const lane of [...fresh, ...opening, ...lanes]) {
      const session = this.#try(lane, nowMs)
      if (session) return session
    }
    return null
  }

  /** The lane's connection, opened if needed; null if it accepts no calls or is in backoff. */
  #try(lane: Lane<C>, nowMs: number): C | null {
    if (lane.session) return lane.session.acceptsCalls() ? lane.session : null
    if (lane.retryAtMs > nowMs) return null
    const session: C = this.#connect(lane.address, lane.name, {
      onOpen: () => {
        lane.failureCount = 0
        lane.isUnreachable = false
      },
      onLost: () => {
        lane.session = null
        lane.failureCount++
        lane.isUnreachable = !session.isOpen
        // An unresponsive server may still accept connections immediately, so wait longer.
        const pauseMs = session.isStalled ? STALL_MS : backoffMs(lane.failureCount, this.#io.random)
        lane.retryAtMs = this.#io.clock.monotonicMs() + pauseMs
      },
      onClosed: () => void this.#sessions.delete(session),
    })
    lane.session = session
    this.#sessions.add(session)
    return session
  }

  /**
   * Closes connections that do not open in time, and idle ones to removed or unresponsive servers.
   * @param onStalled Called at each check while a server's reply is overdue.
   * @returns when to check again.
   */
  check(nowMs: number, onStalled: (session: C, isNew: boolean) => void): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const session of this.#sessions) {
      if (session.isLost) continue
      const server = this.#servers.get(session.server)
      if (session.isIdle && (!server || (server.isOther && this.#isOwnOpen))) {
        session.abandon(server ? 'is not needed any more' : 'left the cluster')
        continue
      }
      const sinceMs = session.isOpen ? session.unresponsiveSinceMs : session.startedMs
      if (sinceMs === null) continue
      const dueMs = sinceMs + (session.isOpen ? STALL_MS : CONNECT_MS)
      if (dueMs > nowMs) nextMs = Math.min(nextMs, dueMs)
      else if (!session.isOpen)
        session.abandon(`did not accept the connection within ${CONNECT_MS} ms`)
      else {
        const isNew = !session.isStalled
        session.isStalled = true
        onStalled(session, isNew)
        if (session.isIdle) session.abandon('does not answer')
      }
    }
    return nextMs
  }

  get #isOwnOpen(): boolean {
    return this.#own.some(({ reads, writes }) => reads.session?.isOpen || writes.session?.isOpen)
  }

  /** The earliest time at which a server's backoff ends. */
  nextRetryMs(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const { reads, writes } of this.#servers.values()) {
      for (const { session, retryAtMs } of [reads, writes]) {
        if (!session && retryAtMs > nowMs) nextMs = Math.min(nextMs, retryAtMs)
      }
    }
    return nextMs
  }

  close(): void {
    for (const session of this.#sessions) session.abandon('is not needed any more')
  }
}

/** Whether the lane may be given calls before its connection is open. */
function isTrusted(lane: Lane<ServerConnection> | null): boolean {
  return lane !== null && (lane.failureCount === 0 || lane.session?.isOpen === true)
}

function createServer<C>(address: Address): Server<C> {
  const lane = { address, session: null, failureCount: 0, isUnreachable: false, retryAtMs: 0 }
  return {
    address,
    isOther: false,
    reads: { ...lane, name: 'reads' },
    writes: { ...lane, name: 'writes' },
  }
}
