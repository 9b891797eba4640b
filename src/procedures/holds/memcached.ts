/** memcached cannot hold its clients, so the firewall drops their packets, where there is one. */

import type { RunningMemcached } from '../memcached.ts'
import type { ProcedureRun } from '../run.ts'
import { ConnectionHold } from './connections.ts'
import { type ClientHold, MEMCACHED_STOP_MS } from './hold.ts'

export async function holdOfMemcached(
  run: ProcedureRun,
  memcached: RunningMemcached,
): Promise<ClientHold> {
  const { host } = run
  const listeners = memcached.listeners.filter((point) => typeof point !== 'string')
  if (listeners.length === 0 || !(await host.canHoldPorts(listeners)))
    return run.using(new ConnectionHold(run, memcached))
  return {
    whyImpossible: async () => null,
    async begin(forMs) {
      await host.holdPorts({ listeners, exempt: await memcached.peer.openLinks(), forMs })
      return null
    },
    async extend() {
      await host.holdPorts({ listeners, exempt: [], forMs: MEMCACHED_STOP_MS })
      return MEMCACHED_STOP_MS
    },
    release: () => host.releasePorts(),
  }
}
