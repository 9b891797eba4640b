/**
 * One cluster identity of a process: its server ID, its peer sockets and its replica. It joins or
 * bootstraps a cluster when a load balancer tells it to. Until then, requests wait and time out.
 */

import type { PeerTransport } from '../auth/peer-transport.ts'
import { asError, sleep, type Timer } from '../io/io.ts'
import { DEFAULT_RULES, SERVE_REQUEST_TIMEOUT_MS } from '../options/defaults.ts'
import type { BootstrapParams, Registration, Report } from '../protocol/cluster/balancer.ts'
import { isSuccessor } from '../protocol/cluster/cluster-id.ts'
import type { HealthCondition } from '../protocol/cluster/conditions.ts'
import { describeLists, NO_EVICTION } from '../protocol/cluster/eviction-settings.ts'
import { clusterOfGroup, shardOfGroup } from '../protocol/cluster/shard-map.ts'
import type { ShardPosition } from '../protocol/cluster/shard-state.ts'
import { describeOverridden } from '../protocol/cluster/start-options.ts'
import type { ServerAddress } from '../protocol/cluster/status.ts'
import { peerAddressOf } from '../protocol/cluster/token.ts'
import { PROTOCOL, SINCE } from '../protocol/cluster/versions.ts'
import { LEADS } from '../protocol/words.ts'
import {
  BalancerLink,
  type HeardBalancer,
  type KnownNeighbours,
} from './discovery/balancer-link.ts'
import { ConfirmedMoves } from './discovery/relocation/confirmed-moves.ts'
import { type Confirmed, Presence } from './discovery/relocation/presence.ts'
import { AddressWatch } from './discovery/token/address-watch.ts'
import { CloneChecks, type CloneChecksOptions } from './discovery/token/clone-checks.ts'
import { markRemoved } from './discovery/token/directory.ts'
import type { OwnAddress } from './discovery/token/own-address.ts'
import { SplitGuard } from './discovery/token/split-guard.ts'
import { TokenLink, type TokenLinkOptions } from './discovery/token/token-link.ts'
import { Tunnels } from './discovery/token/tunnels.ts'
import { renew } from './identify.ts'
import { DEFAULT_LIMITS } from './limits/capacity-rules.ts'
import { clientMemoryFor } from './limits/client-memory.ts'
import { type Arrival, markSuperseded, writeFingerprint } from './log/fingerprint.ts'
import { GROUP } from './log/group-directory.ts'
import { type Identity, saveIdentity } from './log/identity.ts'
import { VoteFile } from './log/vote-file.ts'
import { isSameAddress } from './members/membership.ts'
import type { Clients } from './memcached/listener.ts'
import type { ServerOptions } from './options.ts'
import { Duplicates } from './peers/duplicates.ts'
import { HistoryChecks, type HistoryError } from './peers/history-checks.ts'
import type { PeerMessage, ReadsRequest, Release, ShardView } from './peers/peer-messages.ts'
import { Peers } from './peers/peers.ts'
import { MessageValidator } from './peers/validate.ts'
import { configProtocol, EMPTY_CONFIG, memberOf, voterCount } from './raft/config.ts'
import { DEFAULT_TIMING } from './raft/raft.ts'
import { furthest, isUpToDate, NO_ENTRY } from './raft/term-runs.ts'
import type { Config, EntryId } from './raft/types.ts'
import { createLog, type InitialState } from './replica/open.ts'
import { Replica } from './replica/replica.ts'
import type { Administration } from './service/administration.ts'
import type { Admission } from './service/admission.ts'
import type { ClientGateway } from './service/client-gateway.ts'
import type { Reports } from './service/reports.ts'
import { newestPlan } from './shards/migration/planner.ts'
import type { BalancersNow } from './shards/migration/reshard.ts'
import { ReadsForOthers } from './shards/routing/reads-for-others.ts'
import { ShardRouter } from './shards/shards.ts'
import { type KnownShards, writeShardFile } from './shards/topology/shard-file.ts'
import { assertStandalone, lead, sheddingOf } from './standalone.ts'

/** The fraction of client memory available to writes that wait for a leaderless shard. */
const HELD_PART = 1 / 8
/** How often a server announces its address while peers may not know it. */
const ANNOUNCE_MS = 1_000
/** A duplicate process exits after this time, even if it could not record that on disk. */
const DOUBT_MS = 1_000
/** How long new requests are held while the server drains for a reassignment that may not come. */
const HOLD_MS = 1_000
const DRAIN_POLL_MS = 5
/** The limits of `awaitLeader`: for a leader, and for the decision of a recovered server. */
const LEADER_WAIT_MS = SERVE_REQUEST_TIMEOUT_MS
const DECISION_WAIT_MS = 30_000
const LOADING = 'is starting: it is loading its data'

/** The state read from the data directory. */
export interface Found {
  readonly identity: Identity
  readonly arrival: Arrival
  readonly known: KnownShards | null
}

export interface MemberOptions extends ServerOptions {
  readonly transport: PeerTransport
  readonly gateway: ClientGateway
  readonly admin: Administration
  readonly reports: Reports
  readonly clients: Clients
  readonly admission: Admission
  /** The HTTP port to advertise; 0 if there is none. */
  readonly httpPort: () => number
  /** Called when the server has been released from its shard and should join another. */
  readonly onReleased: (shard?: number) => void
  readonly onRedundant: CloneChecksOptions['onRedundant']
  /** Called when another process has this token member's ID, and the directory is marked as a copy. */
  readonly onDisplaced: () => void
  /** This process's previous server ID and its last shard views; null if it had none. */
  readonly before: { readonly id: string; readonly views: readonly ShardView[] } | null
  /** The shard to join, if an operator chose one. */
  readonly joins?: number | undefined
}

/** The addresses that a server advertises. */
export function advertisedAddress(options: ServerOptions): Omit<ServerAddress, 'id'> {
  const { advertiseCip: cip, client, advertiseSip: sip, peer } = options
  return { cip, cport: client.port, sip, sport: peer.port }
}

export class Member {
  readonly #options: MemberOptions
  /** All parts share this object, because `#addressWatch` changes its `sip`. */
  readonly #self: Omit<ServerAddress, 'sip'> & { sip: string }
  readonly #addressWatch: AddressWatch | undefined
  readonly #peers: Peers
  readonly #link: BalancerLink
  readonly #presence: Presence
  /** Both are undefined unless the cluster has a token. */
  readonly #tokenLink: TokenLink | undefined
  readonly tunnels: Tunnels | undefined
  /** null with a load balancer, and until the data is loaded. */
  #guard: SplitGuard | null = null
  readonly #clones: CloneChecks | undefined
  readonly #duplicates: Duplicates
  readonly #histories: HistoryChecks
  #validator = new MessageValidator()
  /** null until this server belongs to a cluster. */
  #confirmedMoves: ConfirmedMoves | null = null
  #identity: Identity
  /** Whether the directory may have been moved or copied. */
  #arrival: Arrival
  /** The peers' confirmation of a relocated directory, until it is persisted. */
  #confirmed: Confirmed | null = null
  /** The servers registered with load balancers, and when that list arrived. */
  #registered: readonly Registration[] = []
  #registeredMs = 0
  #announceTimer: Timer | null = null
  #replica: Replica | null = null
  /** null in an unsharded cluster. */
  #shards: ShardRouter | null = null
  /** The shard information read from disk, or received on joining. */
  #known: KnownShards | null
  readonly #gateway: ClientGateway
  readonly #clients: Clients
  #joining: Promise<void> | null = null
  /** Set while new requests are held because the server may leave. `done` is called once. */
  #holding: { untilMs: number; done: (() => void) | null; mustGo: boolean } | null = null
  /** Whether a server that started with data is still loading it into memory. */
  #isLoading: boolean
  #isStopped = false
  #isCopy = false
  #lastState = ''
  #hasComparedOptions = false

  constructor(options: MemberOptions, { identity, arrival, known }: Found) {
    this.#options = options
    this.#known = known
    this.#identity = identity
    this.#isLoading = identity.clusterId !== null
    this.#arrival = arrival
    this.#self = { id: identity.serverId, ...advertisedAddress(options) }
    this.#gateway = options.gateway
    this.#clients = options.clients
    const { protocol = PROTOCOL, timing: { electionTimeoutMs, quorumTimeoutMs } = DEFAULT_TIMING } =
      options
    const duplicates = new Duplicates(electionTimeoutMs)
    this.#duplicates = duplicates
    this.#histories = new HistoryChecks({
      clock: options.io.clock,
      logger: options.logger,
      directory: options.directory,
      quorumTimeoutMs,
      hasToken: options.token !== undefined,
      group: () => this.group,
      replica: () => this.#replica,
      onFailure: (error) => this.#exitAsDiffering(error),
    })
    this.#tokenLink = options.token && this.#createTokenLink(options.token)
    const tunnels = options.token && this.#createTunnels()
    this.tunnels = tunnels
    const speaker = { ...this.#self, protocol, admits: () => options.admission.admits }
    this.#peers = new Peers(options, options.peer, speaker, duplicates, {
      histories: protocol >= SINCE.history ? this.#histories : undefined,
      onHello: (hello) => {
        this.#heardAt(hello)
        options.admission.onHello(hello.from, hello.admits)
      },
      onOther: (text, from) =>
        this.#clones?.receive(text, from) || (this.#tokenLink?.receive(text, from) ?? false),
      onTunnel: tunnels && ((stream, kind) => tunnels.accept(stream, kind)),
      refusalOf: (message, spoken) =>
        this.#replica && this.#validator.refusalOf(message, this.#replica.raft, spoken),
      onMessage: (message) => this.#receive(message),
      onBalancer: (message, from) => this.#link.receive(message, from),
      onNotice: (notice, from) => this.#presence.receive(notice, from),
      onOutgoingLost: (id) => {
        if (!this.#shards?.outgoingLost(id)) this.#replica?.outgoingLost(id)
      },
      onReceiving: (id) => {
        if (!this.#shards?.receiving(id)) this.#replica?.receiving(id)
      },
      onOutgoingNeverOpened: (id, stream) => this.#replica?.outgoingNeverOpened(id, stream),
      onIncomingClosed: (id) => {
        if (!this.#shards?.incomingClosed(id)) this.#replica?.incomingClosed(id)
      },
      config: () => this.#replica?.raft.config ?? null,
      onLinkFailure: (reports) => this.#replica?.linksFailed(reports),
    })
    if (options.token && protocol >= SINCE.clones)
      this.#clones = this.#createCloneChecks(options.token, electionTimeoutMs)
    this.#addressWatch = options.ownAddress && this.#createAddressWatch(options.ownAddress, speaker)
    this.#presence = new Presence({
      io: options.io,
      logger: options.logger,
      directory: options.directory,
      moveCommand: options.moveCommand ?? `raftcached moved ${options.directory}`,
      self: this.#self,
      life: this.#peers.life,
      protocol,
      electionTimeoutMs,
      duplicates,
      clones: this.#clones,
      send: (notice, to, spoken) => this.#peers.sendNotice(notice, to, spoken),
      position: () => {
        if (!this.#replica) return null
        const { term, log, config } = this.#replica.raft
        return { term, last: log.last, members: config.members }
      },
      registered: () => this.#registeredNow,
      onStillWaiting: () => this.#link.register(),
      onReplaced: (id, address) => this.#peers.replaced(id, address),
      onDuplicate: (id, life, address) => this.#peers.stopDuplicate(id, life, address),
      remember: async () => this.#confirmedMoves?.save(),
      onAnnounced: (notice) => {
        this.#heardAt(notice)
        this.#updateReplica()
      },
      onSuperseded: (why) => this.#exitAsCopy(why),
    })
    this.#link = new BalancerLink({
      io: options.io,
      logger: options.logger,
      balancers: options.balancers,
      joins: options.joins,
      directory: options.directory,
      report: () => this.report(),
      send: (message, to, spoken) => this.#peers.sendToBalancer(message, to, spoken),
      onForm: (cluster, bootstrap) => this.#join(cluster, bootstrap, bootstrap.shard),
      onCluster: (cluster, servers, { shard, neighbours = [] }: KnownNeighbours) => {
        this.#join(cluster, null, shard)
        if (cluster !== this.#identity.clusterId) return
        this.#setRegistered(servers)
        this.#shards?.gossip.setNeighbours(neighbours)
      },
      onCampaign: () => this.#replica?.admin.campaign(),
      onSuperseded: (why) => options.onFailure(new Error(why)),
      onCopy: (why) => this.#exitAsCopy(why),
    })
  }

  #createAddressWatch(ownAddress: OwnAddress, speaker: { sip: string }): AddressWatch {
    const { io, logger } = this.#options
    return new AddressWatch({
      io,
      logger,
      ownAddress,
      id: this.id,
      peers: this.#peers,
      members: () => (this.#replica?.raft.config ?? this.#presence.position)?.members ?? [],
      hints: () => this.#tokenLink?.hints ?? [],
      isConnected: () => Boolean(this.#replica?.raft.leaderId && !this.#isSoleVoter(this.#replica)),
      onAdvertised: (host) => {
        this.#self.sip = host
        speaker.sip = host
      },
    })
  }

  #createTokenLink(token: TokenLinkOptions['token']): TokenLink {
    const { io, logger } = this.#options
    return new TokenLink({
      io,
      logger,
      token,
      self: this.#self,
      clusterId: () => this.group,
      replica: () => this.#replica,
      guard: () => this.#guard,
      send: (bytes, to) => this.#peers.sendDatagram(bytes, to),
      onLeader: (cluster, leader) => {
        this.#join(cluster, null)
        if (this.#replica && cluster === this.group) this.#presence.announce([leader])
      },
      readToken: this.#options.readToken,
      onMet: (members) => {
        if (!this.#gateway.replica) return
        this.#presence.announce(members.filter(({ id }) => this.#peers.isSilent(id)))
      },
      onMoved: () => this.#setRegistered([{ ...this.#self, silentMs: 0 }]),
    })
  }

  #createCloneChecks(token: CloneChecksOptions['token'], electionTimeoutMs: number): CloneChecks {
    return new CloneChecks({
      ...this.#options,
      token,
      electionTimeoutMs,
      id: this.id,
      life: this.#peers.life,
      clusterId: () => this.group,
      replica: () => this.#replica,
      guard: () => this.#guard,
      settledMsOf: (id) => this.#duplicates.settledMs(id),
      send: (bytes, to) => this.#peers.sendDatagram(bytes, to),
    })
  }

  #openGuard(cluster: string, replica: Replica): Promise<SplitGuard> {
    const { io, directory, onFailure } = this.#options
    return SplitGuard.open({
      io,
      directory,
      cluster,
      replica,
      isSilent: (id) => this.#peers.isSilent(id),
      onHalt: () => {
        this.#gateway.isHolding = true
        this.#tokenLink?.stop()
        this.#peers.halt()
      },
      onFailure,
    })
  }

  #exitAsDiffering(error: HistoryError): void {
    if (!this.#guard || !this.#replica) return this.#options.onFailure(error)
    // An image from before an upgrade does not stop by itself, but must not stop this server either.
    const protocol = this.#peers.protocolOf(error.leaderId) ?? 0
    if (protocol >= configProtocol(this.#replica.raft.config)) this.#guard.supersede(error.why)
  }

  #createTunnels(): Tunnels {
    const { io, transport, users, admin } = this.#options
    return new Tunnels({
      io,
      transport,
      hasUsers: users !== undefined,
      serve: (stream, isTrusted) => this.#clients.acceptTunnel(stream, isTrusted),
      sendDatagram: (bytes, to) => this.#peers.sendDatagram(bytes, to),
      facts: () => {
        const { config = EMPTY_CONFIG, leaderId = null } = this.#replica?.raft ?? {}
        return {
          server: this.id,
          cluster: this.group,
          leader: leaderId,
          members: config.members,
          running: config.members
            .map(({ id }) => id)
            .filter((id) => this.#replica?.members.isLive(id)),
          protocol: configProtocol(config),
          memoryBytes: Number.isFinite(admin.memoryLimitBytes) ? admin.memoryLimitBytes : null,
          users: users?.permissions ?? null,
        }
      },
    })
  }

  #heardAt(sender: { readonly from: string; readonly sip: string; readonly sport: number }): void {
    this.#tokenLink?.heard(sender.from, peerAddressOf(sender))
    if (this.#tokenLink && this.#replica) this.#setAddresses(this.#replica)
  }

  get id(): string {
    return this.#self.id
  }

  /** The ID of its shard's group; null until it belongs to a cluster. */
  get group(): string | null {
    return this.#identity.clusterId
  }

  get replica(): Replica | null {
    return this.#replica
  }

  /** null in an unsharded cluster. */
  get shards(): ShardRouter | null {
    return this.#shards
  }

  /** Reports this server's state to the load balancers. */
  register(): void {
    this.#link.register()
  }

  /** The client-facing hosts of the cluster's servers. Works without a load balancer. */
  get clientHosts(): string[] {
    const members = this.#replica?.raft.config.members ?? []
    return [this.#self, ...members, ...this.#registered].map(({ cip }) => cip)
  }

  get balancers(): readonly HeardBalancer[] {
    return this.#link.balancers
  }

  get linkConditions(): readonly HealthCondition[] {
    return [...this.#histories.conditions, ...this.#peers.conditions]
  }

  get whyNoAddress(): string | null {
    return this.#addressWatch?.whyMissing ?? null
  }

  get balancersNow(): BalancersNow {
    return { hasBalancer: this.#link.isAnswered(), olderBalancers: this.#link.olderBalancers }
  }

  report(): Report {
    const { requestCount } = this.#gateway.stats
    const { protocol = PROTOCOL, zone } = this.#options
    const { life } = this.#peers
    const hport = this.#options.httpPort() || undefined
    const shards = (this.#shards ?? this.#known)?.position.count
    const { access } = this.#options.reports
    const was = this.#options.before?.id
    const shared = { life, requestCount, protocol, hport, zone, shards, was, access }
    if (this.#replica) return { ...this.#replica.info.report(), ...shared }
    return {
      ...shared,
      isLoading: this.#isLoading || undefined,
      waits: this.#isLoading ? LOADING : (this.#presence.whyWaiting ?? undefined),
      ...this.#self,
      cluster: this.#identity.clusterId,
      role: 'follower',
      voter: false,
      term: this.#presence.position?.term ?? 0,
      leader: null,
      lastTerm: this.#presence.position?.last.term ?? 0,
      lastIndex: this.#presence.position?.last.index ?? 0,
      commitIndex: 0,
      appliedIndex: 0,
    }
  }

  get whyNoReplica(): string {
    if (this.#identity.clusterId === null) {
      return (
        this.#tokenLink?.whyWaiting ??
        this.#link.waits ??
        'this server has not joined a cluster yet: a new cluster needs a load balancer and two servers'
      )
    }
    if (this.#isLoading) return `this server ${LOADING}`
    return `this server ${this.#presence.whyWaiting ?? 'is still joining its cluster'}`
  }

  // ---------------------------------------------------------------- cluster

  /** Joins `cluster`, or bootstraps it if `bootstrap` is set. Does nothing if already a member. */
  #join(cluster: string, bootstrap: BootstrapParams | null, position?: ShardPosition): void {
    // A server that stopped between joining and bootstrapping a cluster starts over. A server
    // without data may follow its cluster into a recovery that happened before it had any.
    const isOther = this.#identity.clusterId !== cluster
    const isBegun = this.#replica && !(this.#isEmpty && (bootstrap || isOther))
    if (isBegun || this.#joining || this.#isStopped) return
    this.#joining = this.#open(cluster, bootstrap, position)
      .catch((error) => this.#options.onFailure(asError(error)))
      .finally(() => {
        this.#joining = null
      })
  }

  get #isEmpty(): boolean {
    const log = this.#replica?.raft.log
    return log?.lastIndex === 0 && !log.needsRepair
  }

  async #open(
    cluster: string,
    bootstrap: BootstrapParams | null,
    told?: ShardPosition,
  ): Promise<void> {
    const { io, directory, logger, requestTimeoutMs, onLeave, onFailure } = this.#options
    const { timing, membership, segmentBytes, snapshotChunkBytes, scrubIntervalMs } = this.#options
    const { limits, slowness, protocol, standalone } = this.#options
    const { serverId, clusterId } = this.#identity
    const isMember = clusterId === cluster
    if (clusterId !== null && !isMember) {
      if (!this.#isEmpty || !isSuccessor(cluster, clusterId)) return
    }
    if (this.#replica) {
      const replica = this.#replica
      this.#replica = null
      this.#gateway.replica = null
      this.#setShards(null)
      await replica.stop()
    }
    if (!isMember) {
      await VoteFile.create(io.disk, directory, serverId)
      // Create the log first: a server with an identity but no log has lost data and cannot start.
      await createLog(io, directory, GROUP, cluster)
      const { before } = this.#options
      // Load balancers name no shard if one remains. Its members serve until this one catches up.
      const position = told ?? (before ? { index: 0, count: 1 } : null)
      this.#known = position && { position, views: before?.views ?? [] }
      if (this.#known) await writeShardFile(io, directory, cluster, this.#known)
      const joined = { serverId, clusterId: cluster }
      await saveIdentity(io.disk, directory, joined)
      // Report the cluster only now, or after a power cut load balancers would await lost data.
      this.#identity = joined
      const what = told ? `shard ${told.index} of cluster` : 'cluster'
      const how = bootstrap ? 'forming' : 'joining'
      logger.info({}, `${how} ${what} ${clusterOfGroup(cluster)} as server ${serverId}`)
    }
    this.#confirmedMoves = await ConfirmedMoves.open(io, directory, cluster, this.#duplicates)
    // Stay out of the cluster until it is certain that no other process has this server ID.
    if (this.#arrival.why !== null) this.#peers.quarantine(cluster, GROUP)
    const replica = await Replica.open(
      {
        io,
        logger,
        directory,
        group: GROUP,
        clusterId: cluster,
        self: this.#self,
        requestTimeoutMs,
        metrics: this.#options.gateway.metrics,
        ...(timing ? { timing } : {}),
        ...(membership ? { membership } : {}),
        ...(this.#tokenLink && { membership: { ...DEFAULT_RULES, ...membership, hasToken: true } }),
        ...(segmentBytes ? { segmentBytes } : {}),
        ...(snapshotChunkBytes ? { snapshotChunkBytes } : {}),
        ...(scrubIntervalMs ? { scrubIntervalMs } : {}),
        ...(limits ? { limits } : {}),
        ...(slowness ? { slowness } : {}),
        ...(protocol ? { protocol } : {}),
        otherFiles: [`${directory}/identity`],
        isStandalone: standalone !== undefined,
        isVolatile: standalone?.isVolatile === true,
        startOptions: this.#options.startOptions,
        shedding: standalone && limits && sheddingOf(standalone, limits.memoryBytes),
        isUnconfirmed: this.#arrival.isUnconfirmed === true,
        protocolOf: (id) => this.#peers.protocolOf(id),
        life: this.#peers.life,
        lifeOf: (id) => this.#duplicates.lifeOf(id),
        elsewhereCount: () => this.#elsewhereCount,
        onRecovered: (found, machine) => this.#confirm(found, machine),
        send: (message) => this.#peers.send(message),
        flush: () => this.#peers.flush(),
        isDrained: () => this.#peers.isDrained,
        onLeave: this.#tokenLink ? () => this.#leaveForGood() : onLeave,
        onRelease: (message) => this.#onRelease(message),
        onAnswered: () => this.#clients.flushes.runIfMany(),
        onSettled: () => {
          this.#clients.flushes.run()
          this.#gateway.cacheFlushes.runDue()
        },
        onChange: () => this.#onReplicaChange(),
        onFailure,
      },
      bootstrap,
    )
    if (this.#isStopped && this.#arrival.why !== null) replica.keystore.abandon()
    if (this.#isStopped) return replica.stop()
    if (this.#confirmed) {
      await writeFingerprint(io, directory, this.#confirmed)
      this.#arrival = { why: null, settlement: this.#confirmed }
      this.#confirmed = null
    }
    const { settledMs } = this.#arrival.settlement
    this.#presence.settledMs = settledMs
    if (this.#tokenLink || standalone) this.#guard = await this.#openGuard(cluster, replica)
    this.#replica = replica
    this.#addressWatch?.recallAddress()
    if (this.#tokenLink && this.#isSoleVoter(replica)) await this.#askBeforeLeading(replica)
    if (this.#isHalted) return
    this.#isLoading = false
    this.#validator = new MessageValidator()
    this.#findShards(replica)
    this.#gateway.replica = replica
    replica.proposer.memoryLimitBytes = this.#options.admin.memoryLimitBytes
    this.#peers.join(cluster, GROUP, settledMs)
    this.#updateReplica()
    replica.start()
    if (!this.#options.standalone) this.#announce()
    this.#tokenLink?.seek()
    this.#options.admission.join({
      replica,
      shards: () => this.#shards,
      greet: (id) => this.#peers.greet(id),
    })
    this.#gateway.resumeWaiting()
    this.#link.register()
  }

  async #askBeforeLeading({ raft }: Replica): Promise<void> {
    const [isReplaced] = await Promise.all([
      this.#clones?.isReplaced(raft.config, this.#presence.settledMs),
      this.#tokenLink?.askBeforeLeading(),
    ])
    if (isReplaced && !this.#isHalted) this.#exitAsCopy(`a copy has replaced server ${this.id}`)
  }

  get #isHalted(): boolean {
    return this.#isCopy || this.#guard?.isHalted === true
  }

  #leaveForGood(): void {
    const { io, directory, onLeave } = this.#options
    this.#tokenLink?.stop()
    this.#announceTimer?.cancel()
    markRemoved(io.disk, directory).then(onLeave, onLeave)
  }

  /** The number of members of other shards. */
  get #elsewhereCount(): number {
    const others = this.#shards?.gossip.views.filter((view) => view?.group !== this.group) ?? []
    return others.reduce((count, view) => count + (view?.members.length ?? 0), 0)
  }

  #receive(message: PeerMessage): void {
    if (!this.#shards) this.#learnOfShards(message)
    if (!this.#shards && message.type === 'reads') this.#readForFollower(message)
    if (!this.#shards?.receive(message)) this.#replica?.receive(message)
  }

  /** Starts the shard router once the cluster is known to be sharded. */
  #findShards(replica: Replica): void {
    const position = replica.machine.config.shard ?? this.#known?.position
    const { clusterId } = this.#identity
    if (this.#shards || !position || clusterId === null) return
    this.#setShards(this.#createShards(replica, clusterId, position, this.#known?.views ?? []))
  }

  /** Serves a follower that is behind. In a sharded cluster, the router does that. */
  #readForFollower(message: ReadsRequest): void {
    const { from: to, id } = message
    if (!this.#replica || !memberOf(this.#replica.raft.config, to)) return
    new ReadsForOthers(this.#replica).answer(message, (answer) => {
      this.#peers.send({ type: 'readsResp', from: this.id, to, id, ...answer })
      this.#peers.flush()
    })
  }

  /** Learns of sharding from gossip: this server may lag, or be recovered from older data. */
  #learnOfShards(message: PeerMessage): void {
    if (message.type !== 'beacon' && message.type !== 'shards' && message.type !== 'views') return
    const views = message.type === 'beacon' ? [] : message.views
    if (views.length === 0 && this.#replica && !memberOf(this.#replica.raft.config, message.from)) {
      this.#peers.send({ type: 'views', from: this.id, to: message.from, asks: true, views })
    }
    const group = this.#identity.clusterId
    const count = newestPlan(views.map(({ state }) => state))?.groups.length ?? 1
    const isOurs = views[0] && clusterOfGroup(views[0].group) === clusterOfGroup(group ?? '')
    if (!this.#replica || group === null || !isOurs || count === 1) return
    this.#known = { position: { index: shardOfGroup(group), count }, views: [] }
    this.#findShards(this.#replica)
  }

  #createShards(
    replica: Replica,
    group: string,
    position: ShardPosition,
    views: readonly ShardView[],
  ): ShardRouter {
    const { io, directory, requestTimeoutMs } = this.#options
    const { limits = DEFAULT_LIMITS, protocol = PROTOCOL } = this.#options
    const { clientMemoryBytes = clientMemoryFor(limits.memoryBytes) } = this.#options
    return new ShardRouter({
      io,
      replica,
      group,
      position,
      views,
      requestTimeoutMs,
      protocol,
      self: this.#self,
      logger: this.#options.logger,
      hasBalancer: (sinceMs) => this.#link.isAnswered(sinceMs),
      zones: () => this.#link.zones,
      heldBytesMax: clientMemoryBytes * HELD_PART,
      send: (message) => {
        if (message.to !== this.id) return this.#peers.send(message)
        // A new member that still forwards the requests for its shard may become the leader.
        io.timers.soon(() => this.#replica === replica && this.#receive(message))
        return 0
      },
      flush: () => this.#peers.flush(),
      onAddresses: (views) => {
        this.#updateReplica()
        // A failure is harmless: the file is rewritten on the next change.
        void writeShardFile(io, directory, group, { position, views }).catch(() => {})
      },
      onAnswered: () => this.#clients.flushes.runIfMany(),
      onSettled: () => this.#clients.flushes.run(),
      onEnded: () => this.#drain(() => this.#leaveIfStillDue(), true),
    })
  }

  // ---------------------------------------------------------------- reassignment

  /** While its requests drained, the server may have become a voter on which a quorum depends. */
  #leaveIfStillDue(): void {
    if (this.#shards?.mustLeave) this.#options.onReleased()
  }

  #onRelease(message: Release): void {
    if (message.step === 'ready') this.#shards?.rebalancer.receive(message)
    else if (message.step === 'done') {
      this.#drain(() => this.#options.onReleased(message.shard), true)
    } else {
      this.#drain(() => {
        this.#peers.send({ type: 'release', from: this.id, to: message.from, step: 'ready' })
        this.#peers.flush()
      })
    }
  }

  /**
   * Holds new requests, and calls `done` once those in flight are answered. The server resumes
   * serving unless it is then released or asked again.
   * @param mustGo After `HOLD_MS`, wait only for requests to other shards, which have deadlines: a
   *   retired shard may have no quorum to answer.
   */
  #drain(done: () => void, mustGo = false): void {
    const { io, gateway } = this.#options
    if (this.#isStopped) return
    const isBegun = this.#holding !== null
    // The order to leave is repeated, which must not extend the deadline.
    const untilMs = this.#holding?.mustGo ? this.#holding.untilMs : io.clock.monotonicMs() + HOLD_MS
    this.#holding = { untilMs, done, mustGo: mustGo || this.#holding?.mustGo === true }
    gateway.isHolding = true
    if (!isBegun) this.#pollDrained()
  }

  #pollDrained(): void {
    const { io, gateway } = this.#options
    if (this.#isStopped || !this.#holding) return
    const { untilMs, done, mustGo } = this.#holding
    const isLate = io.clock.monotonicMs() >= untilMs
    const isOwnOver = isLate ? mustGo : (this.#replica?.isIdle ?? true)
    if (done && isOwnOver && (this.#shards?.isIdle ?? true)) {
      this.#holding.done = null
      done()
    }
    if (this.#isStopped) return
    if (!isLate || (mustGo && this.#holding.done)) {
      io.timers.after(DRAIN_POLL_MS, () => this.#pollDrained())
    } else {
      this.#holding = null
      gateway.isHolding = false
      gateway.resumeWaiting()
    }
  }

  #setShards(shards: ShardRouter | null): void {
    const before = this.#shards
    this.#shards = shards
    this.#gateway.shards = shards // first, so that no request reaches a stopped router
    before?.stop()
  }

  #setAddresses(replica: Replica): void {
    const addresses = new Map([
      ...replica.members.addresses(),
      ...(this.#tokenLink?.addresses ?? []),
    ])
    this.#peers.setAddresses(addresses, this.#shards?.addresses())
  }

  /**
   * Exits because another process has this server ID. First marks the directory as a possible copy,
   * because the peer that reported the duplicate may have forgotten it by the next start.
   * A token member then starts over within its process.
   */
  #exitAsCopy(why: string): void {
    if (this.#isCopy) return
    this.#isCopy = true
    const { io, directory, onFailure } = this.#options
    const end = () => {
      late.cancel()
      onFailure(new Error(why))
    }
    const late = io.timers.after(DOUBT_MS, end)
    if (this.#arrival.why !== null) return end()
    const startOver = (): void => {
      late.cancel()
      this.#options.onDisplaced()
    }
    if (this.#clones) this.#gateway.isHolding = true
    void markSuperseded(io, directory, this.#arrival.settlement).then(
      this.#clones ? startOver : end,
      end,
    )
  }

  /** If the data may be a copy, waits until peers confirm this process as the real server. */
  async #confirm(
    { hardState, raftLog }: InitialState,
    machine: Replica['machine'],
  ): Promise<InitialState> {
    const { why, settlement } = this.#arrival
    const { base = NO_ENTRY, termRuns, lastIndex, configs } = raftLog
    const last = { term: termRuns.at(-1)?.term ?? base.term, index: lastIndex }
    const withRepairTarget = (repairTarget: EntryId) => {
      return { ...raftLog, repairTarget: furthest(raftLog.repairTarget ?? NO_ENTRY, repairTarget) }
    }
    if (this.#options.standalone) {
      const needsRepair = !isUpToDate(last, withRepairTarget(settlement.repairTarget).repairTarget)
      assertStandalone(this.#options.directory, this.id, configs.at(-1)?.config, needsRepair)
    }
    if (why === null) return { hardState, raftLog: withRepairTarget(settlement.repairTarget) }
    if (this.#isStopped) return { hardState, raftLog } // nothing would end the wait
    const members = configs.at(-1)?.config.members ?? []
    if (members.length === 0 && !this.#clones) {
      const { serverId } = await renew(this.#options)
      throw new Error(
        `${this.#options.directory} has no cluster data yet, and ${why}: start it again to join as a new server, ${serverId}`,
      )
    }
    const position = { term: Math.max(hardState.term, last.term), last, members }
    this.#isLoading = false
    this.#clones?.start(position, machine)
    this.#confirmed = await this.#presence.confirm(why, position, settlement.settledMs)
    this.#clones?.stop()
    if (!this.#confirmed) return { hardState, raftLog } // the server is stopping
    // The original may have voted in that term. A vote for itself prevents a second vote.
    const { term, repairTarget } = this.#confirmed
    return { hardState: { term, vote: this.id }, raftLog: withRepairTarget(repairTarget) }
  }

  #setRegistered(servers: readonly Registration[]): void {
    this.#registered = servers
    this.#registeredMs = this.#options.io.clock.monotonicMs()
    this.#updateReplica()
  }

  /** The registered servers, with `silentMs` updated to the present. */
  get #registeredNow(): Registration[] {
    const ageMs = Math.floor(this.#options.io.clock.monotonicMs() - this.#registeredMs)
    return this.#registered.map((server) => ({ ...server, silentMs: server.silentMs + ageMs }))
  }

  #updateReplica(): void {
    if (!this.#replica) return
    this.#replica.members.setRegistered(this.#presence.withAnnounced(this.#registeredNow))
    this.#setAddresses(this.#replica)
  }

  /**
   * Announces this server's address, and repeats that while it has no leader or the log has another
   * address for it. If all load balancers are down, peers know only the address in their log.
   */
  #announce(): void {
    const { timers } = this.#options.io
    if (this.#replica) this.#presence.announce(this.#replica.raft.config.members)
    const isKnown = () => {
      if (!this.#replica) return true
      const { config, leaderId } = this.#replica.raft
      const known = memberOf(config, this.id)
      return leaderId !== null && (!known || isSameAddress(known, this.#self))
    }
    const watch = () => {
      this.#announceTimer?.cancel()
      this.#announceTimer = timers.after(ANNOUNCE_MS, () =>
        isKnown() ? watch() : this.#announce(),
      )
    }
    if (!this.#isStopped) watch()
  }

  #onReplicaChange(): void {
    const replica = this.#replica
    if (!replica) return
    const { role, term, leaderId } = replica.raft
    this.#gateway.noteLeader(leaderId !== null)
    this.#guard?.observe()
    this.#findShards(replica)
    this.#setAddresses(replica)
    this.#shards?.gossip.changed()
    this.#shards?.changed()
    this.#options.admission.update()
    this.#link.register()
    this.#compareOptions(replica)
    const following = leaderId === null ? 'has no leader' : `follows ${leaderId}`
    const state = role === 'leader' ? LEADS : following
    if (state === this.#lastState) return
    this.#lastState = state
    const shard = this.#shards ? { shard: this.#shards.position.index } : {}
    this.#options.logger.info({ term, role, leader: leaderId, ...shard }, state)
  }

  /** Warns of options that the cluster's settings override, once this server knows those. */
  #compareOptions({ raft, machine: { config } }: Replica): void {
    const { startOptions, logger } = this.#options
    if (!startOptions || this.#hasComparedOptions || raft.leaderId === null) return
    if (!memberOf(config, this.id) || config.shard?.index) return
    this.#hasComparedOptions = true
    for (const text of describeOverridden(config, startOptions)) logger.warn({}, text)
  }

  // ---------------------------------------------------------------- sockets

  /** Rejoins the cluster named in the data directory, or waits to be assigned to one. */
  async begin(): Promise<void> {
    const { io, standalone } = this.#options
    const watch = this.#addressWatch
    if (!standalone) await this.#peers.start(watch && (() => watch.start()))
    // Loading may take minutes. Register first, or a load balancer that does not know this cluster
    // could let empty servers bootstrap a new one.
    this.#link.register()
    const { clusterId } = this.#identity
    if (clusterId === null) return this.#tokenLink?.seek()
    // A directory that may be a copy needs confirmation from peers, which may never arrive.
    if (this.#arrival.why !== null) return this.#join(clusterId, null)
    this.#joining = this.#open(clusterId, null).finally(() => {
      this.#joining = null
    })
    await this.#joining.catch((error) => {
      this.#isStopped = true // or a load balancer's next message would open the data again
      throw error
    })
    if (this.#isHalted) return
    if (standalone && this.#replica)
      await lead(
        io,
        this.#replica,
        this.#self,
        standalone,
        this.#options.logger,
        this.#options.protocol,
      )
    // A growing server is the only voter, so its clients need not wait for an election timeout.
    else if (this.#replica && this.#isSoleVoter(this.#replica)) this.#replica.admin.campaign()
    if (this.#replica) this.#logSettings(this.#replica.raft.config)
  }

  #isSoleVoter({ raft: { isVoter, config } }: Replica): boolean {
    return isVoter && (this.#tokenLink ? voterCount(config) === 1 : config.growth === 'on')
  }

  /**
   * In a token cluster, clients know no other server, so they wait in the backlog while there is no
   * leader, or while the data may be outdated. A server that is about to exit never becomes ready.
   */
  async awaitLeader(): Promise<void> {
    const { io, admission } = this.#options
    const link = this.#tokenLink
    const startMs = io.clock.monotonicMs()
    while (link && !this.#isStopped) {
      const isReady = this.#hasLeader && admission.isServing && !this.#guard?.isWaiting
      const endMs = startMs + (this.#guard?.isWaiting ? DECISION_WAIT_MS : LEADER_WAIT_MS)
      if (!this.#guard?.isHalted && (isReady || io.clock.monotonicMs() >= endMs)) break
      await sleep(io.timers, DRAIN_POLL_MS)
    }
    await this.#guard?.markServing()
    if (link) link.isStarting = false
  }

  /** A leader must also have committed its present address, which `invite` puts into the token. */
  get #hasLeader(): boolean {
    if (this.#replica?.raft.role !== 'leader') return Boolean(this.#replica?.raft.leaderId)
    const listed = memberOf(this.#replica.machine.config, this.id)
    return listed !== undefined && isSameAddress(listed, this.#self)
  }

  /** These settings persist, so the flags of a start do not show them. */
  #logSettings({ eviction = NO_EVICTION, cacheMode, whenFull }: Config): void {
    const volatile = this.#replica?.volatileCache ? ', volatile cache on' : ''
    const settings = `${describeLists(eviction)}, cache mode ${cacheMode ?? 'off'}${volatile}, when-full ${whenFull ?? 'refuse'}`
    this.#options.logger.info({}, `eviction settings in force: ${settings}`)
  }

  /** Stops background activity. In-flight requests are still answered. */
  async retire(): Promise<void> {
    this.#isStopped = true
    this.#link.stop()
    this.#guard?.observe()
    this.#tokenLink?.stop()
    this.#presence.stop()
    this.#announceTimer?.cancel()
    await this.#addressWatch?.stop()
    await this.#joining?.catch(() => {})
    await this.#options.admission.leave()
  }

  /** Completes pending disk writes and closes the files. */
  async stop(): Promise<void> {
    this.#shards?.stop()
    await this.#replica?.stop()
    await this.#guard?.close()
  }

  /** Closes the peer sockets. Call it last. */
  async close(): Promise<void> {
    this.#replica = null
    await this.#peers.stop()
    await this.#confirmedMoves?.save().catch(() => {})
  }
}
