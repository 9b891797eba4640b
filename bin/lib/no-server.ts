/** Tells the user of a command without an address what runs on this machine, and what is missing. */
import { type Address, addressText, type Io } from '../../src/io/io.ts'
import { STANDALONE } from '../../src/options/defaults.ts'
import { defaultsOf } from '../../src/options/table.ts'
import { isInDedicatedCluster, isRefused, statsAt } from './standalone.ts'

/**
 * @param balancer The address that has refused the connection.
 * @returns null if systemd runs a dedicated cluster, whose operator needs the original error.
 */
export async function whyNoServer(io: Io, balancer: Address): Promise<string | null> {
  if (isInDedicatedCluster()) return null
  const [member, isFree, stats] = await Promise.all([
    findDedicatedServer(io),
    isRefused(io, STANDALONE),
    statsAt(io, STANDALONE),
  ])
  const [lb, address] = [balancer, STANDALONE].map(addressText)
  if (member) {
    const server = addressText(member)
    return `no load balancer runs at ${lb}, but a server of a cluster runs at ${server}: start the load balancer with raftcached addlb, give its address with --lb, or add --server ${server}`
  }
  if (isFree)
    return `no server runs at ${address}, and no load balancer at ${lb}: start yours again, or give its address with --server or --lb; for a new store, run raftcached serve`
  // Only memcached reports a version of libevent.
  return stats?.has('libevent')
    ? `only memcached runs at ${address}: to replace it, run sudo raftcached takeover`
    : `the program at ${address} was not recognized: if it is raftcached, add --server ${address}`
}

/** A server that registers with a load balancer, on one of the default ports of a local cluster. */
async function findDedicatedServer(io: Io): Promise<Address | undefined> {
  const { cip: host, cport, servers } = defaultsOf('up')
  const addresses = Array.from({ length: servers }, (_, k) => ({ host, port: cport + k }))
  const stats = await Promise.all(addresses.map((address) => statsAt(io, address)))
  return addresses.find((_, at) => (stats[at]?.get('load_balancers') ?? '-') !== '-')
}
