/**
 * npm run sim -- --seeds 1-500      runs those seeds
 * npm run sim -- --shards           runs only the sharded seeds
 * npm run sim -- --proxy            runs only the seeds that focus on the proxy
 * npm run sim -- --keep             runs only the seeds with a store full of kept items
 * npm run sim -- --minutes 40       sets a time limit; without --seeds, runs until then
 * npm run sim -- --seed 17 --trace  replays one seed and prints every event
 * npm run sim -- --bug NAME         plants a bug, and looks for it with seeds or its scenario
 * npm run sim -- --bugs             does so for every bug (with --shards: every sharding bug)
 *
 * Exits with status 1 at the first violation, printing the seed, the checker and the last events.
 * With --bug, exits with status 1 if the bug is not found.
 */
import { setFlagsFromString } from 'node:v8'
import { Command } from 'commander'
import { isCount } from '../../../src/protocol/cluster/shape.ts'
import { COMPILER_FLAGS } from '../../support/runner/compiler-flags.ts'
import { PLANTED_BUGS } from './planted-bugs/bugs.ts'
import { findBugs, needsShards } from './planted-bugs/find-bugs.ts'
import type { SimulationResult } from './runs/driver.ts'
import { FOLLOWER_SEEDS } from './runs/follower-run.ts'
import { KEEP_SEEDS } from './runs/keep-run.ts'
import { PROXY_SEEDS } from './runs/proxy-run.ts'
import { ROLLBACK_SEEDS } from './runs/rollback-run.ts'
import { runSeeds, type Seeds } from './runs/run-seeds.ts'
import { SHARDS_EVERY, simulate } from './runs/simulation.ts'
import { TOKEN_SEEDS } from './runs/token-run.ts'
import { VOLATILE_SEEDS } from './runs/volatile-run.ts'

const LAST_EVENTS = 80

interface Flags {
  readonly seeds?: string
  readonly shards?: boolean
  readonly proxy?: boolean
  readonly keep?: boolean
  readonly rollback?: boolean
  readonly token?: boolean
  readonly followers?: boolean
  readonly volatile?: boolean
  readonly minutes?: number
  readonly seed?: number
  readonly trace?: boolean
  readonly bug?: readonly string[]
  readonly bugs?: boolean
  readonly rareSeeds?: number
  readonly trustScenarios?: boolean
  readonly record?: boolean
}

for (const flag of COMPILER_FLAGS) setFlagsFromString(flag)
process.exitCode = await main()

async function main(): Promise<number> {
  const program = new Command('sim')
    .description('Runs the cluster under simulated time and faults, from seeds.')
    .option('--seeds <first-last>', 'seeds to run (default: 1-200)')
    .option('--shards', 'only sharded seeds (every fourth); with --bugs, only sharding bugs')
    .option('--proxy', 'only seeds with a proxy (every sixteenth)')
    .option('--keep', 'only seeds with a store full of kept items (every eighth)')
    .option('--rollback', 'only seeds that restore servers from images (every 96th)')
    .option('--token', 'only seeds with a token cluster (every 96th)')
    .option('--followers', 'only seeds with clients at followers in cache mode (every 48th)')
    .option('--volatile', 'only seeds with a volatile cache (every 48th)')
    .option('--minutes <number>', 'start no new seed after this time', Number)
    .option('--seed <number>', 'one seed', Number)
    .option('--trace', 'print every event of that seed')
    .option(
      '--bug <names...>',
      `plant these bugs: ${PLANTED_BUGS.map(({ name }) => name).join(', ')}`,
    )
    .option('--bugs', 'plant every bug in turn')
    .option('--rare-seeds <count>', "seeds to try before a bug's scenario (default: 0)", Number)
    .option('--trust-scenarios', 'do not check that a scenario passes without its bug')
    .option('--record', 'save the seed that finds each bug, to be tried first next time')
    .parse()
  const flags = program.opts<Flags>()
  if (flags.bugs || flags.bug) {
    const { bug: names, shards, rareSeeds, trustScenarios, record } = flags
    const unknown = names?.find((name) => !PLANTED_BUGS.some((bug) => bug.name === name))
    if (unknown !== undefined) program.error(`there is no bug named ${unknown}: see --help`)
    if (rareSeeds !== undefined && !isCount(rareSeeds)) program.error('--rare-seeds takes a count')
    const planted = PLANTED_BUGS.filter(
      (bug) => names?.includes(bug.name) ?? (!shards || needsShards(bug)),
    )
    return (await findBugs(planted, {
      rareSeedCount: rareSeeds,
      areScenariosTrusted: trustScenarios,
      isRecording: record,
    }))
      ? 0
      : 1
  }
  if (flags.seed !== undefined) return replay(flags.seed, flags.trace === true)
  const { minutes, seeds = minutes === undefined ? '1-200' : '1-1000000000' } = flags
  const [from = 1, last = from] = seeds.split('-').map(Number)
  const { first: offset, step } = seedsFor(flags)
  const first = offset + Math.ceil((from - offset) / step) * step
  const count = Math.floor((last - first) / step) + 1
  if (!(count > 0)) program.error(`--seeds ${seeds} names no such seed`)
  if (minutes !== undefined && !(minutes > 0)) program.error('--minutes takes a number above 0')
  return checkSeeds({ first, count, step }, minutes)
}

function seedsFor({
  shards,
  proxy,
  keep,
  rollback,
  token,
  followers,
  volatile,
}: Flags): Omit<Seeds, 'count'> {
  if (followers) return FOLLOWER_SEEDS
  if (volatile) return VOLATILE_SEEDS
  if (rollback) return ROLLBACK_SEEDS
  if (token) return TOKEN_SEEDS
  if (keep) return KEEP_SEEDS
  const step = shards ? SHARDS_EVERY : 1
  return proxy ? PROXY_SEEDS : { first: step, step }
}

async function replay(seed: number, isTraced: boolean): Promise<number> {
  const lines: string[] = []
  const result = await simulate(seed, (line) => {
    if (isTraced) process.stdout.write(`${line}\n`)
    else if (lines.push(line) > 2 * LAST_EVENTS) lines.splice(0, LAST_EVENTS)
  })
  if (result.violation !== null) {
    if (!isTraced) process.stdout.write(`${lines.slice(-LAST_EVENTS).join('\n')}\n`)
    process.stdout.write(`\n${result.state}\n\nseed ${seed}: ${result.violation}\n`)
    return 1
  }
  process.stdout.write(`${describe([result])}\n`)
  return 0
}

async function checkSeeds(seeds: Seeds, minutes?: number): Promise<number> {
  const { results, failed, seconds } = await runSeeds(seeds, { minutes })
  process.stdout.write(`${describe(results)}\n`)
  const rate = (results.length / seconds).toFixed(1)
  process.stdout.write(`${results.length} seeds in ${seconds.toFixed(1)} s, ${rate} per second\n`)
  const undecided = results.filter(({ isUndecided }) => isUndecided).map(({ seed }) => seed)
  if (undecided.length > 0) {
    process.stdout.write(`${undecided.length} histories undecided: seeds ${undecided.join(' ')}\n`)
  }
  if (failed === null) {
    process.stdout.write('0 violations\n')
    return 0
  }
  process.stdout.write('\n1 violation; the same seed again:\n\n')
  await replay(failed.seed, false)
  return 1
}

function describe(results: readonly SimulationResult[]): string {
  const counts = new Map<string, number>()
  const total = { operationCount: 0, storedCount: 0, refusedCount: 0, unknownCount: 0 }
  let events = 0
  let leases = 0
  let operationsMin = Number.POSITIVE_INFINITY
  let faultsMin = Number.POSITIVE_INFINITY
  for (const { faults, stats, eventCount, leaseCount } of results) {
    for (const [kind, count] of faults) counts.set(kind, (counts.get(kind) ?? 0) + count)
    for (const name of Object.keys(total) as (keyof typeof total)[]) total[name] += stats[name]
    events += eventCount
    leases += leaseCount
    operationsMin = Math.min(operationsMin, stats.operationCount)
    const faultCount = [...faults.values()].reduce((a, b) => a + b, 0)
    faultsMin = Math.min(faultsMin, faultCount)
  }
  const faults = [...counts].sort((a, b) => b[1] - a[1]).map(([kind, count]) => `${kind} ${count}`)
  const sum = [...counts.values()].reduce((a, b) => a + b, 0)
  return [
    `${sum} faults: ${faults.join(', ')}`,
    `${total.operationCount} operations checked: ${total.storedCount} stored, ${total.refusedCount} refused, ${total.unknownCount} of unknown outcome; ${events} events, ${Math.round((100 * leases) / events)} % under a lease`,
    `${results.reduce((sum, { batchCount }) => sum + batchCount, 0)} batches migrated between shards`,
    `at least ${results.reduce((sum, { evictedCount = 0 }) => sum + evictedCount, 0)} items evicted`,
    `at least ${operationsMin} operations and ${faultsMin} faults per seed`,
  ].join('\n')
}
