/** Fails, kills and reboots each procedure at its calls to the host: at a fixed sample, or with ALL=1 at every call. */
import { describe, expect, test } from 'vitest'
import { HAS_LONG_TESTS, longTest } from '../../support/long.ts'
import { PROCEDURE_SEEDS } from '../harness/plans/presets.ts'
import { INTERRUPTIONS } from '../harness/procedures/command.ts'
import { PROCEDURE_SCENARIOS, SCENARIO_NAMES } from '../harness/procedures/scenarios.ts'
import { sweepPointsOf, violationWith } from '../harness/procedures/sweep.ts'
import { cleanResults } from '../harness/runs/clean-results.ts'

/** How far the sample lets a command get, as a share of its calls. */
const SAMPLE = { failure: 0.7, kill: 0.6, reboot: 0.5 } as const

describe.each(SCENARIO_NAMES)('%s', (name) => {
  test.each(INTERRUPTIONS)('is finished by one rerun after a %s', async (kind) => {
    const points = (await sweepPointsOf(name)).filter((point) => point.kind === kind)
    const sampled = Math.floor(SAMPLE[kind] * points.length)
    for (const interruption of points.filter((_, at) => HAS_LONG_TESTS || at === sampled)) {
      const where = `call ${interruption.call}, ${interruption.text}`
      expect.soft(await violationWith(name, { interruption }), where).toBeNull()
    }
  })

  for (const obstacle of PROCEDURE_SCENARIOS[name].obstacles ?? []) {
    longTest(`fails safely if ${obstacle} cannot start`, async () => {
      expect(await violationWith(name, { obstacle })).toBeNull()
    })
  }
})

longTest('rollbacks and reruns are interrupted, and other procedures follow', async () => {
  await cleanResults(PROCEDURE_SEEDS + 1, process.env.LONG ? 2_000 : 100)
})
