/**
 * npm run sim -- --seeds 1-500      runs those seeds
 * npm run sim -- --shards           runs only the sharded seeds
 * npm run sim -- --token            runs only the seeds of a preset; --help lists the presets
 * npm run sim -- --readme           runs only the deployments that the README recommends
 * npm run sim -- --procedures       runs the procedures, whose range counts from their first seed
 * npm run sim -- --minutes 40       sets a time limit; without --seeds, runs until then
 * npm run sim -- --seed 17 --trace  replays one seed and prints its plan and every event
 * npm run sim -- --bug NAME         plants a bug, and looks for it in the seeds that fit its plan
 * npm run sim -- --bugs             does so for every bug that fits the selected presets
 *
 * Exits with status 1 at the first violation, printing the plan, the checker and the last events.
 * With --bug, exits with status 1 if the bug is not found.
 */

import { setFlagsFromString } from 'node:v8'
import { Command } from 'commander'
import { isCount } from '../../../src/protocol/cluster/shape.ts'
import { COMPILER_FLAGS } from '../../support/runner/compiler-flags.ts'
import { describeMissing, missingPairs } from './plans/coverage.ts'
import { describePlan, hasLeases } from './plans/plan.ts'
import {
  type PlanFilter,
  PRESETS,
  PROCEDURE_SEEDS,
  type Preset,
  planOf,
  presetOf,
  seedsWhere,
  simulate,
} from './plans/presets.ts'
import { PLANTED_BUGS } from './planted-bugs/bugs.ts'
import { findBugs } from './planted-bugs/find-bugs.ts'
import { fits, samplePlans } from './planted-bugs/traits.ts'
import { type Failure, type RunOptions, runSeeds } from './runs/run-seeds.ts'
import { describeTimes, describeTotals } from './runs/summary.ts'

const LAST_EVENTS = 80

interface Flags {
  readonly seeds?: string
  readonly shards?: boolean
  readonly leases?: boolean
  readonly readme?: boolean
  readonly procedures?: boolean
  readonly workers?: number
  readonly keepGoing?: boolean
  readonly minutes?: number
  readonly seed?: number
  readonly trace?: boolean
  readonly bug?: readonly string[]
  readonly bugs?: boolean
  readonly record?: boolean
}

for (const flag of COMPILER_FLAGS) setFlagsFromString(flag)
process.exitCode = await main()

async function main(): Promise<number> {
  const program = new Command('sim')
    .description('Runs the cluster under simulated time and faults, from seeds.')
    .option('--seeds <first-last>', 'seeds to run (default: 1-200)')
    .option('--shards', 'only sharded seeds')
    .option('--leases', 'only seeds with lease reads')
    .option('--readme', 'only seeds with a deployment that the README recommends')
    .option('--workers <count>', 'processes that run seeds (default: one per core)', Number)
    .option('--keep-going', 'list all failing seeds instead of stopping at the first')
    .option('--minutes <number>', 'start no new seed after this time; for each planted bug', Number)
    .option('--seed <number>', 'one seed', Number)
    .option('--trace', 'print the plan and every event of that seed')
    .option(
      '--bug <names...>',
      `plant these bugs: ${PLANTED_BUGS.map(({ name }) => name).join(', ')}`,
    )
    .option('--bugs', 'plant in turn every bug that fits the selected seeds')
    .option('--record', 'save the seed that finds each bug, to be tried first next time')
  for (const { name, what } of PRESETS) program.option(`--${name}`, `only seeds with ${what}`)
  const flags = program.parse().opts<Flags>()
  const { workers: workerCount } = flags
  if (workerCount !== undefined && !(isCount(workerCount) && workerCount > 0)) {
    program.error('--workers takes a count above 0')
  }
  if (flags.seed !== undefined && !isCount(flags.seed)) program.error('--seed takes a count')
  if (flags.seed !== undefined && (flags.bugs || flags.bug)) program.error('--seed plants no bug')
  if (flags.seed !== undefined) return replay(flags.seed, flags.trace === true)
  const { minutes, seeds = minutes === undefined ? '1-200' : '1-1000000000' } = flags
  if (!/^\d+(-\d+)?$/.test(seeds)) program.error('--seeds takes a range, such as 1-500')
  if (minutes !== undefined && !(minutes > 0)) program.error('--minutes takes a number above 0')
  const seedOf = (text: string): number =>
    flags.procedures ? PROCEDURE_SEEDS + (Number(text) % PROCEDURE_SEEDS) : Number(text)
  const [first = 1, last = first] = seeds.split('-').map(seedOf)
  const named = PRESETS.filter(
    ({ name, isInReadme }) => name in flags || (flags.readme && isInReadme),
  )
  if (flags.procedures && named.length > 1) program.error('--procedures takes no other preset')
  const presets = named.length > 0 ? named : PRESETS
  const isIn = (some: readonly Preset[]): PlanFilter => {
    return ({ seed, topology, features }) =>
      some.includes(presetOf(seed)) &&
      (!flags.shards || topology.shards > 1) &&
      (!flags.leases || hasLeases({ features }))
  }
  if (flags.bugs || flags.bug) {
    const { bug: names, record: isRecording } = flags
    const unknown = names?.find((name) => !PLANTED_BUGS.some((bug) => bug.name === name))
    if (unknown !== undefined) program.error(`there is no bug named ${unknown}: see --help`)
    const isWanted = isIn(presets)
    const plans = names ? [] : samplePlans().filter(isWanted)
    const bugs = PLANTED_BUGS.filter(
      (bug) => names?.includes(bug.name) ?? plans.some((plan) => fits(bug, plan)),
    )
    if (bugs.length === 0) program.error('no planted bug fits such seeds')
    return (await findBugs(bugs, { isWanted, minutes, workerCount, isRecording })) ? 0 : 1
  }
  const seedsOf = (some: readonly Preset[]) => seedsWhere(isIn(some), { first, last })
  if (seedsOf(presets).next().done) program.error(`--seeds ${seeds} names no such seed`)
  // The README's deployments get as much time as all other presets together.
  const families = [
    presets.filter(({ isInReadme }) => isInReadme),
    presets.filter(({ isInReadme }) => !isInReadme),
  ].filter((family) => family.length > 0)
  return checkSeeds(families.map(seedsOf), { minutes, workerCount, keepsGoing: flags.keepGoing })
}

async function replay(seed: number, isTraced: boolean): Promise<number> {
  const lines: string[] = []
  const result = await simulate(seed, (line) => {
    if (isTraced) print(line)
    else if (lines.push(line) > 2 * LAST_EVENTS) lines.splice(0, LAST_EVENTS)
  })
  if (result.violation !== null) {
    if (!isTraced) print(`${describePlan(planOf(seed))}\n\n${lines.slice(-LAST_EVENTS).join('\n')}`)
    process.stdout.write(`\n${result.state}\n\nseed ${seed}: ${result.violation}\n`)
    return 1
  }
  print(describeTotals([result]))
  return 0
}

async function checkSeeds(
  families: readonly Iterable<number>[],
  options: RunOptions,
): Promise<number> {
  const startMs = performance.now()
  const onFailure = ({ seed, message }: Failure): void =>
    print(`seed ${seed} (${presetOf(seed).name}): ${message.split('\n')[0]}`)
  const { results, failures } = await runSeeds(families, { ...options, isLong: true, onFailure })
  print(describeTotals(results))
  const samples = results.map(({ seed, faults }) => ({ plan: planOf(seed), injected: faults }))
  // The table of faults does not apply to the procedures.
  print(describeMissing(missingPairs(samples.filter(({ plan }) => plan.seed < PROCEDURE_SEEDS))))
  print(describeTimes(results))
  print(`${results.length} seeds in ${((performance.now() - startMs) / 1000).toFixed(1)} s`)
  const [failure] = failures
  if (!failure) {
    print('0 violations')
    return 0
  }
  if (options.keepsGoing) {
    print(`${failures.length} violations: seeds ${failures.map(({ seed }) => seed).join(' ')}`)
  } else {
    print('\n1 violation; the same seed again:\n')
    await replay(failure.seed, false)
  }
  return 1
}

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}
