/** What the action of a fault can see and do. */
import type { BalancerProcess, ServerProcess } from '../clusters/processes.ts'
import type { SimNetwork } from '../environment/network.ts'
import type { World } from '../environment/world.ts'
import type { Setup } from '../plans/plan.ts'

export interface Cluster {
  readonly world: World
  readonly network: SimNetwork
  /** The owner of the array may change its contents during a run. */
  readonly servers: readonly ServerProcess[]
  readonly balancers: readonly BalancerProcess[]
}

/** The moments at which faults are aimed. */
export type FaultEvent = 'transition' | 'fill' | 'forwarded fill' | 'migration step' | 'import'

/** How faults tell the clients of a run that a request would now be revealing. */
export interface Cues {
  /** A leader's lapsed lease is renewed after `leftMs`. */
  beforeRenewal?: (leader: ServerProcess, leftMs: number) => void
  /** A fault has struck a shard in the middle of a migration. */
  onShardFault?: (lastsMs: number) => void
  /** For that long, the other shards reach only a shard's deposed leader. */
  onHiddenSuccessor?: (lastsMs: number) => void
}

/** A context is valid until the faults stop. Each further start has a new context. */
export interface FaultContext extends Cluster {
  readonly setup: Pick<Setup, 'features' | 'settings' | 'timing'>
  /** The hosts of the clients that network faults affect. */
  readonly clientHosts: readonly string[]
  readonly cues: Cues
  /** The server at which the fault is aimed. Without it, the action picks a server. */
  readonly target?: ServerProcess
  /** How long a fault lasts, or a process stays down. Without it, the action draws a time. */
  readonly lastsMs?: number
  isStopped(): boolean
  /** Schedules a further step of a fault, which is skipped once the faults have stopped. */
  after(delayMs: number, step: () => void): void
  /** Schedules the end of a fault, which comes early if the faults stop. */
  endAfter(lastsMs: number, end: () => void): void
  /** Calls back after each event, until the faults stop. */
  watch(onEvent: () => void): void
}

/** @returns whether the fault was injected. */
export type FaultAction = (context: FaultContext) => boolean
