/**
 * Runs one coordinator per shard, and routes each server's reports to its shard. Pure.
 *
 * New servers are assigned to a shard (placement.ts) until they join one. A cluster is bootstrapped
 * only when all of its shards can be. Each shard then has a record on disk, and is never
 * bootstrapped again. From then on the cluster itself reports its shard count and groups.
 */
import type { Address } from '../io/io.ts'
import type { DiscoverPolicy } from '../options/defaults.ts'
import {
  NEIGHBOURS_MAX,
  type Neighbour,
  type Report,
  type ReshardingPlan,
  type ToBalancer,
} from '../protocol/cluster/balancer.ts'
import { originOf } from '../protocol/cluster/cluster-id.ts'
import { hasRoom, placementOf, type ShardSize } from '../protocol/cluster/placement.ts'
import { clusterOfGroup, groupIdOf, shardOfGroup } from '../protocol/cluster/shard-map.ts'
import { SHARDS_MAX } from '../protocol/cluster/shard-state.ts'
import type { ClusterStatus, ShardStatus } from '../protocol/cluster/status.ts'
import type { ClusterRecord } from './bootstrap.ts'
import { type Action, Coordinator, type CoordinatorTiming } from './coordinator.ts'

export interface ShardCoordinatorsOptions {
  readonly nowMs: number
  /** One for each shard that has been or is being bootstrapped. */
  readonly records: readonly ClusterRecord[]
  /** The shard assignments of new servers, saved by the previous run. */
  readonly placed: ReadonlyMap<string, number>
  /** The shard count of the existing cluster, or of a new one. */
  readonly count: number
  readonly isSingle: boolean
  readonly random: () => number
  readonly createClusterId: () => string
  readonly timing: CoordinatorTiming
  readonly directory: string
}

/** How long a server has to bootstrap a group for a resharding plan. */
const FORMING_MS = 10_000
/** Bootstrap waits this long after the first registration, in case a server with data is slower. */
const START_SPREAD_MS = 500
/** After this long without a leader, the servers that wait to join a shard go to another. */
const LEADERLESS_MS = 3_000

export class ShardCoordinators {
  readonly #options: ShardCoordinatorsOptions
  #coordinators: Coordinator[] = []
  #placed: Map<string, number>
  /** When each group of a resharding plan began to bootstrap. */
  readonly #formingMs = new Map<number, number>()
  /** The cluster's latest resharding plan. */
  #plan: ReshardingPlan | null = null
  /** The id that a new cluster gets. */
  #newId: string | null = null
  /** The last tick at which no server was running. */
  #noServerMs: number
  /** Counts replies to clients, to rotate the shard that is listed first. */
  #turn = 0

  constructor(options: ShardCoordinatorsOptions) {
    this.#options = options
    this.#placed = new Map(options.placed)
    this.#noServerMs = options.nowMs
    this.#reset(options.nowMs, options.count, options.records)
  }

  /** The shard that each new server should join. */
  get placed(): ReadonlyMap<string, number> {
    return this.#placed
  }

  /** Replaces all coordinators with `count` new ones. */
  #reset(nowMs: number, count: number, records: readonly ClusterRecord[]): void {
    this.#coordinators = Array.from({ length: count }, (_, index) => {
      const record = records.find(({ cluster }) => count === 1 || shardOfGroup(cluster) === index)
      return this.#createCoordinator(nowMs, index, record ?? null)
    })
  }

  #createCoordinator(nowMs: number, index: number, record: ClusterRecord | null): Coordinator {
    const { random, timing, directory, isSingle } = this.#options
    return new Coordinator({
      nowMs,
      random,
      timing,
      directory,
      record,
      // The flag applies only to a new cluster.
      isSingle: () =>
        this.#plan ? this.first.registry.reports.some((each) => each.isSingle) : isSingle,
      createClusterId: () => this.#newGroupId(index),
      shard: () => (this.count > 1 ? { index, count: this.count } : undefined),
      isLater: () => index > 0 && this.#plan !== null,
      isPartOfLiveCluster: (nowMs) => this.#isPartOfLiveCluster(nowMs, index),
      neighbours: (nowMs) => this.#neighboursOf(nowMs, index),
    })
  }

  /** Whether this shard has been bootstrapped, and servers of other shards have their data. */
  #isPartOfLiveCluster(nowMs: number, shard: number): boolean {
    if (this.#plan?.groups[shard] === null) return false
    const own = this.#coordinators[shard]
    if (own?.registry.liveReports(nowMs).some(({ id }) => id === own.record?.formedBy)) return false
    return this.#coordinators.some((other) => {
      const hasData = ({ cluster, lastIndex, isLoading }: Report) =>
        cluster === other.cluster && (lastIndex > 0 || isLoading)
      return other !== own && other.registry.liveReports(nowMs).some(hasData)
    })
  }

  #newGroupId(index: number): string {
    const id = this.#options.createClusterId()
    // The ID must differ from that of every earlier group of this shard.
    if (this.#plan) return laterGroupId(this.first.cluster ?? id, index, id)
    this.#newId ??= id
    return groupIdOf(this.#newId, index)
  }

  /** Adopts a newer resharding plan, which lists the shards and their groups. */
  #learnPlan({ cluster, division }: Report): Action[] {
    const { first } = this
    // Use the balancer's start time, so that the new groups need no further bootstrap delay.
    const { nowMs } = this.#options
    const isOurs =
      cluster !== null && clusterOfGroup(first.cluster ?? '') === clusterOfGroup(cluster)
    if (!division || !isOurs || division.number <= (this.#plan?.number ?? 0)) return []
    this.#plan = division
    const { groups, ended } = division
    this.#coordinators = groups.map((_, index) => {
      const known = this.#coordinators[index]
      const hasEnded = known?.cluster != null && ended.includes(originOf(known.cluster))
      return known && !hasEnded ? known : this.#createCoordinator(nowMs, index, null)
    })
    return groups.flatMap((group, index) => {
      return (group !== null && this.#coordinators[index]?.bootstrap.adoptGroup(group)) || []
    })
  }

  get count(): number {
    return this.#coordinators.length
  }

  /** Shard 0's coordinator, which represents the whole of an unsharded cluster. */
  get first(): Coordinator {
    return this.#coordinators[0] as Coordinator
  }

  get records(): readonly ClusterRecord[] {
    return this.#coordinators.flatMap(({ record }) => (record ? [record] : []))
  }

  clusterSaved(record: ClusterRecord): void {
    for (const coordinator of this.#coordinators) coordinator.clusterSaved(record)
  }

  receive(nowMs: number, message: ToBalancer, from: Address): Action[] {
    const { server } = message
    const learned = this.#learnPlan(server)
    this.#learnCount(nowMs, server)
    if (server.cluster !== null) this.#placed.delete(server.id)
    if (server.was !== undefined)
      for (const each of this.#coordinators) each.registry.forget(server.was)
    if (this.#isRemoved(server)) return [...learned, ...this.#sendNeighbours(nowMs, message, from)]
    if (this.#isTooEarly(nowMs, message)) return learned
    const shard = this.#shardOf(nowMs, server)
    for (const [index, coordinator] of this.#coordinators.entries()) {
      if (index === shard) continue
      coordinator.registry.forget(server.id)
      if (coordinator.record?.formedBy === server.id) coordinator.bootstrap.bootstrapperGone()
    }
    return [...learned, ...(this.#coordinators[shard]?.receive(nowMs, message, from) ?? [])]
  }

  /** Points a removed shard's server to the other shards, which will report the removal to it. */
  #sendNeighbours(nowMs: number, message: ToBalancer, to: Address): Action[] {
    if (message.type !== 'register') return []
    const { server, place } = message
    const { id, cluster } = server
    const shard = { index: shardOfGroup(cluster ?? ''), count: this.count }
    const neighbours = this.#neighboursOf(nowMs, shard.index)
    const answer = {
      type: 'registered',
      id,
      cluster,
      servers: [],
      place,
      shard,
      neighbours,
    } as const
    return [{ kind: 'send', to, message: answer }]
  }

  /** Whether the server's group is no longer a shard. */
  #isRemoved({ cluster }: Report): boolean {
    if (cluster === null || !this.#plan) return false
    const { groups, ended } = this.#plan
    const group = groups[shardOfGroup(cluster)]
    const origin = originOf(cluster)
    return group === undefined || (group ?? origin) !== origin || ended.includes(origin)
  }

  /**
   * Whether it is too early to assign a new server to a shard: the others have had no time to
   * register, or the first load balancer is still bootstrapping shards and may need this server.
   */
  #isTooEarly(nowMs: number, message: ToBalancer): boolean {
    const { cluster, joins } = message.server
    if (this.count === 1 || cluster !== null || joins !== undefined) return false
    const { nowMs: startedMs, timing } = this.#options
    const isFirst = message.type === 'register' && message.place === 0
    const isBootstrapping = this.#plan === null && this.records.length < this.count
    return nowMs - startedMs < timing.formAfterMs || (!isFirst && isBootstrapping)
  }

  /** Adopts the reported shard count. Only a server with data can know that there is one shard. */
  #learnCount(nowMs: number, { cluster, shards, commitIndex }: Report): void {
    if (this.#plan) return
    const { records } = this
    const isOurs = records.every((record) => {
      return cluster !== null && clusterOfGroup(record.cluster) === clusterOfGroup(cluster)
    })
    const mayBeOne =
      commitIndex > 0 && records.every((record) => shardOfGroup(record.cluster) === 0)
    if (cluster === null || !isOurs || (shards === undefined && !mayBeOne)) return
    const count = Math.min(shards ?? 1, SHARDS_MAX)
    if (count !== this.count) this.#reset(nowMs, count, records)
  }

  #shardOf(nowMs: number, report: Report): number {
    const { id, cluster } = report
    if (this.count === 1) return 0
    if (cluster !== null) {
      const { cluster: own } = this.first
      const isOurs = own === null || clusterOfGroup(own) === clusterOfGroup(cluster)
      return isOurs ? Math.min(shardOfGroup(cluster), this.count - 1) : 0
    }
    const formed = this.#coordinators.findIndex(({ record }) => record?.formedBy === id)
    if (formed !== -1) return formed
    return this.#assignShard(nowMs, report)
  }

  /**
   * The shard that a new server should join. Until the cluster exists, all wait in shard 0. After
   * that the assignment stays while it is possible: a server offered several might join the wrong one.
   */
  #assignShard(nowMs: number, report: Report): number {
    if (this.records.length === 0) return 0
    const { id, joins, zone, sip } = report
    const shards = this.#coordinators.map((each, shard) =>
      this.#serversOf(nowMs, each, shard, report),
    )
    const placed = joins ?? this.#placed.get(id)
    if (placed !== undefined && shards[placed] && hasRoom(shards[placed])) return placed
    const shard = placementOf(shards, [{ id, zone: zone ?? sip }]).get(id) ?? 0
    this.#placed.set(id, shard)
    return shard
  }

  /** A shard's live servers other than `joiner`, and whether it can add that one. */
  #serversOf(nowMs: number, coordinator: Coordinator, shard: number, joiner: Report): ShardSize {
    const { registry, record, detector, bootstrap } = coordinator
    const others = registry.liveReports(nowMs).filter(({ id }) => id !== joiner.id)
    const servers = others.map(({ id, zone, sip }) => ({ id, zone: zone ?? sip }))
    const hasMembers = others.some(({ id, cluster }) => cluster !== null || id === record?.formedBy)
    // A shard has at least its bootstrap server, even if no member has reported.
    if (record && !hasMembers) servers.push({ id: '', zone: '' })
    const leader = coordinator.leader(nowMs)
    // A shard that is being retired cannot migrate its keys with only one server.
    const isRetiring = !this.#plan?.isHeld && shard >= (this.#plan?.wanted ?? this.count)
    if (isRetiring) return { servers, sizeMax: leader && !leader.isSingle ? 2 : 0 }
    const exists = record?.formedBy === null && this.#plan?.groups[shard] !== null
    const isDown =
      exists &&
      !leader &&
      bootstrap.claimedCluster === null &&
      nowMs - detector.leaderlessSinceMs > LEADERLESS_MS
    // New servers wait for a shard that has lost all its servers: `raftcached recover --lost` needs
    // one.
    return { servers, sizeMax: isDown && (hasMembers || joiner.was !== undefined) ? 0 : undefined }
  }

  /** Distributes the waiting servers across the shards, once there are enough to bootstrap. */
  #spread(nowMs: number): void {
    const live = this.first.registry.liveReports(nowMs)
    const needed = this.count * this.first.bootstrap.serversNeeded
    if (live.length < needed || this.first.bootstrap.chooseBootstrapper(nowMs) === null) return
    const servers = live.map(({ id, zone, sip }) => ({ id, zone: zone ?? sip }))
    const empty = this.#coordinators.map(() => ({ servers: [] }))
    this.#placed = placementOf(empty, servers)
    for (const [id, shard] of this.#placed)
      this.#coordinators[shard]?.registry.takeFrom(this.first.registry, id)
  }

  /** Takes one server of each shard in turn, so that a truncated list still covers all shards. */
  #neighboursOf(nowMs: number, shard: number): readonly Neighbour[] {
    const lists = this.#coordinators.map(({ registry }, index) => {
      const live = index === shard ? [] : registry.liveReports(nowMs)
      return live.flatMap(({ id, cip, cport, sip, sport, cluster, hport, zone }) => {
        return cluster === null ? [] : [{ id, cip, cport, sip, sport, cluster, hport, zone }]
      })
    })
    return interleaved(lists).slice(0, NEIGHBOURS_MAX)
  }

  /**
   * Restarts a new group's bootstrap after a timeout, because its server may never complete it.
   * This is safe: a group has no keys until the plan names it.
   */
  #retryBootstrap(nowMs: number): void {
    for (const [index, group] of (this.#plan?.groups ?? []).entries()) {
      const coordinator = this.#coordinators[index]
      const isForming = group === null && coordinator?.record && !coordinator.leader(nowMs)
      const sinceMs = this.#formingMs.get(index) ?? nowMs
      if (isForming && nowMs - sinceMs < FORMING_MS) this.#formingMs.set(index, sinceMs)
      else this.#formingMs.delete(index)
      if (!isForming || nowMs - sinceMs < FORMING_MS) continue
      this.#coordinators[index] = this.#createCoordinator(this.#options.nowMs, index, null)
    }
  }

  tick(nowMs: number): Action[] {
    this.#retryBootstrap(nowMs)
    const coordinators = this.#coordinators
    if (this.records.length === 0) {
      if (coordinators.every((each) => each.registry.liveReports(nowMs).length === 0)) {
        this.#noServerMs = nowMs
      }
      if (nowMs - this.#noServerMs < START_SPREAD_MS) return []
      if (this.count > 1) this.#spread(nowMs)
    }
    const mayForm =
      this.#plan !== null ||
      coordinators.every((each) => each.bootstrap.chooseBootstrapper(nowMs) !== null)
    return coordinators.flatMap((coordinator) => coordinator.tick(nowMs, mayForm))
  }

  /** The last report of a server. */
  reportOf(id: string): Report | undefined {
    return this.#coordinators.flatMap(({ registry }) => registry.get(id) ?? [])[0]?.report
  }

  /** The leader of each shard that has one. */
  leaders(nowMs: number): Report[] {
    return this.#coordinators.flatMap((coordinator) => coordinator.leader(nowMs) ?? [])
  }

  /** The cluster's servers that are running, with or without a leader. */
  live(nowMs: number): Report[] {
    return this.#coordinators.flatMap(({ registry, cluster }) =>
      registry.liveReports(nowMs).filter((report) => report.cluster === cluster),
    )
  }

  /** The servers to offer to clients, in order of preference. Each accepts requests for any key. */
  servers(nowMs: number, policy: DiscoverPolicy): Report[] {
    if (this.count === 1) return this.first.servers(nowMs, policy)
    const lists = this.#coordinators.map((coordinator) => coordinator.servers(nowMs, policy))
    lists.push(...lists.splice(0, this.#turn++ % this.count))
    return interleaved(lists)
  }

  /** A message that explains why a shard has no leader; null if all have one. */
  whyNoLeader(nowMs: number): string | null {
    if (this.count > 1 && this.records.length === 0) {
      const why = this.#whyNotFormed(nowMs)
      if (why !== null) return why
    }
    const whys = this.#coordinators.flatMap((coordinator, index) => {
      if (coordinator.leader(nowMs)) return []
      const why = coordinator.whyNoLeader(nowMs)
      return this.count === 1 ? [why] : [`shard ${index}: ${why}`]
    })
    return whys.length === 0 ? null : whys.join('; ')
  }

  #whyNotFormed(nowMs: number): string | null {
    const reports = this.#coordinators.flatMap((coordinator) => coordinator.registry.reports)
    if (reports.some(({ cluster }) => cluster !== null)) return null
    const needed = this.count * this.first.bootstrap.serversNeeded
    const there = this.#coordinators.flatMap((each) => each.registry.liveReports(nowMs)).length
    if (there >= needed) return null
    const have = there === 1 ? '1 server has' : `${there} servers have`
    return `${have} registered, a new cluster of ${this.count} shards needs ${needed}`
  }

  status(nowMs: number): ClusterStatus {
    const { first } = this
    const leader = first.leader(nowMs)
    const status = {
      cluster: first.cluster,
      leader: leader?.id ?? null,
      whyNoLeader: this.whyNoLeader(nowMs),
      membership: leader?.membership ?? null,
      reads: leader?.hasCacheLeases ? ('cache-lease' as const) : (leader?.reads ?? null),
      members: this.#coordinators.flatMap((coordinator) => coordinator.status(nowMs)),
      ...(this.leaders(nowMs).some(({ isSingle }) => isSingle) ? { isSingle: true } : {}),
    }
    if (this.count === 1) return status
    const shards = this.#coordinators.map((coordinator, shard): ShardStatus => {
      const leader = coordinator.leader(nowMs)
      return {
        ...(leader?.ranges ? { ranges: leader.ranges } : {}),
        shard,
        group: coordinator.cluster,
        leader: leader?.id ?? null,
        whyNoLeader: leader ? null : coordinator.whyNoLeader(nowMs),
        membership: leader?.membership ?? null,
        members: coordinator.status(nowMs).map(({ id }) => id),
      }
    })
    const reports = this.#coordinators.flatMap((coordinator) => coordinator.registry.reports)
    const zones = new Map(reports.map(({ id, zone }) => [id, zone]))
    const members = status.members.map((member) => {
      const zone = zones.get(member.id)
      return zone === undefined ? member : { ...member, zone }
    })
    return { ...status, members, shards }
  }
}

function interleaved<T>(lists: readonly (readonly T[])[]): T[] {
  const most = Math.max(...lists.map(({ length }) => length))
  return Array.from({ length: most }, (_, at) => lists.flatMap((list) => list[at] ?? [])).flat()
}

/** The ID of a group that is added to an existing cluster. */
function laterGroupId(cluster: string, index: number, random: string): string {
  return `${clusterOfGroup(cluster)}-${index}-${random.slice(0, 8)}`
}
