/**
 * Where the parts of a node of `store node` listen. Pure.
 *
 * All follows from the address at which a node answers HTTP, so that each node finds the others, and the
 * load balancers, by the list of all nodes alone.
 */

import { type Address, addressText, isEveryAddress } from '../../io/io.ts'

/** The ports of a node go down from that for HTTP in steps, or up where there is no room below. */
const STEP = 1_000
const LOWEST_PORT = 1_024
/** So many nodes, the first of the view, have a load balancer. */
const BALANCERS_MAX = 3

export interface NodePlaces {
  readonly http: Address
  /** For memcached clients. */
  readonly client: Address
  readonly peer: Address
  /** Of the load balancer, if the node has one. */
  readonly balancerClient: Address
  readonly balancerServer: Address
}

export function placesOf(http: Address): NodePlaces {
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

/** Where a server that belongs to a node answers HTTP, as `host:port`. */
export function socketAddressOf(server: { cip: string; cport: number; sport: number }): string {
  return addressText({ host: server.cip, port: 2 * server.cport - server.sport })
}

export interface NodePlan {
  readonly self: NodePlaces
  /** The socket addresses of all nodes, in their order. */
  readonly view: readonly string[]
  /** Where servers find the load balancers. */
  readonly balancers: readonly Address[]
  readonly hasBalancer: boolean
}

/**
 * @param shardCount How many shards a new cluster gets; undefined for a node that is added to one.
 * @throws Error if a new cluster could not begin like that.
 */
export function planOf(self: Address, nodes: readonly Address[], shardCount?: number): NodePlan {
  const own = addressText(self)
  const byAddress = new Map(nodes.map((node) => [addressText(node), placesOf(node)]))
  const view = [...byAddress.keys()]
  const places = [...byAddress.set(own, placesOf(self)).values()]
  const everywhere = places.find(({ http }) => isEveryAddress(http.host))
  if (everywhere) {
    const { host } = everywhere.http
    throw new Error(`other nodes can't reach ${host}: give each node an address of its own`)
  }
  if (view.length === 0)
    throw new Error('the view names no node: list the addresses of all of them')
  refuseClashes(places)
  if (shardCount !== undefined && view.length < 2 * shardCount) {
    const needed = `${shardCount === 1 ? 'one shard needs' : `${shardCount} shards need`} ${2 * shardCount}`
    throw new Error(`${needed} nodes, and the view has ${view.length}: ask for fewer shards`)
  }
  const first = view.slice(0, BALANCERS_MAX)
  return {
    self: placesOf(self),
    view,
    balancers: places.slice(0, first.length).map(({ balancerServer }) => balancerServer),
    hasBalancer: first.includes(own),
  }
}

/** Nodes on one host need ports that are no multiple of 1000 apart. */
function refuseClashes(places: readonly NodePlaces[]): void {
  const users = new Map<string, string>()
  for (const node of places) {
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
