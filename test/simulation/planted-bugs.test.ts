/** Whether the planted bugs still fit the code and the plans. Only the release gate looks for them. */
import { expect, test } from 'vitest'
import { INVARIANTS } from './harness/checks/names.ts'
import { PLANTED_BUGS } from './harness/planted-bugs/bugs.ts'
import { type PlantedBug, withBug } from './harness/planted-bugs/plant.ts'
import { fits, samplePlans, traitIn, traitsOf } from './harness/planted-bugs/traits.ts'
import { runSeeds } from './harness/runs/run-seeds.ts'

test('no two bugs have the same name', () => {
  expect(new Set(PLANTED_BUGS.map(({ name }) => name)).size).toBe(PLANTED_BUGS.length)
})

test('the patch of every bug applies', () => {
  for (const bug of PLANTED_BUGS) {
    expect.soft(() => withBug(bug), bug.name).not.toThrow()
  }
})

test('a worker loads the patched source', async () => {
  const bug: PlantedBug = {
    name: 'throws',
    what: 'a module throws when it is loaded',
    plan: [],
    edit: ['server/raft/raft.ts', 'export class ', "throw new Error('planted'); export class "],
  }
  const { failures } = await runSeeds([[1]], { bug })
  expect(failures).toEqual([
    { seed: 1, message: expect.stringContaining('Error: planted'), isCrash: true },
  ])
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
