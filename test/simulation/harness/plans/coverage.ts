/** Finds the pairs of a feature and a fault that could have met in a run, but never did. Pure. */
import { applicableFaults, type FaultKind, type FaultName } from '../faults/table.ts'
import type { Setup } from './plan.ts'

/** A line names this many faults, and counts the others. */
const NAMES_MAX = 12

export interface Sample {
  readonly plan: Setup
  readonly injected: ReadonlyMap<FaultKind, number>
}

/** @returns for each feature the faults that applied to a plan with that feature, but struck in none. */
export function missingPairs(samples: readonly Sample[]): Map<string, FaultName[]> {
  const missing = new Map<string, FaultName[]>()
  for (const feature of new Set(samples.flatMap(({ plan }) => featuresOf(plan)))) {
    const own = samples.filter(({ plan }) => featuresOf(plan).includes(feature))
    const applicable = new Set(own.flatMap(({ plan }) => applicableFaults(plan)))
    const names = [...applicable].filter((name) => !own.some(({ injected }) => injected.has(name)))
    if (names.length > 0) missing.set(feature, names)
  }
  return missing
}

export function describeMissing(missing: ReadonlyMap<string, readonly FaultName[]>): string {
  const lines = [...missing].map(([feature, names]) => {
    const more = names.length > NAMES_MAX ? `, and ${names.length - NAMES_MAX} more` : ''
    return `  ${feature}: ${names.slice(0, NAMES_MAX).join(', ')}${more}`
  })
  const count = [...missing.values()].flat().length
  return [`${count} pairs of a feature and a fault were never drawn`, ...lines.sort()].join('\n')
}

function featuresOf({ topology, timing, features }: Setup): string[] {
  return [
    topology.kind,
    ...(topology.shards > 1 ? ['shards'] : []),
    `${timing} timing`,
    ...features,
  ]
}
