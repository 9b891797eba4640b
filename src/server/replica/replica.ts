import type { Io, Timer } from '../../io/io.ts'
import { asError } from '../../io/io.ts'
import type { BootstrapParams } from '../../protocol/cluster/balancer.ts'
import { ownsHash } from '../../protocol/cluster/shard-map.ts'
import type { Role } from '../../protocol/cluster/status.ts'
import { PROTOCOL, SINCE } from '../../protocol/cluster/versions.ts'
import { violated } from '../../protocol/invariant.ts'
import { NOT_A_VOTER, termLine, voterName } from '../../protocol/memcached/client-confirmation.ts'
import { AccessHints } from '../cache/eviction/access-hints.ts'
import { UseExchange } from '../cache/eviction/use-exchange.ts'
import { restoreUses, type TailUses, UseFile } from '../cache/eviction/use-file.ts'
import { Fills } from '../cache/fills.ts'
import { StaleCache } from '../cache/stale-cache.ts'
import { StrandedItems } from '../cache/stranded-items.ts'
import { VolatileCache } from '../cache/volatile/volatile-cache.ts'
import type { AllItems } from '../keystore/merged-items.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import { DISK_FAILED } from '../log/file-watch.ts'
import { keepEntry, type LogEntry } from '../log/record.ts'
import { LogCorruptError } from '../log/stored-entries.ts'
import { Maintenance } from '../maintenance/maintenance.ts'
import { Timekeeper } from '../maintenance/timekeeper.ts'
import type { GroupClocks } from '../members/group-clocks.ts'
import type { Members } from '../members/members.ts'
import type { Reach } from '../peers/link-checks.ts'
import { type ForwardResp, isReadConfirmation, type PeerMessage } from '../peers/peer-messages.ts'
import { firstRequestId } from '../peers/pending-requests.ts'
import { MOVED_OUTCOME, whyUnconfirmed } from '../peers/refusals.ts'
import { configProtocol, voterCount } from '../raft/config.ts'
import type { Message } from '../raft/messages.ts'
import type { Raft } from '../raft/raft.ts'
import type { Config, LogRead, ReadState, ServerId, Snapshot } from '../raft/types.ts'
import { CommitQueries } from '../read/commit-queries.ts'
import { FollowerReads } from '../read/follower-reads.ts'
import { LeaderReads } from '../read/leader-reads.ts'
import { ReadPolicy } from '../read/read-policy.ts'
import { type Reader, Reads } from '../read/reads.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import { Batching } from '../requests/batching.ts'
import { Delegation } from '../requests/delegation.ts'
import { RequestMetrics } from '../requests/metrics.ts'
import type { Need } from '../requests/outage-rule.ts'
import type { OutageWatch } from '../requests/outage-watch.ts'
import type { Waiter } from '../requests/writes.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'
import { adoptSnapshot } from '../snapshots/restore.ts'
import { ForwardServer } from '../write/forward-server.ts'
import { Forwarder } from '../write/forwarder.ts'
import { Orphans } from '../write/orphans.ts'
import { Proposals } from '../write/proposals.ts'
import { Proposer } from '../write/proposer.ts'
import { UnchangedWrites } from '../write/unchanged-writes.ts'
import { WritePath } from '../write/write-path.ts'
import { Admin } from './admin.ts'
import { HeldAppends } from './held-appends.ts'
import { ReplicaInfo } from './info.ts'
import { directoryOf, type Recovered, type ReplicaOptions, recoverReplica } from './open.ts'
import { watchOutages } from './outage-facts.ts'
import { Parts } from './parts.ts'

/** Holds the requests of this server's clients for other shards. */
export interface CrossShardRouter {
  /** Whether any request is held back only by the batching delay. */
  readonly isAnyWaiting: boolean
  /** Whether all of those requests have been answered. */
  readonly isIdle: boolean
  send(nowMs: number): void
  /** Until a new member has caught up, the router also forwards the writes for this group. */
  receive(message: ForwardResp): void
  /** Takes back a write whose key has migrated; see `ForwarderOptions.onMoved`. */
  moved(command: Buffer, waiter: Waiter, number: number): void
}

/** What `onChange` reported last. */
interface Announced {
  readonly appliedConfig: Config
  readonly role: Role
  readonly term: number
  readonly leaderId: ServerId | null
  readonly configIndex: number
}

export class Replica {
  readonly raft: Raft<LogEntry>
  readonly admin: Admin
  readonly info: ReplicaInfo
  readonly members: Members
  readonly keystore: KeystoreFiles
  readonly proposer: Proposer
  readonly fills: Fills
  readonly stranded: StrandedItems
  readonly policy: ReadPolicy
  /** null unless `startVolatileCache` was called. */
  volatileCache: VolatileCache | null = null
  /** See `Restored`. */
  readonly hasShed: boolean
  readonly clocks: GroupClocks
  readonly batching: Batching
  readonly metrics: RequestMetrics
  /** Its requests are sent together with those for this group. */
  router: CrossShardRouter | null = null

  readonly #options: ReplicaOptions
  readonly #io: Io
  readonly #parts: Parts
  readonly #maintenance: Maintenance
  readonly #accessHints: AccessHints
  readonly #useFile: UseFile
  readonly #useExchange: UseExchange
  readonly #heldAppends: HeldAppends
  readonly #timekeeper: Timekeeper
  readonly #followerReads: FollowerReads
  readonly #staleCache: StaleCache
  readonly #forwarder: Forwarder
  readonly #forwardServer: ForwardServer
  readonly #proposals: Proposals
  readonly #orphans: Orphans
  readonly #commitQueries = new CommitQueries()
  readonly #reads: Reads
  readonly #outages: OutageWatch
  readonly #writePath: WritePath
  readonly #leaderReads: LeaderReads
  #isPumping = false
  #isPumpDue = false
  #isSavingVote = false
  #pumping: Promise<void> = Promise.resolve()
  /** Whether input arrived while the loop waited for the disk. */
  #isPumpMissed = false
  #timer: Timer | null = null
  #timerAtMs = Number.POSITIVE_INFINITY
  /** The index of the last entry passed to the log, and the highest such index so far. */
  #writtenIndex: number
  #highestIndex: number
  #announced: Announced | null = null

  private constructor(options: ReplicaOptions, recovered: Recovered, tailUses: TailUses) {
    const { io, send } = options
    const firstId = firstRequestId(io.random)
    const wake = (): void => this.#wake()
    const parts = new Parts(options, recovered, {
      wake,
      fail: (error) => this.#fail(error),
      receive: (message) => this.receive(message),
      propose: (command) => this.proposeInternal(command, 1),
      abandonEntries: () => {
        this.#proposals.expire(Number.POSITIVE_INFINITY, DISK_FAILED)
        this.#reads.reconsider()
        wake()
      },
    })
    const { raft } = parts
    const machine = (): StateMachine => parts.machine
    this.hasShed = recovered.hasShed === true
    this.#options = options
    this.#io = io
    this.#parts = parts
    this.raft = raft
    this.metrics = options.metrics ?? new RequestMetrics()
    this.members = parts.members
    this.keystore = parts.keystore
    this.clocks = parts.clocks
    this.admin = new Admin(parts)
    this.info = new ReplicaInfo(parts)
    this.#staleCache = new StaleCache(parts, recovered.isMarkedStale)
    const proposer = new Proposer(parts, this.#staleCache, () => this.#proposals)
    this.#heldAppends = new HeldAppends({
      timers: options.io.timers,
      mustWait: () => this.raft.role !== 'leader' && this.proposer.disk.mustWait,
      needsCommit: () => this.raft.role !== 'leader' && this.proposer.disk.needsCommit,
      isStopped: () => this.#parts.isStopped,
      deliver: (append) => this.#handle(append),
    })
    this.#timekeeper = new Timekeeper(parts, proposer.emptyCache)
    this.#maintenance = new Maintenance(parts, this.#timekeeper)
    this.#accessHints = new AccessHints(parts)
    this.#useFile = new UseFile(parts, directoryOf(options), tailUses)
    this.#useExchange = new UseExchange(parts, () => this.#useFile.requestSave())
    parts.disk.onChange = () => this.#maintenance.diskSpaceChanged()
    this.batching = new Batching({
      timers: io.timers,
      nowMs: () => this.#nowMs,
      wake,
      isIdle: () => this.#isAllAnswered && (this.router?.isIdle ?? true),
    })
    const forwarder = new Forwarder({
      leadership: raft,
      local: {
        raft,
        machine,
        appliesSoon: () => this.policy.mayPin,
        propose: (command, waiter, epoch) => this.#writePath.propose(command, waiter, epoch),
        receive: (message) => this.#forwardServer.receive(message),
        onFinished: (pace) => this.batching.clientAnswered(pace),
        refusesWrites: () => this.failsAtOnce('write'),
      },
      firstId,
      clock: io.clock,
      metrics: this.metrics,
      requestTimeoutMs: options.requestTimeoutMs,
      epoch: () => this.machine.config.shard?.moves?.epoch ?? 0,
      groupProtocol: () => configProtocol(raft.config),
      onMoved: (command, waiter, number) => {
        if (this.router) this.router.moved(command, waiter, number)
        else waiter.done(MOVED_OUTCOME) // this server is stopping
      },
      send,
    })
    this.#orphans = new Orphans({
      raft,
      forwarder,
      proposals: () => this.#proposals,
      isSharded: () => this.router !== null,
    })
    this.stranded = new StrandedItems(parts, (line) => this.proposeInternal(line, 1))
    const proposals = new Proposals({
      settleOrphan: (waiter, isLost) => this.#orphans.settle(waiter, isLost),
      forwarder,
      onRemoteOutcome: (write, outcome) => this.#forwardServer.settle(write, outcome),
      onCommandApplied: (index) => {
        this.fills.commandApplied(index)
        this.volatileCache?.commandApplied(index)
      },
      onTimeout: (waiter, id, position) => this.stranded.timedOut(waiter, id, position),
      onAnswered: options.onAnswered,
    })
    this.proposer = proposer
    this.fills = new Fills(parts, proposals)
    this.#forwarder = forwarder
    this.#outages = watchOutages(parts, forwarder)
    this.#proposals = proposals
    this.#forwardServer = new ForwardServer({
      raft,
      machine,
      proposer,
      proposals,
      fills: this.fills,
      onOwnOutcomes: (message) => {
        forwarder.receiveOutcomes(message)
        this.router?.receive(message)
      },
      send,
      wake,
    })
    this.policy = new ReadPolicy({
      raft,
      fills: this.fills,
      machine,
      stranded: this.stranded,
      volatileItemsFor: (key) => this.volatileCache?.machineFor(key) ?? null,
      itemsInTransit: () => {
        const transit = this.volatileCache?.transit
        return transit && !transit.isEmpty ? transit.machine : null
      },
      isCacheFlushPending: () => this.volatileCache?.isFlushPending === true,
      isOnlyLeader: () => this.#isOnlyLeader,
      isDelegatedTo: ({ delegation }) => delegation?.holdsFor(raft, options) === true,
      keepsUp: () =>
        raft.leaderId !== null &&
        !this.isLoadingSnapshot &&
        !this.#isSavingVote &&
        this.#parts.lag.isCurrent(this.#nowMs),
      isTimeStopped: () => this.#timekeeper.isStopped,
      isCacheSuspected: () => this.#staleCache.isSuspected,
      hasDiskFailed: () => parts.files.failure !== null,
    })
    this.#followerReads = new FollowerReads(this.policy, (request) => raft.step(request))
    this.#reads = new Reads({
      firstId,
      policy: this.policy,
      ask: (id) => raft.readIndex(id),
      onDelayed: () => this.#endHold(),
      onPending: (pending) => this.fills.learn(pending),
      onRefused: () => this.metrics.refuse(parts.files.failure ? 'other' : 'disk', 1),
      onServed: ({ pace, arrivedUs = 0 }) => {
        this.metrics.read(arrivedUs)
        this.batching.clientAnswered(pace)
        options.onAnswered?.()
      },
    })
    const { policy, fills, batching } = this
    const unchangedWrites = new UnchangedWrites({
      parts,
      policy,
      reads: this.#reads,
      forwarder,
      proposals,
    })
    this.#writePath = new WritePath({
      parts,
      batching,
      forwarder,
      proposer,
      proposals,
      orphans: this.#orphans,
      fills,
      stranded: this.stranded,
      unchangedWrites,
    })
    this.#leaderReads = new LeaderReads({
      self: raft.id,
      firstId,
      reads: this.#reads,
      lag: this.#parts.lag,
      leader: () => {
        const id = raft.role === 'leader' ? null : raft.leaderId
        const protocol = id === null ? 0 : (options.protocolOf?.(id) ?? 0)
        return Math.min(protocol, options.protocol ?? PROTOCOL) >= SINCE.leaderReads ? id : null
      },
      logTimeMs: () => raft.logTimeMs,
      send,
    })
    this.#writtenIndex = this.raft.log.lastIndex
    this.#highestIndex = this.#writtenIndex
  }

  /** @param bootstrap How to bootstrap a new group if the log is empty; null to leave it empty. */
  static async open(options: ReplicaOptions, bootstrap: BootstrapParams | null): Promise<Replica> {
    let replica: Replica | null = null
    const recovered = await recoverReplica(options, bootstrap, () => {
      if (!replica) return null
      const { machine, raft } = replica
      return machine.items.bytes + (raft.role === 'leader' ? raft.unappliedBytes : 0)
    })
    const tailUses = await restoreUses(
      options.io.disk,
      directoryOf(options),
      recovered.machine.items,
    )
    replica = new Replica(options, recovered, tailUses)
    return replica
  }

  start(): void {
    this.#parts.disk.start()
    this.#parts.files.start()
    if (!this.#options.isVolatile) this.#maintenance.warnOfSmallDisk(this.proposer.memoryLimitBytes)
    if (this.#parts.disk.room !== 'enough') this.#maintenance.diskSpaceChanged()
    this.#wake()
  }

  get machine(): StateMachine {
    return this.#parts.machine
  }

  /** Unlike `machine`, they include the items of a volatile cache. */
  get allItems(): AllItems {
    return this.volatileCache?.merged ?? this.machine
  }

  /** From now on, a failed disk leaves the process running. Only for a standalone server that leads. */
  outliveDisk(): void {
    this.#parts.outlivesDisk = true
  }

  /** From now on, evictable items are not logged. Only for a standalone server that leads. */
  startVolatileCache(): void {
    const cache = new VolatileCache({
      parts: this.#parts,
      metrics: this.metrics,
      proposer: this.proposer,
      write: (command, waiter) => this.#writePath.log(command, waiter),
      propose: (line) => this.proposeInternal(line, 1),
    })
    this.volatileCache = cache
    this.#writePath.volatileCache = cache
    this.#parts.volatileItems = cache.machine.items
    this.admin.listChange = cache.listChange
  }

  /** Whether the items of `machine` are being replaced, and must not be read. */
  get isLoadingSnapshot(): boolean {
    return this.#parts.snapshots.isLoading
  }

  /** Whether this follower has applied entries that its disk is late to store. */
  get isAheadOfDisk(): boolean {
    return this.raft.role !== 'leader' && this.machine.appliedIndex > this.raft.log.stableIndex
  }

  /** Whether this shard owns the hash, as of the last applied entry. */
  hasHash(hash: number): boolean {
    const { shard } = this.machine.config
    return shard === undefined || ownsHash(shard, hash)
  }

  // ---------------------------------------------------------------- clients

  /** @param command A canonical command. Its bytes are valid only during the call. */
  write(command: Buffer, waiter: Waiter, deadlineMs?: number): void {
    this.#writePath.write(command, waiter, false, deadlineMs)
  }

  /**
   * Proposes one or more plain sets as a single write with a single outcome.
   * @param commands The sets, one after the other. The bytes are valid only during the call.
   * @returns false if this server can't propose them at once; then nothing has happened.
   */
  writeSets(commands: Buffer, waiter: Waiter): boolean {
    return this.#writePath.write(commands, waiter, true)
  }

  /** Call it before asking the read policy about new requests, which may arrive after a pause. */
  refreshTime(): void {
    this.volatileCache?.refreshTime()
    if (this.machine.hasExpiring) this.raft.accountForPause(this.#io.clock.passedMs())
  }

  #endHold(): void {
    if (this.raft.endHold() || this.fills.urgeLeader()) this.#wake()
  }

  /** As the leader: proposes lines that no client waits for. Returns false, with no effect, if refused. */
  proposeInternal(lines: Buffer, count: number): boolean {
    const id = this.raft.propose({ kind: 'command', command: lines, count })
    if ('refused' in id) return false
    this.#proposals.track(id, { count })
    this.#wake()
    return true
  }

  /** Whether all local requests for this group have been answered, and all proposals applied. */
  get isIdle(): boolean {
    return this.#isAllAnswered && this.#proposals.isIdle
  }

  get #isAllAnswered(): boolean {
    return this.#forwarder.isIdle && !this.#proposals.isAnyAwaited && this.#reads.isIdle
  }

  barrier(reader: Reader): void {
    const nowMs = this.batching.requestArrived(reader.pace)
    // V8 stores whole numbers in place, and allocates an object for each fraction.
    reader.deadlineMs = Math.ceil(nowMs) + this.#options.requestTimeoutMs
    reader.arrivedUs = this.metrics.at(nowMs)
    if (this.policy.confirmerFor(reader.pace) !== 'client') {
      this.metrics.readsConfirmedBy.server++
      this.#forwarder.fills.urgeLeaderFor(reader, this.raft)
      return this.#reads.add(reader)
    }
    this.metrics.readsConfirmedBy.client++
    this.#reads.addAt(this.raft.log.commitIndex, reader)
    this.#wake()
  }

  /** Lets a client confirm this leader's term itself; null if that is not possible or not needed. */
  delegate(): Delegation | null {
    return Delegation.offer(this.raft, this.#options)
  }

  /** The reply to `term`. Only a server that is sure of its vote and its log may confirm a leader. */
  get termReply(): string {
    const { id, term, isVoter, log } = this.raft
    const { clusterId, life = '' } = this.#options
    if (!isVoter || log.needsRepair || this.#parts.isStopped) return NOT_A_VOTER
    return termLine(clusterId, term, voterName(id, life))
  }

  /**
   * Whether reads need no barrier. The result holds until more input is accepted.
   * @param scope With `keys`, the caller looks up each key by `policy.itemsFor`.
   */
  canReadNow(scope: 'keys' | 'shard', client?: ClientPace): boolean {
    const { policy } = this
    const confirmer = policy.confirmerNow(client)
    if (confirmer === null) return false
    this.refreshTime()
    if (scope === 'shard' && policy.forShard(policy.horizon) !== 'now') return false
    this.metrics.readsConfirmedBy[confirmer]++
    this.metrics.readTimes.add(0)
    if (client) this.batching.readAnswered(client)
    return true
  }

  /** Whether no later leader can exist, because this leader is the only voter or holds a lease. */
  get #isOnlyLeader(): boolean {
    const { config, isVoter } = this.raft
    if (isVoter && voterCount(config) === 1) return true
    const { clock } = this.#io
    return config.reads === 'lease' && this.raft.holdsLease(clock.monotonicMs(), clock.wallMs())
  }

  // ---------------------------------------------------------------- peers, load balancer

  /** @param message Its bytes are valid only during the call. */
  receive(message: PeerMessage): void {
    if (message.type === 'append') {
      // New entries count too: a follower whose disk hangs is not told that they are committed.
      const next = Math.min(
        message.prev.index + message.entries.length,
        this.machine.appliedIndex + 1,
      )
      this.#noteCommitted(Math.max(message.commitIndex, next))
      this.#heldAppends.receive(message)
    } else this.#handle(message)
    // The leader must not take the held appends for lost.
    if (message.type === 'heartbeat' && this.#heldAppends.isAnyHeld) this.receiving(message.from)
  }

  #handle(message: PeerMessage): void {
    if (message.type === 'append' && this.isLoadingSnapshot) return // it is sent again
    // Without disk space, drop the append as if it were lost. Heartbeats are still answered.
    if (message.type === 'append' && !this.#parts.disk.accepts(message.entries)) {
      return this.#parts.snapshots.makeRoom() // a leader that sends entries sends no snapshot
    }
    switch (message.type) {
      case 'condition':
        this.#parts.conditions.receive(message.from, message)
        if (message.wallMs !== undefined) this.clocks.heard(message.from, message.wallMs)
        this.#timekeeper.receive(message)
        if (message.time) this.#reads.reconsider()
        if (message.held?.term === this.raft.term) this.keystore.compactEarly(message.held.index)
        break
      case 'hello':
      case 'reads':
      case 'list':
      case 'listResp':
      case 'pull':
      case 'pullResp':
      case 'shards':
      case 'views':
      case 'beacon':
      case 'linkCheck':
      case 'linkCheckResp':
      case 'probe':
        break
      case 'accessed':
        return this.#accessHints.receive(message.hashes)
      case 'uses':
        return this.#useExchange.answer(message)
      case 'usesResp':
        this.#useExchange.receive(message)
        break
      case 'readsResp':
        this.#leaderReads.receive(message, this.#nowMs)
        break
      case 'leave':
        this.#options.onLeave()
        break
      case 'stopping':
      case 'stoppingResp':
        this.#parts.tick()
        this.#parts.voteTransfer.receive(message)
        break
      case 'release':
        this.#options.onRelease(message)
        break
      case 'forward':
        this.batching.followerRequestArrived(
          message.from,
          this.#forwardServer.pendingCountOf(message.from),
          message.requests.length,
        )
        this.#writePath.accountForPause()
        this.#forwardServer.receive(message)
        break
      case 'readIndex':
        this.batching.followerRequestArrived(
          message.from,
          this.#forwardServer.pendingCountOf(message.from),
          0,
        )
        this.#parts.tick()
        if (this.#followerReads.add(message)) this.#endHold()
        break
      case 'forwardResp':
        this.#forwarder.receiveOutcomes(message)
        break
      case 'snap':
        this.#noteCommitted(this.machine.appliedIndex + 1) // at least
        this.#parts.tick()
        this.#parts.snapshots.receive(message)
        break
      case 'snapResp':
        this.#parts.snapshots.answered(message)
        break
      case 'append': {
        const { type, from, to, term, prev, commitIndex } = message
        const entries = message.entries.map((entry) => keepEntry(entry, this.#parts.logMemory))
        this.#parts.tick()
        this.#orphans.update(term)
        this.raft.step({ type, from, to, term, prev, commitIndex, entries })
        break
      }
      default:
        this.#parts.tick()
        this.raft.step(message)
        if (message.type === 'voteResp' && message.clockMs !== undefined) {
          this.clocks.heard(message.from, message.clockMs)
          this.#maintenance.checkClocks(this.#nowMs) // this server may now be the leader
        }
    }
    if (isReadConfirmation(message) && this.#hasNothingToBatch) this.#turn()
    else this.#wake()
  }

  /** Whether a turn would gain nothing by waiting for the other input of this event loop iteration. */
  get #hasNothingToBatch(): boolean {
    if (this.#isPumpDue || this.#isPumping || this.router !== null) return false
    return this.#reads.hasAtMostOne && this.#forwarder.isIdle && this.#proposals.isIdle
  }

  #noteCommitted(index: number): void {
    this.#parts.lag.committed(index, this.#parts.completedIndex, this.#nowMs)
  }

  /** A long message from this peer is still arriving. */
  receiving(from: ServerId): void {
    this.#parts.tick()
    this.raft.receiving(from)
    this.#wake()
  }

  outgoingLost(id: ServerId): void {
    this.raft.outgoingLost(id)
    this.#forwarder.outgoingLost(id)
    this.#useExchange.linkLost(id)
    this.#wake()
  }

  /** The stream never opened, so nothing sent on it has arrived: its writes may be sent again. */
  outgoingNeverOpened(id: ServerId, stream: number): void {
    this.#forwarder.unheard(id, stream)
    this.#wake()
  }

  incomingClosed(id: ServerId): void {
    this.#parts.tick()
    this.raft.incomingClosed(id)
    this.batching.followerLeft(id)
    this.#forwarder.leaderLost(id)
    this.#wake()
  }

  linksFailed(reports: ReadonlyMap<ServerId, Reach>): void {
    this.#parts.tick()
    this.#parts.leaderReach.judge(reports, this.#nowMs)
    this.#wake()
  }

  /** Fails all pending requests, and writes a snapshot and the log's last durability marker. */
  async stop(): Promise<void> {
    if (this.#parts.isStopped) return
    this.#parts.isStopped = true
    this.#timer?.cancel()
    this.#outages.stop()
    this.#parts.disk.stop()
    this.#parts.files.stop()
    this.keystore.beginStop()
    await this.#pumping
    if (this.raft.endHold()) this.#append(this.raft.takeReady()?.entries ?? [])
    const why = 'this server is stopping'
    this.#forwarder.finishAll(why)
    this.#proposals.expire(Number.POSITIVE_INFINITY, why)
    this.#reads.failAll(why)
    const { received } = this.#parts.snapshots
    await this.#parts.snapshots.stop()
    await this.#parts.scrubber.stop()
    await this.keystore.settled()
    await this.clocks.settled()
    await this.#staleCache.settled()
    await this.#parts.diskReturn?.stop()
    await this.#parts.store.close()
    if (!received) await this.keystore.writeLast()
    await this.#useFile.close(!received && this.#ranksKept)
    await this.#parts.voteFile.close()
  }

  // ---------------------------------------------------------------- the loop

  get #nowMs(): number {
    return this.#io.clock.monotonicMs()
  }

  #wake(): void {
    if (this.#isPumpDue) return
    this.#isPumpDue = true
    this.#io.timers.soon(this.#turn)
  }

  /** Kept as one function, because V8 has to look up the code of each new closure. */
  readonly #turn = (): void => {
    this.#isPumpDue = false
    if (this.#parts.isStopped) return
    if (!this.#isPumping) this.#pumping = this.#pump()
    else {
      this.#isPumpMissed = true
      // The loop may be waiting for disk space to write a vote: a stop must not wait for that.
      if (this.raft.role !== 'leader') this.admin.deposed()
      try {
        this.#keepDeadlines()
      } catch (error) {
        this.#fail(asError(error))
      }
    }
  }

  async #pump(): Promise<void> {
    this.#isPumping = true
    try {
      this.#parts.tick()
      this.#orphans.update()
      const tickMs = this.#nowMs
      this.#expireRequests(tickMs)
      this.#maintenance.runDue(tickMs, this.#writtenIndex)
      this.#staleCache.update(this.proposer.evictAll)
      this.volatileCache?.refreshTime()
      const nowMs = this.#nowMs
      this.#forwarder.dispatchWaiting(nowMs)
      const wait = this.batching.turn(nowMs, this.#isAnyWaiting)
      const mayWait = wait !== null
      const mayReadsLeave = !mayWait || this.batching.mayReadsLeave()
      const asked = mayReadsLeave ? this.#reads.ask(nowMs) : []
      if (!mayWait) {
        this.#forwarder.sendForwards()
        this.router?.send(nowMs)
      }
      for (let ready = this.raft.takeReady(mayWait); ready; ready = this.raft.takeReady(mayWait)) {
        if (ready.install) await this.#install(ready.install)
        if (this.#parts.isStopped) return
        // Send first, because followers take longer than the local log, unless a vote must become
        // durable. Append before saving the vote, so the log reports no replaced entry as durable.
        if (!ready.hardState) this.#sendAll(ready.messages)
        if (ready.entries.length > 0) this.#append(ready.entries)
        this.#apply(ready.committed)
        if (ready.hardState) {
          this.#isSavingVote = true
          await this.#parts.voteFile.write(ready.hardState)
          this.#isSavingVote = false
          this.#parts.tick()
          this.raft.hardStateSaved()
          if (this.#parts.isStopped) return
          this.#sendAll(ready.messages)
        }
        this.#handleReadStates(ready.readStates)
        for (const read of ready.logReads) {
          this.#readLog(read).catch((error) => this.#fail(asError(error)))
        }
        for (const to of ready.snapshots) this.#parts.snapshots.sendTo(to)
        if (!this.#reads.isIdle) this.metrics.at(this.#nowMs)
        if (!this.isLoadingSnapshot) this.#reads.serve(this.machine.appliedIndex)
      }
      // Reads that their clients confirm may have arrived without causing any other work.
      if (!this.isLoadingSnapshot) this.#reads.serve(this.machine.appliedIndex)
      if (this.#followerReads.release()) this.#wake()
      // After applying, so that one step of evictions leads to the next on an idle server.
      if (this.machine.items.evictable || this.machine.evictsKept) this.#maintainEviction(nowMs)
      this.volatileCache?.runDue()
      if (!mayWait) this.#forwarder.sendForwards()
      this.#forwardServer.sendResults()
      this.#leaderReads.send(nowMs)
      this.#options.flush?.()
      this.#releaseMemory()
      this.#announceChange()
      this.#options.onSettled?.()
      this.batching.endTurn()
      if (this.#reads.isAsking) {
        // Use the wait for the read index to prefetch the items into the CPU cache.
        for (const { key } of asked) if (key !== undefined) this.machine.items.prefetchKey(key)
      }
      if (this.#isAnyWaiting) {
        if (wait === 'turn') this.#wake()
        else if (wait === 'clients') this.batching.waitForClients()
      }
    } catch (error) {
      this.#fail(asError(error))
    }
    this.#isPumping = false
    if (this.#isPumpMissed) {
      this.#isPumpMissed = false
      this.#wake()
    }
    this.#arm()
  }

  #handleReadStates(readStates: readonly ReadState[]): void {
    for (const { id, index, pending } of readStates) {
      this.#reads.indexKnown(id, index, pending)
      this.fills.confirmed(id)
      if (this.raft.role !== 'leader') this.#noteCommitted(index)
    }
    if (readStates.length > 0 && this.#reads.mayAsk) this.#wake()
  }

  #maintainEviction(nowMs: number): void {
    const { items } = this.machine
    this.#accessHints.sendDue(nowMs, this.#ranksKept)
    this.#useFile.maybeRestoreTail()
    if (this.#ranksKept) this.#useExchange.runDue(nowMs)
    const isHalfFull = items.bytes > this.proposer.memoryLimitBytes / 2
    if (this.machine.evictsKept) this.#useFile.saveIfDue(nowMs, isHalfFull)
    if (!items.evictable) return
    if (items.evictable.isCounting) {
      items.countEvictable()
      this.#wake()
    } else if (this.raft.role === 'leader') this.proposer.trim()
  }

  /** Whether the use of kept items matters: they may be evicted, or status will soon advise that. */
  get #ranksKept(): boolean {
    const { evictsKept, items } = this.machine
    return (
      evictsKept ||
      (items.evictable !== null && items.keptBytes > this.proposer.memoryLimitBytes / 2)
    )
  }

  /**
   * Frees the memory of entries that the core has dropped as durable and applied. Skipped while a
   * snapshot awaits installation: the log may still be writing entries that were dropped for it.
   */
  #releaseMemory(): void {
    if (this.#parts.snapshots.received || !this.#options.isDrained?.()) return
    const { tailFirst, lastIndex } = this.raft.log
    this.#parts.logMemory.release(tailFirst, Math.max(lastIndex, this.#highestIndex))
  }

  /** Whether any request is held back only by the batching delay. */
  get #isAnyWaiting(): boolean {
    if (this.raft.isWaiting || this.#forwarder.isAnyToForward || this.#reads.mayAsk) return true
    return this.router?.isAnyWaiting ?? false
  }

  #apply(entries: readonly LogEntry[]): void {
    if (this.isLoadingSnapshot) return // the snapshot covers them
    for (const entry of entries) {
      this.keystore.grownBytes += entry.bytes
      this.metrics.at(this.#io.clock.monotonicMs())
      this.#proposals.apply(this.machine, entry)
    }
    if (entries.length === 0) return
    this.#parts.markCommitted()
    this.#forwarder.addValues()
    this.keystore.paceLog()
    this.keystore.beginIfDue()
  }

  /** Times out requests while the loop itself waits for the disk. */
  #keepDeadlines(): void {
    this.#expireRequests(this.#nowMs)
    if (this.#isSavingVote) this.#maybeRelayRequests(this.#nowMs)
    this.router?.send(this.#nowMs)
    this.#options.flush?.()
    this.#options.onSettled?.()
    this.#armFor(this.#requestsDueMs)
  }

  /** In a sharded cluster, a key may move to a shard that works, so each request gets its own time. */
  failsAtOnce(need: Need): boolean {
    return this.router === null && this.#outages.fails(need)
  }

  /** A follower whose stalled disk cannot record the new term serves its clients through the leader. */
  #maybeRelayRequests(nowMs: number): void {
    if (this.raft.role !== 'follower' || !this.#parts.lag.isOverdue(nowMs)) return
    this.#announceChange()
    this.#orphans.update()
    this.#reads.ask(nowMs)
    this.#commitQueries.askIfDue(this.raft, nowMs)
    const { messages, committed, readStates } = this.raft.takeWhileSaving()
    this.#sendAll(messages)
    this.#apply(committed)
    this.#handleReadStates(readStates)
    this.#forwarder.dispatchWaiting(nowMs)
    this.#forwarder.sendForwards()
    this.#forwardServer.sendResults()
    this.#leaderReads.send(nowMs)
    this.batching.endTurn()
  }

  #expireRequests(nowMs: number): void {
    const { requestTimeoutMs } = this.#options
    this.#outages.observe(nowMs)
    const writesUntilMs = this.failsAtOnce('write') ? Number.MAX_VALUE : nowMs
    const readsUntilMs = this.failsAtOnce('read') ? Number.MAX_VALUE : nowMs
    this.#forwarder.expire(nowMs, writesUntilMs)
    if (writesUntilMs >= this.#proposals.dueMs)
      this.#proposals.expire(writesUntilMs, whyUnconfirmed(requestTimeoutMs))
    if (readsUntilMs < this.#reads.dueMs) return
    const isFull = !this.#parts.disk.acceptsWrites
    const why = isFull
      ? 'this server is behind and out of disk space: ask another one'
      : `no leader confirmed the read within ${requestTimeoutMs} ms`
    this.metrics.refuse(isFull ? 'disk' : 'no_leader', this.#reads.expire(readsUntilMs, why))
  }

  /** Sets the timer for the next deadline. */
  #arm(): void {
    if (this.#parts.isStopped) return
    const fetchAtMs = this.#leaderReads.dueMs(this.#nowMs)
    const sendAtMs = Math.min(this.#forwarder.retryAtMs, this.#forwarder.sendAtMs, fetchAtMs)
    this.#armFor(Math.min(this.raft.deadlineMs, this.#requestsDueMs, sendAtMs))
  }

  /** When the next request times out. */
  get #requestsDueMs(): number {
    return Math.min(this.#forwarder.dueMs, this.#proposals.dueMs, this.#reads.dueMs)
  }

  #armFor(atMs: number): void {
    if (atMs === Infinity) return
    if (this.#timerAtMs <= atMs && this.#timer) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = this.#io.timers.after(Math.max(1, atMs - this.#nowMs), () => {
      this.#timer = null
      this.#wake()
    })
  }

  #announceChange(): void {
    const { role, term, leaderId, log } = this.raft
    this.info.recordLeader()
    const configIndex = log.config?.index ?? 0
    const appliedConfig = this.machine.config
    const before = this.#announced
    if (
      before?.appliedConfig === appliedConfig &&
      before.role === role &&
      before.term === term &&
      before.leaderId === leaderId &&
      before.configIndex === configIndex
    ) {
      return
    }
    this.#announced = { appliedConfig, role, term, leaderId, configIndex }
    this.#maintenance.checkClocks(this.#nowMs)
    this.#reads.reconsider()
    this.#reads.forgetAsked()
    this.#forwarder.retrySoon()
    this.#parts.conditions.refresh()
    if (this.#reads.mayAsk || this.#forwarder.retryAtMs <= this.#nowMs) this.#wake()
    if (role !== 'leader') {
      this.#parts.snapshots.stopSending()
      this.#parts.catchingUp.stop()
      this.admin.deposed()
    }
    this.#options.onChange()
  }

  #fail(error: Error): void {
    if (this.#parts.isStopped) return
    this.#parts.isStopped = true
    this.#timer?.cancel()
    this.#outages.stop()
    this.#parts.disk.stop()
    this.#parts.files.stop()
    this.admin.deposed()
    this.#options.onFailure(error)
  }

  #sendAll(messages: readonly Message<LogEntry>[]): void {
    for (const message of messages) {
      if (this.#options.send(message) === null) this.raft.outgoingLost(message.to)
    }
    this.#options.flush?.()
  }

  #append(entries: readonly LogEntry[]): void {
    const bytes = entries.reduce((sum, entry) => sum + entry.bytes, 0)
    this.#parts.disk.wrote(bytes)
    this.#parts.catchingUp.wrote(bytes)
    this.#parts.logDistance.add(bytes)
    this.#writtenIndex = entries.at(-1)?.index ?? this.#writtenIndex
    this.#highestIndex = Math.max(this.#highestIndex, this.#writtenIndex)
    this.#forwardServer.entriesWritten()
    this.#parts.store.append(entries)
  }

  /** Reads entries from disk for a peer that needs some that are no longer in memory. */
  async #readLog(read: LogRead): Promise<void> {
    const { firstIndex, bytesMax } = read
    try {
      const lastIndex = this.raft.log.tailFirst - 1
      const entries = await this.#parts.store.read(firstIndex, lastIndex, bytesMax)
      if (this.#parts.isStopped) return
      this.raft.entriesRead(read, entries)
    } catch (error) {
      if (!(error instanceof LogCorruptError)) throw error
      await this.#parts.repair(error.message)
      this.raft.entriesRead(read, []) // the peer gets a snapshot instead
    }
    this.#wake()
  }

  /** Makes a received snapshot the start of the log, the keystore file and the items in memory. */
  async #install({ last }: Snapshot): Promise<void> {
    const { received, machine } = this.#parts.snapshots
    if (!received || !machine) violated('the snapshot to install is missing', last)
    await this.#parts.store.reset(last)
    await adoptSnapshot(this.#io.disk, directoryOf(this.#options))
    this.#parts.store.cutTo(last.index)
    this.#parts.machine = machine
    this.keystore.replaced(last.index, received.bytes)
    this.#writtenIndex = last.index
    this.#parts.store.commitIndex = last.index
    this.#parts.lag.applied(last.index, this.#nowMs)
    this.#forwarder.snapshotInstalled(this.machine)
    this.#proposals.giveUpTo(last.index)
    this.#options.logger.info({}, `installed a snapshot as of entry ${last.index}`)
    this.#parts.snapshots.installed() // no local snapshot may start before this
  }
}
