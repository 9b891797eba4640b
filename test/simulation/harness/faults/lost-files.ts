/** A member's data directory is deleted, or replaced by a copy, while it runs. */
import { fail } from '../checks/invariants.ts'
import type { ServerProcess } from '../clusters/processes.ts'
import type { World } from '../environment/world.ts'

const POLL_MS = 20
const NOTICED_MS = 1_000

/** The server has to stop. It then gets an empty disk. */
export function loseFiles(world: World, server: ServerProcess): void {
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
}
