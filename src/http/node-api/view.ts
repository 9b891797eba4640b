/**
 * The view of a `raftcached node` process: lists, adds and removes nodes.
 *
 * A node is in the view while its server is a live member. A running server joins automatically,
 * so adding a node only waits for that. A previously deleted node must be asked to restart first.
 */
import { changeShardOf } from '../../admin/ask-leader.ts'
import type { ClusterAccess } from '../../admin/cluster.ts'
import { explain } from '../../admin/explain.ts'
import { observe } from '../../admin/observe.ts'
import { isMember } from '../../admin/observed-shard.ts'
import { type Overview, overviewOf } from '../../admin/overview.ts'
import { reshardCluster } from '../../admin/reshard.ts'
import { addressText, type Io, sleep } from '../../io/io.ts'
import type { Logger } from '../../io/logger.ts'
import type { ShardControl } from '../../server/shards/control.ts'
import { shared } from '../shared.ts'
import { type NodePlan, socketAddressOf } from './ports.ts'
import type { ClusterView, NodeCluster } from './routes.ts'

/** The error that a node returns while its server is stopped. */
export const DELETED =
  'this node was deleted from the view: PUT /key-value-store-view adds it again'
/** Joining takes longer than leaving, because the server must catch up. */
const ADD_MS = 10_000
const REMOVE_MS = 5_000
/** Waiting for resharding fails after this long without progress. */
const RESHARD_MS = 20_000
const LOOK_MS = 200
/** How many addresses are remembered in addition to the configured view. */
const SEEN_MAX = 64

/** This node's server, which leaves the cluster when the node is deleted from the view. */
export interface NodeMembership {
  hasLeft(): boolean
  begin(): Promise<void>
}

export interface ClusterOfNodesOptions {
  readonly io: Io
  readonly logger: Logger
  readonly plan: NodePlan
  readonly membership: NodeMembership
}

export class ClusterOfNodes implements NodeCluster, ShardControl {
  readonly self: string
  readonly #options: ClusterOfNodesOptions
  readonly #cluster: ClusterAccess
  readonly #overview: () => Promise<Overview>
  /** Nodes seen in the view since startup. Requests go only to these and the configured nodes. */
  readonly #seen = new Set<string>()

  constructor(options: ClusterOfNodesOptions) {
    const { io, plan } = options
    this.#options = options
    this.self = addressText(plan.self.http)
    this.#cluster = { asked: [plan.self.client], whom: 'server', io, servers: io }
    this.#overview = shared({
      clock: io.clock,
      forMs: 0,
      rememberedMs: 0,
      make: async () => overviewOf(await observe(this.#cluster, new Map())),
    })
  }

  async look(): Promise<ClusterView> {
    const overview = await this.#look()
    const sight = clusterViewOf(overview, this.#options.plan.view)
    for (const { address } of sight.nodes) {
      if (this.#seen.size < SEEN_MAX) this.#seen.add(address)
    }
    return sight
  }

  async #look(): Promise<Overview> {
    if (this.#options.membership.hasLeft()) {
      throw new Error(DELETED)
    }
    const overview = await this.#overview()
    if (overview.cluster !== null) return overview
    throw new Error(overview.whyNoLeader ?? 'this node has not joined the others yet')
  }

  async add(address: string): Promise<boolean> {
    const { membership, plan } = this.#options
    if (address === this.self && membership.hasLeft()) await membership.begin()
    else if (await this.#has(address)) return false
    else if (address !== this.self && (plan.view.includes(address) || this.#seen.has(address))) {
      askToBegin(address)
    }
    const why = `no node at ${address} has joined: start one there with raftcached node`
    await this.#until(() => this.#has(address), ADD_MS, why)
    return true
  }

  async remove(address: string): Promise<boolean> {
    const { logger, membership } = this.#options
    if (!(await this.#has(address))) return false
    const { members } = await this.#look()
    const id = members.find((member) => socketAddressOf(member) === address)?.id
    if (id === undefined) return false
    const say = (line: string) => logger.info({}, `removing ${address}: ${line}`)
    await changeShardOf(this.#cluster, id, `remove-server ${id} anyway`, REMOVE_MS, say).catch(
      (error) => {
        throw new Error(`${address} stays in the view: server ${id} ${explain(error)}`)
      },
    )
    const isGone = async () => membership.hasLeft() || !(await this.#has(address))
    await this.#until(isGone, REMOVE_MS, `${address} is removed, and still answers: stop it`)
    return true
  }

  async reshard(count: number): Promise<string | null> {
    const say = (line: string) => this.#options.logger.info({}, `resharding: ${line}`)
    return reshardCluster(this.#cluster, count, RESHARD_MS, say).then(() => null, explain)
  }

  async addMember(address: string, shard: number): Promise<string | null> {
    const say = (line: string) => this.#options.logger.info({}, `moving ${address}: ${line}`)
    const shardNow = async () => {
      const { nodes } = await this.look()
      return nodes.find((node) => node.address === address)?.shard
    }
    if ((await shardNow()) === undefined) await this.add(address)
    if ((await shardNow()) === shard) return null
    const { members } = await this.#look()
    const id = members.find((member) => socketAddressOf(member) === address)?.id
    if (id === undefined)
      return `no node at ${address} has joined: start one there with raftcached node`
    try {
      await changeShardOf(this.#cluster, id, `move-server ${id} ${shard}`, ADD_MS, say)
      const why = `${address} has left its shard, and not joined shard ${shard} yet`
      await this.#until(async () => (await shardNow()) === shard, ADD_MS, why)
      return null
    } catch (error) {
      return explain(error)
    }
  }

  async #has(wanted: string): Promise<boolean> {
    const { nodes } = await this.look()
    return nodes.some(({ address }) => address === wanted)
  }

  /** @throws Error with `why` on timeout. */
  async #until(test: () => Promise<boolean>, forMs: number, why: string): Promise<void> {
    const { clock, timers } = this.#options.io
    const endMs = clock.monotonicMs() + forMs
    while (!(await test().catch(() => false))) {
      if (clock.monotonicMs() > endMs) throw new Error(why)
      await sleep(timers, LOOK_MS)
    }
  }
}

/** Ignores the reply: the view shows whether the node restarted. */
function askToBegin(address: string): void {
  void fetch(`http://${address}/key-value-store-view`, {
    method: 'PUT',
    body: JSON.stringify({ 'socket-address': address }),
    signal: AbortSignal.timeout(ADD_MS),
  }).catch(() => {})
}

export function clusterViewOf(
  { members, leader, shards }: Overview,
  view: readonly string[],
): ClusterView {
  const rank = (address: string) => {
    const rank = view.indexOf(address)
    return rank === -1 ? view.length : rank
  }
  const nodes = members
    .filter((member) => isMember(member) && member.alive === true)
    .map((member) => ({ address: socketAddressOf(member), shard: member.shard ?? 0 }))
    .sort((a, b) => rank(a.address) - rank(b.address) || (a.address < b.address ? -1 : 1))
  const leaders = shards?.map((shard) => shard.leader) ?? [leader]
  const keyCounts = leaders.map((id) => members.find((member) => member.id === id)?.items ?? null)
  return { nodes, keyCounts }
}
