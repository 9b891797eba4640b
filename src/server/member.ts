/**
 * One server's part in a cluster, under one id: its sockets for other servers, and the node behind them.
 *
 * It belongs to a cluster once a load balancer has named it one, or has asked it to form one. Until then
 * requests wait, up to the request timeout, and are refused with the reason.
 */

import type { Gate } from '../auth/peer-transport.ts'
import { asError, type Timer } from '../io/io.ts'
import type { Registration, Report } from '../protocol/cluster/balancer.ts'
import { isSuccessor } from '../protocol/cluster/cluster-id.ts'
import { clusterOfGroup, type ShardPlace, shardOfGroup } from '../protocol/cluster/shard-map.ts'
import type { ServerAddress } from '../protocol/cluster/status.ts'
import { PROTOCOL } from '../protocol/cluster/versions.ts'
import { renew } from './identify.ts'
import { CLIENT_MEMORY_BYTES } from './limits/client-memory.ts'
import { type Identity, saveIdentity } from './log/identity.ts'
import { VoteFile } from './log/vote-file.ts'
import { isSameAddress } from './members/membership.ts'
import type { Clients } from './memcached/listener.ts'
import type { ServerOptions } from './options.ts'
import {
  BalancerLink,
  type Founding,
  type HeardBalancer,
  type KnownNeighbours,
} from './peers/balancer-link.ts'
import { Twins } from './peers/duplicates.ts'
import type { Release, ShardNews, ShardView } from './peers/peer-messages.ts'
import { Peers } from './peers/peers.ts'
import { Sense } from './peers/validate.ts'
import { memberOf } from './raft/config.ts'
import { DEFAULT_TIMING } from './raft/raft.ts'
import { furthest, NO_ENTRY } from './raft/term-runs.ts'
import type { EntryId } from './raft/types.ts'
import { ConfirmedMoves } from './relocation/confirmed-moves.ts'
import { type Arrival, doubt, settle } from './relocation/fingerprint.ts'
import { type Confirmed, Presence } from './relocation/presence.ts'
import { type Beginning, createLog } from './replica/open.ts'
import { Replica } from './replica/replica.ts'
import type { Admission } from './service/admission.ts'
import type { ClientGateway } from './service/client-gateway.ts'
import { newestPlan } from './shards/migration/planner.ts'
import type { BalancersNow } from './shards/migration/reshard.ts'
import { ShardRouter } from './shards/shards.ts'
import { type KnownShards, writeShardFile } from './shards/topology/shard-file.ts'

/** The only group so far. */
const GROUP = 0
/** The part of clients' memory that writes for a shard without a leader may take. */
const HELD_PART = 1 / 8
/** How often a server tells others where it is, as long as they may not know. */
const ANNOUNCE_MS = 1_000
/** A server that is a copy ends after this time, even if it could not write that down. */
const DOUBT_MS = 1_000
/** So long new requests wait for a server that is to go to another shard, at most. */
const HOLD_MS = 1_000
const IDLE_LOOK_MS = 5
const LOADING = 'is starting: it is loading its data'

/** What it was found to be when its directory was read. */
export interface Found {
  readonly identity: Identity
  readonly arrival: Arrival
  readonly known: KnownShards | null
}

export interface SeatOptions extends ServerOptions {
  readonly gate: Gate
  readonly gateway: ClientGateway
  readonly clients: Clients
  readonly admission: Admission
  /** Where this process answers HTTP, for others to know; 0 if it does not. */
  readonly httpPort: () => number
  /** The shard needs this server no more, and another one may. */
  readonly onReleased: (shard?: number) => void
  /** The server that this process was before, and what that knew of all shards; null if it was none. */
  readonly before: { readonly id: string; readonly views: readonly ShardView[] } | null
  /** The shard that it is to join, if somebody has said so. */
  readonly joins?: number | undefined
}

export class Seat {
  readonly #options: SeatOptions
  readonly #self: ServerAddress
  readonly #peers: Peers
  readonly #link: BalancerLink
  readonly #presence: Presence
  readonly #twins: Twins
  #sense = new Sense()
  /** null until this server belongs to a cluster. */
  #confirmedMoves: ConfirmedMoves | null = null
  #identity: Identity
  /** Whether the directory is still where it was, or may be a copy. */
  #arrival: Arrival
  /** The other servers' confirmation that this directory counts, until it is written down. */
  #confirmed: Confirmed | null = null
  /** The servers that load balancers know, and when they told. */
  #registered: readonly Registration[] = []
  #registeredMs = 0
  #announceTimer: Timer | null = null
  #node: Replica | null = null
  /** null if the cluster has one shard. */
  #shards: ShardRouter | null = null
  /** What the disk says of shards, or what this server was told when it joined. */
  #known: KnownShards | null
  readonly #gateway: ClientGateway
  readonly #clients: Clients
  #joining: Promise<void> | null = null
  /** New requests wait until then, as this server may be about to leave; `done` is to be called once. */
  #holding: { untilMs: number; done: (() => void) | null; mustGo: boolean } | null = null
  /** From the start of a server that has data until that data is in memory. */
  #isLoading: boolean
  #isStopped = false
  #isCopy = false
  #lastState = ''

  constructor(options: SeatOptions, { identity, arrival, known }: Found) {
    this.#options = options
    this.#known = known
    this.#identity = identity
    this.#isLoading = identity.clusterId !== null
    this.#arrival = arrival
    this.#self = {
      id: identity.serverId,
      cip: options.advertiseCip,
      cport: options.client.port,
      sip: options.advertiseSip,
      sport: options.peer.port,
    }
    this.#gateway = options.gateway
    this.#clients = options.clients
    const { protocol = PROTOCOL, timing: { electionTimeoutMs } = DEFAULT_TIMING } = options
    const twins = new Twins(electionTimeoutMs)
    this.#twins = twins
    const speaker = { ...this.#self, protocol, admits: () => options.admission.admits }
    this.#peers = new Peers(options, options.peer, speaker, twins, {
      onHello: ({ from, admits }) => options.admission.hear(from, admits),
      refusalOf: (message, spoken) =>
        this.#node && this.#sense.refusalOf(message, this.#node.raft, spoken),
      onMessage: (message) => {
        if (!this.#shards && message.type === 'shards') this.#hearOfShards(message)
        if (!this.#shards?.receive(message)) this.#node?.receive(message)
      },
      onBalancer: (message, from) => this.#link.receive(message, from),
      onNotice: (notice, from) => this.#presence.receive(notice, from),
      onOutgoingLost: (id) => {
        if (!this.#shards?.outgoingLost(id)) this.#node?.outgoingLost(id)
      },
      onReceiving: (id) => {
        if (!this.#shards?.receiving(id)) this.#node?.receiving(id)
      },
      onOutgoingNeverOpened: (id, stream) => this.#node?.outgoingNeverOpened(id, stream),
      onIncomingClosed: (id) => {
        if (!this.#shards?.incomingClosed(id)) this.#node?.incomingClosed(id)
      },
    })
    this.#presence = new Presence({
      io: options.io,
      logger: options.logger,
      directory: options.directory,
      moveCommand: options.moveCommand ?? `store moved ${options.directory}`,
      self: this.#self,
      life: this.#peers.life,
      protocol,
      electionTimeoutMs,
      twins,
      send: (notice, to) => this.#peers.sendNotice(notice, to),
      position: () => {
        if (!this.#node) return null
        const { term, log, config } = this.#node.raft
        return { term, last: log.last, members: config.members }
      },
      registered: () => this.#registeredNow,
      onStillWaiting: () => this.#link.register(),
      onReplaced: (id, address) => this.#peers.replaced(id, address),
      onTwin: (id, life, address) => this.#peers.stopTwin(id, life, address),
      remember: async () => this.#confirmedMoves?.save(),
      onTold: () => this.#tellNode(),
      onSuperseded: (why) => this.#endAsCopy(why),
    })
    this.#link = new BalancerLink({
      io: options.io,
      logger: options.logger,
      balancers: options.balancers,
      joins: options.joins,
      directory: options.directory,
      report: () => this.report(),
      send: (message, to) => this.#peers.sendToBalancer(message, to),
      onForm: (cluster, founding) => this.#join(cluster, founding, founding.shard),
      onCluster: (cluster, servers, { shard, neighbours = [] }: KnownNeighbours) => {
        this.#join(cluster, null, shard)
        if (cluster !== this.#identity.clusterId) return
        this.#setRegistered(servers)
        this.#shards?.gossip.setNeighbours(neighbours)
      },
      onCampaign: () => this.#node?.admin.campaign(),
      onSuperseded: (why) => options.onFailure(new Error(why)),
      onCopy: (why) => this.#endAsCopy(why),
    })
  }

  get id(): string {
    return this.#self.id
  }

  /** The id of its shard's group; null until it belongs to a cluster. */
  get group(): string | null {
    return this.#identity.clusterId
  }

  get node(): Replica | null {
    return this.#node
  }

  /** null if the cluster has one shard. */
  get shards(): ShardRouter | null {
    return this.#shards
  }

  /** Tells load balancers how this server is. */
  register(): void {
    this.#link.register()
  }

  /** The hosts under which clients know servers of the cluster; also without any load balancer. */
  get clientHosts(): string[] {
    const members = this.#node?.raft.config.members ?? []
    return [this.#self, ...members, ...this.#registered].map(({ cip }) => cip)
  }

  get balancers(): readonly HeardBalancer[] {
    return this.#link.balancers
  }

  get balancersNow(): BalancersNow {
    return { hasBalancer: this.#link.isAnswered(), olderBalancers: this.#link.olderBalancers }
  }

  report(): Report {
    const { requestCount } = this.#gateway.stats
    const { protocol = PROTOCOL, zone } = this.#options
    const { life } = this.#peers
    const hport = this.#options.httpPort() || undefined
    const shards = (this.#shards ?? this.#known)?.place.count
    const { access } = this.#gateway
    const was = this.#options.before?.id
    const shared = { life, requestCount, protocol, hport, zone, shards, was, access }
    if (this.#node) return { ...this.#node.info.report(), ...shared }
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

  get whyNoNode(): string {
    if (this.#identity.clusterId === null) {
      return (
        this.#link.waits ??
        'this server has not joined a cluster yet: a new cluster needs a load balancer and two servers'
      )
    }
    if (this.#isLoading) return `this server ${LOADING}`
    return `this server ${this.#presence.whyWaiting ?? 'is still joining its cluster'}`
  }

  // ---------------------------------------------------------------- cluster

  /**
   * Becomes a member of `cluster`, or its first one. Does nothing if it is one already.
   * @param founding null to join one that there is.
   */
  #join(cluster: string, founding: Founding | null, place?: ShardPlace): void {
    // A server that stopped after it had joined a cluster, and before it had formed it, begins
    // anew. One without data may follow its cluster into a recovery that happened before it had
    // any.
    const isOther = this.#identity.clusterId !== cluster
    const isBegun = this.#node && !(this.#isEmpty && (founding || isOther))
    if (isBegun || this.#joining || this.#isStopped) return
    this.#joining = this.#open(cluster, founding, place)
      .catch((error) => this.#options.onFailure(asError(error)))
      .finally(() => {
        this.#joining = null
      })
  }

  get #isEmpty(): boolean {
    const log = this.#node?.raft.log
    return log?.lastIndex === 0 && !log.isOwing
  }

  async #open(cluster: string, founding: Founding | null, told?: ShardPlace): Promise<void> {
    const { io, directory, logger, requestTimeoutMs, onLeave, onFailure } = this.#options
    const { timing, membership, segmentBytes, snapshotPieceBytes, scrubIntervalMs } = this.#options
    const { limits, slowness, protocol } = this.#options
    const { serverId, clusterId } = this.#identity
    const isMember = clusterId === cluster
    if (clusterId !== null && !isMember) {
      if (!this.#isEmpty || !isSuccessor(cluster, clusterId)) return
    }
    if (this.#node) {
      const node = this.#node
      this.#node = null
      this.#gateway.node = null
      this.#setShards(null)
      await node.stop()
    }
    if (!isMember) {
      await VoteFile.create(io.disk, directory, serverId)
      // The log is created before the identity is written. A server with an identity and no log has
      // lost its log, and must not begin anew.
      await createLog(io, directory, GROUP, cluster)
      const { before } = this.#options
      // Where one shard is left, load balancers name none; its other members answer for this server at first.
      const place = told ?? (before ? { index: 0, count: 1 } : null)
      this.#known = place && { place, views: before?.views ?? [] }
      if (this.#known) await writeShardFile(io, directory, cluster, this.#known)
      const joined = { serverId, clusterId: cluster }
      await saveIdentity(io.disk, directory, joined)
      // Load balancers are told only now. Otherwise, after a power cut, they would wait for data
      // that was never written.
      this.#identity = joined
      const what = told ? `shard ${told.index} of cluster` : 'cluster'
      const how = founding ? 'forming' : 'joining'
      logger.info({}, `${how} ${what} ${clusterOfGroup(cluster)} as server ${serverId}`)
    }
    this.#confirmedMoves = await ConfirmedMoves.open(io, directory, cluster, this.#twins)
    // It takes no part until it is certain that no other process is this server.
    if (this.#arrival.why !== null) this.#peers.standApart(cluster, GROUP)
    const node = await Replica.open(
      {
        io,
        logger,
        directory,
        group: GROUP,
        clusterId: cluster,
        self: this.#self,
        requestTimeoutMs,
        ...(timing ? { timing } : {}),
        ...(membership ? { membership } : {}),
        ...(segmentBytes ? { segmentBytes } : {}),
        ...(snapshotPieceBytes ? { snapshotPieceBytes } : {}),
        ...(scrubIntervalMs ? { scrubIntervalMs } : {}),
        ...(limits ? { limits } : {}),
        ...(slowness ? { slowness } : {}),
        ...(protocol ? { protocol } : {}),
        protocolOf: (id) => this.#peers.protocolOf(id),
        onFound: (found) => this.#confirm(found),
        send: (message) => this.#peers.send(message),
        flush: () => this.#peers.flush(),
        hasAllLeft: () => this.#peers.isDrained,
        onLeave,
        onRelease: (message) => this.#onRelease(message),
        onAnswered: () => this.#clients.flushes.runIfMany(),
        onSettled: () => this.#clients.flushes.run(),
        onChange: () => this.#onNodeChange(),
        onFailure,
      },
      founding,
    )
    if (this.#isStopped) return node.stop()
    if (this.#confirmed) {
      await settle(io, directory, this.#confirmed)
      this.#arrival = { why: null, settlement: this.#confirmed }
      this.#confirmed = null
    }
    const { settledMs } = this.#arrival.settlement
    this.#presence.settledMs = settledMs
    this.#node = node
    this.#isLoading = false
    this.#sense = new Sense()
    this.#findShards(node)
    this.#gateway.node = node
    node.proposer.memoryLimitBytes = this.#gateway.memoryLimitBytes
    this.#peers.join(cluster, GROUP, settledMs)
    this.#tellNode()
    node.start()
    this.#announce()
    this.#options.admission.join({
      node,
      shards: () => this.#shards,
      greet: (id) => this.#peers.greet(id),
    })
    this.#gateway.answerEarly()
    this.#link.register()
  }

  /** Begins to pass on requests for other shards, once it is known that there are any. */
  #findShards(node: Replica): void {
    const place = node.machine.config.shard ?? this.#known?.place
    const { clusterId } = this.#identity
    if (this.#shards || !place || clusterId === null) return
    this.#setShards(this.#createShards(node, clusterId, place, this.#known?.views ?? []))
  }

  /**
   * Another shard says that there are several. This server may lag behind, or was recovered from data that is
   * older than that.
   */
  #hearOfShards({ views }: ShardNews): void {
    const group = this.#identity.clusterId
    const count = newestPlan(views.map(({ state }) => state))?.groups.length ?? 1
    const isOurs = views[0] && clusterOfGroup(views[0].group) === clusterOfGroup(group ?? '')
    if (!this.#node || group === null || !isOurs || count === 1) return
    this.#known = { place: { index: shardOfGroup(group), count }, views: [] }
    this.#findShards(this.#node)
  }

  #createShards(
    node: Replica,
    group: string,
    place: ShardPlace,
    views: readonly ShardView[],
  ): ShardRouter {
    const { io, directory, requestTimeoutMs } = this.#options
    const { clientMemoryBytes = CLIENT_MEMORY_BYTES } = this.#options
    return new ShardRouter({
      ...{ io, node, group, place, views, requestTimeoutMs, self: this.#self },
      hasBalancer: (sinceMs) => this.#link.isAnswered(sinceMs),
      heldBytesMax: clientMemoryBytes * HELD_PART,
      send: (message) => this.#peers.send(message),
      flush: () => this.#peers.flush(),
      onAddresses: (views) => {
        this.#tellNode()
        // Nothing is lost without it: it is written again with the next news.
        void writeShardFile(io, directory, group, { place, views }).catch(() => {})
      },
      onAnswered: () => this.#clients.flushes.runIfMany(),
      onSettled: () => this.#clients.flushes.run(),
      onEnded: () => this.#whenAnswered(() => this.#options.onReleased(), true),
    })
  }

  // ---------------------------------------------------------------- another shard

  #onRelease(message: Release): void {
    if (message.step === 'ready') this.#shards?.releases.receive(message)
    else if (message.step === 'done') {
      this.#whenAnswered(() => this.#options.onReleased(message.shard), true)
    } else {
      this.#whenAnswered(() => {
        this.#peers.send({ type: 'release', from: this.id, to: message.from, step: 'ready' })
        this.#peers.flush()
      })
    }
  }

  /**
   * Lets new requests wait, and calls back once all others have their answers. If this server is not let go
   * after that, and not asked again, it takes requests again.
   * @param mustGo Whether it leaves in any case after some time: of a shard that has ended there may be
   * nobody left to answer.
   */
  #whenAnswered(done: () => void, mustGo = false): void {
    const { io, gateway } = this.#options
    if (this.#isStopped) return
    const isBegun = this.#holding !== null
    // Who must go is told so again and again: that puts off nothing.
    const untilMs = this.#holding?.mustGo ? this.#holding.untilMs : io.clock.monotonicMs() + HOLD_MS
    this.#holding = { untilMs, done, mustGo: mustGo || this.#holding?.mustGo === true }
    gateway.isHolding = true
    if (!isBegun) this.#lookWhetherAnswered()
  }

  #lookWhetherAnswered(): void {
    const { io, gateway } = this.#options
    if (this.#isStopped || !this.#holding) return
    const { untilMs, done, mustGo } = this.#holding
    const isIdle = (this.#node?.isIdle ?? true) && (this.#shards?.isIdle ?? true)
    const isLate = io.clock.monotonicMs() >= untilMs
    if (done && (isLate ? mustGo : isIdle)) {
      this.#holding.done = null
      done()
    }
    if (this.#isStopped) return
    if (!isLate) io.timers.after(IDLE_LOOK_MS, () => this.#lookWhetherAnswered())
    else {
      this.#holding = null
      gateway.isHolding = false
      gateway.answerEarly()
    }
  }

  #setShards(shards: ShardRouter | null): void {
    const before = this.#shards
    this.#shards = shards
    this.#gateway.shards = shards // first, so that no request is given to one that has stopped
    before?.stop()
  }

  #setAddresses(node: Replica): void {
    this.#peers.setAddresses(node.members.addresses(), this.#shards?.addresses())
  }

  /**
   * Ends this process, as another one is this server. It is written down first, unless the
   * directory tells it already: whoever said so may have forgotten it when this server starts
   * again, for example after a power cut.
   */
  #endAsCopy(why: string): void {
    if (this.#isCopy) return
    this.#isCopy = true
    const { io, directory, onFailure } = this.#options
    const end = () => {
      late.cancel()
      onFailure(new Error(why))
    }
    const late = io.timers.after(DOUBT_MS, end)
    if (this.#arrival.why !== null) return end()
    void doubt(io, directory, this.#arrival.settlement).then(end, end)
  }

  /**
   * If the data may be a copy, waits until the other servers have confirmed that this process is
   * the one that counts.
   */
  async #confirm({ hardState, raftLog }: Beginning): Promise<Beginning> {
    const { why, settlement } = this.#arrival
    const { base = NO_ENTRY, termRuns, lastIndex, configs } = raftLog
    const owing = (owed: EntryId) => {
      return { ...raftLog, owed: furthest(raftLog.owed ?? NO_ENTRY, owed) }
    }
    if (why === null) return { hardState, raftLog: owing(settlement.owed) }
    if (this.#isStopped) return { hardState, raftLog } // nothing would end the wait
    const last = { term: termRuns.at(-1)?.term ?? base.term, index: lastIndex }
    const members = configs.at(-1)?.config.members ?? []
    if (members.length === 0) {
      const { serverId } = await renew(this.#options)
      throw new Error(
        `${this.#options.directory} has no data of its cluster yet, and ${why}: started again, it is a new server, ${serverId}`,
      )
    }
    const position = { term: Math.max(hardState.term, last.term), last, members }
    this.#isLoading = false
    this.#confirmed = await this.#presence.confirm(why, position, settlement.settledMs)
    if (!this.#confirmed) return { hardState, raftLog } // this server stops
    // The original may have voted in that term. A vote for itself stands for that unknown one.
    const { term, owed } = this.#confirmed
    return { hardState: { term, vote: this.id }, raftLog: owing(owed) }
  }

  #setRegistered(servers: readonly Registration[]): void {
    this.#registered = servers
    this.#registeredMs = this.#options.io.clock.monotonicMs()
    this.#tellNode()
  }

  /** The servers that load balancers know, with times as of now. */
  get #registeredNow(): Registration[] {
    const ageMs = Math.floor(this.#options.io.clock.monotonicMs() - this.#registeredMs)
    return this.#registered.map((server) => ({ ...server, silentMs: server.silentMs + ageMs }))
  }

  #tellNode(): void {
    if (!this.#node) return
    this.#node.members.setRegistered(this.#presence.withTold(this.#registeredNow))
    this.#setAddresses(this.#node)
  }

  /**
   * Tells the other servers where this one is, now and for as long as nobody leads it or the log
   * has another address for it. All load balancers may be dead, and then the others know only the
   * address in their log.
   */
  #announce(): void {
    const { timers } = this.#options.io
    if (this.#node) this.#presence.announce(this.#node.raft.config.members)
    const isKnown = () => {
      if (!this.#node) return true
      const { config, leaderId } = this.#node.raft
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

  #onNodeChange(): void {
    const node = this.#node
    if (!node) return
    const { role, term, leaderId } = node.raft
    this.#findShards(node)
    this.#setAddresses(node)
    this.#shards?.gossip.changed()
    this.#shards?.changed()
    this.#options.admission.update()
    this.#link.register()
    const state = role === 'leader' ? 'this server leads' : `follows ${leaderId ?? 'nobody'}`
    if (state === this.#lastState) return
    this.#lastState = state
    const shard = this.#shards ? { shard: this.#shards.place.index } : {}
    this.#options.logger.info({ term, role, ...shard }, state)
  }

  // ---------------------------------------------------------------- sockets

  /** Takes its place in the cluster that its data is of, or waits for one. */
  async begin(): Promise<void> {
    await this.#peers.start()
    // Loading may take minutes. A load balancer that knew nothing of this server's cluster would let
    // empty servers form a new one meanwhile.
    this.#link.register()
    const { clusterId } = this.#identity
    if (clusterId === null) return
    // A directory that may be a copy needs the confirmation of others, which may never come.
    if (this.#arrival.why !== null) return this.#join(clusterId, null)
    this.#joining = this.#open(clusterId, null).finally(() => {
      this.#joining = null
    })
    await this.#joining
  }

  /** Takes no new part in anything. Requests under way still get their answers. */
  async retire(): Promise<void> {
    this.#isStopped = true
    this.#link.stop()
    this.#presence.stop()
    this.#announceTimer?.cancel()
    await this.#joining?.catch(() => {})
    await this.#options.admission.leave()
  }

  /** Finishes what is being written to the disk, and leaves complete files there. */
  async stop(): Promise<void> {
    this.#shards?.stop()
    await this.#node?.stop()
  }

  /** To be called when nobody is to be answered any more. */
  async close(): Promise<void> {
    this.#node = null
    await this.#peers.stop()
    await this.#confirmedMoves?.save().catch(() => {})
  }
}
