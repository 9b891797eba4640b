/** Faults that end or pause servers and load balancers. */
import { CRASH_POLICIES } from '../../../../support/io/memory-disk.ts'
import { Load } from '../../clients/load.ts'
import type { Process } from '../../clusters/processes.ts'
import type { FaultAction } from '../context.ts'
import {
  downMs,
  lastingMs,
  onBalancer,
  onLeader,
  onRunning,
  peersOf,
  type Strike,
} from './targets.ts'

/** Few keys, because each digest of a replica reads all of them. */
const LOAD_KEYS = 10
/** The number of servers that remain after scaling down. */
const STAYING = 3

export const kill: Strike<Process> = (context, process) => process.kill(downMs(context))

export const killForLong: Strike<Process> = ({ world }, process) =>
  process.kill(world.between(5_000, 20_000))

export const losePower: Strike = (context, server) =>
  server.losePower(context.world.pick(CRASH_POLICIES), downMs(context))

export const stopCleanly: Strike = (context, server) => server.stopCleanly(downMs(context))

export const upgrade: Strike = (_, server) => server.upgrade()

/** The server mostly returns while the election or change that it took part in still goes on. */
export const crashBriefly: Strike = (context, server) => {
  const { world } = context
  const lastsMs = world.chance(0.7) ? world.between(10, 300) : downMs(context)
  const crash = world.pick([kill, losePower])
  crash({ ...context, lastsMs }, server)
}

/** Pauses the process, or suspends its machine, which also stops the monotonic clock. */
export const pause: Strike<Process> = (context, { host }) => {
  const { epoch } = host
  if (context.world.chance(0.4)) host.suspend()
  else host.pause()
  context.endAfter(lastingMs(context), () => {
    if (host.epoch === epoch) host.resume()
  })
}

/** A pause that may outlast a session. */
export const pauseForLong: FaultAction = (context) => {
  const { world, servers } = context
  if (servers.some(({ host }) => host.isPaused)) return false
  const action = world.pick([onLeader(pause), onRunning(pause)])
  return action({ ...context, lastsMs: world.between(10_000, 90_000) })
}

/** If the survivor leads, it refuses writes for a while and then accepts later writes. */
export const killPeers: Strike = (context, survivor) => {
  const lastsMs = context.world.between(1_000, 3_500)
  for (const peer of peersOf(context, survivor)) if (peer.host.isUp) peer.kill(lastsMs)
}

/** Kills one or all load balancers, and sometimes erases their disks. */
export const loseBalancers: FaultAction = ({ world, balancers }) => {
  for (const balancer of world.chance(0.5) ? balancers : [world.pick(balancers)]) {
    balancer.kill(world.between(100, 15_000))
    if (world.chance(0.3)) balancer.forgetDisk()
  }
  return true
}

/** Replaces a load balancer and its disk. The servers register with the new load balancer. */
export const replaceBalancer: FaultAction = (context) => {
  const haveJoined = context.servers.every(({ replica }) => (replica?.raft.log.lastIndex ?? 0) > 0)
  const replace = onBalancer((_, balancer) => {
    kill(context, balancer)
    balancer.forgetDisk()
  })
  return haveJoined && replace(context)
}

/** Restarts a follower while a client writes at full speed. */
export const returnUnderLoad: FaultAction = ({ world, network, servers, endAfter }) => {
  if (!world.chance(0.3)) return false // costs as much as several seconds of a normal run
  const followers = servers.filter(({ replica }) => replica?.raft.role === 'follower')
  if (followers.length === 0) return false
  const load = new Load(world, network, 'load', servers, LOAD_KEYS)
  endAfter(world.between(1_000, 3_000), () => {
    load.isStopped = true
  })
  world.pick(followers).kill(world.between(200, 1_500))
  return true
}

/** Servers beyond the third stop gracefully, together or in turn, and return much later. */
export const scaleDown: FaultAction = ({ world, servers, isStopped }) => {
  const { group } = world.pick(servers)
  const running = servers.filter((server) => server.replica && server.group === group)
  const leaving = world.shuffle(running).slice(STAYING)
  const stepMs = world.pick([0, 20, 1_000])
  for (const [at, server] of leaving.entries()) {
    world.after(at * stepMs, () => {
      if (!isStopped()) server.stopCleanly(world.between(3_000, 12_000))
    })
  }
  return leaving.length > 0
}
