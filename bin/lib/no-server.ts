/** Tells the user of a command without an address what runs on this machine instead of raftcached. */
import { addressText, type Io } from '../../src/io/io.ts'
import { STANDALONE } from '../../src/options/defaults.ts'
import { isInDedicatedCluster, isMemcached, isRefused } from './standalone.ts'

/** @returns null in a dedicated cluster, whose operator needs the error about the load balancer. */
export async function whyNoServer(io: Io): Promise<string | null> {
  if (isInDedicatedCluster()) return null
  const address = addressText(STANDALONE)
  if (await isRefused(io, STANDALONE))
    return `no server runs at ${address}: start one with raftcached serve, or give its address with --server`
  return (await isMemcached(io, STANDALONE))
    ? `only memcached runs at ${address}: to replace it, run sudo raftcached takeover`
    : `the program at ${address} was not recognized: if it is raftcached, add --server ${address}`
}
