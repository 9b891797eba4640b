/**
 * Passes on what clients ask of this server to its `Replica`. Until the server belongs to a cluster it
 * has none: requests then wait, up to the request timeout, and are refused with the reason.
 */

import type { Gate } from '../../auth/peer-transport.ts'
import { tlsStatusOf } from '../../auth/tls-mode.ts'
import type { Users } from '../../auth/users.ts'
import { type Address, addressText, type Io, type ServerTls, type SocketFile } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import { type Recent, recentReply } from '../../protocol/cluster/recent.ts'
import {
  type ClientAccess,
  type ClusterStatus,
  READ_MODES,
  type ReadMode,
} from '../../protocol/cluster/status.ts'
import { ITEM_SIZE_BOUNDS, ITEM_SIZE_MAX, type Options } from '../../protocol/commands/commands.ts'
import type { Item } from '../keystore/arena.ts'
import type { HeardBalancer } from '../peers/balancer-link.ts'
import { whyNotLeader } from '../peers/refusals.ts'
import { memberOf } from '../raft/config.ts'
import type { Replica } from '../replica/replica.ts'
import type { ReadView } from '../requests/read-view.ts'
import { type Reader, readerOf } from '../requests/reads.ts'
import type { Waiter } from '../requests/writes.ts'
import { type BalancersNow, type Divided, divide } from '../shards/migration/reshard.ts'
import type { ShardRouter } from '../shards/shards.ts'
import { statusOfAll } from '../shards/topology/status.ts'
import type { Admission } from './admission.ts'
import { type Backup, Backups } from './backup.ts'
import type { ClientStore, PartsOfReply } from './client-store.ts'
import { type ItemLists, listsWithin, NO_CLUSTER } from './dump-reply.ts'
import { ownConditions } from './own-conditions.ts'
import { RefusedLogins } from './refused-logins.ts'
import { Stats } from './stats.ts'
import { type ConnectionFacts, type ServerFacts, statsReply } from './stats-reply.ts'

export interface ClientGatewayOptions {
  readonly io: Io
  readonly logger: Logger
  readonly gate: Gate
  /** This program's version, which `stats` shows. */
  readonly version: string | null
  /** Where clients connect. */
  readonly client: Address
  /** The Unix socket at which they can connect as well. */
  readonly socket: SocketFile | undefined
  /** The machine, rack or site whose failure would take it along; absent: its host. */
  readonly zone: string | undefined
  readonly balancers: readonly Address[]
  readonly requestTimeoutMs: number
  readonly memoryLimitBytes: number
  readonly connectionsMax: number
  readonly idleTimeoutMs: number
  /** Absent: everybody may use this server. */
  readonly users: Users | undefined
  readonly tls: ServerTls | undefined
  readonly admission: Admission
  /** Absent: no client may end this process. */
  readonly onShutdown: (() => void) | undefined
  readonly clusterId: () => string | null
  readonly serverId: () => string
  readonly heardBalancers: () => readonly HeardBalancer[]
  readonly balancersNow: () => BalancersNow
  readonly whyNoNode: () => string
  readonly connectionCount: () => number
  readonly connections: (nowMs: number) => Iterable<ConnectionFacts>
}

/** So long requests wait for a server that joins another shard, if need be. */
const MOVING_MS = 10_000
const LOADING = 'this server is loading a snapshot: try again, or ask another server'

export class ClientGateway implements ClientStore {
  readonly stats = new Stats()
  node: Replica | null = null
  /** Takes requests about other shards' keys; null if the cluster has one shard. */
  shards: ShardRouter | null = null
  /** As configured, or as a client has set it since; that is forgotten when the process ends. */
  memoryLimitBytes: number
  /** Answers `stats recent`; null where nobody keeps a record. */
  recent: ((isAll: boolean) => Recent) | null = null
  readonly #options: ClientGatewayOptions
  readonly #startedMs: number
  readonly #backups: Backups
  readonly #refusedLogins: RefusedLogins
  #verbosity = 0
  /** Requests that came before there was a node. */
  readonly #early = new Set<() => void>()

  constructor(options: ClientGatewayOptions) {
    const { io, logger, memoryLimitBytes } = options
    this.#options = options
    this.#startedMs = io.clock.monotonicMs()
    this.memoryLimitBytes = memoryLimitBytes
    this.#refusedLogins = new RefusedLogins(io.timers, logger)
    this.#backups = new Backups({
      disk: io.disk,
      barrier: (done) => this.barrier(readerOf(done)),
      writeKeystore: async () => {
        if (!this.node) throw new Error('this server is stopping')
        return this.node.keystore.writeNow()
      },
    })
  }

  /** This program's version; null if it is not known. */
  get version(): string | null {
    return this.#options.version
  }

  /** New requests wait: this server is about to join another shard. */
  isHolding = false
  #isMoving = false
  /** That of the shard that it has left: it counts until the log of the next one tells. */
  #itemSizeMaxBefore = ITEM_SIZE_MAX

  get #mustWait(): boolean {
    return this.isHolding || !this.#options.admission.isServing
  }

  /** Why this server serves no client; null if it does, or may soon. */
  get whyRefused(): string | null {
    return this.#options.admission.whyRefused
  }

  get access(): ClientAccess {
    return { login: this.needsAuth, ...tlsStatusOf(this.#options.tls, this.#options.io.clock) }
  }

  /** This server belongs to no shard for now: requests wait until it has joined the next one. */
  leave(): void {
    this.#isMoving = true
    this.#itemSizeMaxBefore = this.itemSizeMax
    this.node = null
    this.shards = null
    this.isHolding = false
  }

  /** To be called once `node` is set: passes on the requests that waited for it. */
  answerEarly(): void {
    if (!this.node || this.#mustWait) return
    this.#isMoving = false
    const all = [...this.#early]
    this.#early.clear()
    for (const early of all) early()
  }

  write(command: Buffer, waiter: Waiter): void {
    if (this.shards && !this.#mustWait) return this.shards.writes.write(command, waiter)
    if (this.node && !this.#mustWait) return this.node.write(command, waiter)
    const kept = Buffer.from(command)
    this.#whenJoined(
      () => this.write(kept, waiter),
      (why) => waiter.done({ kind: 'notStored', why }),
    )
  }

  writeSets(commands: Buffer, waiter: Waiter): boolean {
    if (this.#mustWait) return false
    if (this.shards && !this.shards.writes.areOwn(commands, waiter.client)) return false
    return this.node?.writeSets(commands, waiter) ?? false
  }

  barrier(reader: Reader): void {
    if (this.shards && !this.#mustWait) return this.shards.reads.barrier(reader)
    if (this.node && !this.#mustWait) return this.node.barrier(reader)
    this.#whenJoined(
      () => this.barrier(reader),
      (why) => reader.done(why),
    )
  }

  canReadNow(): boolean {
    return !this.#mustWait && (this.node?.canReadNow() ?? false)
  }

  get whyNothingHere(): string | null {
    return this.node || this.#isMoving ? null : this.#options.whyNoNode()
  }

  get isDivided(): boolean {
    return this.shards !== null || this.#isMoving
  }

  readonly localView: ReadView = {
    itemsFor: (key) => {
      const { node, shards } = this
      if (!node || node.isLoadingSnapshot) return null
      return (shards ? shards.reads.isLocal(key) : !this.#isMoving) ? node.machine : null
    },
    failureOf: () => null,
  }

  /** The shard that has a key, as far as this server knows. */
  shardOf(key: string): number {
    return this.shards?.shardOf(key) ?? 0
  }

  isTroubled(key: string): boolean {
    return this.shards?.reads.isUnavailable(key) ?? false
  }

  preview(item: Item | undefined, options: Options) {
    return this.node?.machine.preview(item, options) ?? { reply: null, after: undefined }
  }

  /** Unix time by the clocks of most voters: that of this machine may be wrong. */
  get unixMs(): number {
    return this.node?.clocks.unixMs ?? this.#options.io.clock.wallMs()
  }

  /** For lists of keys. One may go on while the cluster is divided, or this server changes shards. */
  get lists(): ItemLists {
    const itemsAfter: ItemLists['itemsAfter'] = (key, looksMax) =>
      this.node && !this.node.isLoadingSnapshot ? this.node.machine.itemsAfter(key, looksMax) : null
    const after: NonNullable<ItemLists['ofAllShards']> = (what, done) => {
      if (!this.isDivided) {
        return done(itemsAfter(what.after, what.looksMax) ?? (this.node ? LOADING : NO_CLUSTER))
      }
      const { shards } = this
      if (!shards) return this.#whenJoined(() => after(what, done), done)
      shards.lists.after(what, (part) => {
        const hasLeft = typeof part === 'string' && this.shards !== shards
        if (hasLeft) after(what, done)
        else done(part)
      })
    }
    const node = () => this.node
    return {
      ofAllShards: after,
      get logTimeAheadMs() {
        return node()?.clocks.logTimeAheadMs ?? 0
      },
      itemsAfter,
    }
  }

  get itemSizeMax(): number {
    return this.node?.raft.config.itemSizeMax ?? this.#itemSizeMaxBefore
  }

  changeItemSizeMax(bytes: number): string {
    const { min, max } = ITEM_SIZE_BOUNDS
    if (!(bytes >= min && bytes <= max)) {
      return `SERVER_ERROR the size of an item is at least ${min} and at most ${max} bytes\r\nend\r\n`
    }
    if (!this.node) return `SERVER_ERROR ${this.#options.whyNoNode()}\r\nend\r\n`
    const { isDone, why } = this.node.admin.changeItemSizeMax(bytes)
    return `${isDone ? 'done' : 'waiting'} ${why}\r\nend\r\n`
  }

  statsReply(words: readonly string[], prefix = ''): string | PartsOfReply {
    if (words[0] === 'recent' && this.recent) return recentReply(this.recent(words[1] === 'all'))
    return statsReply(words, this.stats, this.#facts(prefix))
  }

  get #readMode(): ReadMode {
    return this.node?.info.readMode ?? 'quorum'
  }

  changeReadMode(word: string): string {
    const mode = READ_MODES.find((known) => known === word)
    if (!mode) return `SERVER_ERROR the read mode is one of ${READ_MODES.join(', ')}\r\nend\r\n`
    if (!this.node) return `SERVER_ERROR ${this.#options.whyNoNode()}\r\nend\r\n`
    const { isDone, why } = this.node.admin.changeReadMode(mode)
    return `${isDone ? 'done' : 'waiting'} ${why}\r\nend\r\n`
  }

  changeShardCount(word: string): string {
    if (!this.node) return `SERVER_ERROR ${this.#options.whyNoNode()}\r\nend\r\n`
    const isCount = /^[1-9]\d{0,3}$/.test(word)
    if (!isCount && word !== 'stop') {
      return 'SERVER_ERROR name a number of shards, or stop\r\nend\r\n'
    }
    const { isDone, isRefused, why } = this.divide(isCount ? Number(word) : null)
    return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\nend\r\n`
  }

  moveServer(server: string, shard: number): string {
    const { shards } = this
    const { isDone, isRefused, why } = shards
      ? shards.moveServer(server, shard)
      : { isDone: false, isRefused: true, why: 'the cluster has one shard' }
    return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\nend\r\n`
  }

  /** Divides the keys anew; see `divide` in shards/division.ts. */
  divide(wanted: number | readonly number[] | null): Divided {
    const { node } = this
    if (!node) return { isDone: false, why: this.#options.whyNoNode() }
    const { shards } = this
    const liveCount = node.members.liveCount + (shards?.gossip.liveCount ?? 0)
    const group = this.#options.clusterId() ?? ''
    const balancers = this.#options.balancersNow()
    const views = shards?.gossip.views ?? []
    return divide({ node, group, liveCount, ...balancers, shards: views }, wanted)
  }

  setVerbosity(level: number): void {
    this.#verbosity = level
  }

  setMemoryLimit(bytes: number): void {
    this.#options.logger.info({}, `a client set the memory limit to ${bytes} bytes`)
    this.memoryLimitBytes = bytes
    if (this.node) this.node.proposer.memoryLimitBytes = bytes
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

  get gate(): Gate {
    return this.#options.gate
  }

  get users(): Users | null {
    return this.#options.users ?? null
  }

  refusedLogin(from: Address): void {
    this.#refusedLogins.add(from)
  }

  #facts(prefix: string): ServerFacts {
    const { io, client, socket, connectionsMax, idleTimeoutMs } = this.#options
    const nowMs = io.clock.monotonicMs()
    const { user, system } = io.process.cpuMs()
    const items = this.node?.machine.items
    return {
      shard: this.shards?.place.index,
      pid: io.process.pid,
      userCpuMs: user,
      systemCpuMs: system,
      uptimeS: Math.floor((nowMs - this.#startedMs) / 1000),
      wallMs: io.clock.wallMs(),
      itemCount: items?.count ?? 0,
      itemBytes: items?.bytes ?? 0,
      ...listsWithin(prefix, this.lists),
      logSyncCount: this.node?.info.logSyncCount ?? 0,
      disk: this.node?.info.diskFacts ?? null,
      memoryLimitBytes: this.memoryLimitBytes,
      itemSizeMax: this.itemSizeMax,
      readMode: this.#readMode,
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

  answer(question: 'get-servers' | 'status'): string {
    if (question === 'get-servers') return `${this.#leaderLine()}\r\nend\r\n`
    return `${JSON.stringify(this.status())}\r\nend\r\n`
  }

  status(): ClusterStatus {
    const { io, serverId, heardBalancers } = this.#options
    const status = this.#status()
    const refusals = this.node?.tally.recentRefusals(io.clock.monotonicMs()) ?? []
    const conditions = [...(status.conditions ?? []), ...ownConditions(refusals, heardBalancers())]
    return {
      ...status,
      server: serverId(),
      conditions,
      gate: this.gate.status,
      access: this.access,
    }
  }

  remove(server: string, isInsisted = false): string {
    if (!this.node) return `SERVER_ERROR ${this.#options.whyNoNode()}\r\nend\r\n`
    const { isOut, why } = this.node.admin.remove(server, isInsisted)
    return `${isOut ? 'removed' : 'waiting'} ${why}\r\nend\r\n`
  }

  handOver(server: string): string {
    if (!this.node) return `SERVER_ERROR ${this.#options.whyNoNode()}\r\nend\r\n`
    const { isDone, isRefused, why } = this.node.admin.relieve(server)
    return `${isDone ? 'done' : isRefused ? 'refused' : 'waiting'} ${why}\r\nend\r\n`
  }

  confirmTerm(done: (failure: string | null) => void): void {
    const { node } = this
    if (!node) return done(this.#options.whyNoNode())
    const { raft } = node
    const { term } = raft
    const whyLate = () => (raft.term === term ? null : whyNotLeader(raft.leaderId))
    node.barrier(readerOf((failure) => done(failure ?? whyLate())))
  }

  openBackup(): Promise<Backup> {
    return this.#backups.open()
  }

  #leaderLine(): string {
    const leader = this.node?.raft.leaderId ?? null
    const member =
      leader === null || !this.node ? undefined : memberOf(this.node.raft.config, leader)
    return member
      ? addressText({ host: member.cip, port: member.cport })
      : 'SERVER_ERROR no leader: none is known here'
  }

  #status(): ClusterStatus {
    if (this.node) {
      const own = this.node.info.status()
      return this.shards ? statusOfAll(own, this.shards.gossip, this.#options.zone) : own
    }
    return {
      cluster: this.#options.clusterId(),
      leader: null,
      whyNoLeader: this.#options.whyNoNode(),
      membership: null,
      reads: null,
      members: [],
    }
  }

  #whenJoined(run: () => void, refuse: (why: string) => void): void {
    let isDone = false
    const tryNow = () => {
      if (isDone || !this.node || this.#mustWait) return
      isDone = true
      timer.cancel()
      run()
    }
    const { io, requestTimeoutMs, whyNoNode, admission } = this.#options
    const startMs = io.clock.monotonicMs()
    const giveUp = () => {
      // Nothing is wrong with the cluster: no client shall hear that servers change places.
      const leftMs = startMs + MOVING_MS - io.clock.monotonicMs()
      if ((this.#isMoving || this.isHolding) && leftMs > 0) {
        timer = io.timers.after(leftMs, giveUp)
        return
      }
      isDone = true
      this.#early.delete(tryNow)
      refuse(this.node && !admission.isServing ? admission.whyNotServing : whyNoNode())
    }
    let timer = io.timers.after(requestTimeoutMs, giveUp)
    this.#early.add(tryNow)
  }
}
