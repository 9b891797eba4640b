/**
 * A server: its data directory, the port for its clients, and its part in a cluster (seat.ts).
 *
 * It opens its client port at once. Clients stay connected when it moves to another shard, where it is a new
 * server under another id.
 */
import { Gate } from '../auth/peer-transport.ts'
import { asError, type Lock } from '../io/io.ts'
import type { Report } from '../protocol/cluster/balancer.ts'
import { forget, identify } from './identify.ts'
import { DEFAULT_LIMITS } from './limits/capacity-rules.ts'
import { type Found, Seat, type SeatOptions } from './member.ts'
import { Clients } from './memcached/listener.ts'
import type { ServerOptions } from './options.ts'
import type { HeardBalancer } from './peers/balancer-link.ts'
import { UNSETTLED } from './relocation/fingerprint.ts'
import type { Replica } from './replica/replica.ts'
import { Admission } from './service/admission.ts'
import { ClientGateway } from './service/client-gateway.ts'
import type { ShardRouter } from './shards/shards.ts'
import { readShardFile } from './shards/topology/shard-file.ts'

export type { ServerOptions } from './options.ts'

export const CONNECTIONS_MAX = 10_000

export class Server {
  readonly #options: ServerOptions
  readonly #lock: Lock
  readonly #gateway: ClientGateway
  readonly #gate: Gate
  readonly #clients: Clients
  readonly #admission: Admission
  #seat: Seat
  #httpPort = 0
  #isStopped = false
  /** While it becomes another server. */
  #moving: Promise<void> | null = null
  /** A stop waits for it: until those that use the `gateway` besides memcached clients have their answers. */
  drainOthers: () => Promise<void> = async () => {}

  private constructor(options: ServerOptions, lock: Lock, found: Found, admission: Admission) {
    this.#admission = admission
    this.#options = options
    this.#lock = lock
    const { io, client: address, socket, clientMemoryBytes: memoryBytes } = options
    const { connectionsMax = CONNECTIONS_MAX, idleTimeoutMs = 0 } = options
    this.#gate = new Gate(io, options.logger, options.keys)
    this.#gateway = new ClientGateway({
      gate: this.#gate,
      io,
      logger: options.logger,
      version: options.version ?? null,
      client: address,
      socket,
      zone: options.zone,
      balancers: options.balancers,
      requestTimeoutMs: options.requestTimeoutMs,
      memoryLimitBytes: (options.limits ?? DEFAULT_LIMITS).memoryBytes,
      connectionsMax,
      idleTimeoutMs,
      users: options.users,
      tls: options.tls,
      admission,
      onShutdown: options.onShutdown,
      clusterId: () => this.#seat.group,
      serverId: () => this.id,
      heardBalancers: () => this.balancers,
      balancersNow: () => this.#seat.balancersNow,
      whyNoNode: () => this.#seat.whyNoNode,
      connectionCount: () => this.#clients.count,
      connections: (nowMs) => this.#clients.facts(nowMs),
    })
    const limits = { connectionsMax, idleTimeoutMs, memoryBytes }
    const whyRefused = () => admission.whyRefused
    this.#clients = new Clients(
      { io, address, socket, tls: options.tls, whyRefused, ...limits },
      this.#gateway,
    )
    admission.onChange = () =>
      admission.isServing ? this.#gateway.answerEarly() : this.#clients.destroy()
    this.#seat = this.#seatFor(found)
  }

  /** @throws Error if the directory is in use or damaged, or if a port is taken. */
  static async start(options: ServerOptions): Promise<Server> {
    const { io, directory } = options
    await io.disk.makeDirectory(directory)
    // Names that can be read may not be durable yet, if the process before this one crashed.
    await io.disk.syncDirectory(directory)
    const lock = await io.disk.lock(`${directory}/lock`)
    if (!lock) throw new Error(`${directory} is in use by another process`)
    const { identity, arrival } = await identify(options).catch(async (error) => {
      await lock.release()
      throw error
    })
    const { clusterId } = identity
    const known = clusterId === null ? null : await readShardFile(io, directory, clusterId)
    const admission = await Admission.open(options, clusterId !== null)
    const server = new Server(options, lock, { identity, arrival, known }, admission)
    await server.#listen().catch(async (error) => {
      await server.stop()
      throw error
    })
    return server
  }

  async #listen(): Promise<void> {
    await this.#clients.listen()
    await this.#seat.begin()
  }

  #seatFor(found: Found, joins?: number, before: SeatOptions['before'] = null): Seat {
    const options = {
      ...this.#options,
      gate: this.#gate,
      gateway: this.#gateway,
      clients: this.#clients,
      admission: this.#admission,
      httpPort: () => this.#httpPort,
      onReleased: (shard?: number) => this.#move(shard),
      ...{ joins, before },
    }
    return new Seat(options, found)
  }

  get id(): string {
    return this.#seat.id
  }

  /** The id of its shard's group; null until it belongs to a cluster. */
  get group(): string | null {
    return this.#seat.group
  }

  /** Answers what clients ask. A program may use it as well. */
  get gateway(): ClientGateway {
    return this.#gateway
  }

  get node(): Replica | null {
    return this.#seat.node
  }

  /** null if the cluster has one shard. */
  get shards(): ShardRouter | null {
    return this.#seat.shards
  }

  /** Where this process answers HTTP, for others to know; 0 if it does not. */
  set httpPort(port: number) {
    this.#httpPort = port
    this.#seat.register()
  }

  /** The hosts under which clients know servers of the cluster; also without any load balancer. */
  get clientHosts(): string[] {
    return this.#seat.clientHosts
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Its load balancers, and what they have said of others. */
  get balancers(): readonly HeardBalancer[] {
    return this.#seat.balancers
  }

  report(): Report {
    return this.#seat.report()
  }

  // ---------------------------------------------------------------- another shard

  /** Its shard goes on without this server: it becomes a new one, and joins where it is needed. */
  #move(shard?: number): void {
    if (this.#moving || this.#isStopped) return
    this.#moving = this.#becomeNew(shard)
      .catch((error) => this.#options.onFailure(asError(error)))
      .finally(() => {
        this.#moving = null
      })
  }

  async #becomeNew(shard?: number): Promise<void> {
    const { logger } = this.#options
    const before = this.#seat
    logger.info({}, `server ${before.id} has left its shard, and joins another one as a new server`)
    const views = before.shards?.gossip.views.filter((view) => view !== null) ?? []
    await before.retire()
    this.#gateway.leave()
    before.node?.keystore.abandon()
    await before.stop()
    await before.close()
    if (this.#isStopped) return
    const identity = await forget(this.#options)
    const arrival = { why: null, settlement: UNSETTLED }
    this.#seat = this.#seatFor({ identity, arrival, known: null }, shard, { id: before.id, views })
    await this.#seat.begin()
  }

  /**
   * Passes on its vote and leadership, answers the requests that have come, finishes what is being
   * written to the disk, and leaves complete files there.
   */
  async stop(): Promise<void> {
    if (this.#isStopped) return
    this.#isStopped = true
    await this.#clients.close()
    await this.#moving
    await this.#seat.node?.admin.transferVote()
    await this.#seat.retire()
    await this.#seat.node?.admin.handOver()
    await Promise.all([this.#clients.drain(), this.drainOthers()])
    await this.#seat.stop()
    this.#clients.destroy()
    await this.#seat.close()
    await this.#lock.release()
  }
}
