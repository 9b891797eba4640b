/** Fixed seeds for the operator's steps in a token cluster. */
import { expect, test } from 'vitest'
import type { DeploymentPlan } from '../harness/deployment/deployment-plan.ts'
import { STEPS, type StepName } from '../harness/deployment/steps.ts'
import { inPreset, planOf, seedsWhere, simulate } from '../harness/plans/presets.ts'

/** Few seeds that together have every step. */
function coveringPlans(): DeploymentPlan[] {
  const plans = [...seedsWhere(inPreset('token'), { count: 500 })].map(planOf) as DeploymentPlan[]
  const chosen: DeploymentPlan[] = []
  for (let missing = Object.keys(STEPS) as StepName[]; missing.length > 0;) {
    const gain = ({ steps }: DeploymentPlan) =>
      missing.filter((name) => steps.includes(name)).length
    const best = plans.reduce((a, b) => (gain(b) > gain(a) ? b : a))
    if (gain(best) === 0) throw new Error(`no seed has the steps ${missing}`)
    chosen.push(best)
    missing = missing.filter((name) => !best.steps.includes(name))
  }
  return chosen
}

test.each(coveringPlans())('seed $seed, with the steps $steps, is clean', async ({ seed }) => {
  expect(await simulate(seed)).toMatchObject({ violation: null, isUndecided: false })
})
