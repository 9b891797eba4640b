/**
 * `npm run suite -- all`, the gate for a release: every test, the long ones at their smallest size,
 * the packaging test, short torture runs and every planted bug. Later steps run even if one fails.
 *
 * Tests of real processes mostly wait, but miss their timeouts with much less than a core. So at most two
 * such files run at a time, in three phases. The files that run together come first. The fleets follow
 * in two CPU groups with equal shares, each of which takes the next step when it is free. The tests that
 * need both cores come last, one at a time. Pure computation uses the CPU time that these phases leave.
 */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Command } from 'commander'
import { PLANTED_BUGS } from '../simulation/harness/planted-bugs/bugs.ts'
import { filesOf, needsBothCores, onlyComputes, runsAlone } from '../suites.ts'
import { ROOT } from '../support/root.ts'
import { createCpuGroup } from '../support/runner/cpu-groups.ts'
import { orphanedTests } from '../support/runner/orphans.ts'
import { runDirectory } from '../support/runner/run-directory.ts'
import { describeTimes, divideByTime, recordTimes, type Times } from '../support/runner/times.ts'
import { runStep, type Step } from './steps.ts'

const TORTURE_SECONDS = '20'
/** The files that run together get a core each. */
const WORKERS = 2
const INTERRUPTED = 130

const program = new Command('npm run suite -- all')
  .description('Runs every test and every planted bug.')
  .option('--shard <part/parts>', 'run only this part, such as 1/4', '1/1')
  .option('--record', 'save the times of the files, by which later runs order and divide them')
  .parse()
const { shard, record } = program.opts<{ shard: string; record?: true }>()
const [part = 0, partCount = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? []
if (part < 1 || part > partCount) program.error(`--shard ${shard} names no part: use 1/4 to 4/4`)
if (record && partCount > 1) program.error('--record would change the other parts: omit --shard')

const orphans = orphanedTests(ROOT)
if (orphans.length > 0) {
  program.error(`no suite runs ${orphans.join(', ')}: move or rename, or edit test/suites.ts`)
}

const timesPath = join(runDirectory(), 'times.jsonl')
const results: string[] = []
const gateStartMs = performance.now()
await runAll()
const times = readTimes()
if (record) recordTimes(times)
console.log(`\n=== the time of each file\n\n${describeTimes(times).reverse().join('\n')}`)
console.log(`\n=== part ${shard} in ${minutesSince(gateStartMs)} min\n\n${results.join('\n')}`)

/** @returns the two groups for real processes, and the idle group; null if they cannot be created. */
function createGroups(): [string, string, string] | null {
  try {
    return [createCpuGroup(), createCpuGroup(), createCpuGroup(true)]
  } catch (error) {
    console.error(
      `cannot create a CPU group (${(error as Error).message}), so the steps run one after the other, for hours: run the gate as root, on Linux 5.15 or later, with the cpu controller enabled in /sys/fs/cgroup`,
    )
    return null
  }
}

async function runAll(): Promise<unknown> {
  const groups = createGroups()
  const steps = separateSteps()
  if (!groups) return runQueue([...togetherSteps(), ...steps, ...computingSteps()], '', 0)
  const [first, second, idle] = groups
  const isLast = ({ name }: Step) => needsBothCores(name)
  const shared = steps.filter((step) => !isLast(step))
  const runProcesses = async (): Promise<void> => {
    await runQueue(togetherSteps(), first, 0)
    await Promise.all([runQueue(shared, first, 0), runQueue(shared, second, WORKERS)])
    await runQueue(steps.filter(isLast), first, 0)
  }
  return Promise.all([runProcesses(), runQueue(computingSteps(), idle, 0)])
}

/** @param firstWorker Gives the tests of each group their own ports; see ports.ts. */
async function runQueue(queue: Step[], group: string, firstWorker: number): Promise<void> {
  for (let step = queue.shift(); step && process.exitCode !== INTERRUPTED; step = queue.shift()) {
    console.log(`\n=== ${step.name}\n`)
    const startMs = performance.now()
    const env = { ...step.env, FIRST_WORKER: `${firstWorker}` }
    const isPassed = await runStep({ ...step, env }, group)
    const outcome = isPassed ? 'passed' : isPassed === null ? 'INTERRUPTED' : 'FAILED'
    results.push(`${outcome} ${minutesSince(startMs).padStart(5)} min  ${step.name}`)
    if (isPassed === null) process.exitCode = INTERRUPTED
    else if (!isPassed) process.exitCode ??= 1
  }
}

function minutesSince(startMs: number): string {
  return ((performance.now() - startMs) / 60_000).toFixed(1)
}

function readTimes(): Times {
  const lines = existsSync(timesPath) ? readFileSync(timesPath, 'utf8').trim().split('\n') : []
  return Object.fromEntries(lines.map((line) => JSON.parse(line)))
}

function isInPart(_: unknown, at: number): boolean {
  return at % partCount === part - 1
}

/** @returns this part's share of the files, the slowest first. */
function filesInPart(isWanted: (file: string) => boolean): string[] {
  // The first parts have the programs, so the last part gets the slowest file.
  return divideByTime(filesOf(undefined).filter(isWanted), partCount).at(-part) ?? []
}

/** @returns no step if there are no files. */
function tests(name: string, files: readonly string[], env: Step['env'] = {}): Step[] {
  const args = [join('node_modules', 'vitest', 'vitest.mjs'), 'run', ...files]
  // With CI set, a skipped test fails the run.
  const step = { name, args, env: { ALL: '1', BUILT: '1', CI: '1', TIMES: timesPath, ...env } }
  return files.length > 0 ? [step] : []
}

function togetherSteps(): Step[] {
  const files = filesInPart((file) => !runsAlone(file, true) && !onlyComputes(file))
  return tests('tests that run together', files, { WORKERS: `${WORKERS}` })
}

/** @returns a step for each program, and for each file that runs alone. */
function separateSteps(): Step[] {
  const torture = (name: string, ...flags: string[]): Step => ({
    name,
    args: ['test/stress/torture/main.ts', ...flags, '--seconds', TORTURE_SECONDS],
  })
  const programs = [
    { name: 'packaging', args: ['test/compat/install/main.ts'] },
    torture('torture'),
    torture('torture of a token cluster', '--token'),
  ]
  const alone = filesInPart((file) => runsAlone(file, true))
  // The longest steps come first, so that both groups end at about the same time.
  return [...programs.filter(isInPart), ...alone.flatMap((file) => tests(file, [file]))]
}

function computingSteps(): Step[] {
  const bugs = PLANTED_BUGS.filter(isInPart).map(({ name }) => name)
  const search = {
    name: 'planted bugs',
    args: ['test/simulation/harness/main.ts', '--bug', ...bugs],
    env: { NODE_COMPILE_CACHE: join(runDirectory(), 'compile-cache') },
  }
  return [
    ...tests('tests that only compute', filesInPart(onlyComputes), { IN_BACKGROUND: '1' }),
    ...(bugs.length > 0 ? [search] : []),
  ]
}
