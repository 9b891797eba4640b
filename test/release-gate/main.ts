/**
 * `npm run suite -- all`, the gate for a release: every test, the long ones at their smallest size,
 * the packaging test, short torture runs and every planted bug. Later steps run even if one fails.
 *
 * Tests of real processes mostly wait, but miss their timeouts if they get too little CPU time. So three
 * CPU groups have equal shares: two for one file each of those that otherwise run alone, and one for the
 * remaining files. Pure computation uses the CPU time that these groups leave.
 */

import { existsSync, readFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { Command } from 'commander'
import { PLANTED_BUGS } from '../simulation/harness/planted-bugs/bugs.ts'
import { filesOf, GUEST_FILE, onlyComputes, runsAlone } from '../suites.ts'
import { ROOT } from '../support/root.ts'
import { createCpuGroup } from '../support/runner/cpu-groups.ts'
import { orphanedTests } from '../support/runner/orphans.ts'
import { runDirectory } from '../support/runner/run-directory.ts'
import { describeTimes, divideByTime, recordTimes, type Times } from '../support/runner/times.ts'
import { runStep, type Step } from './steps.ts'

type Groups = Readonly<Record<'first' | 'second' | 'shared' | 'idle', string>>

const TORTURE_SECONDS = '20'
/** The files that run alone have the first two ranges of ports; see ports.ts. */
const SHARED_PORTS = { FIRST_WORKER: '2' }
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
await runAll(createGroups())
const times = readTimes()
if (record) recordTimes(times)
console.log(`\n=== the time of each file\n\n${describeTimes(times).reverse().join('\n')}`)
console.log(`\n=== part ${shard} in ${minutesSince(gateStartMs)} min\n\n${results.join('\n')}`)

function createGroups(): Groups | null {
  try {
    const [first, second, shared] = [createCpuGroup(), createCpuGroup(), createCpuGroup()]
    return { first, second, shared, idle: createCpuGroup(true) }
  } catch (error) {
    console.error(
      `cannot create a CPU group (${(error as Error).message}), so the steps run one after the other, for hours: run the gate as root, on Linux 5.15 or later, with the cpu controller enabled in /sys/fs/cgroup`,
    )
    return null
  }
}

async function runAll(groups: Groups | null): Promise<unknown> {
  const isAlone = (file: string): boolean => runsAlone(file, true) && file !== GUEST_FILE
  const isTogether = (file: string): boolean => !runsAlone(file, true) && !onlyComputes(file)
  const ownGroups = groups ? { CPU_GROUPS: [groups.first, groups.second].join(delimiter) } : {}
  const alone = [
    // With less than a whole core, the guest misses its request timeout, so it runs while `second` is unused.
    ...tests('the emulated guest', (file) => file === GUEST_FILE),
    ...tests('tests with a CPU group each', isAlone, ownGroups),
  ]
  const together = [
    // The short steps come first, so that their failures appear in the first minutes.
    ...programs(),
    ...tests('tests that share a CPU group', isTogether, { WORKERS: '2', ...SHARED_PORTS }),
  ]
  if (!groups) return runInOrder([...together, ...alone, ...computingSteps()])
  return Promise.all([
    runInOrder(alone, groups.first),
    runInOrder(together, groups.shared),
    runInOrder(computingSteps(), groups.idle),
  ])
}

async function runInOrder(steps: readonly Step[], group?: string): Promise<void> {
  for (const step of steps) {
    if (process.exitCode === INTERRUPTED) return
    console.log(`\n=== ${step.name}\n`)
    const startMs = performance.now()
    const isPassed = await runStep(step, group)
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

function compiled(name: string, source: string, ...args: string[]): Step {
  const main = `dist-test/test/${source}/main.js`
  return { name, args: ['--enable-source-maps', main, ...args], env: SHARED_PORTS }
}

/** @returns a step for this part's share of the files, unless that share is empty. */
function tests(name: string, isWanted: (file: string) => boolean, env: Step['env'] = {}): Step[] {
  // The first parts have the programs, so the last part gets the slowest file.
  const files = divideByTime(filesOf(undefined).filter(isWanted), partCount).at(-part) ?? []
  const args = [join('node_modules', 'vitest', 'vitest.mjs'), 'run', ...files]
  // With CI set, a skipped test fails the run.
  const step = { name, args, env: { ALL: '1', BUILT: '1', CI: '1', TIMES: timesPath, ...env } }
  return files.length > 0 ? [step] : []
}

function programs(): Step[] {
  const torture = (name: string, ...flags: string[]): Step =>
    compiled(name, 'stress/torture', ...flags, '--seconds', TORTURE_SECONDS)
  return [
    compiled('packaging', 'compat/install'),
    torture('torture'),
    torture('torture of a token cluster', '--token'),
  ].filter(isInPart)
}

function computingSteps(): Step[] {
  const bugs = PLANTED_BUGS.filter(isInPart).map(({ name }) => name)
  return [
    ...tests('tests that only compute', onlyComputes, { IN_BACKGROUND: '1' }),
    ...(bugs.length > 0 ? [compiled('planted bugs', 'simulation/harness', '--bug', ...bugs)] : []),
  ]
}
