import { expect, test } from 'vitest'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { USUAL_FAULTS } from '../harness/faults/scenario-faults.ts'
import { type LibraryPlan, LibraryRun } from '../harness/runs/library-run.ts'

const seeds = chosenSeeds(2)

function planOf(seed: number): LibraryPlan {
  const isOld = seed % 4 === 3
  return {
    seed,
    lanes: seed % 3 === 0 ? 12 : 3,
    programs: 2,
    ms: 60_000,
    timeoutsMs: seed % 2 === 0 ? [30_000] : [5, 50, 400, 2_500, 5_000, 30_000, 100_000],
    faults: [
      ...USUAL_FAULTS,
      ...(isOld ? ['upgrade' as const] : []),
      ...(seed % 5 === 0 ? ['long pause' as const] : []),
    ],
    faultEveryMs: seed % 2 === 0 ? [1_000, 6_000] : [50, 3_000],
    idleChance: 0.005,
    abortChance: seed % 2 === 0 ? 0 : 0.1,
    largeChance: seed % 3 === 1 ? 0.05 : 0,
    ...(seed >= 1_000 && seed < 5_000 ? wildOf(seed) : {}),
    // All servers die at once, too.
    ...(seed >= 7_000 && {
      lanes: 10,
      faults: ['kill all', 'power loss of all', ...USUAL_FAULTS],
      faultEveryMs: [500, 6_000] as const,
    }),
    // Many at once, and nothing but deaths and lost connections.
    ...(seed >= 5_000 &&
      seed < 7_000 && {
        ms: 15_000,
        lanes: 200,
        idleChance: 0,
        faults: ['kill', 'kill leader', 'client streams break', 'power loss'],
        faultEveryMs: [300, 2_500] as const,
        timeoutsMs: [30_000],
      }),
    settings: {
      segmentBytes: seed % 2 === 0 ? 4_000 : 1_000_000,
      ...(isOld ? { oldRatio: 0.5 } : {}),
    },
  }
}

/** Longer, with more that lasts longer than sessions do. */
function wildOf(seed: number): Partial<LibraryPlan> {
  return {
    ms: 240_000,
    lanes: 2,
    idleChance: 0.05,
    faults: [
      ...USUAL_FAULTS,
      'long pause',
      'long pause',
      ...(seed % 4 === 3 ? ['upgrade' as const] : []),
    ],
    faultEveryMs: seed % 2 === 0 ? [3_000, 20_000] : [200, 8_000],
    timeoutsMs: seed % 2 === 0 ? [100_000] : [50, 3_000, 100_000, 300_000],
  }
}

test.each(seeds)('random library calls match the model: seed %d', async (seed) => {
  const libraryRun = new LibraryRun(planOf(seed))
  await libraryRun.run()
  const { callCount, wrong } = libraryRun
  expect(callCount).toBeGreaterThan(100)
  expect(wrong).toEqual([])
})

test.each(seeds)('random library calls outlast the addition of users: seed %d', async (seed) => {
  const libraryRun = new LibraryRun({
    seed,
    addsUsers: true,
    lanes: 50,
    programs: 2,
    ms: 8_000,
    timeoutsMs: [30_000],
    faults: ['kill', 'kill leader', 'kill all', 'clean stop', 'slow disk', 'client streams break'],
    faultEveryMs: [300, 1_500],
    idleChance: 0,
    abortChance: 0,
    largeChance: 0,
    shards: seed % 2 === 0 ? 2 : 1,
  })
  await libraryRun.run()
  const { callCount, wrong } = libraryRun
  expect(callCount).toBeGreaterThan(100)
  expect(wrong).toEqual([])
})

/** Many lanes, so that some bursts of calls on one key are retried at every failover. */
test.each(chosenSeeds(1))('calls on one key keep their order: seed %d', async (seed) => {
  const libraryRun = new LibraryRun({
    seed: seed + 4,
    lanes: 60,
    programs: 1,
    ms: 12_000,
    timeoutsMs: [30_000],
    faults: ['kill leader', 'client streams break', 'power loss', 'kill all'],
    faultEveryMs: [300, 1_500],
    idleChance: 0,
    abortChance: 0,
    largeChance: 0,
  })
  await libraryRun.run()
  const { callCount, wrong } = libraryRun
  expect(callCount).toBeGreaterThan(100)
  expect(wrong).toEqual([])
})
