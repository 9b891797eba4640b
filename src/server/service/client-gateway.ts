/**
 * Passes client requests to this server's `Replica`. There is no replica until the server joins a
 * cluster: requests then wait up to the request timeout, and fail with the reason.
 */

import type { PeerTransport } from '../../auth/peer-transport.ts'
import { tlsStatusOf } from '../../auth/tls-mode.ts'
import type { Users } from '../../auth/users.ts'
import {
  type Address,
  addressText,
  type Io,
  type LocalEnd,
  type ServerTls,
  type SocketFile,
} from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { resultOfWords } from '../../protocol/cluster/backup-record.ts'
import {
  isEvicting,
  listOfWords,
  whyNoPrefixList,
} from '../../protocol/cluster/eviction-settings.ts'
import { type Recent, recentReply } from '../../protocol/cluster/recent.ts'
import { type SettingName, settingNamed, settingsOf } from '../../protocol/cluster/settings.ts'
import { isUnused } from '../../protocol/cluster/shard-map.ts'
import type { Layout } from '../../protocol/cluster/shard-state.ts'
import type { ClientAccess, ClusterStatus } from '../../protocol/cluster/status.ts'
import { usageReply } from '../../protocol/cluster/usage.ts'
import { OLDEST_PEER_PROTOCOL } from '../../protocol/cluster/versions.ts'
import { ITEM_SIZE_MAX, type Options } from '../../protocol/commands/commands.ts'
import { hashOf } from '../../protocol/key-hash.ts'
import { NOT_A_VOTER } from '../../protocol/memcached/client-confirmation.ts'
import type { Discovered } from '../../protocol/memcached/discovery.ts'
import type { KeystoreItem } from '../keystore/item.ts'
import type { HeardBalancer } from '../peers/balancer-link.ts'
import { WHY_OLDER, whyNotLeader } from '../peers/refusals.ts'
import { memberOf } from '../raft/config.ts'
import type { MemoryUse } from '../replica/info.ts'
import type { Replica } from '../replica/replica.ts'
import type { ClientPace } from '../requests/batch-delay.ts'
import type { Delegation } from '../requests/delegation.ts'
import { RequestMetrics } from '../requests/metrics.ts'
import type { OverlapView, ReadView } from '../requests/read-view.ts'
import { type Reader, readerOf } from '../requests/reads.ts'
import type { ClientState, Waiter } from '../requests/writes.ts'
import { type BalancersNow, type ReshardResult, reshard } from '../shards/migration/reshard.ts'
import type { ShardRouter } from '../shards/shards.ts'
import { statusOfAll } from '../shards/topology/status.ts'
import { Watches } from '../watch/watches.ts'
import type { Admission } from './admission.ts'
import { Audit } from './audit.ts'
import { type Backup, Backups } from './backup.ts'
import { CacheFlushes } from './cache-flushes.ts'
import type { ClientStore, PartsOfReply } from './client-store.ts'
import { type ItemLists, listsWithin, NO_CLUSTER } from './dump-reply.ts'
import { type ClientAddress, MemberList } from './member-list.ts'
import { NOT_REPLICATED, ownConditions } from './own-conditions.ts'
import { ReplicaView } from './replica-view.ts'
import { Stats } from './stats.ts'
import { type ConnectionFacts, type ServerFacts, statsReply } from './stats-reply.ts'
import { usageOf } from './usage.ts'

export interface ClientGatewayOptions {
  readonly io: Io
  readonly logger: Logger
  readonly transport: PeerTransport
  /** The program version shown by `stats`. */
  readonly version: string | null
  /** The address for clients. */
  readonly client: Address
  /** Whether it listens on several addresses. Each client is then given the address that it used. */
  readonly hasSeveralAddresses?: boolean
  /** An additional Unix socket for clients. */
  readonly socket: SocketFile | undefined
  /** The failure domain (machine, rack or site); defaults to the host. */
  readonly zone: string | undefined
  readonly balancers: readonly Address[]
  readonly requestTimeoutMs: number
  readonly memoryLimitBytes: number
  readonly connectionsMax: number
  readonly idleTimeoutMs: number
  /** Absent if no login is required. */
  readonly users: Users | undefined
  readonly tls: ServerTls | undefined
  readonly admission: Admission
  /** Absent if clients may not shut down the process. */
  readonly onShutdown: (() => void) | undefined
  readonly clusterId: () => string | null
  readonly serverId: () => string
  readonly heardBalancers: () => readonly HeardBalancer[]
  readonly balancersNow: () => BalancersNow
  readonly whyNoReplica: () => string
  readonly connectionCount: () => number
  /** The memory that the clients' connections hold. */
  readonly clientBytes: () => number
  readonly connections: (nowMs: number) => Iterable<ConnectionFacts>
}

/** How long requests may wait while this server changes shards. */
const SHARD_CHANGE_MS = 10_000
const LOADING = 'this server is loading a snapshot: try again, or ask another server'

export class ClientGateway implements ClientStore {
  readonly stats = new Stats()
  /** Shared with the replica, because requests also fail while there is none. */
  readonly metrics = new RequestMetrics()
  readonly watches: Watches
  readonly audit: Audit
  readonly cacheFlushes: CacheFlushes
  replica: Replica | null = null
  /** Routes requests for other shards' keys; null in an unsharded cluster. */
  shards: ShardRouter | null = null
  /** The configured limit, or a client's override, which lasts until the process exits. */
  memoryLimitBytes: number
  /** Provides `stats recent`; null if no history is recorded. */
  recent: ((isAll: boolean, withAudit: boolean) => Recent) | null = null
  readonly #options: ClientGatewayOptions
  readonly #startedMs: number
  readonly #backups: Backups
  #verbosity = 0
  readonly #memberList: MemberList
  #overlapView: ReplicaView | null = null
  /** Requests that are waiting for a replica. */
  readonly #waiting = new Set<() => void>()

  constructor(options: ClientGatewayOptions) {
    const { io, logger, memoryLimitBytes } = options
    this.#options = options
    this.#memberList = new MemberList(options.io)
    this.#startedMs = io.clock.monotonicMs()
    this.memoryLimitBytes = memoryLimitBytes
    this.watches = new Watches({ io, replica: () => this.replica ?? options.whyNoReplica() })
    this.audit = new Audit(io, logger)
    this.cacheFlushes = new CacheFlushes({
      io,
      requestTimeoutMs: options.requestTimeoutMs,
      replica: () => this.replica,
      write: (command, waiter) => this.write(command, waiter),
    })
    this.#backups = new Backups({
      disk: io.disk,
      barrier: (done) => this.barrier(readerOf(done)),
      writeKeystore: async () => {
        if (!this.replica) throw new Error('this server is stopping')
        return this.replica.keystore.writeNow()
      },
    })
  }

  /** The program version; null if unknown. */
  get version(): string | null {
    return this.#options.version
  }

  /** New requests wait: this server is about to join another shard. */
  isHolding = false
  #isChangingShard = false
  /** When this server last left a shard. */
  #leftMs = Number.NEGATIVE_INFINITY
  /** The previous shard's limit, which applies until the next shard's log provides one. */
  #itemSizeMaxBefore = ITEM_SIZE_MAX

  get #mustWait(): boolean {
    return this.isHolding || !this.#options.admission.isServing
  }

  /** Why this server refuses clients; null if it serves them or may soon. */
  get whyRefused(): string | null {
    return this.#options.admission.whyRefused
  }

  get access(): ClientAccess {
    return { login: this.needsAuth, ...tlsStatusOf(this.#options.tls, this.#options.io.clock) }
  }

  /** Detaches from the current shard. Requests wait until the server has joined the next. */
  leave(): void {
    this.#isChangingShard = true
    this.#leftMs = this.#options.io.clock.monotonicMs()
    this.#itemSizeMaxBefore = this.itemSizeMax
    this.replica = null
    this.shards = null
    this.#overlapView = null
    this.isHolding = false
  }

  /** Resumes the requests that were waiting for a replica. Call it once the replica is set. */
  resumeWaiting(): void {
    if (!this.replica || this.#mustWait) return
    this.#isChangingShard = false
    const all = [...this.#waiting]
    this.#waiting.clear()
    for (const resume of all) resume()
  }

  write(command: Buffer, waiter: Waiter): void {
    if (this.shards && !this.#mustWait) return this.shards.writes.write(command, waiter)
    if (this.replica && !this.#mustWait) return this.replica.write(command, waiter)
    const kept = Buffer.from(command)
    this.#whenJoined(
      () => this.write(kept, waiter),
      (why) => waiter.done({ kind: 'notStored', why }),
    )
  }

  writeSets(commands: Buffer, waiter: Waiter): boolean {
    if (this.#mustWait) return false
    if (this.shards && !this.shards.writes.areOwn(commands, waiter.client)) return false
    return this.replica?.writeSets(commands, waiter) ?? false
  }

  flush(command: Buffer, waiter: Waiter): void {
    this.cacheFlushes.flush(command, waiter)
  }

  /** @param isRetrying Whether the reader comes from `#acrossShardChange`. */
  barrier(reader: Reader, isRetrying = false): void {
    if (this.shards && !this.#mustWait) {
      const isReady = isRetrying || reader.key !== undefined || reader.keys !== undefined
      return this.shards.reads.barrier(isReady ? reader : this.#acrossShardChange(reader))
    }
    if (this.replica && !this.#mustWait) return this.replica.barrier(reader)
    this.#whenJoined(
      () => this.barrier(reader, isRetrying),
      (why) => reader.done(why),
    )
  }

  /** A barrier without keys needs this server's own shard, so it outwaits a change of shards. */
  #acrossShardChange(reader: Reader): Reader {
    const { io, requestTimeoutMs } = this.#options
    const untilMs = io.clock.monotonicMs() + SHARD_CHANGE_MS
    let [{ shards }, askedMs] = [this, io.clock.monotonicMs()]
    const done: Reader['done'] = (failure, view) => {
      const nowMs = io.clock.monotonicMs()
      const hasEnded = shards !== null && shards.position.index >= shards.position.count
      const isChanging = hasEnded || this.isHolding || nowMs < this.#leftMs + SHARD_CHANGE_MS
      const mayPass = this.shards !== shards || nowMs >= askedMs + requestTimeoutMs
      if (failure === null || !isChanging || !mayPass || nowMs >= untilMs) {
        return reader.done(failure, view)
      }
      shards = this.shards
      askedMs = nowMs
      this.barrier(retrying, true)
    }
    const retrying = readerOf(done, reader.pace, undefined, reader.turn)
    return retrying
  }

  canReadNow(client?: ClientPace): boolean {
    return !this.#mustWait && (this.replica?.canReadNow(client) ?? false)
  }

  delegate(): Delegation | null {
    return this.#mustWait ? null : (this.replica?.delegate() ?? null)
  }

  get termReply(): string {
    return this.#mustWait || !this.replica ? NOT_A_VOTER : this.replica.termReply
  }

  overlapView(client: ClientState): OverlapView | null {
    const { replica, shards } = this
    if (!replica?.isCurrent || this.#mustWait) return null
    if (shards && !shards.writes.areAllHere(client)) return null
    if (!this.#overlapView?.isUpToDate) this.#overlapView = new ReplicaView(this, replica)
    return this.#overlapView.isUsable ? this.#overlapView : null
  }

  get requestTimeoutMs(): number {
    return this.#options.requestTimeoutMs
  }

  whyUnavailable(hash: number | null): string | null {
    const { replica, shards } = this
    if (this.#isChangingShard || this.isHolding) return null // these requests may wait longer
    if (!replica) return this.#options.whyNoReplica()
    if (this.#mustWait) return this.#options.admission.whyNotServing
    if (!shards || hash === null)
      return replica.raft.leaderId === null ? 'no leader is known' : null
    if (!shards.reads.isUnavailable(hash)) return null
    const shard = shards.writes.shardOf(hash)
    return shard === null
      ? 'the key is migrating to another shard'
      : `no leader is known for shard ${shard}`
  }

  countTimeout(): void {
    this.metrics.at(this.#options.io.clock.monotonicMs())
    this.metrics.refuse('no_leader')
  }

  get whyNoLocalReads(): string | null {
    return this.replica || this.#isChangingShard ? null : this.#options.whyNoReplica()
  }

  get isExpiryOverdue(): boolean {
    return this.replica?.isExpiryOverdue ?? false
  }

  get hasPendingFills(): boolean {
    return this.replica?.fills.isAnyPending ?? false
  }

  get isSharded(): boolean {
    return this.shards !== null || this.#isChangingShard
  }

  readonly localView: ReadView = {
    itemsFor: (key) => {
      const { replica, shards } = this
      if (!replica || replica.isLoadingSnapshot || replica.fills.isPending(key)) return null
      return (shards ? shards.reads.isLocal(key) : !this.#isChangingShard) ? replica.machine : null
    },
    failureOf: () => null,
  }

  /** The shard that owns a key, as far as this server knows. */
  shardOf(key: string): number {
    return this.shards?.shardOf(key) ?? 0
  }

  isUnavailable(key: string): boolean {
    return this.shards?.reads.isUnavailable(hashOf(key)) ?? false
  }

  preview(item: KeystoreItem | undefined, options: Options) {
    return this.replica?.machine.preview(item, options) ?? { reply: null, after: undefined }
  }

  /** Unix time according to the voters' median clock, because the local clock may be wrong. */
  get unixMs(): number {
    return this.replica?.clocks.unixMs ?? this.#options.io.clock.wallMs()
  }

  /** Key listings, which continue across resharding and while this server changes shards. */
  get lists(): ItemLists {
    const itemsAfter: ItemLists['itemsAfter'] = (key, looksMax) =>
      this.replica && !this.replica.isLoadingSnapshot
        ? this.replica.machine.itemsAfter(key, looksMax)
        : null
    const after: NonNullable<ItemLists['ofAllShards']> = (what, done) => {
      if (!this.isSharded) {
        return done(itemsAfter(what.after, what.looksMax) ?? (this.replica ? LOADING : NO_CLUSTER))
      }
      const { shards } = this
      if (!shards || this.#mustWait) return this.#whenJoined(() => after(what, done), done)
      shards.lists.after(what, (part) => {
        const hasLeft = typeof part === 'string' && this.shards !== shards
        if (hasLeft) after(what, done)
        else done(part)
      })
    }
    const replica = () => this.replica
    return {
      ofAllShards: after,
      get logTimeAheadMs() {
        return replica()?.clocks.logTimeAheadMs ?? 0
      },
      itemsAfter,
    }
  }

  get itemSizeMax(): number {
    return this.replica?.raft.config.itemSizeMax ?? this.#itemSizeMaxBefore
  }

  changeSetting(name: SettingName, given: string): string {
    const { canonical, rule, since, defaultWord } = settingNamed(name)
    const word = canonical(given)
    if (word === null) return `SERVER_ERROR ${rule}\r\nend\r\n`
    if (!this.replica) return `SERVER_ERROR ${this.#options.whyNoReplica()}\r\nend\r\n`
    const isNew = since > OLDEST_PEER_PROTOCOL && word !== defaultWord
    const views = isNew ? (this.shards?.gossip.views ?? []) : []
    // Any server of any shard may receive a request that the setting affects.
    const older = views.filter((view) => (view?.protocol ?? 0) < since)
    if (older.some((view) => view && !isUnused(view.state)))
      return `refused ${WHY_OLDER}\r\nend\r\n`
    if (older.length > 0) return 'waiting a shard is unreachable, or has no keys yet\r\nend\r\n'
    const { isDone, isRefused, why } = this.replica.admin.changeSetting(name, word)
    return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\nend\r\n`
  }

  statsReply(words: readonly string[], prefix = ''): string | PartsOfReply {
    if (words[0] === 'recent' && this.recent)
      return recentReply(this.recent(words[1] === 'all', words.includes('audit')))
    if (words[0] === 'usage') return this.#usageReply()
    return statsReply(words, this.stats, this.#facts(prefix))
  }

  #usageReply(): string {
    const { replica } = this
    if (replica && !replica.isLoadingSnapshot) return usageReply(usageOf(replica.machine.items))
    return `SERVER_ERROR ${replica ? LOADING : this.#options.whyNoReplica()}\r\n`
  }

  changeEviction([name, ...words]: readonly string[]): string {
    if (!this.replica) return `SERVER_ERROR ${this.#options.whyNoReplica()}\r\nend\r\n`
    const { admin } = this.replica
    const list = listOfWords(words)
    const isList = (name === 'evict' || name === 'keep') && words.length > 0
    const isVersion = name === 'version' && /^\d{1,15}$/.test(words.join(' '))
    const invalid =
      isList || isVersion ? whyNoPrefixList(list) : 'expected evict LIST, keep LIST or version N'
    if (invalid !== null) return `SERVER_ERROR ${invalid}\r\nend\r\n`
    const { isDone, isRefused, why } = isList
      ? admin.changeEviction({ [name]: list })
      : admin.awaitEviction(Number(words[0]))
    return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\nend\r\n`
  }

  recordBackup(words: readonly string[]): string {
    if (!this.replica) return `SERVER_ERROR ${this.#options.whyNoReplica()}\r\nend\r\n`
    if (words.length === 0) return `done ${Math.floor(this.unixMs)}\r\nend\r\n`
    const result = resultOfWords(words)
    if (!result) return 'SERVER_ERROR expected TIME INTERVAL [FAILURE]\r\nend\r\n'
    const { isDone, isRefused, why } = this.replica.admin.recordBackup(result)
    return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\nend\r\n`
  }

  changeShardCount(word: string, plan?: string): string {
    if (!this.replica) return `SERVER_ERROR ${this.#options.whyNoReplica()}\r\nend\r\n`
    const isCount = /^[1-9]\d{0,3}$/.test(word)
    if (!isCount && word !== 'stop') {
      return 'SERVER_ERROR the argument must be a shard count or "stop"\r\nend\r\n'
    }
    const { isDone, isRefused, why, number } = this.reshard(
      isCount ? Number(word) : null,
      Number(plan) || 0,
    )
    const planLine =
      plan !== undefined && number !== undefined ? `plan ${number} ${this.#runningCount}\r\n` : ''
    return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\n${planLine}end\r\n`
  }

  moveServer(server: string, shard: number): string {
    const { shards } = this
    const { isDone, isRefused, why } = shards
      ? shards.moveServer(server, shard)
      : { isDone: false, isRefused: true, why: 'the cluster has one shard' }
    return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\nend\r\n`
  }

  /** Starts, changes or stops resharding; see shards/migration/reshard.ts. */
  reshard(wanted: number | Layout | null, submitted = 0): ReshardResult {
    const replica = this.replica
    if (!replica) return { isDone: false, why: this.#options.whyNoReplica() }
    const { shards } = this
    const liveCount = this.#runningCount
    const group = this.#options.clusterId() ?? ''
    const balancers = this.#options.balancersNow()
    const views = shards?.gossip.views ?? []
    const memoryOf = (shard: number) => shards?.gossip.memoryOf(shard) ?? { isRecent: true }
    const situation = { replica, group, liveCount, ...balancers, shards: views, memoryOf }
    return reshard({ ...situation, cancellation: shards?.cancellation }, wanted, submitted)
  }

  /** The number of running servers in all shards. */
  get #runningCount(): number {
    return (this.replica?.members.runningCount ?? 0) + (this.shards?.gossip.liveCount ?? 0)
  }

  setVerbosity(level: number): void {
    this.#verbosity = level
  }

  setMemoryLimit(bytes: number): void {
    this.#options.logger.info({}, `a client set the memory limit to ${bytes} bytes`)
    this.memoryLimitBytes = bytes
    if (this.replica) this.replica.proposer.memoryLimitBytes = bytes
  }

  get mayShutDown(): boolean {
    return this.#options.onShutdown !== undefined
  }

  shutDown(): void {
    this.#options.logger.info({}, 'a client asked this server to shut down')
    this.#options.onShutdown?.()
  }

  get needsAuth(): boolean {
    return this.#options.users !== undefined
  }

  get transport(): PeerTransport {
    return this.#options.transport
  }

  get users(): Users | null {
    return this.#options.users ?? null
  }

  /** Undefined until this server belongs to a cluster. */
  get memoryUse(): MemoryUse | undefined {
    return this.replica?.info.memoryUse(this.#options.clientBytes())
  }

  #facts(prefix: string): ServerFacts {
    const { io, client, socket, connectionsMax, idleTimeoutMs } = this.#options
    const nowMs = io.clock.monotonicMs()
    const { user, system } = io.process.cpuMs()
    const items = this.replica?.machine.items
    return {
      shard: this.shards?.position.index,
      pid: io.process.pid,
      userCpuMs: user,
      systemCpuMs: system,
      uptimeS: Math.floor((nowMs - this.#startedMs) / 1000),
      wallMs: io.clock.wallMs(),
      itemCount: items?.count ?? 0,
      itemBytes: items?.bytes ?? 0,
      unevictableBytes: items?.evictable ? items.keptBytes : undefined,
      unmatchedKeep: items?.evictable?.unmatchedKeep,
      removals: items?.removals,
      ...listsWithin(prefix, this.lists),
      logSyncCount: this.replica?.info.logSyncCount ?? 0,
      disk: this.replica?.info.diskFacts ?? null,
      memoryLimitBytes: this.memoryLimitBytes,
      memory: this.memoryUse,
      isViewOpen: this.replica?.keystore.isViewOpen,
      settings: { ...settingsOf(this.replica?.raft.config ?? {}), itemSizeMax: this.itemSizeMax },
      eviction: this.replica?.raft.config.eviction,
      connectionsMax,
      idleTimeoutS: idleTimeoutMs / 1000,
      verbosity: this.#verbosity,
      client,
      socket,
      isAuthNeeded: this.needsAuth,
      mayShutDown: this.mayShutDown,
      version: this.version,
      balancers: this.#options.balancers,
      connectionCount: this.#options.connectionCount(),
      connections: () => this.#options.connections(nowMs),
    }
  }

  async discover(end: LocalEnd): Promise<Discovered | string> {
    const { members, shards = [] } = this.#status()
    if (!this.replica) return this.#options.whyNoReplica()
    // Clients would drop the servers that are missing from a partial list.
    const isPartial = shards.some((shard) => shard.group !== null && shard.members.length === 0)
    if (members.length === 0 || isPartial) {
      return 'this server does not know all members yet: try again, or ask another server'
    }
    const configs = this.shards?.gossip.views ?? [this.replica.raft.config]
    const loggedVersion = Math.max(...configs.map((each) => each?.membersVersion ?? 0))
    const known = { members, self: this.#options.serverId(), loggedVersion, unixMs: this.unixMs }
    return this.#memberList.report(known, end, this.#dialed(end))
  }

  answer(question: 'get-servers' | 'status', end: LocalEnd = {}): string {
    const dialed = this.#dialed(end)
    if (question === 'get-servers') return `${this.#leaderLine(dialed)}\r\nend\r\n`
    const status = this.status()
    const members = status.members.map((member) => {
      return member.id === status.server ? { ...member, ...dialed } : member
    })
    return `${JSON.stringify({ ...status, members })}\r\nend\r\n`
  }

  /** The address to report to a client in place of the advertised address, if any. */
  #dialed({ localHost: cip, localPort: cport }: LocalEnd): ClientAddress | undefined {
    return this.#options.hasSeveralAddresses && cip && cport ? { cip, cport } : undefined
  }

  status(): ClusterStatus {
    const { io, serverId, heardBalancers } = this.#options
    const status = this.#status()
    const refusals = this.metrics.recentRefusals(io.clock.monotonicMs())
    const evicts = isEvicting(this.replica?.machine.config.eviction)
    const own = ownConditions(refusals, heardBalancers(), evicts)
    const conditions = [...(status.conditions ?? []), ...own]
    if (this.replica?.raft.config.growth) conditions.push(NOT_REPLICATED)
    return {
      ...status,
      server: serverId(),
      conditions,
      gate: this.transport.status,
      access: this.access,
    }
  }

  remove(server: string, isForced = false): string {
    if (!this.replica) return `SERVER_ERROR ${this.#options.whyNoReplica()}\r\nend\r\n`
    const { isOut, why } = this.replica.admin.remove(server, isForced)
    return `${isOut ? 'removed' : 'waiting'} ${why}\r\nend\r\n`
  }

  transferLeadership(server: string): string {
    if (!this.replica) return `SERVER_ERROR ${this.#options.whyNoReplica()}\r\nend\r\n`
    const { isDone, isRefused, why } = this.replica.admin.transferLeadershipFrom(server)
    return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\nend\r\n`
  }

  confirmTerm(done: (failure: string | null) => void): void {
    const replica = this.replica
    if (!replica) return done(this.#options.whyNoReplica())
    const { raft } = replica
    const { term } = raft
    const whyLate = () => (raft.term === term ? null : whyNotLeader(raft.leaderId))
    replica.barrier(readerOf((failure) => done(failure ?? whyLate())))
  }

  openBackup(): Promise<Backup> {
    return this.#backups.open()
  }

  #leaderLine(dialed: ClientAddress | undefined): string {
    const leader = this.replica?.raft.leaderId ?? null
    const member =
      leader === null || !this.replica ? undefined : memberOf(this.replica.raft.config, leader)
    if (!member) return 'SERVER_ERROR no leader: none is known here'
    const { cip, cport } = dialed && leader === this.#options.serverId() ? dialed : member
    return addressText({ host: cip, port: cport })
  }

  #status(): ClusterStatus {
    if (this.replica) {
      const own = this.replica.info.status()
      return this.shards ? statusOfAll(own, this.shards.gossip, this.#options.zone) : own
    }
    return {
      cluster: this.#options.clusterId(),
      leader: null,
      whyNoLeader: this.#options.whyNoReplica(),
      membership: null,
      reads: null,
      members: [],
    }
  }

  #whenJoined(run: () => void, refuse: (why: string) => void): void {
    let isDone = false
    const tryNow = () => {
      if (isDone || !this.replica || this.#mustWait) return
      isDone = true
      timer.cancel()
      run()
    }
    const { io, requestTimeoutMs, whyNoReplica, admission } = this.#options
    const startMs = io.clock.monotonicMs()
    const giveUp = () => {
      // The cluster is healthy, so a server that changes shards should not cause client errors.
      const leftMs = startMs + SHARD_CHANGE_MS - io.clock.monotonicMs()
      if ((this.#isChangingShard || this.isHolding) && leftMs > 0) {
        timer = io.timers.after(leftMs, giveUp)
        return
      }
      isDone = true
      this.#waiting.delete(tryNow)
      this.countTimeout()
      refuse(this.replica && !admission.isServing ? admission.whyNotServing : whyNoReplica())
    }
    let timer = io.timers.after(requestTimeoutMs, giveUp)
    this.#waiting.add(tryNow)
  }
}
