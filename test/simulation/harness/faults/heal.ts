/** Repairs the network, the disks and the clocks' rates, and runs every process in the current version. */
import type { Cluster } from './context.ts'

export function heal({ network, servers, balancers }: Cluster): void {
  network.cuts.clear()
  network.datagramCuts.clear()
  network.datagramsLostTo.clear()
  network.portFaults.clear()
  network.slowTo.clear()
  network.slowLinks.clear()
  for (const process of [...servers, ...balancers]) {
    const { host } = process
    host.setClockRate(1)
    host.syncDelayMs = host.usualSyncDelayMs
    host.disk.forgetFailures()
    host.disk.isFull = false
    host.disk.isTakenByOthers = false
    host.disk.hasNoInodes = false
    host.disk.failsWith = null
    host.disk.quotaBytes = Number.POSITIVE_INFINITY
    host.disk.roomBytes = Number.MAX_SAFE_INTEGER
    if (host.isPaused) host.resume()
    process.startAfter(0)
  }
  for (const server of servers) server.upgrade()
}
