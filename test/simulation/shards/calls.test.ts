import { expect, test } from 'vitest'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { USUAL_FAULTS } from '../harness/faults/scenario-faults.ts'
import { LibraryRun } from '../harness/runs/library-run.ts'

test.each(chosenSeeds(1))(
  'library calls match the model with several shards: seed %d',
  async (seed) => {
    const libraryRun = new LibraryRun({
      seed,
      shards: 2 + (seed % 2),
      lanes: 8,
      programs: 2,
      ms: 20_000,
      timeoutsMs: seed % 2 === 0 ? [30_000] : [50, 400, 2_500, 30_000],
      faults: USUAL_FAULTS,
      faultEveryMs: [200, 3_000],
      idleChance: 0,
      abortChance: seed % 2 === 0 ? 0 : 0.05,
      largeChance: 0,
    })
    await libraryRun.run()
    expect(libraryRun.callCount).toBeGreaterThan(100)
    expect(libraryRun.wrong).toEqual([])
  },
)
