/** What a server reports about itself and its cluster: status, statistics and discovery. */

import type { PeerTransport } from '../../auth/peer-transport.ts'
import { tlsStatusOf } from '../../auth/tls-mode.ts'
import {
  type Address,
  addressText,
  type Io,
  type LocalEnd,
  type ServerTls,
  type SocketFile,
} from '../../io/io.ts'
import { type HealthCondition, LOADING_DATA, noted } from '../../protocol/cluster/conditions.ts'
import { isEvicting } from '../../protocol/cluster/eviction-settings.ts'
import { type Recent, recentReply } from '../../protocol/cluster/recent.ts'
import { settingsOf } from '../../protocol/cluster/settings.ts'
import type { ClientAccess, ClusterStatus } from '../../protocol/cluster/status.ts'
import { usageReply } from '../../protocol/cluster/usage.ts'
import type { Discovered } from '../../protocol/memcached/discovery.ts'
import type { HeardBalancer } from '../discovery/balancer-link.ts'
import { totalOf, unprotectedIn } from '../keystore/merged-items.ts'
import { memberOf } from '../raft/config.ts'
import type { MemoryUse } from '../replica/info.ts'
import type { Replica } from '../replica/replica.ts'
import { statusOfAll } from '../shards/topology/status.ts'
import type { Administration } from './administration.ts'
import { type ClientGateway, LOADING } from './client-gateway.ts'
import { listsWithin, type PartsOfReply } from './dump-reply.ts'
import { type ClientAddress, MemberList } from './member-list.ts'
import { NOT_REPLICATED, ownConditions } from './own-conditions.ts'
import {
  type ConnectionFacts,
  isAboutSettings,
  type ServerFacts,
  statsReply,
} from './stats-reply.ts'
import { usageOf } from './usage.ts'

const SETTINGS_UNKNOWN =
  "this server has not loaded the cluster's settings yet: try again, or ask another server"

export interface ReportsOptions {
  readonly io: Io
  readonly gateway: ClientGateway
  readonly admin: Administration
  readonly transport: PeerTransport
  /** The program version shown by `stats`. */
  readonly version: string | null
  /** The address for clients. */
  readonly client: Address
  /** Whether it listens on several addresses. Each client is then given the address that it used. */
  readonly hasSeveralAddresses: boolean
  /** An additional Unix socket for clients. */
  readonly socket: SocketFile | undefined
  /** The failure domain (machine, rack or site); defaults to the host. */
  readonly zone: string | undefined
  readonly balancers: readonly Address[]
  /** If so, clients reach no other member, so they are told that this server is every member. */
  readonly hasToken: boolean
  readonly hasPeerList: boolean
  readonly isStandalone: boolean
  /** `--volatile-cache`, which has no effect in a server that started with eviction off. */
  readonly wantsVolatileCache: boolean
  readonly directory: string
  readonly connectionsMax: number
  readonly idleTimeoutMs: number
  readonly needsAuth: boolean
  readonly tls: ServerTls | undefined
  readonly clusterId: () => string | null
  readonly serverId: () => string
  readonly heardBalancers: () => readonly HeardBalancer[]
  readonly whyNoAddress: () => string | null
  readonly peerLogins: () => ReadonlyMap<string, boolean>
  readonly linkConditions: () => readonly HealthCondition[]
  /** Whether another member is known to be loading its data, or counts as silent only because it was. */
  readonly isLoading: (id: string, isSilent: boolean) => boolean
  readonly connectionCount: () => number
  /** The memory that the clients' connections hold. */
  readonly clientBytes: () => number
  readonly connections: (nowMs: number) => Iterable<ConnectionFacts>
}

export class Reports {
  /** See `ClusterStatus`. */
  openPorts: readonly string[] = []
  settingWarnings: () => readonly string[] = () => []
  startedEmptyIn: () => string | null = () => null
  /** Provides `stats recent`; null if no history is recorded. */
  recent: ((isAll: boolean, withAudit: boolean) => Recent) | null = null
  readonly #options: ReportsOptions
  readonly #gateway: ClientGateway
  readonly #startedMs: number
  readonly #memberList: MemberList

  constructor(options: ReportsOptions) {
    this.#options = options
    this.#gateway = options.gateway
    this.#memberList = new MemberList(options.io)
    this.#startedMs = options.io.clock.monotonicMs()
  }

  /** The program version; null if unknown. */
  get version(): string | null {
    return this.#options.version
  }

  get transport(): PeerTransport {
    return this.#options.transport
  }

  get replica(): Replica | null {
    return this.#gateway.replica
  }

  get access(): ClientAccess {
    const { needsAuth, tls, io } = this.#options
    return { login: needsAuth, ...tlsStatusOf(tls, io.clock) }
  }

  /** See `Peers.logins`. */
  get peerLogins(): ReadonlyMap<string, boolean> {
    return this.#options.peerLogins()
  }

  /** Undefined until this server belongs to a cluster. */
  get memoryUse(): MemoryUse | undefined {
    return this.replica?.info.memoryUse(this.#options.clientBytes())
  }

  /** The reply to `stats <words>`, in parts if it is long. `prefix` restricts key listings. */
  statsReply(words: readonly string[], prefix = '', showsDirectory = false): string | PartsOfReply {
    if (words[0] === 'recent' && this.recent)
      return recentReply(this.recent(words[1] === 'all', words.includes('audit')))
    if (words[0] === 'usage') return this.#usageReply()
    if (isAboutSettings(words) && !this.#knowsSettings)
      return `SERVER_ERROR ${SETTINGS_UNKNOWN}\r\n`
    return statsReply(words, this.#gateway.stats, this.#facts(prefix, showsDirectory))
  }

  /**
   * The settings are stored with the data. Leaving them out of a reply would not do, because readers
   * take an absent list for an empty one. A server that has no cluster yet has the defaults.
   */
  get #knowsSettings(): boolean {
    const { hasToken, clusterId, serverId } = this.#options
    const { replica } = this
    if (!replica) return !hasToken && clusterId() === null
    // A new member serves its clients before it has received the entry that adds it.
    return !hasToken || memberOf(replica.raft.config, serverId()) !== undefined
  }

  #usageReply(): string {
    const { replica } = this
    if (replica && !replica.isLoadingSnapshot)
      return usageReply(usageOf(...replica.allItems.stores))
    return `SERVER_ERROR ${replica ? LOADING : this.#gateway.whyNoReplica}\r\n`
  }

  #facts(prefix: string, showsDirectory: boolean): ServerFacts {
    const { io, admin, client, socket, connectionsMax, idleTimeoutMs } = this.#options
    const { replica, shards, lists, itemSizeMax } = this.#gateway
    const nowMs = io.clock.monotonicMs()
    const { user, system } = io.process.cpuMs()
    const items = replica?.machine.items
    return {
      shard: shards?.position.index,
      pid: io.process.pid,
      nodeVersion: io.process.nodeVersion,
      userCpuMs: user,
      systemCpuMs: system,
      uptimeS: Math.floor((nowMs - this.#startedMs) / 1000),
      wallMs: io.clock.wallMs(),
      itemCount: replica ? totalOf(replica.allItems, 'count') : 0,
      itemBytes: replica ? totalOf(replica.allItems, 'bytes') : 0,
      hasVolatileCache: replica?.state.isAllCacheVolatile === true,
      persistsSessions: replica?.state.persistsSessions === true,
      isVolatilePending: this.#options.wantsVolatileCache && !replica?.volatileCache,
      unevictableBytes:
        items?.evictable || replica?.machine.evictsKept ? items?.keptBytes : undefined,
      unmatchedKeep: items?.evictable?.unmatchedKeep,
      unprotected: replica ? unprotectedIn(replica.state, prefix) : undefined,
      removals: items?.removals,
      ...listsWithin(prefix, lists),
      logSyncCount: replica?.info.logSyncCount ?? 0,
      disk: replica?.info.diskFacts ?? null,
      memoryLimitBytes: admin.memoryLimitBytes,
      memory: this.memoryUse,
      isViewOpen: replica?.keystore.isViewOpen,
      settings: { ...settingsOf(replica?.raft.config ?? {}), itemSizeMax },
      backOffMs: replica?.raft.backOffMs,
      eviction: replica?.raft.config.eviction,
      connectionsMax,
      idleTimeoutS: idleTimeoutMs / 1000,
      verbosity: admin.verbosity,
      client,
      socket,
      directory: showsDirectory ? this.#options.directory : undefined,
      userPrefix: prefix,
      isAuthNeeded: this.#options.needsAuth,
      mayShutDown: admin.shutDown !== null,
      version: this.version,
      balancers: this.#options.balancers,
      connectionCount: this.#options.connectionCount(),
      connections: () => this.#options.connections(nowMs),
    }
  }

  /** The members of all shards for `config get cluster`, or why they are not known. */
  async discover(end: LocalEnd): Promise<Discovered | string> {
    const gateway = this.#gateway
    const { members, shards = [] } = this.#clusterStatus()
    if (!gateway.replica) return gateway.whyNoReplica
    // Clients would drop the servers that are missing from a partial list.
    const isPartial = shards.some((shard) => shard.group !== null && shard.members.length === 0)
    if (members.length === 0 || isPartial) {
      return 'this server does not know all members yet: try again, or ask another server'
    }
    const configs = gateway.shards?.gossip.views ?? [gateway.replica.raft.config]
    const loggedVersion = Math.max(...configs.map((each) => each?.membersVersion ?? 0))
    const self = this.#options.serverId()
    const listed = this.#options.hasToken ? members.filter(({ id }) => id === self) : members
    const known = { members: listed, self, loggedVersion, unixMs: gateway.unixMs }
    return this.#memberList.report(known, end, this.#dialed(end))
  }

  /** @returns a reply whose last line is `end`. */
  answer(question: 'get-servers' | 'status', end: LocalEnd = {}): string {
    const dialed = this.#dialed(end)
    if (question === 'get-servers') return `${this.#leaderLine(dialed)}\r\nend\r\n`
    const status = this.status()
    const members = status.members.map((member) => {
      return member.id === status.server || status.hasToken ? { ...member, ...dialed } : member
    })
    return `${JSON.stringify({ ...status, members })}\r\nend\r\n`
  }

  /** The address to report to a client in place of the advertised address, if any. */
  #dialed({ localHost: cip, localPort: cport }: LocalEnd): ClientAddress | undefined {
    const { hasToken, hasSeveralAddresses, client } = this.#options
    if (cip && cport) return hasToken || hasSeveralAddresses ? { cip, cport } : undefined
    return hasToken ? { cip: client.host, cport: client.port } : undefined
  }

  status(): ClusterStatus {
    const { io, serverId, heardBalancers, hasToken, isLoading } = this.#options
    const status = this.#clusterStatus()
    const refusals = this.#gateway.metrics.recentRefusals(io.clock.monotonicMs())
    const evicts = isEvicting(this.replica?.machine.config.eviction)
    const own = ownConditions(refusals, heardBalancers(), evicts)
    const conditions = [...(status.conditions ?? []), ...own, ...this.#options.linkConditions()]
    conditions.push(...(this.replica?.info.conditions ?? []))
    // More servers would join the other cluster.
    const isRefused = own.some(({ code }) => code === 'foreignData')
    if (this.replica?.raft.config.growth && !isRefused && !hasToken) conditions.push(NOT_REPLICATED)
    const settingWarnings = this.settingWarnings()
    const startedEmptyIn = this.startedEmptyIn()
    const whyNoAddress = this.#options.whyNoAddress()
    return {
      ...status,
      members: status.members.map((member) => {
        const isSilent = member.conditions?.some(({ code }) => code === 'cutOff') === true
        if (!isLoading(member.id, isSilent)) return member
        return { ...member, alive: true, ...noted([LOADING_DATA]) }
      }),
      server: serverId(),
      conditions,
      gate: this.transport.status,
      access: this.access,
      ...(hasToken && { hasToken }),
      ...(this.#options.hasPeerList && { hasPeerList: true }),
      ...(this.#gateway.relay?.target && { isRelaying: true }),
      ...(whyNoAddress !== null && { whyNoAddress }),
      ...(this.#options.isStandalone && { isStandalone: true }),
      ...(this.openPorts.length > 0 && { openPorts: this.openPorts }),
      ...(settingWarnings.length > 0 && { settingWarnings }),
      ...(startedEmptyIn !== null && { startedEmptyIn }),
    }
  }

  #leaderLine(dialed: ClientAddress | undefined): string {
    const leader = this.replica?.raft.leaderId ?? null
    const member =
      leader === null || !this.replica ? undefined : memberOf(this.replica.raft.config, leader)
    if (!member) return 'SERVER_ERROR no leader: none is known here'
    const { cip, cport } =
      dialed && (this.#options.hasToken || leader === this.#options.serverId()) ? dialed : member
    return addressText({ host: cip, port: cport })
  }

  #clusterStatus(): ClusterStatus {
    const { replica, shards } = this.#gateway
    if (replica) {
      const own = replica.info.status()
      return shards ? statusOfAll(own, shards.gossip, this.#options.zone) : own
    }
    return {
      cluster: this.#options.clusterId(),
      leader: null,
      whyNoLeader: this.#gateway.whyNoReplica,
      membership: null,
      reads: null,
      members: [],
    }
  }
}
