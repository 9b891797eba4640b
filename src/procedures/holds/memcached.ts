/** memcached cannot hold its clients, so the firewall drops their packets, where there is one. */

import type { RunningMemcached } from '../memcached.ts'
import type { ProcedureRun } from '../run.ts'
import { ConnectionHold } from './connections.ts'
import type { ClientHold } from './hold.ts'

/** systemd has to begin the switch within this time, and then takes over the hold; see `overrideSocket`. */
const SWITCH_BEGIN_MS = 2_000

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
    extend: () => host.extendHold(SWITCH_BEGIN_MS),
    release: () => host.releasePorts(),
  }
}
