/** Faults that take a server's data or vote away. They strike only while a quorum has the data. */

import { EMPTY_CONFIG, voterIds } from '../../../../../src/server/raft/config.ts'
import { fail } from '../../checks/invariants.ts'
import { DATA, type ServerProcess } from '../../clusters/processes.ts'
import type { FaultAction, FaultContext } from '../context.ts'
import { slowDown } from './disks.ts'
import { downMs, onLeader, peersOf } from './targets.ts'

/** How long a requested removal may take. */
const REMOVAL_MS = 6_000
const POLL_MS = 20
/** A server notices the loss of its files within this time. */
const NOTICED_MS = 1_000

/** Destroys a server's data. The server returns with a new identity. */
export const swapDisk: FaultAction = (context) => {
  const server = pickLosable(context)
  server?.swapDisk(downMs(context))
  return server !== null
}

/** Corrupts a file. In the log, only before the last seal: later, it looks like a torn write. */
export const flipBit: FaultAction = (context) => {
  const { world } = context
  const server = pickLosable(context)
  if (!server) return false
  const { disk } = server.host
  const files = disk.files().filter((path) => path.startsWith(DATA) && !path.endsWith('/lock'))
  const lastLog = files.filter((path) => path.endsWith('.log')).at(-1)
  if (!lastLog) return false
  const path = world.pick(files)
  const bytes = disk.bytes(path)
  const end = path === lastLog ? bytes.lastIndexOf('\nseal ') : bytes.length
  if (end < 1) return false
  const offset = world.integer(0, end - 1)
  world.trace('!', () => `a bit of ${server.host.name} ${path} at ${offset}`)
  disk.flipBit(path, offset, world.integer(0, 7))
  server.isCorrupt = true
  server.kill(downMs(context))
  return true
}

/**
 * Deletes a running member's data directory, or replaces it by a copy. The server has to stop, and
 * then gets an empty disk.
 */
export const loseFiles: FaultAction = (context) => {
  const { world } = context
  const server = pickLosable(context)
  if (!server?.server?.replica) return false
  const { host } = server
  const { epoch, disk } = host
  world.trace(host.name, () => 'loses its files')
  server.isCorrupt = true // what it acknowledges until it notices is lost with its disk
  server.hasLostFiles = true
  disk.detachFiles(world.chance(0.5))
  let runningMs = 0
  const poll = () => {
    if (host.epoch !== epoch || !host.isUp || server.replica === null || server.server?.isStopped) {
      server.hasLostFiles = false
      server.isCorrupt = false
      return server.swapDisk(world.between(50, 1_500))
    }
    if (!host.isPaused) runningMs += POLL_MS
    if (runningMs > NOTICED_MS) fail('a member stops once its files are gone', host.name)
    world.after(POLL_MS, poll)
  }
  poll()
  return true
}

/** Removes a server from the cluster. It rejoins after its restart. */
export const removeMember: FaultAction = ({ target, ...context }) => {
  const { world, servers } = context
  const server = target ?? world.pick(servers)
  const { id } = server
  if (id === null || lostCountOf(servers) > 0) return false
  server.leavesUntilMs = world.nowMs + REMOVAL_MS
  const request = onLeader((_, { replica }) => replica?.admin.remove(id))
  if (!request(context)) return false
  // The server that leaves is then the first to acknowledge each entry, which must not count.
  if (world.chance(0.7)) {
    for (const peer of peersOf(context, server)) if (!peer.isLeader) slowDown(context, peer)
  }
  world.after(1_000, () => request(context))
  return true
}

/** Picks a server, and returns it only if it may safely lose its data. */
function pickLosable(context: FaultContext): ServerProcess | null {
  const { world, servers } = context
  const sound = servers.filter(({ isCorrupt }) => !isCorrupt)
  if (sound.length === 0 || !world.chance(0.6)) return null
  const server = world.pick(sound)
  return mayLoseOne(context, server.group) ? server : null
}

/**
 * Whether one more voter of a shard may lose its data: the others must form a quorum that has it,
 * even if a voter is being removed. A copied disk needs all other voters to confirm it.
 */
function mayLoseOne(context: FaultContext, group: string | null): boolean {
  const servers = context.servers.filter((each) => each.group === group)
  const configs = servers.map(({ replica }) => replica?.raft.config ?? EMPTY_CONFIG)
  const isComplete = configs.some(({ members }) => members.length >= servers.length)
  const voterCount = Math.min(...configs.map((config) => voterIds(config).length))
  const lostCount = lostCountOf(servers)
  const isShrinking =
    context.servers.some(({ leavesUntilMs }) => context.world.nowMs < leavesUntilMs) ||
    configs.some(({ floor }) => floor < 3)
  const isCalm = servers.every(({ host }) => host.isUp && !host.isPaused)
  const isCopied = servers.some(({ copy }) => copy !== null)
  if (!isComplete || isShrinking || isCopied || (lostCount > 0 && !isCalm)) return false
  return 2 * (lostCount + 1) < voterCount
}

/** Counts a shard's voters whose disks are lost or corrupt. */
function lostCountOf(servers: readonly ServerProcess[]): number {
  const running = new Set(servers.map(({ id }) => id))
  const isGone = (id: string) => !running.has(id)
  const configs = servers.map(({ replica }) => replica?.raft.config ?? EMPTY_CONFIG)
  const goneCount = Math.max(0, ...configs.map((config) => voterIds(config).filter(isGone).length))
  return goneCount + servers.filter(({ isCorrupt }) => isCorrupt).length
}
