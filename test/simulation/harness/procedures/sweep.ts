/**
 * Interrupts a scenario at each of its calls to the host. All runs have one seed, so they are equal up
 * to that call.
 *
 * Kills and reboots at consecutive reads are one case if no time passes between the reads.
 */
import { Violation } from '../clusters/processes.ts'
import { type OnTrace, World } from '../environment/world.ts'
import { type HostCall, INTERRUPTIONS, type Interruption } from './command.ts'
import { type Obstacle, PROCEDURE_SCENARIOS, type ScenarioName } from './scenarios.ts'
import { type Disturbance, ProcedureTrial } from './trial.ts'

const SEED = 1

export interface SweepPoint extends Interruption {
  readonly text: string
}

const knownCalls = new Map<string, readonly HostCall[]>()

/** @param obstacle Adds the calls of the rollback. */
export async function sweepPointsOf(
  name: ScenarioName,
  obstacle?: Obstacle,
): Promise<SweepPoint[]> {
  const key = `${name}/${obstacle}`
  let calls = knownCalls.get(key)
  if (!calls) {
    const trial = await ProcedureTrial.begin(new World(SEED), PROCEDURE_SCENARIOS[name])
    calls = (await trial.attempt({ obstacle })).calls
    knownCalls.set(key, calls)
  }
  const numbered = calls.map((each, call) => ({ ...each, call }))
  return INTERRUPTIONS.flatMap((kind) =>
    numbered
      .filter(({ isDistinct }) => isDistinct || kind === 'failure')
      .map(({ call, text }) => ({ kind, call, text })),
  )
}

/** @returns null if the scenario passes with this disturbance. */
export async function violationWith(
  name: ScenarioName,
  disturbance: Disturbance,
  onTrace: OnTrace = null,
): Promise<string | null> {
  try {
    const trial = await ProcedureTrial.begin(new World(SEED, onTrace), PROCEDURE_SCENARIOS[name])
    const { calls, end } = await trial.attempt(disturbance)
    if (calls.length <= (disturbance.interruption?.call ?? 0)) return 'the call was not reached'
    if (disturbance.obstacle && end === 'success')
      return 'the command has ignored the lasting fault'
    await trial.finish()
    return null
  } catch (error) {
    if (error instanceof Violation) return error.message
    throw error
  }
}
