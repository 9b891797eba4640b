/**
 * The ports of a `raftcached node` process. All are derived from its HTTP address, so the list of
 * nodes is enough to find every peer and load balancer. Pure.
 */

import { type Address, addressText, isWildcardAddress } from '../../io/io.ts'

/** A node's ports step down from its HTTP port, or up if that would reach privileged ports. */
const STEP = 1_000
const LOWEST_PORT = 1_024
/** The first nodes of the view, up to this many, also run a load balancer. */
const BALANCERS_MAX = 3

export interface NodeAddresses {
  readonly http: Address
  /** For memcached clients. */
  readonly client: Address
  readonly peer: Address
  /** Used only if the node runs a load balancer. */
  readonly balancerClient: Address
  readonly balancerServer: Address
}

export function nodeAddressesOf(http: Address): NodeAddresses {
  const { host, port } = http
  const step = port - 4 * STEP >= LOWEST_PORT ? -STEP : STEP
  return {
    http,
    client: { host, port: port + step },
    peer: { host, port: port + 2 * step },
    balancerClient: { host, port: port + 3 * step },
    balancerServer: { host, port: port + 4 * step },
  }
}

/** The HTTP `host:port` of the node that runs this server. */
export function socketAddressOf(server: { cip: string; cport: number; sport: number }): string {
  return addressText({ host: server.cip, port: 2 * server.cport - server.sport })
}

export interface NodePlan {
  readonly self: NodeAddresses
  /** The socket addresses of all nodes, in order. */
  readonly view: readonly string[]
  /** Where servers find the load balancers. */
  readonly balancers: readonly Address[]
  readonly hasBalancer: boolean
}

/**
 * @param shardCount The shard count of a new cluster; undefined when joining an existing cluster.
 * @throws Error if the addresses or the shard count are unusable.
 */
export function nodePlanOf(
  self: Address,
  nodes: readonly Address[],
  shardCount?: number,
): NodePlan {
  const own = addressText(self)
  const byAddress = new Map(nodes.map((node) => [addressText(node), nodeAddressesOf(node)]))
  const view = [...byAddress.keys()]
  const allAddresses = [...byAddress.set(own, nodeAddressesOf(self)).values()]
  const everywhere = allAddresses.find(({ http }) => isWildcardAddress(http.host))
  if (everywhere) {
    const { host } = everywhere.http
    throw new Error(`other nodes can't reach ${host}: give each node an address of its own`)
  }
  if (view.length === 0)
    throw new Error('the view names no node: list the addresses of all of them')
  refuseClashes(allAddresses)
  if (shardCount !== undefined && view.length < 2 * shardCount) {
    const needed = `${shardCount === 1 ? 'one shard needs' : `${shardCount} shards need`} ${2 * shardCount}`
    throw new Error(`${needed} nodes, and the view has ${view.length}: ask for fewer shards`)
  }
  const first = view.slice(0, BALANCERS_MAX)
  return {
    self: nodeAddressesOf(self),
    view,
    balancers: allAddresses.slice(0, first.length).map(({ balancerServer }) => balancerServer),
    hasBalancer: first.includes(own),
  }
}

/** The HTTP ports of nodes on one host must not be a small multiple of 1000 apart. */
function refuseClashes(allAddresses: readonly NodeAddresses[]): void {
  const users = new Map<string, string>()
  for (const node of allAddresses) {
    const name = addressText(node.http)
    for (const address of Object.values(node)) {
      const where = addressText(address)
      const other = users.get(where)
      if (other !== undefined) {
        throw new Error(`nodes ${other} and ${name} would both use ${where}: give one another port`)
      }
      users.set(where, name)
    }
  }
}
