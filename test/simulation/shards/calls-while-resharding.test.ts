import { expect } from 'vitest'
import { longTest } from '../../support/long.ts'
import { leaderOf } from '../harness/clusters/resharding.ts'
import { chosenSeeds } from '../harness/clusters/with-library.ts'
import { USUAL_FAULTS } from '../harness/faults/scenario-faults.ts'
import { LibraryRun } from '../harness/runs/library-run.ts'

const SHARDS = 3

/** Odd seeds have no faults, and then no call may fail. */
longTest.each(chosenSeeds(1))(
  'library calls match the model during resharding: seed %d',
  async (seed) => {
    const isCalm = seed % 2 === 1
    const libraryRun = new LibraryRun({
      seed,
      shards: SHARDS,
      lanes: 8,
      programs: 2,
      ms: 60_000,
      timeoutsMs: [isCalm ? 5_000 : 30_000],
      faults: isCalm ? [] : USUAL_FAULTS,
      faultEveryMs: [1_000, 6_000],
      idleChance: 0,
      abortChance: 0,
      largeChance: 0,
    })
    const { cluster } = libraryRun
    const { world } = cluster
    let wanted = SHARDS
    const ask = () => {
      if (libraryRun.callCount > 0 && world.chance(0.03)) wanted = world.integer(1, SHARDS)
      // The final check expects as many shards as there were at the start.
      leaderOf(cluster, 0)?.server?.admin.reshard(world.nowMs > 50_000 ? SHARDS : wanted)
      world.after(100, ask)
    }
    ask()
    await libraryRun.run()
    expect(libraryRun.callCount).toBeGreaterThan(100)
    // Sessions end with their shard: what was in doubt just then stays so.
    expect(libraryRun.wrong.filter((what) => !what.includes(': session over,'))).toEqual([])
    if (isCalm) expect(libraryRun.errors).toEqual([])
  },
)
