/**
 * What a client knows about its cluster: the servers, the shards and their leaders. It asks load
 * balancers and servers (status-query.ts), and keeps the latest reply of its own cluster.
 *
 * A stale reply only costs time, because every server accepts every request.
 */
import { type Address, addressText, type Io } from '../../io/io.ts'
import type { ShardPosition } from '../../protocol/cluster/shard-state.ts'
import type { ClusterStatus, ShardStatus } from '../../protocol/cluster/status.ts'
import { IDS_PER_SHARD } from '../../protocol/commands/session-lines.ts'
import { shardOf } from '../placing.ts'
import { ClusterIdentity } from './identity.ts'
import { Refresher } from './refresher.ts'
import { type Candidate, queryInTurn } from './status-query.ts'
import { routingOf, type ShardServers, serversIn } from './status-reply.ts'

export const UNSHARDED: ShardPosition = { index: 0, count: 1 }

const REFRESH_INTERVAL_MS = 10_000
/** Every nth search starts outside the shard, which may have been replaced or removed. */
const OUTSIDERS_EVERY = 9

/** A number that identifies a shard together with the shard count. */
export function keyOfShard({ index, count }: ShardPosition): number {
  return count * IDS_PER_SHARD + index
}

export class Directory {
  /** Changes whenever a reply routes requests differently. */
  version = 0
  /** Called after each query that a refresher has made. */
  onRefreshed: () => void = () => {}
  readonly #io: Io
  readonly #serversIo: Io
  readonly #balancers: readonly Address[]
  readonly #seeds: readonly Address[]
  readonly #intervalMs: number
  readonly #identity: ClusterIdentity
  readonly #refreshers = new Map<number, Refresher>()
  /** The index of the balancer that last named a leader; it is asked first. */
  #firstBalancer = 0
  /** Counts the searches for a silent leader's successor, each of which starts at another server. */
  #searchCount = 0
  #newest: ClusterStatus | null = null
  #routing = ''

  /**
   * @param serversIo Its streams log in to servers.
   * @param intervalMs How old a reply may get while requests are being sent.
   */
  constructor(
    io: Io,
    serversIo: Io,
    balancers: readonly Address[],
    seeds: readonly Address[],
    intervalMs = REFRESH_INTERVAL_MS,
  ) {
    this.#io = io
    this.#serversIo = serversIo
    this.#balancers = balancers
    this.#seeds = seeds
    this.#identity = new ClusterIdentity([...balancers, ...seeds])
    this.#intervalMs = intervalMs
  }

  /** The servers to use before the first reply. */
  get seeds(): ShardServers {
    return { servers: this.#seeds, others: [], voters: [], leader: null }
  }

  /** The shards according to the latest reply; empty in an unsharded cluster. */
  get shards(): readonly ShardStatus[] {
    return this.#newest?.shards ?? []
  }

  /** The number of shards, according to the latest reply. */
  get shardCount(): number {
    return this.shards.length || 1
  }

  /** See `ClusterIdentity`. */
  get whyStaying(): string | null {
    return this.#identity.whyStaying
  }

  /** An Io whose streams open only to servers of this cluster. */
  withClusterCheck(io: Io): Io {
    return this.#identity.check(io)
  }

  /**
   * The key's owner according to the latest reply. If that is stale, servers forward the request.
   */
  shardOf(key: string): number {
    return shardOf(key, this.shards)
  }

  /** The shard's servers according to the latest reply; null before the first reply. */
  newest(shard: ShardPosition): ShardServers | null {
    return this.#newest && serversIn(this.#newest, shard, this.#seeds)
  }

  /** All routes to a shard share its refresher. */
  refresherOf(shard: ShardPosition): Refresher {
    const refresher =
      this.#refreshers.get(keyOfShard(shard)) ??
      new Refresher({
        io: this.#io,
        intervalMs: this.#intervalMs,
        refresh: (signal) => this.refresh(shard, signal),
        search: (suspect, isDue, signal) => this.#search(shard, suspect, isDue, signal),
        onRefreshed: () => this.onRefreshed(),
      })
    this.#refreshers.set(keyOfShard(shard), refresher)
    return refresher
  }

  /** Cancels the refreshers' queries. */
  close(): void {
    for (const refresher of this.#refreshers.values()) refresher.close()
  }

  /**
   * Asks load balancers, then the shard's servers, until one names its leader. Other shards' servers
   * are asked only if none of those answers.
   * @throws LoginError if a server rejects this client; otherwise an Error that lists each failure.
   */
  refresh(shard: ShardPosition, signal: AbortSignal): Promise<ShardServers> {
    const { servers, others } = this.newest(shard) ?? this.seeds
    const candidates = [...this.#balancerCandidates, ...this.#serverCandidates(servers)]
    const all = [...candidates, ...this.#serverCandidates(others)]
    return this.#ask(shard, all, candidates.length, signal)
  }

  /**
   * Asks whether a silent leader has a successor. Its followers know that first, and any reply ends
   * the query, because the next follows at once.
   */
  async #search(
    shard: ShardPosition,
    suspect: string,
    isDue: boolean,
    signal: AbortSignal,
  ): Promise<ShardServers | null> {
    const known = this.newest(shard) ?? this.seeds
    // A seed may be another name of the leader, which would hold up the search.
    const members = known.voters.length > 1 ? known.voters : known.servers
    const servers = members.filter((address) => addressText(address) !== suspect)
    const count = ++this.#searchCount
    const first = count % (servers.length || 1)
    const followers = this.#serverCandidates([...servers.slice(first), ...servers.slice(0, first)])
    const outsiders = [...this.#balancerCandidates, ...this.#serverCandidates(known.others)]
    const candidates =
      count % OUTSIDERS_EVERY === 0
        ? [...outsiders, ...followers]
        : [...followers, ...this.#balancerCandidates]
    // A leader that is only slow may be the only server to know of new members.
    const suspects = known.servers.filter((address) => addressText(address) === suspect)
    if (isDue) candidates.push(...this.#serverCandidates(suspects))
    return candidates.length === 0 ? null : this.#ask(shard, candidates, 1, signal)
  }

  /** @param askedCountMin How many candidates to ask before accepting that there is no leader. */
  async #ask(
    shard: ShardPosition,
    candidates: readonly Candidate[],
    askedCountMin: number,
    signal: AbortSignal,
  ): Promise<ShardServers> {
    const accept = (status: ClusterStatus, { address, whom }: Candidate): boolean => {
      const why = this.#identity.admit(status, address)
      if (why !== null) throw new Error(`${whom} ${addressText(address)} ${why}`)
      const routing = routingOf(status)
      if (routing !== this.#routing) this.version++
      this.#routing = routing
      this.#newest = status
      this.#resolveAhead(status)
      const hasLeader = serversIn(status, shard, []).leader !== null
      const balancer = this.#balancers.indexOf(address)
      if (hasLeader && balancer !== -1) this.#firstBalancer = balancer
      return hasLeader
    }
    await queryInTurn({ timers: this.#io.timers, candidates, askedCountMin, accept, signal })
    return this.newest(shard) as ShardServers
  }

  /** Any of these hosts may be needed after a failover, when DNS may be down too. */
  #resolveAhead({ members }: ClusterStatus): void {
    const { network } = this.#io
    for (const { host } of [...this.#balancers, ...this.#seeds]) network.resolveAhead?.(host)
    for (const { cip } of members) network.resolveAhead?.(cip)
  }

  get #balancerCandidates(): Candidate[] {
    const first = this.#firstBalancer
    const balancers = [...this.#balancers.slice(first), ...this.#balancers.slice(0, first)]
    return balancers.map((address) => ({ address, whom: 'load balancer', io: this.#io }))
  }

  #serverCandidates(servers: readonly Address[]): Candidate[] {
    const distinct = new Map(servers.map((address) => [addressText(address), address]))
    return [...distinct.values()].map((address) => {
      return { address, whom: 'server', io: this.#serversIo }
    })
  }
}
