/**
 * Watches over all shards of a cluster: has a coordinator for each, and tells it what the servers of
 * that shard report. Pure.
 *
 * Servers without a cluster are given to a shard (placement.ts) until they have joined one. A new
 * cluster is formed only when all its shards can be: then each of them has a record on disk, and is
 * never formed again. Later the cluster itself says how many shards it has, and which groups they are.
 */
import type { Address } from '../io/io.ts'
import type { Division, Neighbour, Report, ToBalancer } from '../protocol/cluster/balancer.ts'
import { originOf } from '../protocol/cluster/cluster-id.ts'
import {
  clusterOfGroup,
  groupIdOf,
  SHARDS_MAX,
  shardOfGroup,
} from '../protocol/cluster/shard-map.ts'
import type { ClusterStatus, ShardStatus } from '../protocol/cluster/status.ts'
import { type ClusterRecord, knowsShards } from './bootstrap.ts'
import {
  type Action,
  Coordinator,
  type CoordinatorTiming,
  type DiscoverPolicy,
} from './coordinator.ts'
import { placementOf } from './placement.ts'

export interface ShardCoordinatorsOptions {
  readonly nowMs: number
  /** One for each shard that was founded, or is being founded. */
  readonly records: readonly ClusterRecord[]
  /** The shards that servers were to join when this load balancer ran last. */
  readonly placed: ReadonlyMap<string, number>
  /** How many shards there are, or a new cluster gets. */
  readonly count: number
  readonly isSingle: boolean
  readonly random: () => number
  readonly createClusterId: () => string
  readonly timing: CoordinatorTiming
  readonly directory: string
}

/** A server that is to form a group of a new plan has so long. */
const FORMING_MS = 10_000
/**
 * A new cluster is formed no sooner than this after the first server has registered: a server with
 * data that was started at the same time may need a little longer to register.
 */
const START_SPREAD_MS = 500

export class ShardCoordinators {
  readonly #options: ShardCoordinatorsOptions
  #coordinators: Coordinator[] = []
  #placed: Map<string, number>
  /** Since when groups of a new plan are being formed. */
  readonly #formingMs = new Map<number, number>()
  /** What the cluster has planned last. */
  #division: Division | null = null
  /** The id that a new cluster gets. */
  #newId: string | null = null
  /** The last tick at which no server was running. */
  #noServerMs: number
  /** Counts answers to clients, so that another shard's leader is named first each time. */
  #turn = 0

  constructor(options: ShardCoordinatorsOptions) {
    this.#options = options
    this.#placed = new Map(options.placed)
    this.#noServerMs = options.nowMs
    this.#divide(options.nowMs, options.count, options.records)
  }

  /** The shards that servers without a cluster are to join. */
  get placed(): ReadonlyMap<string, number> {
    return this.#placed
  }

  /** Begins anew, with so many shards. */
  #divide(nowMs: number, count: number, records: readonly ClusterRecord[]): void {
    this.#coordinators = Array.from({ length: count }, (_, index) => {
      const record = records.find(({ cluster }) => count === 1 || shardOfGroup(cluster) === index)
      return this.#createCoordinator(nowMs, index, record ?? null)
    })
  }

  #createCoordinator(nowMs: number, index: number, record: ClusterRecord | null): Coordinator {
    const { random, timing, directory, isSingle } = this.#options
    return new Coordinator({
      ...{ nowMs, random, timing, directory, record },
      // Flags count only for a new cluster.
      isSingle: () =>
        this.#division ? this.first.registry.reports.some((each) => each.isSingle) : isSingle,
      createClusterId: () => this.#newGroupId(index),
      shard: () => (this.count > 1 ? { index, count: this.count } : undefined),
      isLater: () => index > 0 && this.#division !== null,
      isPartOfLiveCluster: (nowMs) => this.#isPartOfLiveCluster(nowMs, index),
      neighbours: () => this.#neighboursOf(index),
    })
  }

  /** Whether this shard has been founded already, and servers of other shards have their data. */
  #isPartOfLiveCluster(nowMs: number, shard: number): boolean {
    if (this.#division?.groups[shard] === null) return false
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
    // It must never be taken for a group that this shard had before.
    if (this.#division) return laterGroupId(this.first.cluster ?? id, index, id)
    this.#newId ??= id
    return groupIdOf(this.#newId, index)
  }

  /** The cluster is divided anew: it tells which shards there are, and their groups. */
  #learnDivision({ cluster, division }: Report): Action[] {
    const { first } = this
    // Whoever has been there for long enough may found the new groups at once.
    const { nowMs } = this.#options
    const isOurs =
      cluster !== null && clusterOfGroup(first.cluster ?? '') === clusterOfGroup(cluster)
    if (!division || !isOurs || division.number <= (this.#division?.number ?? 0)) return []
    this.#division = division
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

  /** The first shard's, which stand for the cluster where it has no other. */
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
    const learned = this.#learnDivision(server)
    this.#learnCount(nowMs, server)
    if (server.cluster !== null) this.#placed.delete(server.id)
    if (server.was !== undefined)
      for (const each of this.#coordinators) each.registry.forget(server.was)
    if (this.#isOver(server)) return [...learned, ...this.#nameOthers(message, from)]
    if (this.#isTooEarly(nowMs, message)) return learned
    const shard = this.#shardOf(nowMs, server)
    for (const [index, coordinator] of this.#coordinators.entries()) {
      if (index === shard) continue
      coordinator.registry.forget(server.id)
      if (coordinator.record?.formedBy === server.id) coordinator.bootstrap.founderGone()
    }
    return [...learned, ...(this.#coordinators[shard]?.receive(nowMs, message, from) ?? [])]
  }

  /** Tells a server whose shard has ended where others are: they know that, and it has to hear it. */
  #nameOthers(message: ToBalancer, to: Address): Action[] {
    if (message.type !== 'register') return []
    const { server, place } = message
    const { cluster } = server
    const shard = { index: shardOfGroup(cluster ?? ''), count: this.count }
    const neighbours = this.#neighboursOf(shard.index)
    const answer = { type: 'registered', cluster, servers: [], place, shard, neighbours } as const
    return [{ kind: 'send', to, message: answer }]
  }

  /** Whether the server is of a group that is no shard any more. */
  #isOver({ cluster }: Report): boolean {
    if (cluster === null || !this.#division) return false
    const { groups, ended } = this.#division
    const group = groups[shardOfGroup(cluster)]
    const origin = originOf(cluster)
    return group === undefined || (group ?? origin) !== origin || ended.includes(origin)
  }

  /**
   * Whether a server without a cluster can't be told yet which shard it is to join: the others have had
   * no time to say where they are, or the first load balancer is still founding shards, and may want this
   * server for one of them.
   */
  #isTooEarly(nowMs: number, message: ToBalancer): boolean {
    const { cluster, joins } = message.server
    if (this.count === 1 || cluster !== null || joins !== undefined) return false
    const { nowMs: startedMs, timing } = this.#options
    const isFirst = message.type === 'register' && message.place === 0
    const isFounding = this.#division === null && this.records.length < this.count
    return nowMs - startedMs < timing.formAfterMs || (!isFirst && isFounding)
  }

  /**
   * The cluster says itself how many shards it has. Of one that has a single shard only those servers
   * know it that have something of it.
   */
  #learnCount(nowMs: number, { cluster, shards, commitIndex }: Report): void {
    if (this.#division) return
    const { records } = this
    const isOurs = records.every((record) => {
      return cluster !== null && clusterOfGroup(record.cluster) === clusterOfGroup(cluster)
    })
    const mayBeOne =
      commitIndex > 0 && records.every((record) => shardOfGroup(record.cluster) === 0)
    if (cluster === null || !isOurs || (shards === undefined && !mayBeOne)) return
    const count = Math.min(shards ?? 1, SHARDS_MAX)
    if (count !== this.count) this.#divide(nowMs, count, records)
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
    return this.#place(nowMs, report)
  }

  /**
   * The shard that a server without a cluster is to join. Until there is a cluster all wait together.
   * Then the answer stays: a server that is told of several shards might join the wrong one.
   */
  #place(nowMs: number, { id, joins, zone, sip, was }: Report): number {
    if (this.records.length === 0) return 0
    const placed = joins ?? this.#placed.get(id)
    const wanted = this.#division?.wanted ?? this.count
    if (placed !== undefined && placed < wanted) return placed
    // A shard that is to end can't give its keys away with one server.
    const alone = this.#coordinators.findIndex((coordinator, shard) => {
      const leader = shard < wanted ? null : coordinator.leader(nowMs)
      if (!leader || leader.isSingle) return false
      return coordinator.registry
        .liveReports(nowMs)
        .every((each) => each.id === id || each.id === leader.id)
    })
    if (alone !== -1) return alone
    const zones = this.#coordinators.slice(0, wanted).map((coordinator) => {
      const others = coordinator.registry.liveReports(nowMs).filter((report) => report.id !== id)
      const zones = others.map((report) => report.zone ?? report.sip)
      // A shard of which no member was heard has one all the same: the server that founded it.
      const { record } = coordinator
      const isHeard = others.some((each) => each.cluster !== null || each.id === record?.formedBy)
      return isHeard || !record ? zones : ['', ...zones]
    })
    const server = { id, zone: zone ?? sip, isReleased: was !== undefined }
    const shard = placementOf([server], zones).get(id) ?? 0
    this.#placed.set(id, shard)
    return shard
  }

  /** Gives all servers that wait to shards, if there are enough: the cluster is formed then. */
  #spread(nowMs: number): void {
    const live = this.first.registry.liveReports(nowMs)
    const needed = this.count * this.first.bootstrap.serversNeeded
    if (live.length < needed || this.first.bootstrap.founder(nowMs) === null) return
    const servers = live.map(({ id, zone, sip }) => ({ id, zone: zone ?? sip }))
    const empty = this.#coordinators.map(() => [])
    this.#placed = placementOf(servers, empty)
    for (const [id, shard] of this.#placed)
      this.#coordinators[shard]?.registry.takeFrom(this.first.registry, id)
  }

  #neighboursOf(shard: number): readonly Neighbour[] {
    return this.#coordinators.flatMap((coordinator, index) => {
      if (index === shard) return []
      return coordinator.registry.reports.flatMap(
        ({ id, cip, cport, sip, sport, cluster, hport }) => {
          return cluster === null ? [] : [{ id, cip, cport, sip, sport, cluster, hport }]
        },
      )
    })
  }

  /**
   * A server that was to form a group of a new plan may never do so. Nothing is lost if others do: a group has no
   * keys before the plan has its name.
   */
  #formAnew(nowMs: number): void {
    for (const [index, group] of (this.#division?.groups ?? []).entries()) {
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
    this.#formAnew(nowMs)
    const coordinators = this.#coordinators
    if (this.records.length === 0) {
      if (coordinators.every((each) => each.registry.liveReports(nowMs).length === 0)) {
        this.#noServerMs = nowMs
      }
      if (nowMs - this.#noServerMs < START_SPREAD_MS) return []
      if (this.count > 1) this.#spread(nowMs)
    }
    const mayForm =
      this.#division !== null ||
      coordinators.every((each) => each.bootstrap.founder(nowMs) !== null)
    return coordinators.flatMap((coordinator) => coordinator.tick(nowMs, mayForm))
  }

  /** The leader of each shard that has one. */
  leaders(nowMs: number): Report[] {
    return this.#coordinators.flatMap((coordinator) => coordinator.leader(nowMs) ?? [])
  }

  /** The servers to name to clients, in the order in which to try them: each takes every request. */
  servers(nowMs: number, policy: DiscoverPolicy): Report[] {
    if (this.count === 1) return this.first.servers(nowMs, policy)
    const lists = this.#coordinators.map((coordinator) => coordinator.servers(nowMs, policy))
    lists.push(...lists.splice(0, this.#turn++ % this.count))
    const most = Math.max(...lists.map(({ length }) => length))
    return Array.from({ length: most }, (_, at) => lists.flatMap((list) => list[at] ?? [])).flat()
  }

  /** Why not every shard has a leader, for people; null if all have one. */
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
    const older = reports.filter((report) => !knowsShards(report))
    if (older.length > 0) {
      const names = older.flatMap(({ id, olderBalancers = [] }) => {
        return olderBalancers.length > 0
          ? olderBalancers.map((name) => `load balancer ${name}`)
          : [`server ${id}`]
      })
      const those = [...new Set(names)].join(', ')
      return `a cluster of ${this.count} shards needs this version everywhere; of an earlier one: ${those}`
    }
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
      reads: leader?.reads ?? null,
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

/** The id of a group that is founded later than its cluster. */
function laterGroupId(cluster: string, index: number, random: string): string {
  return `${clusterOfGroup(cluster)}-${index}-${random.slice(0, 8)}`
}
