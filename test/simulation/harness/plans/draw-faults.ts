/** Chooses the rows of the fault table that a plan turns on. */
import type { Dice } from '../../../support/random.ts'
import { applicableFaults, FAULTS, type FaultName } from '../faults/table.ts'
import type { FaultPlan, Setup } from './plan.ts'

interface FaultChoice {
  readonly meanMs: number
  /** How many of the faults that strike at random are turned on; by default all. */
  readonly randomCount?: number
  /** The chance of each other fault to be turned on; by default 1. */
  readonly aimedRatio?: number
  readonly except?: readonly FaultName[]
}

/** Draws among the faults that apply. The fewer are turned on, the more often they meet each other. */
export function drawFaults(
  dice: Dice,
  setup: Setup,
  { meanMs, randomCount = Number.POSITIVE_INFINITY, aimedRatio = 1, except = [] }: FaultChoice,
): FaultPlan {
  const isRandom = (name: FaultName): boolean => FAULTS[name].trigger.kind === 'random'
  const all = applicableFaults(setup).filter((name) => !except.includes(name))
  const random = dice.some(all.filter(isRandom), randomCount)
  return {
    names: all.filter((name) => (isRandom(name) ? random.includes(name) : dice.chance(aimedRatio))),
    meanMs,
    ratios: {
      transition: dice.chance(0.4) ? 0 : dice.integer(1, 20) / 100,
      fill: dice.pick([0.003, 0.01]),
      'forwarded fill': dice.pick([0, 0.02, 0.1]),
      'migration step': dice.pick([0, 0.02]),
    },
  }
}

/** Turns on faults that never strike at a random time: only at events, or when a script injects them. */
export function aimedFaults(
  names: readonly FaultName[],
  ratios: FaultPlan['ratios'] = {},
): FaultPlan {
  return { names, meanMs: Number.POSITIVE_INFINITY, ratios }
}
