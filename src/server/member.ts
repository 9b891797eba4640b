/**
 * One cluster identity of a process: its server ID, its peer sockets and its replica. This class
 * builds and connects the parts. Those in lifecycle/ decide how the member joins, serves and leaves.
 */

import type { Report } from '../protocol/cluster/balancer.ts'
import type { HealthCondition } from '../protocol/cluster/conditions.ts'
import { PROTOCOL } from '../protocol/cluster/versions.ts'
import {
  BalancerLink,
  type HeardBalancer,
  type KnownNeighbours,
} from './discovery/balancer-link.ts'
import { Presence } from './discovery/relocation/presence.ts'
import { AddressWatch } from './discovery/token/address-watch.ts'
import { CloneChecks, type CloneChecksOptions } from './discovery/token/clone-checks.ts'
import type { OwnAddress } from './discovery/token/own-address.ts'
import { SplitGuard } from './discovery/token/split-guard.ts'
import { TokenLink, type TokenLinkOptions } from './discovery/token/token-link.ts'
import { Tunnels } from './discovery/token/tunnels.ts'
import { AddressBook } from './lifecycle/address-book.ts'
import { ArrivalCheck } from './lifecycle/arrival-check.ts'
import { awaitReadiness } from './lifecycle/await-readiness.ts'
import { PeerDispatch } from './lifecycle/dispatch.ts'
import { Exits } from './lifecycle/exits.ts'
import { type MemberOptions, replicaSettingsOf } from './lifecycle/member-options.ts'
import { type Found, MemberState } from './lifecycle/member-state.ts'
import { Reassignment } from './lifecycle/reassignment.ts'
import { SelfReport } from './lifecycle/self-report.ts'
import { Sharding, type ShardingParts } from './lifecycle/sharding.ts'
import { Startup } from './lifecycle/startup.ts'
import { StateLogger } from './lifecycle/state-logger.ts'
import { GROUP } from './log/group-directory.ts'
import { whyNoVote } from './members/readiness.ts'
import { Duplicates } from './peers/duplicates.ts'
import { HistoryChecks } from './peers/history-checks.ts'
import { type PeerIdentity, Peers } from './peers/peers.ts'
import { EMPTY_CONFIG, isQuorum } from './raft/config.ts'
import { DEFAULT_TIMING, type RaftTiming } from './raft/raft.ts'
import type { ReplicaOptions } from './replica/open.ts'
import { Replica } from './replica/replica.ts'
import { ClientTurns } from './service/client-turns.ts'
import type { ShardRouter } from './shards/shards.ts'
import type { KnownShards } from './shards/topology/shard-file.ts'

export class Member {
  readonly #options: MemberOptions
  readonly #protocol: number
  readonly #timing: RaftTiming
  readonly #state: MemberState
  readonly #duplicates: Duplicates
  readonly #histories: HistoryChecks
  readonly #peers: Peers
  readonly #presence: Presence
  readonly #link: BalancerLink
  /** These four are undefined unless the cluster has a token. */
  readonly #tokenLink: TokenLink | undefined
  readonly tunnels: Tunnels | undefined
  readonly #clones: CloneChecks | undefined
  readonly #addressWatch: AddressWatch | undefined
  readonly #sharding: Sharding
  readonly #dispatch: PeerDispatch
  readonly #reassignment: Reassignment
  readonly #addressBook: AddressBook
  readonly #arrivalCheck: ArrivalCheck
  readonly #exits: Exits
  readonly #selfReport: SelfReport
  readonly #stateLogger: StateLogger
  readonly #startup: Startup

  constructor(options: MemberOptions, found: Found) {
    const { token, ownAddress, protocol = PROTOCOL, timing = DEFAULT_TIMING } = options
    const state = new MemberState(options, found)
    const speaker = { ...state.self, protocol, loginPolicy: () => options.admission.loginPolicy }
    this.#options = options
    this.#protocol = protocol
    this.#timing = timing
    this.#state = state
    this.#duplicates = new Duplicates(timing.electionTimeoutMs)
    this.#histories = this.#createHistoryChecks()
    this.#tokenLink = token && this.#createTokenLink(token)
    this.tunnels = token && this.#createTunnels()
    this.#peers = this.#createPeers(speaker)
    if (token) this.#clones = this.#createCloneChecks(token)
    this.#addressWatch = ownAddress && this.#createAddressWatch(ownAddress, speaker)
    this.#presence = this.#createPresence()
    this.#link = this.#createBalancerLink()
    this.#sharding = this.#createSharding(found.known)

    const peers = this.#peers
    const presence = this.#presence
    const tokenLink = this.#tokenLink
    const clones = this.#clones
    const sharding = this.#sharding
    this.#dispatch = new PeerDispatch({ state, peers, sharding })
    this.#reassignment = new Reassignment(options, { state, peers })
    this.#addressBook = new AddressBook(options, { state, peers, presence, tokenLink })
    this.#arrivalCheck = new ArrivalCheck(options, {
      state,
      peers,
      presence,
      clones,
      duplicates: this.#duplicates,
    })
    this.#exits = new Exits(options, {
      state,
      peers,
      tokenLink,
      clones,
      addressBook: this.#addressBook,
    })
    this.#selfReport = new SelfReport(options, {
      state,
      presence,
      sharding,
      tokenLink,
      life: peers.life,
      link: this.#link,
    })
    this.#stateLogger = new StateLogger(options, state)
    this.#startup = this.#createStartup()
  }

  get id(): string {
    return this.#state.id
  }

  /** The ID of its shard's group; null until it belongs to a cluster. */
  get group(): string | null {
    return this.#state.group
  }

  get replica(): Replica | null {
    return this.#state.replica
  }

  /** null in an unsharded cluster. */
  get shards(): ShardRouter | null {
    return this.#state.shards
  }

  /** Reports this server's state to the load balancers. */
  register(): void {
    this.#link.register()
  }

  get clientHosts(): string[] {
    return this.#addressBook.clientHosts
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

  get hasBalancer(): boolean {
    return this.#link.isAnswered()
  }

  report(): Report {
    return this.#selfReport.forBalancers()
  }

  /** Whether it loads, or has just loaded and awaits its leader. A copy's ID may not be its own. */
  get isLoading(): boolean {
    const { isLoading, replica, arrival } = this.#state
    return (isLoading || replica?.info.leaderCount === 0) && arrival.why === null
  }

  /** Whether the other members are likely to serve this server's clients during its next start. */
  get willRelay(): boolean {
    const config = this.replica?.raft.config
    if (!config || !this.#options.relayServer) return false
    return isQuorum(config, (id) => id !== this.id && !this.#peers.isSilent(id))
  }

  get whyNoVote(): string | null {
    const { replica } = this
    if (replica?.isAheadOfDisk) return "this server's disk has not stored the latest writes"
    const config = replica?.raft.config ?? EMPTY_CONFIG
    return whyNoVote(this.id, config, (id) => this.#peers.isSilent(id))
  }

  get peerLogins(): ReadonlyMap<string, boolean> {
    return this.#peers.logins
  }

  get whyNoReplica(): string {
    return this.#selfReport.whyNoReplica
  }

  // ---------------------------------------------------------------- start and stop

  /** Until the member has joined a cluster, requests wait and time out. */
  begin(): Promise<void> {
    return this.#startup.begin()
  }

  awaitLeader(): Promise<void> {
    return awaitReadiness(this.#options, this.#state, this.#tokenLink)
  }

  /** Stops background activity. In-flight requests are still answered. */
  async retire(): Promise<void> {
    this.#state.isStopped = true
    this.#link.stop()
    this.#state.guard?.observe()
    this.#tokenLink?.stop()
    this.#presence.stop()
    this.#addressBook.stopAnnouncing()
    await this.#addressWatch?.stop()
    await this.#startup.joining?.catch(() => {})
    await this.#options.admission.leave()
  }

  /** Completes pending disk writes and closes the files. */
  async stop(): Promise<void> {
    this.#state.shards?.stop()
    await this.#state.replica?.stop()
    await this.#state.guard?.close()
  }

  /** Closes the peer sockets. Call it last. */
  async close(): Promise<void> {
    this.#state.replica = null
    await this.#peers.stop()
    await this.#arrivalCheck.saveConfirmedMoves().catch(() => {})
  }

  // ---------------------------------------------------------------- the parts of every member

  #createHistoryChecks(): HistoryChecks {
    const { io, logger, directory, token } = this.#options
    return new HistoryChecks({
      clock: io.clock,
      logger,
      directory,
      quorumTimeoutMs: this.#timing.quorumTimeoutMs,
      hasToken: token !== undefined,
      group: () => this.group,
      replica: () => this.#state.replica,
      onFailure: (error) => this.#exits.asDiffering(error),
    })
  }

  #createPeers(speaker: PeerIdentity): Peers {
    const options = this.#options
    const { tunnels } = this
    return new Peers(options, options.peer, speaker, this.#duplicates, {
      histories: this.#histories,
      onHello: (hello) => {
        this.#addressBook.heardAt(hello)
        options.admission.onHello(hello.from, hello)
      },
      onOther: (text, from) => {
        options.gateway.relay?.addCandidate(from) // the addresses in the token may be outdated
        return this.#clones?.receive(text, from) || (this.#tokenLink?.receive(text, from) ?? false)
      },
      onTunnel: tunnels && ((stream, kind) => tunnels.accept(stream, kind)),
      refusalOf: (message) => this.#dispatch.refusalOf(message),
      onMessage: (message) => this.#dispatch.receive(message),
      onBalancer: (message, from) => this.#link.receive(message, from),
      onNotice: (notice, from) => this.#presence.receive(notice, from),
      onOutgoingLost: (id) => this.#dispatch.outgoingLost(id),
      onReceiving: (id) => this.#dispatch.receiving(id),
      onIncomingClosed: (id) => this.#dispatch.incomingClosed(id),
      config: () => this.#state.replica?.raft.config ?? null,
      onLinkFailure: (reports) => this.#state.replica?.linksFailed(reports),
    })
  }

  #createPresence(): Presence {
    const { io, logger, directory, moveCommand } = this.#options
    return new Presence({
      io,
      logger,
      directory,
      moveCommand: moveCommand ?? `raftcached moved ${directory}`,
      self: this.#state.self,
      life: this.#peers.life,
      protocol: this.#protocol,
      electionTimeoutMs: this.#timing.electionTimeoutMs,
      duplicates: this.#duplicates,
      clones: this.#clones,
      send: (notice, to) => this.#peers.sendNotice(notice, to),
      position: () => {
        if (!this.#state.replica) return null
        const { term, log, config } = this.#state.replica.raft
        return { term, last: log.last, members: config.members }
      },
      registered: () => this.#addressBook.registered,
      onStillWaiting: () => this.#link.register(),
      onReplaced: (id, address) => this.#peers.replaced(id, address),
      onDuplicate: (id, life, address) => this.#peers.stopDuplicate(id, life, address),
      remember: () => this.#arrivalCheck.saveConfirmedMoves(),
      onAnnounced: (notice) => {
        this.#addressBook.heardAt(notice)
        this.#addressBook.update()
      },
      onSuperseded: (why) => this.#exits.asCopy(why),
    })
  }

  #createBalancerLink(): BalancerLink {
    const { io, logger, balancers, joins, directory, onFailure } = this.#options
    return new BalancerLink({
      io,
      logger,
      balancers,
      joins,
      directory,
      report: () => this.report(),
      send: (message, to) => this.#peers.sendToBalancer(message, to),
      onForm: (cluster, bootstrap) => this.#startup.join(cluster, bootstrap, bootstrap.shard),
      onCluster: (cluster, servers, { shard, neighbours = [] }: KnownNeighbours) => {
        this.#startup.join(cluster, null, shard)
        if (cluster !== this.#state.group) return
        this.#addressBook.setRegistered(servers)
        this.#state.shards?.gossip.setNeighbours(neighbours)
      },
      onCampaign: () => this.#state.replica?.admin.campaign(),
      onSuperseded: (why) => onFailure(new Error(why)),
      onCopy: (why) => this.#exits.asCopy(why),
    })
  }

  #createSharding(known: KnownShards | null): Sharding {
    const parts: ShardingParts = {
      state: this.#state,
      peers: this.#peers,
      link: this.#link,
      onOwnMessage: (message) => this.#dispatch.receive(message),
      onAddresses: () => this.#addressBook.update(),
      onEnded: () => this.#reassignment.leaveEndedShard(),
    }
    return new Sharding(this.#options, parts, known)
  }

  #createStartup(): Startup {
    return new Startup(this.#options, {
      state: this.#state,
      peers: this.#peers,
      link: this.#link,
      dispatch: this.#dispatch,
      sharding: this.#sharding,
      addressBook: this.#addressBook,
      arrivalCheck: this.#arrivalCheck,
      exits: this.#exits,
      stateLogger: this.#stateLogger,
      addressWatch: this.#addressWatch,
      tokenLink: this.#tokenLink,
      clones: this.#clones,
      openReplica: (cluster, bootstrap) => Replica.open(this.#replicaOptions(cluster), bootstrap),
      openGuard: (cluster, replica) => this.#openGuard(cluster, replica),
    })
  }

  #replicaOptions(cluster: string): ReplicaOptions {
    const { io, logger, directory, requestTimeoutMs, gateway, clients, onFailure } = this.#options
    return {
      io,
      logger,
      directory,
      group: GROUP,
      clusterId: cluster,
      self: this.#state.self,
      requestTimeoutMs,
      metrics: gateway.metrics,
      ...replicaSettingsOf(this.#options),
      servedMs: this.#options.servedMs,
      isUnconfirmed: this.#state.arrival.isUnconfirmed === true,
      protocolOf: (id) => this.#peers.protocolOf(id),
      life: this.#peers.life,
      lifeOf: (id) => this.#duplicates.lifeOf(id),
      elsewhereCount: () => this.#sharding.elsewhereCount,
      onRecovered: (found, machine) => this.#arrivalCheck.confirm(found, machine),
      send: (message) => this.#peers.send(message),
      yieldToClients: new ClientTurns(
        io,
        gateway.stats,
        () => this.replica?.isLoadingSnapshot ?? true,
      ).yieldToClients,
      flush: () => this.#peers.flush(),
      isDrained: () => this.#peers.isDrained,
      onLeave: () => this.#exits.asRemoved(),
      onRelease: (message) => this.#reassignment.receive(message),
      onAnswered: () => clients.flushes.runIfMany(),
      onSettled: () => {
        clients.flushes.run()
        gateway.cacheFlushes.runDue()
        this.#options.portWatch.updateMark()
      },
      onChange: () => this.#onReplicaChange(),
      onFailure,
    }
  }

  #onReplicaChange(): void {
    const replica = this.#state.replica
    if (!replica) return
    const { role, term, leaderId } = replica.raft
    this.#options.gateway.noteLeader(leaderId !== null)
    this.#state.guard?.observe()
    this.#sharding.maybeStartRouter(replica)
    this.#addressBook.updatePeers(replica)
    this.#state.shards?.gossip.changed()
    this.#state.shards?.changed()
    this.#options.admission.update()
    this.#link.register()
    this.#stateLogger.warnOfOverrides(replica)
    this.#stateLogger.logLeader({ role, term, leaderId })
  }

  // ---------------------------------------------------------------- the parts of a token member

  #createTokenLink(token: TokenLinkOptions['token']): TokenLink {
    const { io, logger } = this.#options
    return new TokenLink({
      io,
      logger,
      token,
      self: this.#state.self,
      clusterId: () => this.group,
      replica: () => this.#state.replica,
      guard: () => this.#state.guard,
      send: (bytes, to) => this.#peers.sendDatagram(bytes, to),
      onLeader: (cluster, leader) => {
        this.#startup.join(cluster, null)
        if (this.#state.replica && cluster === this.group) this.#presence.announce([leader])
      },
      readToken: this.#options.readToken,
      onMet: (members) => this.#addressBook.announceToSilent(members),
      onMoved: () => this.#addressBook.setRegistered([{ ...this.#state.self, silentMs: 0 }]),
    })
  }

  #createTunnels(): Tunnels {
    const { io, transport, users, clients, relayServer } = this.#options
    return new Tunnels({
      io,
      transport,
      relayServer,
      hasUsers: users !== undefined,
      serve: (stream, isTrusted) => clients.acceptTunnel(stream, isTrusted),
      sendDatagram: (bytes, to) => this.#peers.sendDatagram(bytes, to),
      facts: () => this.#selfReport.forJoiners(),
      state: () => this.#selfReport.forPeers(),
    })
  }

  #createCloneChecks(token: CloneChecksOptions['token']): CloneChecks {
    return new CloneChecks({
      ...this.#options,
      token,
      electionTimeoutMs: this.#timing.electionTimeoutMs,
      id: this.id,
      self: this.#state.self,
      life: this.#peers.life,
      clusterId: () => this.group,
      replica: () => this.#state.replica,
      guard: () => this.#state.guard,
      settledMsOf: (id) => this.#duplicates.settledMs(id),
      send: (bytes, to) => this.#peers.sendDatagram(bytes, to),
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
      members: () => (this.#state.replica?.raft.config ?? this.#presence.position)?.members ?? [],
      hints: () => this.#tokenLink?.hints ?? [],
      isConnected: () => Boolean(this.#state.replica?.raft.leaderId && !this.#state.isSoleVoter),
      onAdvertised: (host) => {
        this.#state.self.sip = host
        speaker.sip = host
      },
    })
  }

  /** A standalone server has a guard too. */
  #openGuard(cluster: string, replica: Replica): Promise<SplitGuard> {
    const { io, directory, onFailure } = this.#options
    return SplitGuard.open({
      io,
      directory,
      cluster,
      replica,
      isSilent: (id) => this.#peers.isSilent(id),
      onHalt: () => this.#exits.halt(),
      onFailure,
    })
  }
}
