/** Requests a resharding, with new hash ranges and sometimes a different number of shards. */
import { equalFirsts } from '../../../src/protocol/cluster/shard-map.ts'
import type { ServerProcess } from '../cluster.ts'
import type { World } from '../world.ts'
import type { Fault } from './setting.ts'

const SHARDS_MAX = 4

export const moveKeys: Fault = ({ world, servers }) => divideAnew(world, servers)

/** @param least The minimum number of shards. */
export function divideAnew(world: World, servers: readonly ServerProcess[], least = 1): boolean {
  const first = servers.find(({ shard, node }) => shard === 0 && node?.raft.role === 'leader')
  const { gateway, node } = first?.server ?? {}
  if (!gateway || !node) return false
  const { plan } = node.machine.config.shard?.moves ?? {}
  const before = plan?.firsts.length ?? node.machine.config.shard?.count ?? 1
  const most = Math.min(SHARDS_MAX, Math.floor(servers.length / 2))
  const count = world.chance(0.2) ? world.integer(least, most) : before
  const others = Array.from({ length: count - 1 }, () => Math.floor(world.between(0, 2 ** 32)))
  const drawn = [0, ...others.sort((a, b) => a - b)]
  const wanted = world.chance(0.1) ? null : world.chance(0.3) ? equalFirsts(count) : drawn
  return gateway.divide(wanted).isRefused !== true
}
