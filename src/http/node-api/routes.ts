/** The routes of `raftcached node` that report and change the view and the shards. */

import { SHARDS_MAX } from '../../protocol/cluster/shard-state.ts'
import type { ShardControl } from '../../server/shards/control.ts'
import type { HttpCall } from '../call.ts'
import type { HttpRoute } from '../routes.ts'
import { orRefuse, readFields, refuse, replyJson } from './answers.ts'

const BODY_BYTES_MAX = 16 * 1024
/** With fewer live nodes, a shard's data would not survive the loss of a node. */
const NODES_PER_SHARD_MIN = 2

export interface LiveNode {
  /** The node's HTTP `host:port`. */
  readonly address: string
  readonly shard: number
}

export interface ClusterView {
  /** In the order of the view. */
  readonly nodes: readonly LiveNode[]
  /** The key count of each shard; null for a shard without a leader. */
  readonly keyCounts: readonly (number | null)[]
}

/** The cluster operations that the routes need. Each throws an Error on failure. */
export interface NodeCluster {
  /** The address of this node. */
  readonly self: string
  look(): Promise<ClusterView>
  /** @returns false if the node is in the view already. */
  add(address: string): Promise<boolean>
  /** @returns false if the node is not in the view. */
  remove(address: string): Promise<boolean>
}

export function shardedClusterRoutes(cluster: NodeCluster, control: ShardControl): HttpRoute[] {
  const shards = '/key-value-store-shard'
  const view = '/key-value-store-view'
  const get = (path: string, handle: (call: HttpCall, sight: ClusterView) => void): HttpRoute => ({
    method: 'GET',
    path,
    handle: (call) =>
      orRefuse(
        call,
        seeing(cluster, (sight) => handle(call, sight)),
      ),
  })
  const change = (
    method: 'PUT' | 'DELETE',
    path: string,
    handle: (call: HttpCall, cluster: NodeCluster, control: ShardControl) => void,
  ): HttpRoute => ({ method, path, handle: (call) => handle(call, cluster, control) })
  return [
    get(`${shards}/shard-ids`, answerShards),
    get(`${shards}/node-shard-id`, (call, sight) => answerOwnShard(call, sight, cluster.self)),
    get(`${shards}/shard-id-members/{id}`, answerMembers),
    get(`${shards}/shard-id-key-count/{id}`, answerKeyCount),
    change('PUT', `${shards}/add-member/{id}`, addMember),
    change('PUT', `${shards}/reshard`, reshard),
    get(view, answerView),
    change('PUT', view, addToView),
    change('DELETE', view, removeFromView),
  ]
}

async function seeing(cluster: NodeCluster, handle: (sight: ClusterView) => void): Promise<void> {
  handle(await cluster.look())
}

function addressesOf(nodes: readonly LiveNode[]): string {
  return nodes.map(({ address }) => address).join()
}

// ---------------------------------------------------------------- shards

function answerShards(call: HttpCall, { keyCounts }: ClusterView): void {
  const message = 'Shard IDs retrieved successfully'
  replyJson(call, 200, { message, 'shard-ids': [...keyCounts.keys()].join() })
}

function answerOwnShard(call: HttpCall, { nodes }: ClusterView, self: string): void {
  const own = nodes.find(({ address }) => address === self)
  if (!own) return refuse(call, 503, 'This node has not joined a shard yet')
  const message = 'Shard ID of the node retrieved successfully'
  replyJson(call, 200, { message, 'shard-id': `${own.shard}` })
}

/** The shard named in the path; null, after replying with 404, if it does not exist. */
function shardIn(call: HttpCall, { keyCounts }: ClusterView): number | null {
  const shard = keyCounts.findIndex((_, index) => `${index}` === call.parameter)
  if (shard !== -1) return shard
  refuse(call, 404, 'Shard ID does not exist')
  return null
}

function answerMembers(call: HttpCall, sight: ClusterView): void {
  const shard = shardIn(call, sight)
  if (shard === null) return
  const members = addressesOf(sight.nodes.filter((node) => node.shard === shard))
  const message = 'Members of shard ID retrieved successfully'
  replyJson(call, 200, { message, 'shard-id-members': members })
}

function answerKeyCount(call: HttpCall, sight: ClusterView): void {
  const shard = shardIn(call, sight)
  if (shard === null) return
  const count = sight.keyCounts[shard] ?? null
  if (count === null) return refuse(call, 503, `Shard ${shard} has no leader to count its keys`)
  const message = 'Key count of shard ID retrieved successfully'
  replyJson(call, 200, { message, 'shard-id-key-count': count })
}

function addMember(call: HttpCall, cluster: NodeCluster, control: ShardControl): void {
  readAddress(call, async (address) => {
    const shard = shardIn(call, await cluster.look())
    if (shard === null) return
    const why = await control.addMember(address, shard)
    if (why !== null) return refuse(call, 503, why)
    replyJson(call, 200, { message: 'Member added to shard ID successfully' })
  })
}

function reshard(call: HttpCall, cluster: NodeCluster, control: ShardControl): void {
  readFields(call, BODY_BYTES_MAX, ({ 'shard-count': count }) => {
    if (count === undefined) return refuse(call, 400, 'Shard count is missing')
    if (typeof count !== 'number' || !Number.isInteger(count) || count < 1) {
      return refuse(call, 400, 'Shard count is not a positive integer')
    }
    call.onStarted?.(`shard-count ${count}`)
    orRefuse(call, runResharding(call, cluster, control, count))
  })
}

async function runResharding(
  call: HttpCall,
  cluster: NodeCluster,
  control: ShardControl,
  count: number,
): Promise<void> {
  const { nodes } = await cluster.look()
  if (nodes.length < NODES_PER_SHARD_MIN * count) {
    const message = 'Not enough nodes to provide fault-tolerance with the given shard count!'
    return replyJson(call, 400, { message })
  }
  if (count > SHARDS_MAX) return refuse(call, 400, `There can be up to ${SHARDS_MAX} shards`)
  const why = await control.reshard(count)
  if (why !== null) return refuse(call, 503, why)
  replyJson(call, 200, { message: 'Resharding done successfully' })
}

// ---------------------------------------------------------------- the view

function answerView(call: HttpCall, { nodes }: ClusterView): void {
  replyJson(call, 200, { message: 'View retrieved successfully', view: addressesOf(nodes) })
}

function addToView(call: HttpCall, cluster: NodeCluster): void {
  readAddress(call, async (address) => {
    if (!(await cluster.add(address))) {
      return refuse(call, 404, 'Socket address already exists in the view')
    }
    replyJson(call, 201, { message: 'Replica added successfully to the view' })
  })
}

function removeFromView(call: HttpCall, cluster: NodeCluster): void {
  readAddress(call, async (address) => {
    if (!(await cluster.remove(address))) {
      return refuse(call, 404, 'Socket address does not exist in the view')
    }
    replyJson(call, 200, { message: 'Replica deleted successfully from the view' })
  })
}

function readAddress(call: HttpCall, done: (address: string) => Promise<void>): void {
  readFields(call, BODY_BYTES_MAX, ({ 'socket-address': address }) => {
    if (address === undefined) return refuse(call, 400, 'Socket address is missing')
    if (typeof address !== 'string' || !/^[^\s,/]+:\d{1,5}$/.test(address)) {
      return refuse(call, 400, 'Socket address is not like 10.10.0.2:8080')
    }
    call.onStarted?.(`socket-address ${address}`)
    orRefuse(call, done(address))
  })
}
