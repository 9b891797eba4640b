/** Reshardings, and the faults that are aimed at their steps. */

import { isNewer } from '../../../../../src/protocol/cluster/eviction-settings.ts'
import { HASHES } from '../../../../../src/protocol/cluster/hash-ranges.ts'
import { layoutOf } from '../../../../../src/protocol/cluster/layout.ts'
import type { ServerProcess } from '../../clusters/processes.ts'
import type { World } from '../../environment/world.ts'
import type { FaultAction, FaultContext } from '../context.ts'
import { bothWays, cut, oneWay } from './network.ts'
import { lastingMs, onEachReplica, peersOf, type Strike } from './targets.ts'

const SHARDS_MAX = 4
const BASE_MAX = 6
const SLIVER = HASHES / 64
const HIDDEN_MS = 4_000

export const moveKeys: FaultAction = ({ world, servers }) => reshardRandomly(world, servers)

/**
 * Requests new hash ranges, and sometimes a different number of shards.
 * @param least The minimum number of shards.
 */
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

/** Makes a fault about as long as a migration, and tells the clients of it. */
export function briefly(strike: Strike): Strike {
  return (context, leader) => {
    const { world, cues } = context
    const lastsMs = world.between(50, world.pick([300, 3_000]))
    strike({ ...context, lastsMs }, leader)
    cues.onShardFault?.(lastsMs)
  }
}

export const limitMemory: Strike = (context, leader) => {
  const limit = (bytes: number) => leader.server?.admin.setMemoryLimit(bytes)
  limit((leader.replica?.machine.items.bytes ?? 0) + context.world.pick([0, 20_000]))
  context.endAfter(lastingMs(context), () => limit(Number.POSITIVE_INFINITY))
}

export const cutFromShard: Strike = (context, server) => {
  const { own, others } = sidesOf(context, server)
  const { shard } = context.world.pick(context.servers)
  const unreachable = others.filter((other) => other.shard === shard)
  cut(context, oneWay(own, unreachable))
}

export const isolateShard: Strike = (context, server) => {
  const { own, others } = sidesOf(context, server)
  cut(context, bothWays(own, others))
}

/** A shard elects a new leader, while the other shards can reach only the deposed leader. */
export const hideSuccessor: Strike = (context, leader) => {
  const peers = peersOf(context, leader)
  const { others } = sidesOf(context, leader)
  cut(context, [...bothWays([leader], peers), ...oneWay(peers, others)], HIDDEN_MS)
  context.cues.onShardFault?.(HIDDEN_MS)
  context.cues.onHiddenSuccessor?.(HIDDEN_MS)
}

/** Hides a batch's arrival from its source, while a new plan may migrate the range back. */
export const hideImport: Strike = (context, source) => {
  const { own, others } = sidesOf(context, source)
  const lastsMs = context.world.between(200, 1_000)
  cut(context, oneWay(others, own), lastsMs)
  context.cues.onShardFault?.(lastsMs)
  context.after(10, () => {
    if (context.world.chance(0.3)) reshardRandomly(context.world, context.servers, 2)
    else reshardTowards(context.servers, source.shard)
  })
}

/** Requests ranges that give one shard almost all hashes. */
function reshardTowards(servers: readonly ServerProcess[], favoured: number): void {
  const { admin, replica } = firstLeader(servers)?.server ?? {}
  const length = replica?.machine.config.shard?.moves?.plan?.firsts.length ?? 0
  const firsts = Array.from({ length }, (_, shard) =>
    shard <= favoured ? shard * SLIVER : HASHES - (length - shard) * SLIVER,
  )
  if (favoured < length) admin?.reshard({ firsts })
}

/** For some seconds, the eviction settings do not spread from shard 0. */
export const delaySettings: FaultAction = (context) => {
  if (context.world.chance(0.5)) return false
  let isLate = true
  context.endAfter(context.world.between(4_000, 15_000), () => {
    isLate = false
  })
  onEachReplica(context, (_, { admin, raft }) => {
    const adopt = admin.adoptEviction.bind(admin)
    admin.adoptEviction = (eviction) =>
      isLate && isNewer(eviction, raft.config.eviction) ? false : adopt(eviction)
  })
  return true
}

/** Divides the servers into those of one server's group, and the others. */
function sidesOf(
  { servers }: FaultContext,
  { group }: ServerProcess,
): Record<'own' | 'others', ServerProcess[]> {
  return {
    own: servers.filter((server) => server.group === group),
    others: servers.filter((server) => server.group !== group),
  }
}
