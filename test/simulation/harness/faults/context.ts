/** The context passed to the faults in this directory. */
import type { BalancerProcess, ServerProcess } from '../clusters/processes.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'

export interface FaultContext {
  readonly world: World
  readonly network: SimNetwork
  readonly servers: readonly ServerProcess[]
  readonly balancers: readonly BalancerProcess[]
  /** Whether fault injection has ended. */
  isStopped(): boolean
  /** Schedules the end of a fault. It is skipped after `Faults.stop`, which ends all faults. */
  later(end: () => void, lastsMs?: number): void
}

/** @returns whether the fault was injected. */
export type Fault = (context: FaultContext) => boolean
