/** Lets a scripted scenario, which has no plan, inject rows of the fault table. */
import { aimedFaults } from '../plans/draw-faults.ts'
import type { Cluster } from './context.ts'
import { FaultScheduler } from './scheduler.ts'
import type { FaultName } from './table.ts'

/** These faults leave all data intact, and make no server exit by itself. */
export const USUAL_FAULTS: readonly FaultName[] = [
  'kill',
  'kill leader',
  'kill all',
  'power loss',
  'power loss of all',
  'clean stop',
  'pause',
  'pause leader',
  'slow disk',
  'thin link',
  'loss',
  'delay',
  'doubling',
  'cut link',
  'client streams break',
  'wall clock jump',
]

export function faultsFor(cluster: Cluster, clientHosts: readonly string[] = []): FaultScheduler {
  const faults = new FaultScheduler(
    { features: [], settings: {}, timing: 'slowed', faults: aimedFaults([]) },
    cluster,
  )
  faults.clientHosts.push(...clientHosts)
  return faults
}
