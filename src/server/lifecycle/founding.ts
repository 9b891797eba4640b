/** Creates the cluster that a list of peers has chosen this server to found. */
import { ALL_KEYS } from '../../protocol/cluster/eviction-settings.ts'
import { identify } from '../identify.ts'
import type { ServerOptions } from '../options.ts'
import { createCluster } from '../replica/open.ts'
import { advertisedAddress } from './member-options.ts'

/** Like `identify`, but a directory without a cluster gets the cluster of the token. */
export async function identifyFounder(
  options: ServerOptions,
  clusterId: string,
): ReturnType<typeof identify> {
  const { io, logger, directory, startOptions: given = { evicts: true } } = options
  const found = await identify(options)
  if (found.identity.clusterId !== null) return found
  const self = { id: found.identity.serverId, ...advertisedAddress(options) }
  // Like memcached and a single server, the cluster evicts unless it is told not to.
  const startOptions = { ...given, evict: given.evict ?? (given.evicts ? [ALL_KEYS] : undefined) }
  const founder = { io, directory, self, clusterId, startOptions, isForming: true } as const
  const identity = await createCluster(founder)
  logger.info({}, `all peers are empty: founding cluster ${clusterId} as server ${self.id}`)
  return { ...found, identity }
}
