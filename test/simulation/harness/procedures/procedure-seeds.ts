/** The seeds of the procedures: lasting faults, interrupted rollbacks and reruns, and a change of the operator's mind. */
import type { ProcedureName } from '../../../../src/procedures/journal.ts'
import type { Dice } from '../../../support/random.ts'
import { emptyStats } from '../clients/memcached-client.ts'
import { Violation } from '../clusters/processes.ts'
import { type OnTrace, World } from '../environment/world.ts'
import type { FaultKind } from '../faults/table.ts'
import type { Drawn, Plan } from '../plans/plan.ts'
import type { SimulationResult } from '../runs/driver.ts'
import { INTERRUPTIONS, type Interruption } from './command.ts'
import {
  type Obstacle,
  PROCEDURE_SCENARIOS,
  SCENARIO_NAMES,
  type ScenarioName,
} from './scenarios.ts'
import { sweepPointsOf } from './sweep.ts'
import { ProcedureTrial } from './trial.ts'

interface PlannedAttempt {
  readonly obstacle: Obstacle | undefined
  readonly kind: Interruption['kind'] | null
  /** Where the interruption strikes, as a share of the sweep's points of its kind. */
  readonly share: number
  readonly delayMs: number
}

export interface ProcedurePlan extends Plan {
  readonly scenario: ScenarioName
  readonly attempts: readonly PlannedAttempt[]
  /** Another procedure, which follows the unfinished one. */
  readonly successor: ProcedureName | null
}

export function drawProcedurePlan(dice: Dice): Drawn<ProcedurePlan> {
  const scenario = dice.pick(SCENARIO_NAMES)
  const { procedure, otherCount, obstacles } = PROCEDURE_SCENARIOS[scenario]
  const drawAttempt = (): PlannedAttempt => {
    const obstacle = obstacles && dice.chance(0.4) ? dice.pick(obstacles) : undefined
    const kind = obstacle && dice.chance(0.2) ? null : dice.pick(INTERRUPTIONS)
    return {
      obstacle,
      kind,
      share: dice.between(0, 1),
      delayMs: dice.pick([0, dice.integer(1, 100)]),
    }
  }
  const successors: ProcedureName[] = [
    'takeover',
    'undo',
    'leave',
    otherCount > 0 ? 'join' : 'invite',
  ]
  return {
    topology: { kind: 'token', servers: otherCount + 1, shards: 1, balancers: 0 },
    timing: 'shipped',
    features: [],
    settings: {},
    clients: ['logins'],
    actions: [],
    faults: { names: [], meanMs: 0, ratios: {} },
    scenario,
    attempts: Array.from({ length: dice.integer(1, 3) }, drawAttempt),
    successor: dice.chance(0.3) ? dice.pick(successors.filter((name) => name !== procedure)) : null,
  }
}

export async function runProcedurePlan(
  plan: ProcedurePlan,
  onTrace: OnTrace,
): Promise<SimulationResult> {
  const { seed, scenario, attempts, successor } = plan
  const world = new World(seed, onTrace)
  const faults = new Map<FaultKind, number>()
  let stats = emptyStats()
  let raftCounts = { entryCount: 0, voteCount: 0, leaseCount: 0, leasedReadCount: 0 }
  let violation: string | null = null
  try {
    const trial = await ProcedureTrial.begin(world, PROCEDURE_SCENARIOS[scenario])
    stats = trial.stats
    raftCounts = trial.raftCounts
    for (const { obstacle, kind, share, delayMs } of attempts) {
      const points = (await sweepPointsOf(scenario, obstacle)).filter(
        (point) => point.kind === kind,
      )
      const point = points[Math.floor(share * points.length)]
      const { end } = await trial.attempt({
        obstacle,
        interruption: point && { ...point, delayMs },
      })
      if (end === 'success') break
      faults.set(`${end} in a procedure`, (faults.get(`${end} in a procedure`) ?? 0) + 1)
    }
    if (!successor || !(await trial.supersede(successor))) await trial.finish()
  } catch (error) {
    if (!(error instanceof Violation)) throw error
    violation = error.message
  }
  return {
    seed,
    violation,
    faults,
    limits: new Set(),
    stats,
    isUndecided: false,
    state: scenario,
    ...raftCounts,
    batchCount: 0,
    evictedCount: 0,
    eventCount: world.eventCount,
    simulatedMs: world.nowMs,
  }
}
