/** Sums up the results of seeds for the report of a run. */
import { LIMIT_NAMES, NOT_DRAWN } from '../known-limits.ts'
import { PRESETS, presetOf } from '../plans/presets.ts'
import type { SimulationResult } from './driver.ts'
import type { TimedResult } from './run-seeds.ts'

/** A table of the seeds and the CPU time of each preset. */
export function describeTimes(results: readonly TimedResult[]): string {
  const line = (name: string, ...cells: string[]): string =>
    name.padEnd(10) + cells.map((cell) => cell.padStart(10)).join('')
  const linesOf = (name: string, own: readonly TimedResult[]): string[] => {
    if (own.length === 0) return []
    const seconds = own.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0)
    return [line(name, `${own.length}`, seconds.toFixed(1), (seconds / own.length).toFixed(2))]
  }
  const presetLines = PRESETS.flatMap((preset) => {
    const own = results.filter(({ seed }) => presetOf(seed) === preset)
    return linesOf(preset.name, own)
  })
  return [
    line('preset', 'seeds', 'CPU s', 'per seed'),
    ...presetLines,
    ...linesOf('all', results),
  ].join('\n')
}

export function describeTotals(results: readonly SimulationResult[]): string {
  const counts = new Map<string, number>()
  const total = { operationCount: 0, storedCount: 0, refusedCount: 0, unknownCount: 0 }
  let events = 0
  let leases = 0
  let operationsMin = Number.POSITIVE_INFINITY
  let faultsMin = Number.POSITIVE_INFINITY
  for (const { faults, stats, eventCount, leaseCount } of results) {
    for (const [kind, count] of faults) counts.set(kind, (counts.get(kind) ?? 0) + count)
    for (const name of Object.keys(total) as (keyof typeof total)[]) total[name] += stats[name]
    events += eventCount
    leases += leaseCount
    operationsMin = Math.min(operationsMin, stats.operationCount)
    const faultCount = [...faults.values()].reduce((a, b) => a + b, 0)
    faultsMin = Math.min(faultsMin, faultCount)
  }
  const faults = [...counts].sort((a, b) => b[1] - a[1]).map(([kind, count]) => `${kind} ${count}`)
  const sum = [...counts.values()].reduce((a, b) => a + b, 0)
  return [
    `${sum} faults: ${faults.join(', ')}`,
    `${total.operationCount} operations checked: ${total.storedCount} stored, ${total.refusedCount} refused, ${total.unknownCount} of unknown outcome; ${events} events, ${Math.round((100 * leases) / events)} % under a lease`,
    `${results.reduce((sum, { entryCount }) => sum + entryCount, 0)} entries and ${results.reduce((sum, { voteCount }) => sum + voteCount, 0)} votes checked`,
    `${results.reduce((sum, { leasedReadCount }) => sum + leasedReadCount, 0)} reads leased at followers`,
    `${results.reduce((sum, { batchCount }) => sum + batchCount, 0)} batches migrated between shards`,
    `at least ${results.reduce((sum, { evictedCount = 0 }) => sum + evictedCount, 0)} items evicted`,
    `at least ${operationsMin} operations and ${faultsMin} faults per seed`,
    ...describeLimits(results),
    ...describeUndecided(results),
  ].join('\n')
}

function describeLimits(results: readonly SimulationResult[]): string[] {
  const lines = LIMIT_NAMES.map((name) => {
    const met = results.filter(({ limits }) => limits.has(name))
    return `  ${name}: ${met.length}${met[0] ? `, such as seed ${met[0].seed}` : ''}`
  })
  const notDrawn = Object.keys(NOT_DRAWN).map((name) => `  ${name}: not drawn`)
  return ['seeds that met a known limit:', ...lines, ...notDrawn]
}

function describeUndecided(results: readonly SimulationResult[]): string[] {
  const seeds = results.filter(({ isUndecided }) => isUndecided).map(({ seed }) => seed)
  if (seeds.length === 0) return []
  if (seeds.length === 1) return [`1 history undecided: seed ${seeds[0]}`]
  return [`${seeds.length} histories undecided: seeds ${seeds.join(' ')}`]
}
