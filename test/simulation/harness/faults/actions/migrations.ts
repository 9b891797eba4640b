/** Requests a resharding, with new hash ranges and sometimes a different number of shards. */
import { layoutOf } from '../../../../../src/protocol/cluster/layout.ts'
import type { ServerProcess } from '../../clusters/processes.ts'
import type { World } from '../../environment/world.ts'
import type { FaultAction } from '../context.ts'

const SHARDS_MAX = 4
const BASE_MAX = 6

export const moveKeys: FaultAction = ({ world, servers }) => reshardRandomly(world, servers)

/** @param least The minimum number of shards. */
export function reshardRandomly(
  world: World,
  servers: readonly ServerProcess[],
  least = 1,
): boolean {
  const { admin, replica } = firstLeader(servers)?.server ?? {}
  if (!admin || !replica) return false
  const { plan } = replica.machine.config.shard?.moves ?? {}
  const before = plan?.firsts.length ?? replica.machine.config.shard?.count ?? 1
  const most = Math.min(SHARDS_MAX, Math.floor(servers.length / 2))
  const count = world.chance(0.2) ? world.integer(least, most) : before
  const others = Array.from({ length: count - 1 }, () => Math.floor(world.between(0, 2 ** 32)))
  const contiguous = { firsts: [0, ...others.sort((a, b) => a - b)] }
  // Another base moves keys even if the count stays, and gives each shard several ranges.
  const derived = layoutOf(count, world.integer(1, BASE_MAX))
  const wanted = world.chance(0.1) ? null : world.pick([count, contiguous, derived, derived])
  return admin.reshard(wanted).isRefused !== true
}

export function reshardTo(servers: readonly ServerProcess[], count: number): boolean {
  const result = firstLeader(servers)?.server?.admin.reshard(count)
  return result !== undefined && result.isRefused !== true
}

function firstLeader(servers: readonly ServerProcess[]): ServerProcess | undefined {
  return servers.find(({ shard, replica }) => shard === 0 && replica?.raft.role === 'leader')
}
