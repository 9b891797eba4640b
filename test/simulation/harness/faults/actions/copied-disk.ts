/** Copies a server's disk, and starts the copy alongside the original or instead of it. */

import { voterIds } from '../../../../../src/server/raft/config.ts'
import type { ServerProcess } from '../../clusters/processes.ts'
import type { FaultAction } from '../context.ts'
import { kill, pause } from './processes.ts'

/** With fewer voters, only an operator could confirm the copy, or remove its former ID. */
const VOTERS_MIN = 3

export const startDuplicate: FaultAction = (context) => {
  const { world, servers } = context
  if (!areWhole(servers)) return false
  const server = world.pick(servers)
  server.startCopy(world.chance(0.5))
  if (world.chance(0.5)) return true
  // Make the original unreachable for a while.
  context.after(world.between(0, 3_000), () => {
    if (!server.copy || !server.host.isUp) return
    const strike = world.pick([kill, pause])
    strike({ ...context, lastsMs: world.between(1_000, 10_000) }, server)
  })
  return true
}

export const restoreCopy: FaultAction = ({ world, servers, isStopped }) => {
  if (!areWhole(servers)) return false
  const server = world.pick(servers)
  const { host, id } = server
  const copied = host.disk.copied(host.diskOptions, false)
  world.after(world.chance(0.5) ? 0 : world.between(100, 5_000), () => {
    const isStill = servers.includes(server) && server.id === id && areWhole(servers)
    if (isStill && !isStopped()) server.restoreCopy(copied, world.between(50, 1_500))
  })
  return true
}

/** All voters must be healthy: they hold what the copy lacks, and must all confirm it. */
function areWhole(servers: readonly ServerProcess[]): boolean {
  const ids = new Set(servers.map(({ id }) => id))
  return servers.every(({ host, replica, isCorrupt, copy }) => {
    const voters = replica ? voterIds(replica.raft.config) : []
    const areAllHere = voters.length >= VOTERS_MIN && voters.every((id) => ids.has(id))
    return host.isUp && !isCorrupt && copy === null && areAllHere
  })
}
