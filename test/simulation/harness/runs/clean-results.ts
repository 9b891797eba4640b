/** Runs seeds for a test, and expects no violation. */
import { expect } from 'vitest'
import { nthSeed, type PlanFilter, simulate } from '../plans/presets.ts'
import type { SimulationResult } from './driver.ts'

export async function cleanResults(firstSeed: number, count: number): Promise<SimulationResult[]> {
  const results: SimulationResult[] = []
  for (let seed = firstSeed; seed < firstSeed + count; seed++) {
    const result = await simulate(seed)
    expect(result.violation, `seed ${seed}`).toBeNull()
    results.push(result)
  }
  return results
}

/** Runs the nth seed, counted from 1, whose plan is wanted. */
export async function cleanResult(isWanted: PlanFilter, nth = 1): Promise<SimulationResult> {
  const [result] = await cleanResults(nthSeed(isWanted, nth), 1)
  return result as SimulationResult
}
