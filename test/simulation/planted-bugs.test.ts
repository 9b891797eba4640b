/** Whether the planted bugs still fit the code and the plans. Only the release gate looks for them. */
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, onTestFinished, test } from 'vitest'
import { ROOT } from '../support/root.ts'
import { INVARIANTS } from './harness/checks/names.ts'
import { PROCEDURE_SEEDS } from './harness/plans/presets.ts'
import { PLANTED_BUGS } from './harness/planted-bugs/bugs.ts'
import { plant, withBug } from './harness/planted-bugs/plant.ts'
import { fits, samplePlans, traitIn, traitsOf } from './harness/planted-bugs/traits.ts'
import { runSeeds } from './harness/runs/run-seeds.ts'

const COMPILED = join(ROOT, 'dist-test')

// The build is incremental, and a suite has already run it.
beforeAll(() => {
  execFileSync(join(ROOT, 'node_modules', '.bin', 'tsc'), ['-p', join(ROOT, 'tsconfig.sim.json')])
})

test('no two bugs have the same name', () => {
  expect(new Set(PLANTED_BUGS.map(({ name }) => name)).size).toBe(PLANTED_BUGS.length)
})

test('the patch of every bug applies', () => {
  for (const bug of PLANTED_BUGS) {
    expect.soft(() => withBug(bug, COMPILED), bug.name).not.toThrow()
  }
})

// Such a tree contains only src and test, so an import from bin would stop every search.
test('a tree with a planted bug runs a seed', async () => {
  const [bug = expect.unreachable()] = PLANTED_BUGS
  const patched = withBug(bug, COMPILED)
  const compiled = plant(bug, COMPILED)
  onTestFinished(() => rmSync(compiled, { recursive: true }))
  expect(withBug(bug, COMPILED), 'the original is unchanged').toEqual(patched)
  // A worker loads all presets for any seed, and this seed is short.
  const seed = PROCEDURE_SEEDS + 1
  const { results, failures } = await runSeeds([[seed]], { compiled })
  expect(failures.filter(({ isCrash }) => isCrash)).toEqual([])
  expect(results).toMatchObject([{ seed }])
})

test('every bug names known traits, and fits some plan', () => {
  const plans = samplePlans()
  const known = new Set(plans.flatMap(traitsOf))
  const words = PLANTED_BUGS.flatMap(({ plan }) => plan)
  expect(words.filter((word) => !known.has(traitIn(word)))).toEqual([])
  expect(PLANTED_BUGS.filter((bug) => !plans.some((plan) => fits(bug, plan)))).toEqual([])
})

test('some bug trips each invariant', () => {
  const tripped = new Set(PLANTED_BUGS.map(({ trips }) => trips))
  expect(INVARIANTS.filter((name) => !tripped.has(name))).toEqual([])
})
