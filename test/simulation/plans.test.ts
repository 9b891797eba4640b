/** The simulator's plans, its scheduler of faults, and its report of what a run has missed. */
import { expect, test } from 'vitest'
import { SmallCluster } from './harness/clusters/small-cluster.ts'
import { FaultScheduler } from './harness/faults/scheduler.ts'
import { applicableFaults, FAULTS, type FaultName } from './harness/faults/table.ts'
import { describeMissing, missingPairs, type Sample } from './harness/plans/coverage.ts'
import { balanced, type Setup, STANDALONE } from './harness/plans/plan.ts'
import { PRESETS, planOf, seedsWhere } from './harness/plans/presets.ts'
import { nextSeed } from './harness/runs/run-seeds.ts'

const SEEDS = Array.from({ length: 1_024 }, (_, at) => at)
const SETUP: Setup = {
  topology: balanced(3),
  timing: 'slowed',
  features: [],
  settings: {},
  clients: [],
  actions: [],
}

test('every seed has one preset', () => {
  for (const seed of SEEDS) {
    expect(
      PRESETS.filter(({ seeds }) => seeds.remainders.includes(seed % seeds.modulus)),
    ).toHaveLength(1)
  }
})

test('a plan is plain data, and depends only on its seed', () => {
  const backwards = [...SEEDS].reverse().map(planOf)
  expect(structuredClone(SEEDS.map(planOf))).toEqual(backwards.reverse())
})

test.each(['standalone', 'token'])('half of the %s seeds have the shipped settings', (name) => {
  const plans = [...seedsWhere(({ preset }) => preset === name, { count: 1_000 })].map(planOf)
  const shipped = plans.filter(({ features }) => features.includes('shipped settings'))
  expect(shipped.length / plans.length).toBeCloseTo(0.5, 1)
  for (const { timing, features, settings } of shipped) {
    expect(timing).toBe('shipped')
    expect(features).not.toContain('leases')
    expect(settings).toMatchObject({
      requestTimeoutMs: 4_500,
      limits: { memoryBytes: 64 * 2 ** 20, diskReserveBytes: null },
    })
  }
})

test('some plan turns on each fault that has a trigger', () => {
  const drawn = new Set<string>(SEEDS.flatMap((seed) => planOf(seed).faults.names))
  const unused = Object.entries(FAULTS).filter(
    ([name, { trigger }]) => trigger.kind !== 'script' && !drawn.has(name),
  )
  expect(unused).toEqual([])
})

test('a pair is missing if its fault applies, and has struck in no plan with its feature', () => {
  const sample = (changes: Partial<Setup>, ...spared: FaultName[]): Sample => {
    const plan = { ...SETUP, ...changes }
    const names = applicableFaults(plan).filter((name) => !spared.includes(name))
    return { plan, injected: new Map(names.map((name) => [name, 1])) }
  }
  const missing = missingPairs([
    sample({ topology: STANDALONE }, 'disk full', 'kill leader'),
    sample({ features: ['eviction'] }, 'kill', 'pause', 'loss'),
    sample({ features: ['eviction'] }, 'kill', 'pause'),
    sample({}),
  ])
  expect(describeMissing(missing).split('\n')).toEqual([
    '3 pairs of a feature and a fault were never drawn',
    '  eviction: kill, pause',
    '  standalone: disk full',
  ])
})

test('the family with less CPU time runs next, and no seed is left out', () => {
  const families = [
    [1, 3],
    [2, 4, 6, 8, 10],
  ].map((seeds) => ({ seeds: seeds.values(), cpuSeconds: 0 }))
  const order: number[] = []
  for (let next = nextSeed(families); next; next = nextSeed(families)) {
    order.push(next.seed)
    next.family.cpuSeconds += next.seed % 2 === 1 ? 3 : 1
  }
  expect(order).toEqual([1, 2, 4, 6, 3, 8, 10])
})

test('faults end when they stop, and strike again after the next start', async () => {
  const cluster = new SmallCluster()
  const names: FaultName[] = ['kill', 'pause', 'partition', 'stalled disk']
  const faults = new FaultScheduler(
    { ...SETUP, faults: { names, meanMs: 100, ratios: {} } },
    cluster,
  )
  await cluster.settle()
  for (let round = 0; round < 2; round++) {
    faults.start()
    await cluster.pass(2_000)
    faults.stop()
    expect(faults.counts.size).toBeGreaterThan(0)
    faults.counts.clear()
    await cluster.pass(1_000)
    expect(cluster.hosts.every(({ isUp, isPaused }) => isUp && !isPaused)).toBe(true)
    expect(await cluster.ask('set k 0 0 1\r\nv\r\n')).toBe('STORED\r\n')
    expect(faults.counts.size).toBe(0)
  }
})
