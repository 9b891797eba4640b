/**
 * Finds out that a member's cluster is sharded: from the shard file, a load balancer, the log or
 * gossip. It then starts the shard router, and keeps the shard file current.
 */
import { clusterOfGroup, shardOfGroup } from '../../protocol/cluster/shard-map.ts'
import type { ShardPosition } from '../../protocol/cluster/shard-state.ts'
import { PROTOCOL } from '../../protocol/cluster/versions.ts'
import type { BalancerLink } from '../discovery/balancer-link.ts'
import { DEFAULT_LIMITS } from '../limits/capacity-rules.ts'
import { clientMemoryFor } from '../limits/client-memory.ts'
import type { PeerMessage, ShardView } from '../peers/peer-messages.ts'
import type { Peers } from '../peers/peers.ts'
import { memberOf } from '../raft/config.ts'
import type { Replica } from '../replica/replica.ts'
import { newestPlan } from '../shards/migration/planner.ts'
import { ShardRouter, type ShardRouterOptions } from '../shards/shards.ts'
import { type KnownShards, writeShardFile } from '../shards/topology/shard-file.ts'
import type { MemberOptions } from './member-options.ts'
import type { MemberState } from './member-state.ts'

/** The fraction of client memory available to writes that wait for a leaderless shard. */
const HELD_PART = 1 / 8

export interface ShardingParts {
  readonly state: MemberState
  readonly peers: Peers
  readonly link: BalancerLink
  /** Receives a message that the router has addressed to this server. */
  readonly onOwnMessage: (message: PeerMessage) => void
  /** The servers of other shards, or their addresses, have changed. */
  readonly onAddresses: () => void
  readonly onEnded: ShardRouterOptions['onEnded']
}

export class Sharding {
  readonly #options: MemberOptions
  readonly #parts: ShardingParts
  /** The shard information read from disk, or received on joining. */
  #known: KnownShards | null

  constructor(options: MemberOptions, parts: ShardingParts, known: KnownShards | null) {
    this.#options = options
    this.#parts = parts
    this.#known = known
  }

  /** undefined in an unsharded cluster. */
  get shardCount(): number | undefined {
    return (this.#parts.state.shards ?? this.#known)?.position.count
  }

  /** The number of members of other shards. */
  get elsewhereCount(): number {
    const { state } = this.#parts
    const others = state.shards?.gossip.views.filter((view) => view?.group !== state.group) ?? []
    return others.reduce((count, view) => count + (view?.members.length ?? 0), 0)
  }

  /** Records the shard of a server that joins `cluster`. @param told The load balancer's choice. */
  async savePosition(cluster: string, told?: ShardPosition): Promise<void> {
    const { io, directory, before } = this.#options
    // Load balancers name no shard if one remains. Its members serve until this one catches up.
    const position = told ?? (before ? { index: 0, count: 1 } : null)
    this.#known = position && { position, views: before?.views ?? [] }
    if (this.#known) await writeShardFile(io, directory, cluster, this.#known)
  }

  /** Starts the shard router once the cluster is known to be sharded. */
  maybeStartRouter(replica: Replica): void {
    const { state } = this.#parts
    const position = replica.machine.config.shard ?? this.#known?.position
    const { clusterId } = state.identity
    if (state.shards || !position || clusterId === null) return
    this.#setRouter(this.#createRouter(replica, clusterId, position, this.#known?.views ?? []))
  }

  stopRouter(): void {
    this.#setRouter(null)
  }

  /** Learns of sharding from gossip: this server may lag, or be recovered from older data. */
  learnFrom(message: PeerMessage): void {
    if (message.type !== 'beacon' && message.type !== 'shards' && message.type !== 'views') return
    const { state, peers } = this.#parts
    const views = message.type === 'beacon' ? [] : message.views
    if (views.length === 0 && state.replica && !memberOf(state.replica.raft.config, message.from)) {
      peers.send({ type: 'views', from: state.id, to: message.from, asks: true, views })
    }
    const group = state.identity.clusterId
    const count = newestPlan(views.map((view) => view.state))?.groups.length ?? 1
    const isOurs = views[0] && clusterOfGroup(views[0].group) === clusterOfGroup(group ?? '')
    if (!state.replica || group === null || !isOurs || count === 1) return
    this.#known = { position: { index: shardOfGroup(group), count }, views: [] }
    this.maybeStartRouter(state.replica)
  }

  #createRouter(
    replica: Replica,
    group: string,
    position: ShardPosition,
    views: readonly ShardView[],
  ): ShardRouter {
    const { state, peers, link, onOwnMessage, onAddresses, onEnded } = this.#parts
    const { io, logger, directory, clients, requestTimeoutMs } = this.#options
    const { limits = DEFAULT_LIMITS, protocol = PROTOCOL } = this.#options
    const { clientMemoryBytes = clientMemoryFor(limits.memoryBytes) } = this.#options
    return new ShardRouter({
      io,
      replica,
      group,
      position,
      views,
      requestTimeoutMs,
      protocol,
      self: state.self,
      logger,
      hasBalancer: (sinceMs) => link.isAnswered(sinceMs),
      zones: () => link.zones,
      heldBytesMax: clientMemoryBytes * HELD_PART,
      send: (message) => {
        if (message.to !== state.id) return peers.send(message)
        // A new member that still forwards the requests for its shard may become the leader.
        io.timers.soon(() => state.replica === replica && onOwnMessage(message))
        return true
      },
      flush: () => peers.flush(),
      onAddresses: (views) => {
        onAddresses()
        // A failure is harmless: the file is rewritten on the next change.
        void writeShardFile(io, directory, group, { position, views }).catch(() => {})
      },
      onAnswered: () => clients.flushes.runIfMany(),
      onSettled: () => clients.flushes.run(),
      onEnded,
    })
  }

  #setRouter(shards: ShardRouter | null): void {
    const { state } = this.#parts
    const before = state.shards
    state.shards = shards
    this.#options.gateway.shards = shards // first, so that no request reaches a stopped router
    before?.stop()
  }
}
