/**
 * Accepts client connections up to a limit, closes those that are idle, stalled or fail to log in,
 * and drains all of them on shutdown.
 */

import {
  type Address,
  BACKLOG,
  type DetachedStream,
  type Io,
  type Listener,
  pollNetwork,
  type ServerTls,
  type SocketFile,
  type Stream,
  sleep,
  type Timer,
} from '../../io/io.ts'
import { RefusedStreams } from '../../io/refused-streams.ts'
import type { ClientServices } from '../service/client-services.ts'
import type { Stats } from '../service/stats.ts'
import type { ConnectionFacts } from '../service/stats-reply.ts'
import type { ClientSocket, SocketHost } from './client-socket.ts'
import { Connection } from './connection.ts'
import type { FlushQueue } from './flush-queue.ts'
import { GcTrigger } from './garbage.ts'
import { finishRequests, HURRIED_MS } from './handover.ts'
import { Shared } from './shared.ts'
import { PendingLogins } from './unauthenticated.ts'

/** How often connections are checked for idleness and stalls. */
const CHECK_MS = 1_000
/** Approximate memory per connection, excluding requests and replies. */
const CONNECTION_BYTES = 16 * 1024
/** How long shutdown waits for requests in flight. */
const DRAIN_MS = 1_000
/** `linger` serves a connection until it has been quiet for a while, or at most for the grace period. */
const QUIET_MS = 50
const GRACE_MS = 250
/**
 * Django and PHP connect for each page, and do not reconnect within it. While new clients can wait,
 * `linger` serves a connection until it is this old.
 */
const PAGE_MS = 2_000
const LINGER_POLL_MS = 5
/** Long enough for the next call of a busy client to find the port closed. */
const PORT_PAUSE_MS = 2_000

export interface ClientsOptions {
  readonly io: Io
  readonly addresses: readonly Address[]
  /** An additional Unix socket for clients. */
  readonly socket?: SocketFile | undefined
  readonly adminSocket?: SocketFile | undefined
  readonly backlog?: number | undefined
  /** Whether a service manager keeps the sockets open, so that new clients wait during a restart. */
  readonly areSocketsKept?: boolean | undefined
  /** Absent if TLS is disabled. */
  readonly tls?: ServerTls | undefined
  /** Why connections are currently refused; null if they are accepted. */
  readonly whyRefused?: () => string | null
  readonly connectionsMax: number
  readonly idleTimeoutMs: number
  /** The memory limit for in-flight requests and replies of all clients. */
  readonly memoryBytes?: number | undefined
  /** The limit of `Shared.received`. */
  readonly receivedBytes?: number
}

type Accept = (stream: Stream, host: SocketHost) => ClientSocket

export class ClientListener {
  readonly #shared: Shared
  readonly #garbage = new GcTrigger()
  readonly #options: ClientsOptions
  readonly #stats: Stats
  readonly #createConnection: Accept
  readonly #connections = new Set<ClientSocket>()
  /** When each connection was accepted, if the sockets are kept. */
  readonly #acceptedMs = new WeakMap<ClientSocket, number>()
  /** The connections that are meant for the next process. Ending such a stream would end it there too. */
  readonly #detached = new Map<ClientSocket, DetachedStream>()
  readonly #unauthenticated = new PendingLogins<ClientSocket>()
  readonly #refused: RefusedStreams
  readonly #ports: Listener[] = []
  readonly #files: Listener[] = []
  #checkTimer: Timer | null = null
  #hurryTimer: Timer | null = null
  #acceptedCount = 0
  #isStopped = false

  constructor(options: ClientsOptions, stats: Stats, createConnection: Accept) {
    this.#options = options
    this.#stats = stats
    this.#createConnection = createConnection
    this.#refused = new RefusedStreams(options.io.timers)
    this.#shared = new Shared(options.io, options.memoryBytes, options.receivedBytes)
  }

  /** The connections that have replies to write. */
  get flushes(): FlushQueue {
    return this.#shared.flushes
  }

  async listen(): Promise<void> {
    const { io, socket, adminSocket, backlog } = this.#options
    await this.#openPorts()
    for (const file of [socket, adminSocket]) {
      if (file)
        this.#files.push(await io.network.listenAtFile({ ...file, backlog }, this.#onStream, true))
    }
  }

  readonly #onStream = (stream: Stream): void => this.accept(stream)

  async #openPorts(): Promise<void> {
    const { io, addresses, backlog, tls } = this.#options
    for (const address of addresses) {
      this.#ports.push(await io.network.listen({ ...address, backlog }, this.#onStream, true, tls))
    }
  }

  async #closePorts(): Promise<void> {
    await Promise.all(this.#ports.splice(0).map((port) => port.close()))
  }

  /**
   * Refuses TCP connections for a moment, unless a service manager holds the ports.
   * @throws Error if another process takes a port meanwhile.
   */
  async pausePorts(): Promise<void> {
    const { io, addresses, areSocketsKept } = this.#options
    if (areSocketsKept || this.#ports.length < addresses.length) return
    await this.#closePorts()
    await sleep(io.timers, PORT_PAUSE_MS)
    if (!this.#isStopped) await this.#openPorts()
    // A stop may have begun while the ports were opening.
    if (this.#isStopped) await this.#closePorts()
  }

  get count(): number {
    return this.#connections.size
  }

  get isAnyWriting(): boolean {
    return this.#connections.values().some((each) => each.isWriting)
  }

  /** Connections may open and close during the iteration. */
  *facts(nowMs: number): Generator<ConnectionFacts, void> {
    for (const connection of this.#connections) yield connection.facts(nowMs)
  }

  /** Stops accepting connections. Open connections stay open. */
  async close(): Promise<void> {
    this.#isStopped = true
    this.#checkTimer?.cancel()
    // A client in the backlog may have sent its requests and left. Node accepts one per iteration.
    const { clock, timers } = this.#options.io
    const { areSocketsKept, backlog = BACKLOG } = this.#options
    const endMs = clock.monotonicMs() + PAGE_MS
    const countMax = areSocketsKept ? 0 : this.#acceptedCount + backlog
    for (let count = 0; count < Math.min(this.#acceptedCount, countMax);) {
      if (clock.monotonicMs() >= endMs) break
      // A long pipeline can make each iteration so slow that the backlog would be left behind.
      if (clock.monotonicMs() >= endMs - PAGE_MS / 2) this.#setSuspended(true)
      count = this.#acceptedCount
      await pollNetwork(timers)
    }
    this.#setSuspended(false)
    await Promise.all([this.#closePorts(), ...this.#files.map((file) => file.close())])
  }

  #setSuspended(isSuspended: boolean): void {
    for (const connection of this.#connections) connection.setSuspended(isSuspended)
  }

  destroy(): void {
    this.#hurryTimer?.cancel()
    for (const connection of this.#connections)
      if (!this.#detached.has(connection)) connection.destroy()
  }

  /**
   * Waits, at most for `PAGE_MS`, for a moment at which no page uses a connection that cannot be handed
   * over. Closes the connections that read nothing of their replies in that time.
   * Call it before `close`, so that no other client waits meanwhile.
   */
  async awaitPages(): Promise<void> {
    const { clock, timers } = this.#options.io
    const endMs = clock.monotonicMs() + PAGE_MS
    const sending = [...this.#connections].filter((each) => each.isSending)
    const stalled = new Map(sending.map((each) => [each, each.unsentBytes]))
    for (let nowMs = clock.monotonicMs(); nowMs < endMs; nowMs = clock.monotonicMs()) {
      const hasPage = [...this.#connections].some(
        (each) => this.#isYoung(each, nowMs, PAGE_MS) && !each.mayHandOver,
      )
      if (!hasPage && stalled.size === 0) return
      await sleep(timers, LINGER_POLL_MS)
      for (const [each, bytes] of stalled) if (each.unsentBytes !== bytes) stalled.delete(each)
    }
    for (const connection of stalled.keys()) connection.destroy()
  }

  #isYoung(connection: ClientSocket, nowMs: number, pageMs: number): boolean {
    return nowMs < (this.#acceptedMs.get(connection) ?? -pageMs) + pageMs
  }

  /**
   * Keeps serving the open connections for a moment, because their clients have no other server: a
   * client that has just connected is about to send a request, and may log a user out if that fails.
   * Resolves once the requests that were received have begun, or after `PAGE_MS`.
   * @param handsOver Whether `handOver` follows. Its connections need no such time. The pages on other
   *   connections have had `awaitPages`, so only those that end within `HURRIED_MS` are still served.
   */
  async linger(handsOver = false): Promise<void> {
    const { timers } = this.#options.io
    if (handsOver) {
      this.#closeSlowAfter(HURRIED_MS)
      const closing = [...this.#connections].filter((each) => !each.mayHandOver)
      return this.#serveUntilQuiet(closing, 0, HURRIED_MS, true)
    }
    // New clients are waiting, so a client that does not read its replies gets no more time.
    if (this.#options.areSocketsKept) {
      timers.after(PAGE_MS, () => {
        for (const connection of this.#connections) if (connection.isSending) connection.destroy()
      })
    }
    await this.#serveUntilQuiet([...this.#connections], GRACE_MS, PAGE_MS)
  }

  /** Until `destroy`, closes each connection that cannot be handed over, and that `drain` would wait for. */
  #closeSlowAfter(delayMs: number): void {
    this.#hurryTimer = this.#options.io.timers.after(delayMs, () => {
      for (const each of this.#connections) if (each.isSlow && !each.mayHandOver) each.destroy()
      this.#closeSlowAfter(LINGER_POLL_MS)
    })
  }

  /** Like `linger`, where clients have other servers: serves only the requests that have arrived. */
  serveReceived(): Promise<void> {
    return this.#serveUntilQuiet([...this.#connections], 0, PAGE_MS)
  }

  async #serveUntilQuiet(
    connections: readonly ClientSocket[],
    graceMs: number,
    pageMs: number,
    handsOver = false,
  ): Promise<void> {
    const { clock, timers } = this.#options.io
    const startMs = clock.monotonicMs()
    const endMs = startMs + pageMs
    /** For each connection, when its socket last may have held more input. */
    const served = new Map(connections.map((connection) => [connection, -QUIET_MS]))
    for (const connection of served.keys()) connection.takeIsStreaming()
    for (let nowMs = startMs; served.size > 0 && nowMs < endMs;) {
      await sleep(timers, LINGER_POLL_MS)
      await pollNetwork(timers)
      nowMs = clock.monotonicMs()
      const neededMs = nowMs < startMs + graceMs ? QUIET_MS : 0
      for (const [connection, streamedMs] of served) {
        const isYoung = this.#isYoung(connection, nowMs, pageMs)
        // Where TLS is optional, only its first bytes show that a client does not use TLS.
        const continues = handsOver && connection.mayHandOver
        if (continues || !this.#connections.has(connection)) served.delete(connection)
        else if (connection.takeIsStreaming()) served.set(connection, nowMs)
        else if (isYoung || nowMs < streamedMs + QUIET_MS) continue
        else if ((connection.quietMs(nowMs) ?? -1) >= neededMs) {
          served.delete(connection)
          void connection.drain()
        }
      }
    }
  }

  /** @returns the streams that the next process can continue, the most recently active first. Resolves within `timeoutMs`. */
  async handOver(timeoutMs = DRAIN_MS): Promise<DetachedStream[]> {
    const { io } = this.#options
    const endMs = io.clock.monotonicMs() + timeoutMs
    const finish = async (connection: ClientSocket): Promise<void> => {
      const stream = connection.detach()
      if (stream && (await finishRequests(io, connection, stream, endMs)))
        this.#detached.set(connection, stream)
    }
    await Promise.all([...this.#connections].map(finish))
    const kept = [...this.#detached].sort(([a], [b]) => b.activeMs - a.activeMs)
    return kept.map(([, stream]) => stream)
  }

  /** Closes each connection once its requests are answered. Resolves within `timeoutMs`. */
  drain(timeoutMs = DRAIN_MS): Promise<void> {
    const { clock, timers } = this.#options.io
    const endMs = clock.monotonicMs() + timeoutMs
    return new Promise((resolve) => {
      const late = timers.after(timeoutMs, resolve)
      const closing = [...this.#connections].filter((each) => !this.#detached.has(each))
      const drained = closing.map((connection) => connection.drain())
      void Promise.all(drained).then(async () => {
        while (this.#shared.closedWriters.size > 0 && clock.monotonicMs() < endMs) {
          await sleep(timers, LINGER_POLL_MS)
        }
        late.cancel()
        resolve()
      })
    })
  }

  protected accept(stream: Stream, createConnection = this.#createConnection): void {
    const { io, connectionsMax } = this.#options
    const stats = this.#stats
    this.#acceptedCount++
    const why = this.#options.whyRefused?.()
    if (why) return this.#refused.refuse(stream, `SERVER_ERROR ${why}\r\n`)
    if (this.#connections.size >= connectionsMax) {
      stats.add('rejected_connections')
      const evicted = this.#unauthenticated.takeOldest()
      if (!evicted) return this.#refused.refuse(stream, 'ERROR Too many open connections\r\n')
      this.#connections.delete(evicted) // its close event comes later
      evicted.destroy()
    }
    stats.add('total_connections')
    const onClosed = (): void => {
      this.#connections.delete(connection)
      this.#unauthenticated.delete(connection)
    }
    const connection = createConnection(stream, { io, shared: this.#shared, stats, onClosed })
    if (this.#connections.size === 0) this.#checkConnections()
    this.#connections.add(connection)
    if (this.#options.areSocketsKept) this.#acceptedMs.set(connection, io.clock.monotonicMs())
    this.#unauthenticated.add(connection, io.clock.monotonicMs())
  }

  /** Approximate memory use of all clients. */
  get heldBytes(): number {
    const { requests, replies, received } = this.#shared
    return (
      requests.bytes + replies.bytes + received.bytes + this.#connections.size * CONNECTION_BYTES
    )
  }

  /** Checks all connections every second, as long as there are any. */
  #checkConnections(): void {
    const { io, idleTimeoutMs } = this.#options
    if (this.#checkTimer || this.#isStopped) return
    this.#checkTimer = io.timers.after(CHECK_MS, () => {
      this.#checkTimer = null
      const nowMs = io.clock.monotonicMs()
      for (const connection of this.#connections) connection.check(nowMs, idleTimeoutMs)
      for (const connection of this.#unauthenticated.takeLate(nowMs)) {
        this.#stats.add('idle_kicks')
        connection.destroy()
      }
      if (this.#garbage.check(this.heldBytes)) io.process.freeMemory?.()
      if (this.#connections.size > 0 || this.#garbage.isAny) this.#checkConnections()
    })
  }
}

/** The clients of a server. */
export class Clients extends ClientListener {
  readonly #services: ClientServices

  constructor(options: ClientsOptions, services: ClientServices) {
    super(options, services.store.stats, (stream, host) => new Connection(stream, services, host))
    this.#services = services
  }

  /** Serves a client that has come through the peer port. */
  acceptTunnel(tunnel: Stream, isTrusted: boolean): void {
    const users = isTrusted ? null : this.#services.users
    const services = { ...this.#services, users, openTunnel: undefined }
    this.accept(tunnel, (stream, host) => new Connection(stream, services, host))
  }
}
