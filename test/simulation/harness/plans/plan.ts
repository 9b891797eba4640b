/**
 * What a seed runs, as plain data. A preset draws the plan before the run, and may add fields.
 *
 * The timing is `shipped`, `slowed` to save CPU time, or `fast` so that a write can outlive its leader.
 */
import { inspect } from 'node:util'
import type { ReadMode } from '../../../../src/protocol/cluster/status.ts'
import type { Settings, Timing } from '../clusters/processes.ts'
import type { FaultEvent } from '../faults/context.ts'
import type { FaultName } from '../faults/table.ts'

export interface Topology {
  /** A `balanced` cluster is formed by load balancers. */
  readonly kind: 'standalone' | 'token' | 'balanced'
  /** The operator's actions may change this number during the run. */
  readonly servers: number
  readonly shards: number
  readonly balancers: number
}

export type Feature =
  | 'shipped settings'
  | 'leases'
  | 'cache leases'
  | 'eviction'
  | 'cache mode'
  | 'volatile cache'
  | 'forms'
  | 'persistent sessions'
  | 'when-full evict'
  | 'full store'
  | 'cluster key'
  | 'older version'
  | 'slow hardware'
  | 'small disks'
  | 'low disks'
  | 'held port'

/** What an operator does. The preset's script performs and counts these actions. */
export type Action =
  | 'join'
  | 'leave'
  | 'removal'
  | 'replacement'
  | 'new address'
  | 'slow start'
  | 'scaling in'
  | 'shutdown and return'
  | 'late address'
  | 'new leases'
  | 'exchanged addresses'
  | 'renumbering'
  | 'slow DNS'
  | 'short cut'
  | 'long cut'
  | 'outage'
  | 'planned restarts'
  | 'foreign address'
  | 'lost disk'
  | 'lost majority'
  | 'stale names'
  | 'recovery'
  | 'mistaken recovery'
  | 'clone'
  | 'two clones'
  | 'moved disks'
  | 'disks moved in turn'
  | 'moved majority'
  | 'vacant address'
  | 'clone with an outdated token'
  | 'replaced sole voter'
  | 'rolling upgrade'
  | 'clone after a recovery'
  | 'shutdown after deaths'
  | 'overlapping shutdowns'
  | 'clone with lost writes'
  | 'image of one machine'
  | 'images of former members'
  | 'lost shard'
  | 'restore from images'
  | 'second cluster'
  | 'growth'
  | 'flush'
  | 'stopped clocks'
  | 'change of the lists'
  | 'change of when-full'

/** The part of a plan that decides which faults apply. */
export interface Setup {
  readonly topology: Topology
  readonly timing: Timing
  readonly features: readonly Feature[]
  /** The differences from `SETTINGS`. */
  readonly settings: Partial<Omit<Settings, 'timing' | 'zoneOf'>>
  readonly clients: readonly string[]
  readonly actions: readonly Action[]
}

export interface FaultPlan {
  /** The rows of the fault table that are turned on. */
  readonly names: readonly FaultName[]
  /** The mean time between two faults that strike at random. */
  readonly meanMs: number
  /** For each kind of event, the fraction that is followed by a fault. By default none is. */
  readonly ratios: Readonly<Partial<Record<FaultEvent, number>>>
}

export interface Plan extends Setup {
  readonly seed: number
  readonly preset: string
  readonly faults: FaultPlan
}

/** The fields that a preset draws. */
export type Drawn<P extends Plan = Plan> = Omit<P, 'seed' | 'preset'>

export const STANDALONE: Topology = { kind: 'standalone', servers: 1, shards: 1, balancers: 0 }

/** The value of `reads` that a plan chooses. */
export function readModeOf({ features }: Pick<Setup, 'features'>): ReadMode {
  if (features.includes('cache leases')) return 'cache-lease'
  return features.includes('leases') ? 'lease' : 'quorum'
}

export function hasLeases(setup: Pick<Setup, 'features'>): boolean {
  return readModeOf(setup) !== 'quorum'
}

export function balanced(servers: number, shards = 1, balancers = 1): Topology {
  return { kind: 'balanced', servers, shards, balancers }
}

/** @returns the names whose values are true. */
export function chosen<Name extends string>(choices: Record<Name, boolean>): Name[] {
  return (Object.keys(choices) as Name[]).filter((name) => choices[name])
}

/** One line for each field. */
export function describePlan(plan: Plan): string {
  const options = { depth: null, compact: true, breakLength: Number.POSITIVE_INFINITY }
  return Object.entries(plan)
    .map(([name, value]) => `${name}: ${inspect(value, options)}`)
    .join('\n')
}
