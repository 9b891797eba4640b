/**
 * A server: its data directory, its client port, and its cluster identity (member.ts).
 * Clients stay connected when the server takes a new ID, as in another shard.
 */

import { PeerTransport } from '../auth/peer-transport.ts'
import type { Users } from '../auth/users.ts'
import { asError, type DetachedStream, type FileLock } from '../io/io.ts'
import { CONNECTIONS_MAX } from '../options/defaults.ts'
import type { Report } from '../protocol/cluster/balancer.ts'
import { describeConditions } from '../protocol/cluster/conditions.ts'
import { peerAddressOf, type Token } from '../protocol/cluster/token.ts'
import type { HeardBalancer } from './discovery/balancer-link.ts'
import { StrangerWatch } from './discovery/peer-list/stranger-watch.ts'
import { retryJoinCheck } from './discovery/token/await-admission.ts'
import type { Joiner } from './discovery/token/join-checks.ts'
import { forget, identify } from './identify.ts'
import { identifyFounder } from './lifecycle/founding.ts'
import { advertisedAddress, type MemberOptions } from './lifecycle/member-options.ts'
import type { Found } from './lifecycle/member-state.ts'
import {
  markNewMember,
  type PortHistory,
  PortWatch,
  readPortHistory,
} from './lifecycle/port-watch.ts'
import { DEFAULT_LIMITS } from './limits/capacity-rules.ts'
import { clientBudgetOf } from './limits/client-memory.ts'
import { prepareDirectory } from './log/directory-marks.ts'
import { UNSETTLED } from './log/fingerprint.ts'
import { hasRenewedData } from './log/identity.ts'
import { Member } from './member.ts'
import { Clients } from './memcached/listener.ts'
import type { ServerOptions } from './options.ts'
import { EMPTY_CONFIG } from './raft/config.ts'
import { readerOf } from './read/reads.ts'
import { MemberRelay } from './relay/relay.ts'
import { RelayServer } from './relay/relay-server.ts'
import type { Replica } from './replica/replica.ts'
import { Administration } from './service/administration.ts'
import { Admission } from './service/admission.ts'
import { Audit } from './service/audit.ts'
import { Backups } from './service/backup.ts'
import { ClientGateway } from './service/client-gateway.ts'
import type { OpenTunnel } from './service/client-services.ts'
import { Reports } from './service/reports.ts'
import type { ShardRouter } from './shards/shards.ts'
import { readShardFile } from './shards/topology/shard-file.ts'
import { INSTANT_BYTES } from './snapshots/restart-cost.ts'
import { identifyStandalone } from './standalone.ts'

export type { ServerOptions } from './options.ts'

/** How long a stop waits for the last replies to be written, after the request timeout. */
const LAST_REPLY_MS = 500

export class Server {
  readonly #options: ServerOptions
  readonly #lock: FileLock
  /** The data path, for memcached and HTTP clients. */
  readonly gateway: ClientGateway
  readonly admin: Administration
  readonly reports: Reports
  readonly audit: Audit
  /** null if no login is required. */
  readonly users: Users | null
  readonly #transport: PeerTransport
  readonly #clients: Clients
  readonly #admission: Admission
  readonly #portWatch: PortWatch
  /** Undefined unless it is a member of a token cluster. */
  readonly #relayServer: RelayServer | undefined
  /** Undefined without `--peers`. */
  readonly #strangers: StrangerWatch | undefined
  #member: Member
  #httpPort = 0
  #isStopped = false
  #hasLoaded = false
  #hasStarted = false
  #listening: Promise<void> | null = null
  /** Set while the server replaces its member. */
  #moving: Promise<void> | null = null
  /** `stop` awaits this to drain the users of `gateway` other than memcached clients. */
  drainOthers: () => Promise<void> = async () => {}
  /** If so, `stop` leaves the connections open that the next process can continue. */
  keepsConnections = false
  /** After `stop`: those connections, the most recently active first. */
  keptConnections: readonly DetachedStream[] = []
  /** Whether `stop` has ended, so that another process can open the data directory. */
  hasUnlocked = false

  private constructor(
    options: ServerOptions,
    lock: FileLock,
    found: Found,
    admission: Admission,
    history: PortHistory,
  ) {
    this.#admission = admission
    this.#options = options
    this.#lock = lock
    const { io, logger, client: address, socket } = options
    const { memoryBytes: memoryLimitBytes } = options.limits ?? DEFAULT_LIMITS
    const { connectionsMax = CONNECTIONS_MAX, idleTimeoutMs = 0 } = options
    this.#transport = new PeerTransport(io, logger, options.keys)
    this.audit = new Audit(io, logger)
    this.users = options.users ?? null
    const gateway = new ClientGateway({
      io,
      logger,
      requestTimeoutMs: options.requestTimeoutMs,
      admission,
      flags: options.flags,
      hasToken: options.token !== undefined,
      whyNoReplica: () => this.#member.whyNoReplica,
      serverId: () => this.id,
      onMissed: () => this.#portWatch.updateMark(),
    })
    this.gateway = gateway
    this.#portWatch = new PortWatch(options, history, gateway)
    if (options.token) {
      this.#relayServer = new RelayServer({
        io,
        needsLogin: this.users !== null,
        clusterId: () => this.group,
        replica: () => this.#startedReplica,
      })
    }
    this.admin = new Administration({
      gateway,
      logger,
      memoryLimitBytes,
      onShutdown: options.onShutdown,
      isAnyWriting: () => this.#clients.isAnyWriting,
      clusterId: () => this.group,
      hasBalancer: () => this.#member.hasBalancer,
    })
    this.reports = new Reports({
      io,
      gateway,
      admin: this.admin,
      transport: this.#transport,
      version: options.version ?? null,
      client: address,
      hasSeveralAddresses: (options.listen?.length ?? 0) > 1,
      socket,
      zone: options.zone,
      balancers: options.balancers,
      hasToken: options.token !== undefined,
      hasPeerList: options.peerList !== undefined,
      isStandalone: options.standalone !== undefined,
      wantsVolatileCache: options.standalone?.isVolatile === true,
      directory: options.directory,
      connectionsMax,
      idleTimeoutMs,
      needsAuth: this.users !== null,
      tls: options.tls,
      clusterId: () => this.group,
      serverId: () => this.id,
      heardBalancers: () => this.balancers,
      whyNoAddress: () => this.#member.whyNoAddress,
      peerLogins: () => this.#member.peerLogins,
      linkConditions: () => [
        ...this.#member.linkConditions,
        ...(this.#strangers?.conditions ?? []),
      ],
      isLoading: (id, isSilent) =>
        this.#relayServer?.isLoading(id) === true ||
        (isSilent && this.#relayServer?.hasJustLoaded(id) === true),
      connectionCount: () => this.#clients.count,
      clientBytes: () => this.#clients.heldBytes,
      connections: (nowMs) => this.#clients.facts(nowMs),
    })
    const backups = new Backups({
      barrier: (done) => gateway.barrier(readerOf(done)),
      openSnapshot: async (omitsCache) => {
        if (!gateway.replica) throw new Error('this server is stopping')
        const { keystore } = gateway.replica
        return omitsCache ? keystore.openKeptBackup() : keystore.openBackup()
      },
    })
    const { admin, reports, users, audit } = this
    const limits = {
      connectionsMax,
      idleTimeoutMs,
      ...clientBudgetOf(options.clientMemoryBytes, memoryLimitBytes),
    }
    const whyRefused = () => admission.whyRefused
    const openTunnel: OpenTunnel = (to, handler) => this.#member.tunnels?.open(to, handler) ?? null
    const onReset = (): void => this.#pausePortsIfUnjoined()
    this.#clients = new Clients(
      {
        io,
        addresses: options.listen ?? [address],
        socket,
        adminSocket: options.adminSocket,
        backlog: options.backlog,
        areSocketsKept: options.areSocketsKept,
        tls: options.tls,
        whyRefused,
        ...limits,
      },
      { store: gateway, admin, reports, backups, users, audit, openTunnel, onReset },
    )
    admission.onChange = () =>
      admission.isServing ? this.gateway.resumeWaiting() : this.#clients.destroy()
    const hasServed = history.isStale !== null && found.identity.clusterId !== null
    this.#member = this.#createMember(found, hasServed ? { servedMs: history.servedMs } : {})
    this.#strangers = this.#createStrangerWatch()
  }

  #createStrangerWatch(): StrangerWatch | undefined {
    const { io, peerList, token, onFailure } = this.#options
    if (!peerList || !token) return undefined
    return new StrangerWatch({
      io,
      peerList,
      cluster: token.cluster,
      config: () => this.replica?.raft.config ?? EMPTY_CONFIG,
      onFailure,
    })
  }

  /**
   * @param onCreated Receives the server early: a member votes and stores entries during its start.
   * @throws Error if the directory is in use or corrupt, or if a port is taken.
   */
  static async start(
    options: ServerOptions,
    onCreated?: (server: Server) => void,
  ): Promise<Server> {
    const { io, directory } = options
    await io.disk.makeDirectory(directory)
    // If the previous process crashed, visible directory entries may not be durable yet.
    await io.disk.syncDirectory(directory)
    const lock = await io.disk.lock(`${directory}/lock`)
    if (!lock) throw new Error(`${directory} is in use by another process`)
    const open = async () => {
      await options.beforeOpen?.()
      await prepareDirectory(io.disk, directory, options.token?.cluster)
      const { standalone, isFounder, token } = options
      if (standalone) return identifyStandalone(io, directory, advertisedAddress(options))
      return isFounder && token ? identifyFounder(options, token.cluster) : identify(options)
    }
    const identified = await open().catch(async (error) => {
      await lock.release()
      throw error
    })
    const { clusterId } = identified.identity
    const known = clusterId === null ? null : await readShardFile(io, directory, clusterId)
    const admission = await Admission.open(options, clusterId !== null)
    const hasFormerData =
      options.peerList !== undefined && (await hasRenewedData(io.disk, directory))
    const found: Found = { ...identified, known, hasFormerData }
    const history = await readPortHistory(options, found.arrival, clusterId !== null)
    if (clusterId === null) await markNewMember(options, history)
    const server = new Server(options, lock, found, admission, history)
    onCreated?.(server)
    server.#beginRelay(found)
    await server.#listen().catch(async (error) => {
      await server.stop()
      throw error
    })
    return server
  }

  async #listen(): Promise<void> {
    if (this.#isOnlyAddress) await this.#member.begin()
    this.#hasLoaded = true
    const checked = this.#strangers?.start()
    // A recovered server must not record that it has served, and then stop.
    if (checked && this.replica?.raft.config.members.length === 1) await checked
    await this.#awaitLeader()
    // Until the start has ended, this replica serves no client, neither here nor for another member.
    if (checked) await checked
    this.#hasStarted = true
    this.gateway.relay?.update()
    await this.#openPorts()
    if (!this.#isOnlyAddress) await this.#member.begin()
  }

  async #openPorts(): Promise<void> {
    if (!this.#isStopped && !this.#listening) {
      this.#portWatch.opening()
      this.#listening = this.#clients.listen()
    }
    await this.#listening
  }

  /** Until the start has ended, the data may turn out to be outdated. */
  get #startedReplica(): Replica | null {
    return this.#hasStarted ? this.gateway.servingReplica : null
  }

  /** A token member opens its ports as soon as another member can answer its clients. */
  #beginRelay({ term = 0, arrival }: Found): void {
    const { gateway } = this
    const { token, advertiseSip, peer, followsFailure, joinsAsCopy } = this.#options
    if (!token || !this.#relayServer || followsFailure) return
    const isAtOwnAddress = token.members.some(
      ({ id, sip, sport }) => id === this.id && sip === peer.host && sport === peer.port,
    )
    // The clients of a copy that will stay out of the cluster must not reach its data (clone-rules.ts).
    if (arrival.why !== null && !joinsAsCopy && !isAtOwnAddress) return
    const relay = new MemberRelay({
      ...this.#options,
      transport: this.#transport,
      own: () => ({
        id: this.id,
        origin: token.cluster,
        cluster: this.group,
        term,
        isAdmitted: this.#admission.isServing,
      }),
      // A member that still hears no leader after its start has a fault, which the others should report.
      isLoading: () => !this.#hasStarted && this.#member.isLoading,
      replica: () => this.#startedReplica,
      onTimeout: () => gateway.countTimeout(),
      onChange: () => {
        gateway.relayChanged()
        const mayServe = relay.target !== null && gateway.whyRefused === null
        if (mayServe) this.#openPorts().catch(() => {}) // `#listen` reports the failure
      },
    })
    gateway.relay = relay
    for (const member of token.members) {
      if (member.sip !== advertiseSip || member.sport !== peer.port)
        relay.addCandidate(peerAddressOf(member))
    }
  }

  /**
   * libmemcached leaves a server only if it cannot connect. A server that has joined keeps its ports
   * open all the same, because an operator may need its `status` and `get-local`.
   */
  #pausePortsIfUnjoined(): void {
    if (this.group !== null) return
    this.#clients.pausePorts().catch((error) => this.#options.onFailure(asError(error)))
  }

  /** During the start: what it waits for; null while it loads data. */
  get whyStartWaits(): string | null {
    if (this.replica?.info.isDiskBlocked)
      return `${this.#options.directory} can't be written, its disk is full: make room`
    if (!this.#hasLoaded || this.replica?.isLoadingSnapshot) return null
    const { whyNoAddress, linkConditions } = this.#member
    if (whyNoAddress !== null) return `it waits for a peer address: ${whyNoAddress}`
    return describeConditions(linkConditions) ?? 'it waits for the leader of its cluster'
  }

  /** A copy may become a new member meanwhile. */
  async #awaitLeader(): Promise<void> {
    const member = this.#member
    await member.awaitLeader()
    await this.#moving
    if (member !== this.#member) await this.#awaitLeader()
  }

  get #isOnlyAddress(): boolean {
    return this.#options.standalone !== undefined || this.#options.isOnlyAddress === true
  }

  #createMember(found: Found, overrides: Partial<MemberOptions> = {}): Member {
    const options = {
      ...this.#options,
      transport: this.#transport,
      gateway: this.gateway,
      admin: this.admin,
      reports: this.reports,
      clients: this.#clients,
      admission: this.#admission,
      relayServer: this.#relayServer,
      portWatch: this.#portWatch,
      httpPort: () => this.#httpPort,
      onReleased: (shard?: number) => this.#move(shard),
      onRedundant: (members: Token['members']) => this.#joinAsNew(members),
      onDisplaced: () => this.#reopenAsCopy(),
      before: null,
      ...overrides,
    }
    return new Member(options, found)
  }

  get id(): string {
    return this.#member.id
  }

  /** The ID of its shard's group; null until it belongs to a cluster. */
  get group(): string | null {
    return this.#member.group
  }

  get replica(): Replica | null {
    return this.#member.replica
  }

  /** null in an unsharded cluster. */
  get shards(): ShardRouter | null {
    return this.#member.shards
  }

  /** The HTTP port to advertise; 0 if there is none. */
  set httpPort(port: number) {
    this.#httpPort = port
    this.#member.register()
  }

  /** The client-facing hosts of the cluster's servers. Works without a load balancer. */
  get clientHosts(): string[] {
    return this.#member.clientHosts
  }

  /** Why this server does not make its shard safe to lose another server; null if it does. */
  get whyNoVote(): string | null {
    return this.#member.whyNoVote
  }

  get isListening(): boolean {
    return this.#listening !== null
  }

  get connectionCount(): number {
    return this.#clients.count
  }

  /** See `Member.willRelay`. */
  get willRelay(): boolean {
    return this.#member.willRelay
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** The server's load balancers, and the other load balancers that they have reported. */
  get balancers(): readonly HeardBalancer[] {
    return this.#member.balancers
  }

  report(): Report {
    return this.#member.report()
  }

  // ---------------------------------------------------------------- a new identity

  /** The server was released from its shard: it takes a new ID and joins another shard. */
  #move(shard?: number): void {
    const { id, shards } = this.#member
    const views = shards?.gossip.views.filter((view) => view !== null) ?? []
    this.#replaceMember(
      `server ${id} has left its shard, and joins another one as a new server`,
      async () => this.#createMember(await this.#forget(), { joins: shard, before: { id, views } }),
    )
  }

  /** @param members The present members, which the token in an old image lacks. */
  #joinAsNew(members: Token['members']): void {
    const { token } = this.#options
    const why = `this is a copy of server ${this.id}, and the leader has all of its data: joining as a new server; run raftcached status --wait before you stop another server`
    const current = token && { ...token, members }
    this.#replaceMember(why, async () => {
      if (current) await this.#testInheritedAddress(current)
      return this.#createMember(await this.#forget(), { token: current })
    })
  }

  /** Only the members can tell an address behind NAT from the address of a clone's original. */
  async #testInheritedAddress(token: Joiner['token']): Promise<void> {
    const {
      io,
      logger,
      keys,
      users,
      ownAddress,
      limits: { memoryBytes } = DEFAULT_LIMITS,
    } = this.#options
    const choice = await ownAddress?.choose()
    if (!keys || !ownAddress || choice?.advertised === choice?.bound) return
    const applicant = {
      io,
      token,
      keys,
      users,
      ownAddress,
      memoryBytes,
      memorySource: 'its options',
    }
    await retryJoinCheck(applicant, logger, () => this.#isStopped)
  }

  #reopenAsCopy(): void {
    if (this.#isStopped)
      this.#options.onFailure(new Error(`another process runs as server ${this.id}`))
    this.#replaceMember(`another process runs as server ${this.id}: giving up that ID`, async () =>
      this.#createMember({ ...(await identify(this.#options)), known: null }),
    )
  }

  async #forget(): Promise<Found> {
    const identity = await forget(this.#options)
    return {
      identity,
      arrival: { why: null, settlement: UNSETTLED },
      known: null,
      hasFormerData: true,
    }
  }

  /** @param create Is called once the present member has closed its files and sockets. */
  #replaceMember(why: string, create: () => Promise<Member>): void {
    if (this.#moving || this.#isStopped) return
    this.#options.logger.info({}, why)
    this.#moving = this.#rejoin(create)
      .catch((error) => this.#options.onFailure(asError(error)))
      .finally(() => {
        this.#moving = null
      })
  }

  async #rejoin(create: () => Promise<Member>): Promise<void> {
    const before = this.#member
    await before.retire()
    this.gateway.leave()
    before.replica?.keystore.abandon()
    await before.stop()
    await before.close()
    if (this.#isStopped) return
    this.#member = await create()
    await this.#member.begin()
    void this.#member.awaitLeader() // ends the start of a token member
  }

  /** Stops gracefully: transfers its vote and leadership, drains requests, and closes its files. */
  async stop(): Promise<void> {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#strangers?.stop()
    // A small snapshot costs nothing, and helps if the other members stop too.
    const isLarge = (this.replica?.machine.items.bytes ?? 0) > INSTANT_BYTES
    if (isLarge && this.willRelay) this.replica?.skipLastFiles()
    this.#member.replica?.endLeases()
    // The clients of a token cluster know no other server, so they are served during this wait.
    const hasToken = this.#options.token !== undefined
    if (hasToken) await this.#member.replica?.admin.transferVote()
    if (this.keepsConnections) await this.#prepareHandover()
    await this.#releaseClients()
    await this.#moving
    if (!hasToken) await this.#member.replica?.admin.transferVote()
    await this.#member.retire()
    await this.#member.replica?.admin.transferLeadership()
    await Promise.all([this.#clients.drain(this.#drainMs), this.drainOthers()])
    this.gateway.missed.stop()
    this.gateway.relay?.end()
    await this.#member.stop()
    this.#clients.destroy()
    await this.#portWatch.close()
    this.#relayServer?.close()
    await this.#member.close()
    await this.#lock.release()
    this.hasUnlocked = true
  }

  /**
   * Like `stop`, for a server that is still starting, but does not wait for its data. The process must
   * exit afterwards, which is safe because a start tolerates crashes.
   */
  async abandonStart(): Promise<void> {
    if (this.#isStopped) return
    this.#isStopped = true
    if (this.#listening) {
      await this.#releaseClients()
      await this.#clients.drain(this.#drainMs)
    }
    await this.#portWatch.close()
  }

  /** Takes the slow steps of a stop while the ports are still open. */
  async #prepareHandover(): Promise<void> {
    await this.#member.replica?.admin.transferLeadership()
    await Promise.all([this.drainOthers(), this.#relayServer?.drain()])
    // This comes last, because the moment without pages is short.
    await this.#clients.awaitPages()
  }

  /** Closes the ports, and detaches the connections that the next process can continue. */
  async #releaseClients(): Promise<void> {
    const { keepsConnections } = this
    const drained = this.#relayServer?.drain()
    await this.#listening?.catch(() => {})
    this.#portWatch.closing()
    await this.#clients.close()
    // A removed server could only answer with errors, while new clients wait for its successor.
    if (!this.replica?.isRemoved) {
      await (this.#isOnlyAddress
        ? this.#clients.linger(keepsConnections)
        : this.#clients.serveReceived())
    }
    if (keepsConnections) this.keptConnections = await this.#clients.handOver(this.#drainMs)
    await drained
  }

  get #drainMs(): number | undefined {
    return this.#isOnlyAddress ? this.#options.requestTimeoutMs + LAST_REPLY_MS : undefined
  }
}
