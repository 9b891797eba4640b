/** Runs consecutive seeds for a test, and expects no violation. */
import { expect } from 'vitest'
import type { SimulationResult } from './driver.ts'
import { simulate } from './simulation.ts'

export async function cleanResults(firstSeed: number, count: number): Promise<SimulationResult[]> {
  const results: SimulationResult[] = []
  for (let seed = firstSeed; seed < firstSeed + count; seed++) {
    const result = await simulate(seed)
    expect(result.violation, `seed ${seed}`).toBeNull()
    results.push(result)
  }
  return results
}
