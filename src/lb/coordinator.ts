/**
 * Decides what a load balancer does: whom to call the leader, and when to ask for an election.
 *
 * Pure. In: time and datagrams. Out: datagrams to send and a file to write.
 *
 * It only suspects; the voters decide. When the leader is silent it asks the other servers how far
 * their logs go, and asks the best voter to stand for election: the one with the highest last term,
 * then with the highest last index, and a random one among equals. Votes and terms make that safe.
 * So a wrong suspicion, or two load balancers, cost time and never data.
 *
 * First start: when two servers have registered, and none of them belongs to a cluster, the one
 * that came first is asked to form the cluster. That choice is on disk before anyone hears of it,
 * and is made only once: no other server may ever form the cluster, and once it is formed not even
 * that one. If servers have several load balancers, only the first in their list does this. Servers
 * with data register before they load it, so a slow start does not pass for a first one.
 *
 * If no server has the cluster's data, a load balancer can't know whether that data is lost or only
 * late. So it never puts another cluster in its place, and says instead which data a person would
 * have to remove (advice.ts). A server without data joins a cluster only when that has a leader, so
 * that it is not tied to a cluster whose data is lost.
 */
import { type Address, addressText } from '../io/io.ts'
import {
  type Neighbour,
  type Registration,
  type Report,
  SERVERS_MAX,
  type ToBalancer,
  type ToServer,
} from '../protocol/cluster/balancer.ts'
import { isSuccessor, originOf, recoveryOf } from '../protocol/cluster/cluster-id.ts'
import type { ShardPlace } from '../protocol/cluster/shard-map.ts'
import { lackOfVoters, type MemberStatus } from '../protocol/cluster/status.ts'
import { SINCE } from '../protocol/cluster/versions.ts'
import { adviceOnData, adviceOnLeader, adviceOnShard, strangersIn } from './advice.ts'
import { DuplicateServers, type Life } from './duplicate-servers.ts'

export interface CoordinatorTiming {
  /** The time between heartbeats to the leader. */
  readonly heartbeatMs: number
  /** After this much silence of the leader an election is considered. */
  readonly suspectMs: number
  /** How long the other servers have to report how far their logs go. */
  readonly askMs: number
  /** How long an election may take before another server is asked to stand. */
  readonly campaignMs: number
  /** How long servers of an existing cluster have to register before a new one is formed. */
  readonly formAfterMs: number
  /** A leader silent longer than this is not offered to clients. */
  readonly offerMs: number
  /** Silent longer than this, a server counts as dead. */
  readonly deadMs: number
  /** Silent longer than this, a server is forgotten. */
  readonly forgetMs: number
}

export const DEFAULT_COORDINATOR_TIMING: CoordinatorTiming = {
  heartbeatMs: 100,
  suspectMs: 400,
  askMs: 100,
  campaignMs: 600,
  formAfterMs: 1_200,
  offerMs: 1_000,
  deadMs: 3_000,
  forgetMs: 3_600_000,
}

/** What a load balancer stores on disk. */
export interface ClusterRecord {
  readonly cluster: string
  /** The server that may form the cluster; null if it is formed already. */
  readonly formedBy: string | null
}

export type Action =
  | { readonly kind: 'send'; readonly to: Address; readonly message: ToServer }
  /** Write the record to disk, and call `clusterSaved` when it is durable. */
  | { readonly kind: 'save'; readonly record: ClusterRecord }

/** Which servers `get-servers` names, and in what order. */
export const DISCOVER_POLICIES = ['leader', 'round-robin', 'least-requests'] as const
export type DiscoverPolicy = (typeof DISCOVER_POLICIES)[number]

/**
 * A follower that has applied this many entries fewer than the leader committed is not named to
 * clients.
 */
const OFFER_LAG_MAX = 1_000

/** After this time without a leader, the reason that people are told includes what they can do. */
const ADVISE_AFTER_MS = 10_000

/** The shortest time over which a server's rate of requests is computed. */
const RATE_MS = 1_000
/**
 * Timers may fire this much too early. Without this margin a heartbeat would then wait for the next
 * tick.
 */
const TIMERS_EARLY_MS = 5

/** How many requests a server's clients make. */
interface Requests {
  readonly perSecond: number
  /** The server's counter of requests, and the time, when the rate was last computed. */
  readonly count: number
  readonly sinceMs: number
}

interface Server {
  report: Report
  requests: Requests
  /**
   * The position of this balancer in the server's list of balancers; null before the server has
   * registered.
   */
  place: number | null
  /** Whether this balancer may let it form a group. */
  mayForm: boolean
  from: Address
  readonly firstHeardMs: number
  lastHeardMs: number
  readonly lives: DuplicateServers
}

/** A recovered cluster that servers report, which would replace this balancer's cluster. */
interface Claim {
  readonly cluster: string
  readonly sinceMs: number
  heardMs: number
}

/** How far the search for a new leader has come. */
type Search =
  | { readonly phase: 'idle' }
  | { readonly phase: 'asking'; readonly sinceMs: number }
  | { readonly phase: 'campaigning'; readonly sinceMs: number; readonly id: string }

export class Coordinator {
  readonly #timing: CoordinatorTiming
  readonly #random: () => number
  readonly #createClusterId: () => string
  readonly #startedMs: number
  readonly #servers = new Map<string, Server>()
  #record: ClusterRecord | null
  #isSaved: boolean
  #heartbeatDueMs = 0
  /** Counts answers to clients, so that another server is named first each time. */
  #turn = 0
  #search: Search = { phase: 'idle' }
  #leaderlessSinceMs: number
  /**
   * A leader that this balancer does not hear, but that other servers still follow: it asked for an
   * election, and the leader stayed.
   */
  #hidden: { readonly id: string; readonly term: number } | null = null
  #claim: Claim | null = null
  /** The members, as the last leader reported them. */
  #members: Report['members']
  readonly #directory: string
  readonly #shardNow: () => ShardPlace | undefined
  readonly #isLater: () => boolean
  readonly #isPartOfLiveCluster: (nowMs: number) => boolean
  #isFounderGone = false
  readonly #isSingle: () => boolean
  readonly #neighbours: () => readonly Neighbour[]

  constructor(options: {
    readonly nowMs: number
    readonly record: ClusterRecord | null
    readonly random: () => number
    readonly createClusterId: () => string
    readonly timing?: CoordinatorTiming
    /** The data directory of the load balancer, shown to people. */
    readonly directory: string
    /** Which shard of the cluster this is about; absent if there is one. */
    readonly shard?: () => ShardPlace | undefined
    /**
     * Whether a group that is formed now comes later than its cluster. It has no keys before the plan has its
     * name, so nothing is lost if two load balancers form one each.
     */
    readonly isLater?: () => boolean
    /** Whether this shard has been founded already, and servers of other shards have their data. */
    readonly isPartOfLiveCluster?: (nowMs: number) => boolean
    /** Whether a new group has each key on one server only. */
    readonly isSingle?: () => boolean
    /** The servers of the other shards. */
    readonly neighbours?: () => readonly Neighbour[]
  }) {
    this.#directory = options.directory
    this.#shardNow = options.shard ?? (() => undefined)
    this.#isLater = options.isLater ?? (() => false)
    this.#isPartOfLiveCluster = options.isPartOfLiveCluster ?? (() => false)
    this.#isSingle = options.isSingle ?? (() => false)
    this.#neighbours = options.neighbours ?? (() => [])
    this.#startedMs = options.nowMs
    this.#leaderlessSinceMs = options.nowMs
    this.#record = options.record
    this.#isSaved = options.record !== null
    this.#random = options.random
    this.#createClusterId = options.createClusterId
    this.#timing = options.timing ?? DEFAULT_COORDINATOR_TIMING
  }

  get #shard(): ShardPlace | undefined {
    return this.#shardNow()
  }

  get cluster(): string | null {
    return this.#record?.cluster ?? null
  }

  get record(): ClusterRecord | null {
    return this.#record
  }

  /** The last reports of all servers that it was told of. */
  get reports(): readonly Report[] {
    return [...this.#servers.values()].map(({ report }) => report)
  }

  /** Those of servers that were heard lately. */
  liveReports(nowMs: number): readonly Report[] {
    return this.#live(nowMs).map(({ report }) => report)
  }

  /** The server is not one of this shard, or not any more. */
  forget(id: string): void {
    this.#servers.delete(id)
  }

  /** Takes over what another coordinator knows of a server. */
  takeFrom(other: Coordinator, id: string): void {
    const server = other.#servers.get(id)
    if (!server || other === this) return
    this.#servers.set(id, server)
    other.#servers.delete(id)
  }

  /** Tells that the record is durable. That counts only if it is still the newest one. */
  clusterSaved(record: ClusterRecord): void {
    if (record === this.#record) this.#isSaved = true
  }

  receive(nowMs: number, message: ToBalancer, from: Address): Action[] {
    const { server: report } = message
    const known = this.#servers.get(report.id)
    if (!known && this.#servers.size >= SERVERS_MAX && !this.#forgetOne(nowMs)) return []
    const lives = known?.lives ?? new DuplicateServers(this.#timing.deadMs)
    const life = lives.hear(nowMs, report, from)
    if (life?.copyOf)
      return message.type === 'register' ? [this.#refuseCopy(life, message.place)] : []
    const wasLed = this.#isLed(nowMs)
    const { requestCount } = report
    if (!known) {
      const requests = { perSecond: 0, count: requestCount, sinceMs: nowMs }
      const heard = { firstHeardMs: nowMs, lastHeardMs: nowMs, requests, lives }
      this.#servers.set(report.id, { report, place: null, mayForm: false, from, ...heard })
    } else if (!this.#mayBeCopy(nowMs, report, known)) {
      const requests = counted(known.requests, requestCount, nowMs)
      Object.assign(known, { report, from, requests, lastHeardMs: nowMs })
    }
    const actions = [...this.#maybeAdopt(nowMs, report), ...this.#maybeFormed(report)]
    if (report.members && report.cluster === this.cluster) this.#members = report.members
    if (message.type === 'register') {
      const server = this.#servers.get(report.id)
      const mayForm = message.place === 0 || (message.isNext === true && this.#isLater())
      if (server) Object.assign(server, { place: message.place, mayForm })
      actions.push(...this.#answerRegister(nowMs, report, message.place, from))
    }
    if (!wasLed && this.#isLed(nowMs)) actions.push(...this.#tellWaiting(nowMs, report.id))
    return actions
  }

  /**
   * Whether a process is loading its data while another one with the same id was heard just now. It
   * must not replace that one's address and state.
   */
  #mayBeCopy(nowMs: number, { isLoading, life }: Report, known: Server): boolean {
    const isRecent = nowMs - known.lastHeardMs <= this.#timing.deadMs / 2
    return isLoading === true && life !== known.report.life && isRecent
  }

  /**
   * Makes room for a new server by forgetting the one that has been silent longest, if that is
   * dead.
   */
  #forgetOne(nowMs: number): boolean {
    const [oldest] = [...this.#servers.values()].sort((a, b) => a.lastHeardMs - b.lastHeardMs)
    if (!oldest || nowMs - oldest.lastHeardMs <= this.#timing.deadMs) return false
    return this.#servers.delete(oldest.report.id)
  }

  /**
   * The server that should form this shard has joined another one before it was asked to. So it never
   * did, and never will: another one may.
   */
  founderGone(): void {
    this.#isFounderGone = true
  }

  /** The cluster says itself which group this shard is. */
  isGroup(group: string): Action[] {
    const { record } = this
    if (record && originOf(record.cluster) === group) return []
    return this.#save({ cluster: group, formedBy: null })
  }

  /** @param mayForm Whether the other shards are ready to be founded too. */
  tick(nowMs: number, mayForm = true): Action[] {
    for (const [id, server] of this.#servers) {
      if (nowMs - server.lastHeardMs > this.#timing.forgetMs) this.#servers.delete(id)
    }
    if (!this.#record) return mayForm ? this.#maybeForm(nowMs) : []
    if (this.#isFounderGone) return this.#replaceFounder(nowMs)
    return [...this.#heartbeat(nowMs), ...this.#watchLeader(nowMs)]
  }

  /**
   * The server that leads, as far as this load balancer knows; null if it was silent for too long.
   */
  leader(nowMs: number): Report | null {
    const server = this.#leaderServer(nowMs)
    if (!server || nowMs - server.lastHeardMs > this.#timing.offerMs) return null
    return server.report
  }

  /**
   * The servers to name to clients, in the order in which to try them; none if there is no leader.
   */
  servers(nowMs: number, policy: DiscoverPolicy): Report[] {
    const leader = this.leader(nowMs)
    if (leader && policy === 'leader') return [leader]
    const able = leader ? this.#followers(nowMs, leader) : this.#followersOfHidden(nowMs)
    if (policy === 'least-requests')
      able.sort((a, b) => a.requests.perSecond - b.requests.perSecond)
    else able.push(...able.splice(0, this.#turn++ % Math.max(1, able.length)))
    return able.map(({ report }) => report)
  }

  #followers(nowMs: number, leader: Report): Server[] {
    return this.#live(nowMs).filter(({ report }) => {
      const lag = leader.commitIndex - report.appliedIndex
      return report.cluster === this.cluster && report.leader === leader.id && lag <= OFFER_LAG_MAX
    })
  }

  /** Followers of a leader that this balancer does not hear: they forward requests to it. */
  #followersOfHidden(nowMs: number): Server[] {
    const hidden = this.#hidden
    if (!hidden) return []
    return this.#live(nowMs).filter(({ report }) => isFollowing(report, this.cluster, hidden))
  }

  /** Why there is no leader, for people. */
  whyNoLeader(nowMs: number): string {
    const live = this.#live(nowMs)
    const reports = live.map(({ report }) => report)
    const loading = reports.find((each) => each.isLoading && this.#isOwnOrRecovered(each))
    if (loading) return `server ${loading.id} ${loading.waits}`
    const lack = lackOfVoters(this.#members ? this.status(nowMs) : [])
    if (live.length === 0 && lack !== null) return lack
    const hasData = reports.some((each) => each.lastIndex > 0 && this.#isOwnOrRecovered(each))
    if (!hasData && this.#shard && this.#isPartOfLiveCluster(nowMs)) {
      return adviceOnShard(this.#shard.index)
    }
    if (live.length === 0) return 'no server has registered'
    const waiting = reports.find(({ waits }) => waits !== undefined)
    if (!this.#record) {
      if (waiting?.waits) return waiting.waits
      const member = this.#member()
      if (member)
        return `waiting for server ${member.id}, which belongs to cluster ${member.cluster}`
      if (live.length < this.serversNeeded) {
        return 'one server has registered, a new cluster needs two'
      }
      if (live.every(({ mayForm }) => !mayForm)) {
        return 'waiting for the first load balancer of their list to form a cluster'
      }
      return 'forming a cluster'
    }
    const { cluster, formedBy } = this.#record
    const facts = { cluster, formedBy, directory: this.#directory, reports }
    const members = reports.filter((report) => report.cluster === cluster)
    if (members.every(({ lastIndex }) => lastIndex === 0)) {
      if (this.#claim && hasData) return `switching to the recovered cluster ${this.#claim.cluster}`
      return adviceOnData(facts, this.#shard !== undefined)
    }
    const unconfirmed = members.find(({ waits }) => waits !== undefined)
    if (unconfirmed) return `server ${unconfirmed.id} ${unconfirmed.waits}`
    const voters = members.filter(({ voter }) => voter)
    const goneMs = Math.round(nowMs - this.#leaderlessSinceMs)
    if (lack !== null) return `none for ${goneMs} ms, ${lack}${strangersIn(facts)}`
    const search =
      this.#search.phase === 'campaigning'
        ? `server ${this.#search.id} was asked to campaign`
        : 'asking the servers how far their logs go'
    const advice = goneMs < ADVISE_AFTER_MS ? '' : adviceOnLeader(facts)
    return `none for ${goneMs} ms, ${voters.length} voters answer, ${search}${advice}`
  }

  /** Whether the server belongs to this balancer's cluster, or to one that it may adopt instead. */
  #isOwnOrRecovered({ cluster }: Report): boolean {
    const own = this.cluster
    return cluster !== null && (own === null || cluster === own || isSuccessor(cluster, own))
  }

  status(nowMs: number): MemberStatus[] {
    const members = this.leader(nowMs)?.members ?? this.#lastMembers
    const known = [...this.#servers.values()].map(({ report, lastHeardMs, lives }) => ({
      ...statusOf(report, members, lives.copy(nowMs)),
      lastHeardMsAgo: Math.round(nowMs - lastHeardMs),
      alive: nowMs - lastHeardMs <= this.#timing.deadMs,
    }))
    // Members that have not registered with this balancer, because it is new or because they are
    // dead.
    const others = (members ?? [])
      .filter(({ id }) => !this.#servers.has(id))
      .map((member) => ({ ...UNHEARD, ...member, cluster: this.cluster }))
    return [...known, ...others].sort((a, b) => a.cip.localeCompare(b.cip) || a.cport - b.cport)
  }

  /** The members without the last leader's notes about them, which may not be true any more. */
  get #lastMembers(): Report['members'] {
    return this.#members?.map((member) => ({ ...member, note: null }))
  }

  // ---------------------------------------------------------------- forming

  #answerRegister(nowMs: number, report: Report, place: number, to: Address): Action[] {
    const isStranger = this.#isStranger(report)
    const isClaim = isStranger && this.#claim?.cluster === report.cluster
    const record = this.#isSaved && !isClaim ? this.#record : null
    const refused = record && isStranger ? refusal(report, record.cluster) : undefined
    if (record?.formedBy === report.id && report.lastIndex === 0 && !isStranger) {
      const { cluster } = record
      const shape = { shard: this.#shard, isSingle: this.#isSingle() || undefined }
      const message = { type: 'form', founder: report.id, cluster, place, ...shape } as const
      return [{ kind: 'send', to, message }]
    }
    const isWaiting = record && report.cluster === null && !this.#isLed(nowMs)
    const message: ToServer = {
      type: 'registered',
      cluster: record?.cluster ?? null,
      servers: this.#membersKnown(nowMs),
      place,
      refused,
      others: this.#servers.get(report.id)?.lives.othersOf(report.life),
      waits: isWaiting ? this.whyNoLeader(nowMs) : undefined,
      shard: this.#record ? this.#shard : undefined,
      neighbours: this.#neighbours(),
    }
    return [{ kind: 'send', to, message }]
  }

  #refuseCopy({ name, from: to, report, copyOf }: Life, place: number): Action {
    const refused = `server ${report.id} runs already, at ${copyOf ? placeOf(copyOf) : '?'}: what is in ${report.directory ?? 'the data directory'} is a copy of its data, and can't be used; to add a server, start this one with an empty data directory`
    const { cluster } = this
    const message = {
      type: 'registered',
      cluster,
      servers: [],
      place,
      refused,
      copy: name,
    } as const
    return { kind: 'send', to, message }
  }

  /**
   * Whether a leader was heard just now. Only a leader can add servers, and only its own reports
   * prove that the cluster's data still exists.
   */
  #isLed(nowMs: number): boolean {
    const leader = this.#leaderServer(nowMs)
    return leader !== null && nowMs - leader.lastHeardMs <= this.#timing.suspectMs
  }

  /**
   * Tells servers without a cluster at once that there is a leader, so that they can join before
   * they register again.
   */
  #tellWaiting(nowMs: number, except: string): Action[] {
    return this.#live(nowMs).flatMap(({ report, place, from }) => {
      if (report.cluster !== null || place === null || report.id === except) return []
      return this.#answerRegister(nowMs, report, place, from)
    })
  }

  /**
   * Whether the server belongs to another cluster. If its cluster was recovered as this one, a
   * server without data does not count as such: it may join.
   */
  #isStranger({ cluster, lastIndex }: Report): boolean {
    if (cluster === null || cluster === this.cluster) return false
    return lastIndex > 0 || !isSuccessor(this.cluster ?? '', cluster)
  }

  /** The servers of this cluster, and those without a cluster, which may join it. */
  #membersKnown(nowMs: number): Registration[] {
    return (
      [...this.#servers.values()]
        // Where there are several shards another one may get those without a cluster.
        .filter(({ report: { cluster } }) => {
          return cluster === this.cluster || (cluster === null && !this.#shard)
        })
        .map(({ report: { id, cip, cport, sip, sport, protocol, hport, zone }, lastHeardMs }) => {
          const silentMs = Math.floor(nowMs - lastHeardMs)
          return { id, cip, cport, sip, sport, protocol, hport, zone, silentMs }
        })
    )
  }

  /**
   * Adopts the cluster that a server reports: an existing one, or this balancer's own after a
   * recovery.
   *
   * A cluster that has a leader needs no recovery, whatever somebody tried. So a recovered cluster
   * is adopted only after some time, in which a leader of the old one can still be heard: members
   * of a cluster that counts as recovered stop.
   */
  #maybeAdopt(nowMs: number, { cluster }: Report): Action[] {
    if (this.leader(nowMs)) this.#claim = null
    if (cluster === null || cluster === this.cluster || this.leader(nowMs)) return []
    if (this.#record && !isSuccessor(cluster, this.#record.cluster)) return []
    if (recoveryOf(cluster) !== '' && !this.#isClaimed(nowMs, cluster)) return []
    this.#claim = null
    return this.#save({ cluster, formedBy: null })
  }

  /**
   * Whether servers have reported this recovered cluster for long enough, and no earlier recovery
   * meanwhile.
   */
  #isClaimed(nowMs: number, cluster: string): boolean {
    const claim = this.#claim
    const { deadMs } = this.#timing
    const isStale = !claim || nowMs - claim.heardMs > deadMs
    if (isStale || isSuccessor(claim.cluster, cluster)) {
      this.#claim = { cluster, sinceMs: nowMs, heardMs: nowMs }
      return false
    }
    if (claim.cluster !== cluster) return false
    claim.heardMs = nowMs
    return nowMs - claim.sinceMs >= deadMs
  }

  /**
   * Records that the cluster is formed once it has data. The server that formed it may come back
   * without its data, and must not form a second cluster then.
   */
  #maybeFormed({ cluster, commitIndex }: Report): Action[] {
    const record = this.#isSaved ? this.#record : null
    if (!record?.formedBy || record.cluster !== cluster || commitIndex === 0) return []
    return this.#save({ cluster, formedBy: null })
  }

  /**
   * A server that belongs to a cluster, even if it is silent now. Only used while this balancer
   * knows of no cluster.
   */
  #member(): Report | undefined {
    return [...this.#servers.values()].find(({ report }) => report.cluster !== null)?.report
  }

  #maybeForm(nowMs: number): Action[] {
    const founder = this.founder(nowMs)
    if (founder === null) return []
    return this.#save({ cluster: this.#createClusterId(), formedBy: founder })
  }

  #replaceFounder(nowMs: number): Action[] {
    const { record } = this
    const [free] = this.#live(nowMs).filter(({ mayForm, report }) => {
      return mayForm && report.cluster === null
    })
    if (!record || !free) return []
    this.#isFounderGone = false
    return this.#save({ cluster: record.cluster, formedBy: free.report.id })
  }

  /** The server that shall form the cluster; null if it is too early for that, or there is one. */
  founder(nowMs: number): string | null {
    // If a server belongs to a cluster, that cluster exists, unless a person says that it does not.
    if (this.#record || this.#member()) return null
    const known = this.#live(nowMs)
    if (known.some(({ report }) => report.waits !== undefined)) return null
    if (this.#shard && known.some(({ report }) => !knowsShards(report))) return null
    const live = known.filter(({ mayForm }) => mayForm)
    const isEarly = nowMs - this.#startedMs < this.#timing.formAfterMs
    if (live.length < this.serversNeeded || isEarly) return null
    const [first] = live.sort((a, b) => a.firstHeardMs - b.firstHeardMs)
    return first?.report.id ?? null
  }

  /** How many servers there have to be before the cluster is formed. */
  get serversNeeded(): number {
    return this.#isSingle() ? 1 : 2
  }

  #save(record: ClusterRecord): Action[] {
    // If only `formedBy` changes, servers are told the same as before, so they need not wait for
    // the disk.
    const isSame = record.cluster === this.#record?.cluster
    this.#isSaved &&= isSame
    if (!isSame) this.#members = undefined
    this.#record = record
    return [{ kind: 'save', record }]
  }

  // ---------------------------------------------------------------- the leader

  #live(nowMs: number): Server[] {
    return [...this.#servers.values()].filter(
      (server) => nowMs - server.lastHeardMs <= this.#timing.deadMs,
    )
  }

  /**
   * The leader of the newest term if this balancer hears it, else the server that others name as
   * leader.
   */
  #leaderServer(nowMs: number): Server | null {
    const members = this.#live(nowMs).filter(({ report }) => report.cluster === this.cluster)
    let newest: Server | null = null
    for (const server of members) {
      if (server.report.role !== 'leader') continue
      if (!newest || server.report.term > newest.report.term) newest = server
    }
    const newestTerm = Math.max(0, ...members.map(({ report }) => report.term))
    if (newest && newest.report.term === newestTerm) return newest
    // The leader's own report has not come yet, but its followers name it.
    for (const { report } of members) {
      const named = report.leader === null ? undefined : this.#servers.get(report.leader)
      if (report.term === newestTerm && named && members.includes(named)) return named
    }
    return null
  }

  #heartbeat(nowMs: number): Action[] {
    if (nowMs < this.#heartbeatDueMs) return []
    this.#heartbeatDueMs = nowMs + this.#timing.heartbeatMs - TIMERS_EARLY_MS
    const leader = this.#leaderServer(nowMs)
    if (!leader) return []
    return [{ kind: 'send', to: leader.from, message: { type: 'lbHeartbeat' } }]
  }

  #watchLeader(nowMs: number): Action[] {
    const leader = this.#leaderServer(nowMs)
    if (leader && nowMs - leader.lastHeardMs <= this.#timing.suspectMs) {
      this.#leaderlessSinceMs = leader.lastHeardMs
      this.#hidden = null
      this.#search = { phase: 'idle' }
      return []
    }
    const search = this.#search
    switch (search.phase) {
      case 'idle': {
        if (nowMs - this.#leaderlessSinceMs < this.#timing.suspectMs) return []
        // no server has data yet: the cluster is being formed
        if (this.#live(nowMs).every(({ report }) => report.lastIndex === 0)) return []
        this.#search = { phase: 'asking', sinceMs: nowMs }
        return this.#live(nowMs)
          .filter((server) => server !== leader)
          .map(({ from }) => ({ kind: 'send', to: from, message: { type: 'status' } }))
      }
      case 'asking': {
        if (nowMs - search.sinceMs < this.#timing.askMs) return []
        const isHidden = this.#isHidden(search.sinceMs)
        if (isHidden) {
          this.#leaderlessSinceMs = nowMs
          this.#search = { phase: 'idle' }
          return []
        }
        const best = this.#bestVoter(search.sinceMs)
        if (!best) {
          this.#search = { phase: 'idle' }
          return []
        }
        this.#search = { phase: 'campaigning', sinceMs: nowMs, id: best.report.id }
        return [{ kind: 'send', to: best.from, message: { type: 'campaign' } }]
      }
      case 'campaigning':
        if (nowMs - search.sinceMs < this.#timing.campaignMs) return []
        this.#search = { phase: 'idle' }
        this.#hidden = this.#followed(nowMs - this.#timing.deadMs)
        return []
    }
  }

  /**
   * The leader that a majority of the voters follows, in the newest term that they know.
   * @param sinceMs Only voters that were heard since then count.
   */
  #followed(sinceMs: number): { readonly id: string; readonly term: number } | null {
    const voters = this.#votersHeard(sinceMs).map(({ report }) => report)
    const term = Math.max(0, ...voters.map((report) => report.term))
    const id = voters.find((report) => report.term === term && report.leader !== null)?.leader
    if (!id) return null
    const count = voters.filter((report) => isFollowing(report, this.cluster, { id, term })).length
    return 2 * count > voters.length ? { id, term } : null
  }

  /**
   * Whether the voters still follow the leader that stayed when this balancer last asked for an
   * election.
   */
  #isHidden(sinceMs: number): boolean {
    const followed = this.#followed(sinceMs)
    return (
      followed !== null && followed.id === this.#hidden?.id && followed.term === this.#hidden.term
    )
  }

  #votersHeard(sinceMs: number): Server[] {
    return [...this.#servers.values()].filter(
      ({ report, lastHeardMs }) =>
        report.voter && report.cluster === this.cluster && lastHeardMs >= sinceMs,
    )
  }

  /**
   * Of the voters that were heard since then, the one whose log goes furthest; a random one among
   * equals.
   */
  #bestVoter(sinceMs: number): Server | null {
    const voters = this.#votersHeard(sinceMs)
    const compare = ({ report: a }: Server, { report: b }: Server) =>
      b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex
    const [first] = voters.sort(compare)
    if (!first) return null
    const equals = voters.filter((voter) => compare(voter, first) === 0)
    return equals[Math.floor(this.#random() * equals.length)] ?? first
  }
}

/** Whether a server knows shards, and all load balancers in its list do. */
export function knowsShards({ protocol = 0, olderBalancers = [] }: Report): boolean {
  return protocol >= SINCE.shards && olderBalancers.length === 0
}

function isFollowing(
  report: Report,
  cluster: string | null,
  leader: { readonly id: string; readonly term: number },
): boolean {
  const { id, term } = leader
  return (
    report.cluster === cluster && report.leader === id && report.term === term && report.id !== id
  )
}

function refusal({ cluster, directory }: Report, ours: string): string {
  const theirs = cluster ?? ''
  const away = `move its data directory${directory ? `, ${directory},` : ''} away, and it joins as a new server`
  if (isSuccessor(ours, theirs)) {
    return `cluster ${theirs} was recovered without it, as ${ours}: ${away}`
  }
  if (isSuccessor(theirs, ours)) {
    return `it was recovered as ${theirs}, but cluster ${ours} has a leader and lost nothing: ${away}`
  }
  return `it belongs to cluster ${theirs}, this load balancer to ${ours}: give it a load balancer of its own, or ${away}`
}

/** Where a process runs, as people are told. */
function placeOf({ from, report: { directory } }: Life): string {
  return `${addressText(from)}${directory ? `, ${directory}` : ''}`
}

/**
 * Updates the rate of requests, if the last time was a second ago or more: a shorter one would be
 * inaccurate.
 */
function counted(requests: Requests, count: number, nowMs: number): Requests {
  const elapsedMs = nowMs - requests.sinceMs
  if (elapsedMs < RATE_MS) return requests
  const isRestarted = count < requests.count
  const perSecond = isRestarted ? 0 : (1_000 * (count - requests.count)) / elapsedMs
  return { perSecond, count, sinceMs: nowMs }
}

const UNKNOWN_POSITION = {
  term: null,
  lastTerm: null,
  lastIndex: null,
  commitIndex: null,
  appliedIndex: null,
}

/** The state of a member that this balancer has not heard. */
const UNHEARD = { role: null, ...UNKNOWN_POSITION, lastHeardMsAgo: null, alive: false }

/**
 * Makes a server's status. Who is a member, and what is said about it, comes from the leader's
 * report.
 */
function statusOf(
  report: Report,
  members: Report['members'],
  copy: Life | null,
): Omit<MemberStatus, 'lastHeardMsAgo' | 'alive'> {
  const {
    reads: _,
    membership: __,
    members: ___,
    leader: ____,
    requestCount: _____,
    life: ______,
    others: _______,
    runsMs: ________,
    directory: _________,
    zone: __________,
    shards: ___________,
    olderBalancers: ____________,
    joins: _____________,
    isSingle: ______________,
    was: _______________,
    waits,
    isLoading,
    ...rest
  } = report
  if (copy) return { ...rest, note: `runs twice: also at ${placeOf(copy)}, on a copy of its data` }
  const member = members?.find(({ id }) => id === report.id)
  if (isLoading) {
    return { ...rest, ...UNKNOWN_POSITION, voter: member?.voter ?? false, note: waits ?? null }
  }
  if (waits && report.cluster !== null) return { ...rest, note: waits }
  if (!members) return { ...rest, note: null }
  return { ...rest, voter: member?.voter ?? false, note: member ? member.note : 'no member' }
}
