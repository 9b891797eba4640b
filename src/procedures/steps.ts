/** The loop of every procedure: observe the machine, choose a step, take it, and observe again. */
import { violated } from '../protocol/invariant.ts'
import type { ProcedureRun } from './run.ts'
import type { HostState } from './state.ts'
import { observeHost } from './state.ts'

export interface StepPlan<Step extends string> {
  /** Pure. @returns the steps that lead from this state to the goal. The first that is not yet taken comes next. */
  readonly route: (state: HostState, taken: ReadonlySet<Step>) => readonly Step[]
  readonly steps: Readonly<Record<Step, (state: HostState) => Promise<unknown>>>
}

/** No step is taken twice, so the loop ends. @returns the final state. */
export async function takeSteps<Step extends string>(
  run: ProcedureRun,
  { route, steps }: StepPlan<Step>,
): Promise<HostState> {
  const taken = new Set<Step>()
  for (;;) {
    const state = await observeHost(run.host)
    const step = route(state, taken).find((each) => !taken.has(each))
    if (step === undefined) return state
    run.assertNotInterrupted()
    await steps[step](state)
    taken.add(step)
  }
}

/** The result of an earlier step of the same route. */
export function prepared<T>(value: T | undefined): T {
  return value === undefined ? violated('a step out of order', {}) : value
}
