/**
 * This server's copy of one Raft group, as the rest of the server sees it. It has its parts built
 * (wiring/), starts and stops them, and passes each call to the part that handles it.
 */

import type { BootstrapParams } from '../../protocol/cluster/balancer.ts'
import { ownsHash } from '../../protocol/cluster/shard-map.ts'
import { restoreUses, type TailUses } from '../cache/eviction/use-file.ts'
import type { Fills } from '../cache/fills.ts'
import type { StrandedItems } from '../cache/stranded-items.ts'
import type { VolatileCache } from '../cache/volatile/volatile-cache.ts'
import type { AppliedState } from '../keystore/applied-state.ts'
import { emptiesCache } from '../keystore/emptying.ts'
import type { AllItems } from '../keystore/merged-items.ts'
import type { StateMachine } from '../keystore/state-machine.ts'
import type { LogEntry } from '../log/record.ts'
import type { GroupClocks } from '../members/group-clocks.ts'
import type { Members } from '../members/members.ts'
import type { Reach } from '../peers/link-checks.ts'
import type { PeerMessage } from '../peers/peer-messages.ts'
import type { Raft } from '../raft/raft.ts'
import type { ServerId } from '../raft/types.ts'
import type { ClientReads } from '../read/client-reads.ts'
import type { ReadPolicy } from '../read/read-policy.ts'
import type { Reader } from '../read/reads.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import type { Batching } from '../requests/batching.ts'
import { Delegation } from '../requests/delegation.ts'
import type { RequestMetrics } from '../requests/metrics.ts'
import type { Need } from '../requests/outage-rule.ts'
import type { Waiter } from '../requests/writes.ts'
import type { KeystoreFiles } from '../snapshots/keystore-files.ts'
import type { SnapshotExchange } from '../snapshots/snapshot-exchange.ts'
import type { Proposer } from '../write/proposer.ts'
import type { WritePath } from '../write/write-path.ts'
import type { Admin } from './admin.ts'
import type { Inbox } from './inbox.ts'
import type { ReplicaInfo } from './info.ts'
import type { LocalLog } from './local-log.ts'
import type { ReplicaLoop } from './loop.ts'
import { directoryOf, type Recovered, type ReplicaOptions, recoverReplica } from './open.ts'
import type { Attached, CrossShardRouter, OpenRequests } from './open-requests.ts'
import { type Callbacks, wireCore } from './wiring/core.ts'
import { wireGroup } from './wiring/group.ts'
import { type Stages, wireLoop } from './wiring/loop.ts'
import { wireReads } from './wiring/reads.ts'
import { wireStorage } from './wiring/storage.ts'
import { wireUpkeep } from './wiring/upkeep.ts'
import { wireVolatileCache } from './wiring/volatile.ts'
import { wireWrites } from './wiring/writes.ts'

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
  /** See `Restored`. */
  readonly hasShed: boolean
  /** See `Recovered`. */
  readonly isRestored: boolean
  readonly clocks: GroupClocks
  readonly batching: Batching
  readonly metrics: RequestMetrics

  readonly #stages: Stages
  readonly #state: AppliedState
  readonly #attached: Attached
  readonly #snapshots: SnapshotExchange
  readonly #clientReads: ClientReads
  readonly #writePath: WritePath
  readonly #openRequests: OpenRequests
  readonly #localLog: LocalLog
  readonly #loop: ReplicaLoop
  readonly #inbox: Inbox

  private constructor(options: ReplicaOptions, recovered: Recovered, tailUses: TailUses) {
    const callbacks = this.#createCallbacks()
    const core = wireCore(options, callbacks, recovered)
    const group = wireGroup(options, callbacks, core)
    const storage = wireStorage(options, callbacks, recovered, core, group)
    const writes = wireWrites(options, callbacks, core, group, storage)
    const upkeep = wireUpkeep(options, callbacks, tailUses, core, group, storage, writes)
    const reading = wireReads(options, callbacks, core, storage, writes, upkeep)
    this.#stages = { options, callbacks, core, group, storage, writes, upkeep, reading }
    const driver = wireLoop(this.#stages)

    this.hasShed = recovered.hasShed === true
    this.isRestored = recovered.isRestored
    this.raft = core.raft
    this.clocks = core.clocks
    this.batching = core.batching
    this.metrics = core.metrics
    this.#state = core.state
    this.#attached = core.attached
    this.members = group.members
    this.keystore = storage.keystore
    this.#snapshots = storage.snapshots
    this.proposer = writes.proposer
    this.fills = writes.fills
    this.stranded = writes.stranded
    this.policy = reading.policy
    this.#clientReads = reading.clientReads
    this.admin = driver.admin
    this.info = driver.info
    this.#writePath = driver.writePath
    this.#openRequests = driver.openRequests
    this.#localLog = driver.localLog
    this.#loop = driver.loop
    this.#inbox = driver.inbox
  }

  #createCallbacks(): Callbacks {
    return {
      wake: () => this.#loop.wake(),
      endHold: () => this.#loop.endHold(),
      isStopped: () => this.#loop.isStopped,
      isSavingVote: () => this.#loop.isSavingVote,
      fail: (error) => this.#fail(error),
      receive: (message) => this.receive(message),
      propose: (line) => this.proposeInternal(line, 1),
      proposeWrite: (command, waiter, epoch) => this.#writePath.propose(command, waiter, epoch),
      appliesSoon: () => this.policy.mayPin,
      refusesWrites: () => this.#openRequests.failsAtOnce('write'),
      isAllAnswered: () => this.#openRequests.isAllAnswered,
      abandonEntries: () => {
        this.#openRequests.abandonEntries()
        this.#loop.wake()
      },
      // A standalone server first applies its options, which may keep further keys.
      followsOutage: () =>
        !this.#stages.options.isStandalone &&
        emptiesCache(this.raft.config) &&
        this.#stages.writes.outages.isLong,
      itemLimitBytes: () => this.keystore.itemLimitBytes,
    }
  }

  // ---------------------------------------------------------------- start and stop

  /** @param bootstrap How to bootstrap a new group if the log is empty; null to leave it empty. */
  static async open(options: ReplicaOptions, bootstrap: BootstrapParams | null): Promise<Replica> {
    let replica: Replica | null = null
    const recovered = await recoverReplica(options, bootstrap, () => {
      if (!replica) return null
      const { machine, raft } = replica
      return machine.items.bytes + (raft.role === 'leader' ? raft.unappliedBytes : 0)
    })
    const { machine } = recovered
    const tailUses =
      machine === options.preloaded?.machine
        ? new Map()
        : await restoreUses(options.io, directoryOf(options), machine.items)
    replica = new Replica(options, recovered, tailUses)
    return replica
  }

  start(): void {
    const { options, core, storage, upkeep } = this.#stages
    core.disk.start()
    storage.files.start()
    if (!options.isVolatile) upkeep.maintenance.warnOfSmallDisk(this.proposer.memoryLimitBytes)
    if (core.disk.room !== 'enough') upkeep.maintenance.diskSpaceChanged()
    this.#loop.wake()
  }

  /** From now on, a failed disk leaves the process running. Only for a standalone server that leads. */
  outliveDisk(): void {
    this.#stages.storage.diskFailures.outlivesDisk = true
  }

  /** From now on, evictable items are not logged. Only for a standalone server that leads. */
  startVolatileCache(persistsSessions: boolean): void {
    this.state.persistsSessions = persistsSessions
    wireVolatileCache(this.#stages, this.#writePath, this.admin)
  }

  /**
   * Writes the files of a stop while clients are still served, for the next process to preload.
   * @throws Error if the snapshot cannot be written.
   */
  async checkpoint(): Promise<void> {
    const { core, upkeep } = this.#stages
    // The log would wait for room until the stop.
    if (core.disk.isBlocked) throw new Error('the disk is full')
    await core.store.endSegment() // the next start then reads no entry that the snapshot covers
    await this.keystore.writeNow()
    if (upkeep.evictionUpkeep.ranksKept) await upkeep.useFile.saveNow()
  }

  /** Makes the stop write no file that is only meant to speed up the next start. */
  skipLastFiles(): void {
    this.keystore.skipsLastFile = true
    this.#stages.upkeep.useFile.cancel()
  }

  /** Fails all pending requests, and writes a snapshot and the log's last durability marker. */
  async stop(): Promise<void> {
    if (this.#loop.isStopped) return
    const { core, storage, upkeep } = this.#stages
    this.#halt()
    this.keystore.beginStop()
    await this.#loop.settled()
    if (this.raft.endHold()) this.#localLog.append(this.raft.takeReady()?.entries ?? [])
    this.#openRequests.failAll('this server is stopping')
    const { received } = storage.snapshots
    await storage.snapshots.stop()
    await storage.scrubber.stop()
    await this.keystore.settled()
    await this.clocks.settled()
    await storage.staleCache.settled()
    await storage.diskFailures.diskReturn?.stop()
    await core.store.close()
    if (!received) await this.keystore.writeLast()
    await upkeep.useFile.close(!received && upkeep.evictionUpkeep.ranksKept)
    await core.voteFile.close()
  }

  #fail(error: Error): void {
    if (this.#loop.isStopped) return
    this.#halt()
    this.admin.deposed()
    this.#stages.options.onFailure(error)
  }

  #halt(): void {
    const { core, storage, writes } = this.#stages
    this.#loop.stop()
    writes.outages.stop()
    core.disk.stop()
    storage.files.stop()
  }

  // ---------------------------------------------------------------- state

  get machine(): StateMachine {
    return this.#state.machine
  }

  get state(): AppliedState {
    return this.#stages.core.state
  }

  /** null unless `startVolatileCache` was called. */
  get volatileCache(): VolatileCache | null {
    return this.#attached.volatileCache
  }

  /** Unlike `machine`, they include the items of a volatile cache. */
  get allItems(): AllItems {
    return this.volatileCache?.merged ?? this.machine
  }

  /** Whether a leader has told this server to stop. */
  get isRemoved(): boolean {
    return this.#openRequests.isRemoved
  }

  /** Whether the items of `machine` are being replaced, and must not be read. */
  get isLoadingSnapshot(): boolean {
    return this.#snapshots.isLoading
  }

  /** Whether the data directory is gone, or its disk has failed. */
  get hasLostFiles(): boolean {
    return this.#stages.storage.files.loss !== null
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

  // ---------------------------------------------------------------- requests: see OpenRequests

  /** The router's requests are sent together with those for this group. */
  setRouter(router: CrossShardRouter | null): void {
    this.#attached.router = router
  }

  get isIdle(): boolean {
    return this.#openRequests.isIdle
  }

  failsAtOnce(need: Need): boolean {
    return this.#openRequests.failsAtOnce(need)
  }

  // ---------------------------------------------------------------- writes

  /** @param command A canonical command. Its bytes are valid only during the call. */
  write(command: Buffer, waiter: Waiter, deadlineMs?: number): void {
    this.#clientReads.writeArrived()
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

  /** As the leader: proposes lines that no client waits for. Returns false, with no effect, if refused. */
  proposeInternal(lines: Buffer, count: number): boolean {
    return this.proposer.proposeInternal(lines, count)
  }

  // ---------------------------------------------------------------- reads: see ClientReads

  canReadNow(scope: 'keys' | 'shard', client?: ClientPace): boolean {
    return this.#clientReads.canReadNow(scope, client)
  }

  canReadLeased(keys: readonly string[], client: ClientPace, isPlain: boolean): boolean {
    return this.#clientReads.canReadLeased(keys, client, isPlain)
  }

  endLeases(): void {
    this.#clientReads.endLeases()
  }

  barrier(reader: Reader): void {
    this.#clientReads.barrier(reader)
  }

  refreshTime(): void {
    this.#clientReads.refreshTime()
  }

  get termReply(): string {
    return this.#clientReads.termReply
  }

  /** Lets a client confirm this leader's term itself; null if that is not possible or not needed. */
  delegate(): Delegation | null {
    return Delegation.offer(this.raft, this.#stages.options)
  }

  // ---------------------------------------------------------------- peers: see Inbox

  /** @param message Its bytes are valid only during the call. */
  receive(message: PeerMessage): void {
    this.#inbox.receive(message)
  }

  receiving(from: ServerId): void {
    this.#inbox.receiving(from)
  }

  outgoingLost(id: ServerId): void {
    this.#inbox.outgoingLost(id)
  }

  incomingClosed(id: ServerId): void {
    this.#inbox.incomingClosed(id)
  }

  linksFailed(reports: ReadonlyMap<ServerId, Reach>): void {
    this.#inbox.linksFailed(reports)
  }
}
