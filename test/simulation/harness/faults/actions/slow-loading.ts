/**
 * Servers restart and take seconds to load their data. Sometimes all of them do, while the load
 * balancers lose their disks and empty servers start: those must not form a second cluster.
 */
import { clusterOfGroup } from '../../../../../src/protocol/cluster/shard-map.ts'
import { fail } from '../../checks/invariants.ts'
import { ServerProcess } from '../../clusters/processes.ts'
import { SETTINGS } from '../../clusters/small-cluster.ts'
import type { Cluster, FaultAction, FaultContext } from '../context.ts'

const WHOLE_CLUSTER_RATIO = 0.3
const POLL_MS = 100
/** Servers register every second, so a load balancer knows any that is reachable this long. */
const HEARD_MS = 1_500
/** Empty servers run until this long after the restart. */
const EMPTY_UNTIL_MS = 6_000
/** Loading goes on for this long after that, or a leader would add the stopped empty servers. */
const FORGOTTEN_MS = 2_000

export const loadSlowly: FaultAction = (context) => {
  const { world, servers, isStopped } = context
  const haveData = servers.every(
    ({ replica, copy }) => !copy && (replica?.raft.log.lastIndex ?? 0) > 0,
  )
  if (haveData && context.balancers.length > 0 && world.chance(WHOLE_CLUSTER_RATIO)) {
    restartBesideEmptyServers(context)
    return true
  }
  const server = world.pick(servers)
  if (!server.replica) return false
  const untilMs = world.nowMs + world.between(1_000, 8_000)
  server.host.isLoadDelayed = () => world.nowMs < untilMs && !isStopped()
  server.kill(world.between(50, 500))
  return true
}

export function restartBesideEmptyServers(
  context: Cluster & Pick<FaultContext, 'isStopped'>,
): void {
  const { world, servers, balancers, isStopped } = context
  const cluster = clusterOfGroup(servers[0]?.group ?? '')
  const endMs = world.nowMs + EMPTY_UNTIL_MS
  let loadsUntilMs = Number.POSITIVE_INFINITY
  for (const server of servers) {
    server.host.isLoadDelayed = () => world.nowMs < loadsUntilMs
    server.kill(world.between(50, 500))
  }
  for (const balancer of balancers) {
    balancer.kill(world.between(50, 500))
    balancer.forgetDisk()
  }
  let empty: readonly ServerProcess[] = []
  let paths = ''
  let pathsSinceMs = world.nowMs
  const poll = () => {
    const founder = empty.find(({ group }) => group !== null && clusterOfGroup(group) !== cluster)
    if (founder) {
      fail('no second cluster forms', `${founder.host.name} in ${founder.group} beside ${cluster}`)
    }
    // If other faults hide all servers with data from a load balancer, it may form a cluster.
    const now = describePaths(context)
    const isInterrupted = now !== paths && empty.length > 0
    if (isInterrupted || isStopped() || world.nowMs >= endMs) {
      for (const server of empty) server.retire()
      loadsUntilMs = world.nowMs + FORGOTTEN_MS
      return
    }
    if (now !== paths) pathsSinceMs = world.nowMs
    paths = now
    if (paths !== '' && empty.length === 0 && world.nowMs - pathsSinceMs >= HEARD_MS) {
      empty = startEmptyServers(context)
    }
    world.after(POLL_MS, poll)
  }
  poll()
}

/**
 * Names the load balancers' processes, and a loading server whose datagrams reach all of them.
 * @returns an empty text if there is no such server.
 */
function describePaths({ network, servers, balancers }: Cluster): string {
  const { lossRatio, spikeRatio } = network.weather
  if (lossRatio > 0 || spikeRatio > 0 || network.areNamesSilent()) return ''
  const loading = servers.find(({ host }) => {
    const isCut = balancers.some((balancer) => network.isCut(host.name, balancer.host.name))
    return host.loadingEpoch === host.epoch && !host.isPaused && !isCut
  })
  if (!loading || balancers.some(({ host }) => !host.isUp || host.isPaused)) return ''
  return [loading, ...balancers].map(({ host }) => `${host.name} ${host.epoch}`).join()
}

/** Starts enough servers for a new cluster. */
function startEmptyServers(context: Cluster): ServerProcess[] {
  const { world, network, balancers } = context
  const names = balancers.map(({ host }) => host.name)
  return Array.from({ length: 2 * (balancers[0]?.shards ?? 1) }, (_, at) => {
    const name = `empty${at + 1}-${Math.floor(world.nowMs)}`
    const server = new ServerProcess(world, network, name, names, SETTINGS, () => {})
    server.startAfter(0)
    return server
  })
}
