/**
 * Drops the datagrams to a leader until its lease has lapsed, while its streams carry on and all
 * disks are slow. Confirmations by the renewed lease then overtake those of an earlier round.
 */
import type { ServerProcess } from '../clusters/processes.ts'
import type { FaultContext } from './context.ts'

/** Longer than a lease, and shorter than the timeout of CheckQuorum. */
const LAPSE_MS = [650, 900] as const
const SYNC_MS = [150, 400] as const

/** @param beforeRenewal Called this long before the datagrams arrive again. */
export function lapseLease(
  { world, network, servers, later }: FaultContext,
  beforeRenewal: (leader: ServerProcess, leftMs: number) => void,
): boolean {
  const leader = servers.find(({ replica }) => {
    return replica?.raft.role === 'leader' && replica.raft.config.reads === 'lease'
  })
  if (!leader) return false
  const lapseMs = world.between(...LAPSE_MS)
  const leftMs = 100
  network.datagramsLostTo.add(leader.host.name)
  later(() => network.datagramsLostTo.delete(leader.host.name), lapseMs)
  later(() => {
    for (const { host } of servers) {
      const before = host.syncDelayMs
      host.syncDelayMs = SYNC_MS
      later(() => {
        if (host.syncDelayMs === SYNC_MS) host.syncDelayMs = before
      }, SYNC_MS[1])
    }
    beforeRenewal(leader, leftMs)
  }, lapseMs - leftMs)
  return true
}
