/** The table of presets. A seed belongs to one preset, which draws the seed's plan and runs it. */
import { Dice } from '../../../support/random.ts'
import { drawStandalonePlan, drawTokenPlan } from '../deployment/deployment-plan.ts'
import { DeploymentRun } from '../deployment/deployment-run.ts'
import { drawFormationPlan, FormationRun } from '../deployment/formation-run.ts'
import type { OnTrace } from '../environment/world.ts'
import {
  drawProcedurePlan,
  type ProcedurePlan,
  runProcedurePlan,
} from '../procedures/procedure-seeds.ts'
import type { SimulationResult } from '../runs/driver.ts'
import { drawFollowerPlan, FollowerRun } from '../runs/follower-run.ts'
import { GeneralRun } from '../runs/general-run.ts'
import { drawHolderPlan, HolderRun } from '../runs/holder-run.ts'
import { drawKeepPlan, KeepRun } from '../runs/keep-run.ts'
import { drawMovingPlan, MovingRun } from '../runs/moving-run.ts'
import { drawProxyPlan, ProxyRun } from '../runs/proxy-run.ts'
import { drawRollbackPlan, RollbackRun } from '../runs/rollback-run.ts'
import { drawVolatilePlan, VolatileRun } from '../runs/volatile-run.ts'
import { drawGeneralPlan } from './general-plan.ts'
import { type Drawn, describePlan, type Plan } from './plan.ts'

export interface Preset<P extends Plan = Plan> {
  /** Also the flag that selects its seeds. */
  readonly name: string
  readonly what: string
  /** The seeds that leave one of these remainders. */
  readonly seeds: { readonly modulus: number; readonly remainders: readonly number[] }
  /** Whether the README recommends this deployment. */
  readonly isInReadme?: boolean
  drawPlan(dice: Dice): Drawn<P>
  run(plan: P, onTrace: OnTrace): Promise<SimulationResult>
}

/** The preset of the procedures has all seeds from here on, and no others. */
export const PROCEDURE_SEEDS = 1e12

const PROCEDURES: Preset<ProcedurePlan> = {
  name: 'procedures',
  what: 'an interrupted takeover, undo, invite, join or leave',
  seeds: { modulus: 1, remainders: [] },
  drawPlan: drawProcedurePlan,
  run: runProcedurePlan,
}

/** The README's deployments have the even seeds. */
export const PRESETS: readonly Preset[] = [
  {
    name: 'standalone',
    what: 'a standalone server',
    seeds: { modulus: 32, remainders: [0, 8, 16] },
    isInReadme: true,
    ...runBy(DeploymentRun, drawStandalonePlan),
  },
  {
    name: 'token',
    what: 'a token cluster',
    seeds: { modulus: 8, remainders: [2, 4, 6] },
    isInReadme: true,
    ...runBy(DeploymentRun, drawTokenPlan),
  },
  {
    name: 'formation',
    what: 'a cluster that forms from a list of peers',
    seeds: { modulus: 32, remainders: [24] },
    isInReadme: true,
    ...runBy(FormationRun, drawFormationPlan),
  },
  {
    name: 'general',
    what: 'load balancers, and any settings, clients and faults',
    seeds: { modulus: 4, remainders: [1] },
    ...runBy(GeneralRun, drawGeneralPlan),
  },
  {
    name: 'moving',
    what: 'faults at the steps of migrations',
    seeds: { modulus: 32, remainders: [3, 11] },
    ...runBy(MovingRun, drawMovingPlan),
  },
  {
    name: 'keep',
    what: 'a store full of kept items',
    seeds: { modulus: 16, remainders: [7] },
    ...runBy(KeepRun, drawKeepPlan),
  },
  {
    name: 'proxy',
    what: 'clients of a proxy',
    seeds: { modulus: 32, remainders: [15] },
    ...runBy(ProxyRun, drawProxyPlan),
  },
  {
    name: 'followers',
    what: 'clients at followers in cache mode',
    seeds: { modulus: 32, remainders: [27] },
    ...runBy(FollowerRun, drawFollowerPlan),
  },
  {
    name: 'holders',
    what: 'faults at followers that hold read leases',
    seeds: { modulus: 32, remainders: [19] },
    ...runBy(HolderRun, drawHolderPlan),
  },
  {
    name: 'volatile',
    what: 'a volatile cache',
    seeds: { modulus: 64, remainders: [31] },
    ...runBy(VolatileRun, drawVolatilePlan),
  },
  {
    name: 'rollback',
    what: 'servers that are restored from images',
    seeds: { modulus: 64, remainders: [63] },
    ...runBy(RollbackRun, drawRollbackPlan),
  },
  PROCEDURES,
]

/** Pairs a kind of run with the function that draws its kind of plan. */
function runBy<P extends Plan>(
  Run: new (plan: P, onTrace: OnTrace) => { run(): Promise<SimulationResult> },
  drawPlan: (dice: Dice) => Drawn<P>,
): Pick<Preset<P>, 'drawPlan' | 'run'> {
  return { drawPlan, run: (plan, onTrace) => new Run(plan, onTrace).run() }
}

export function presetOf(seed: number): Preset {
  if (seed >= PROCEDURE_SEEDS) return PROCEDURES
  const preset = PRESETS.find(({ seeds }) => seeds.remainders.includes(seed % seeds.modulus))
  if (!preset) throw new Error(`no preset has the seed ${seed}`)
  return preset
}

/** The plan has its own dice, so no change of the product changes the plan of a seed. */
export function planOf(seed: number): Plan {
  const { name, drawPlan } = presetOf(seed)
  return { seed, preset: name, ...drawPlan(new Dice(~seed)) }
}

export function simulate(seed: number, onTrace: OnTrace = null): Promise<SimulationResult> {
  const plan = planOf(seed)
  onTrace?.(describePlan(plan))
  return presetOf(seed).run(plan, onTrace)
}

export type PlanFilter = (plan: Plan) => boolean

export function inPreset(name: string): PlanFilter {
  return ({ preset }) => preset === name
}

/** After this many unwanted seeds in a row, no plan is taken to fit a filter. */
const GAP_MAX = 20_000

/** The seeds whose plans are wanted, in ascending order. */
export function* seedsWhere(
  isWanted: PlanFilter,
  { first = 1, last = Number.POSITIVE_INFINITY, count = Number.POSITIVE_INFINITY } = {},
): Generator<number, void> {
  let left = count
  let previous = first
  for (let seed = first; seed <= Math.min(last, previous + GAP_MAX) && left > 0; seed++) {
    if (!isWanted(planOf(seed))) continue
    previous = seed
    left--
    yield seed
  }
}

/** @param nth Counts from 1. */
export function nthSeed(isWanted: PlanFilter, nth = 1): number {
  const seed = [...seedsWhere(isWanted, { count: nth })][nth - 1]
  if (seed === undefined) throw new Error('no seed has such a plan')
  return seed
}
