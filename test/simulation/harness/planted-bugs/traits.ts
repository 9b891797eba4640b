/** The words in which a planted bug names its plan. `no` before a trait excludes that trait. */
import { chosen, type Plan } from '../plans/plan.ts'
import { PROCEDURE_SEEDS, planOf } from '../plans/presets.ts'
import type { PlantedBug } from './plant.ts'

const SAMPLE_SEEDS = 4_000

/** The first plans of all presets. Every bug fits one of these plans. */
export function samplePlans(): Plan[] {
  const seeds = Array.from({ length: SAMPLE_SEEDS }, (_, at) => at + 1)
  return seeds.flatMap((seed) => [planOf(seed), planOf(PROCEDURE_SEEDS + seed)])
}

export function traitsOf(plan: Plan): string[] {
  const { preset, topology, timing, features, clients, actions, faults } = plan
  const hasPoorHardware = features.includes('slow hardware') || features.includes('small disks')
  const derived = chosen({
    // Shards, poor hardware and the shipped timing multiply the events of a seed.
    cheap: preset === 'general' && topology.shards === 1 && timing === 'slowed' && !hasPoorHardware,
    shards: topology.shards > 1,
    peers: topology.kind !== 'standalone',
    'two servers': topology.servers === 2,
    'over two servers': topology.servers > 2,
    'over three servers': topology.servers > 3,
    'spare servers': topology.servers > 2 * topology.shards + 1,
    // Each fault then strikes several times in a run.
    'few faults': faults.names.length <= 25,
    'many import faults': (faults.ratios.import ?? 0) > 0.1,
    'binary only': 'binaryRatio' in plan && plan.binaryRatio === 1,
    'all commands': 'mix' in plan && plan.mix === 'all',
    'slowed timing': timing === 'slowed',
    'stays out of space': 'breakage' in plan && plan.breakage === 'out of space',
    'stays hung': 'breakage' in plan && plan.breakage === 'with a hung disk',
    'tiny segments': plan.settings.segmentBytes === 1_000,
  })
  const scenario = 'scenario' in plan ? [`${plan.scenario}`] : []
  return [preset, ...scenario, ...features, ...clients, ...actions, ...faults.names, ...derived]
}

export function fits(bug: PlantedBug, plan: Plan): boolean {
  const traits = traitsOf(plan)
  return bug.plan.every((word) =>
    word.startsWith('no ') ? !traits.includes(traitIn(word)) : traits.includes(word),
  )
}

export function traitIn(word: string): string {
  return word.replace(/^no /, '')
}
