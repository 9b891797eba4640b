/** Copies a server's disk, and starts the copy alongside the original or instead of it. */
import { voterIds } from '../../../../src/server/raft/config.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import type { Fault } from './context.ts'

/** With fewer voters, only an operator could confirm the copy. */
const VOTERS_MIN = 3

export const copyDisk: Fault = ({ world, servers, isStopped }) => {
  if (!areWhole(servers)) return false
  const server = world.pick(servers)
  const { host, id } = server
  if (world.chance(0.5)) {
    server.startCopy(world.chance(0.5))
    if (world.chance(0.5)) return true
    // Make the original unreachable for a while.
    world.after(world.between(0, 3_000), () => {
      if (isStopped() || !server.copy || !host.isUp) return
      if (world.chance(0.5)) return server.kill(world.between(1_000, 10_000))
      const { epoch } = host
      host.pause()
      world.after(world.between(1_000, 10_000), () => {
        if (host.epoch === epoch) host.resume()
      })
    })
    return true
  }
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
