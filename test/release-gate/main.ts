/**
 * `npm run suite -- all`, the gate for a release: every test, the long ones at their smallest size,
 * the packaging test, short torture runs and every planted bug. Later steps run even if one fails.
 *
 * Tests of real processes mostly wait, but miss their timeouts on a busy machine. They run in the
 * foreground, and pure computation uses the CPU time that they leave.
 */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Command } from 'commander'
import { PLANTED_BUGS } from '../simulation/harness/planted-bugs/bugs.ts'
import { filesOf, onlyComputes, runsAlone } from '../suites.ts'
import { ROOT } from '../support/root.ts'
import { orphanedTests } from '../support/runner/orphans.ts'
import { runDirectory } from '../support/runner/run-directory.ts'
import { describeTimes, divideByTime, recordTimes, type Times } from '../support/runner/times.ts'
import { type Lane, runStep, type Step } from './steps.ts'

const TORTURE_SECONDS = '20'

const program = new Command('npm run suite -- all')
  .description('Runs every test and every planted bug.')
  .option('--shard <part/parts>', 'run only this part, such as 1/4', '1/1')
  .option('--record', 'save the times of the files, by which later runs order and divide them')
  .parse()
const { shard, record } = program.opts<{ shard: string; record?: true }>()
const [part = 0, partCount = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? []
if (part < 1 || part > partCount) program.error(`--shard ${shard} names no part: use 1/4 to 4/4`)

const orphans = orphanedTests(ROOT)
if (orphans.length > 0) {
  program.error(`no suite runs ${orphans.join(', ')}: move or rename, or edit test/suites.ts`)
}

const timesPath = join(runDirectory(), 'times.jsonl')
const results: string[] = []
const gateStartMs = performance.now()
await Promise.all([
  runInOrder(foregroundSteps(), 'foreground'),
  runInOrder(backgroundSteps(), 'background'),
])
const times = readTimes()
if (record) recordTimes(times)
console.log(`\n=== the time of each file\n\n${describeTimes(times).reverse().join('\n')}`)
console.log(`\n=== part ${shard} in ${minutesSince(gateStartMs)} min\n\n${results.join('\n')}`)

async function runInOrder(steps: readonly Step[], lane: Lane): Promise<void> {
  for (const step of steps) {
    console.log(`\n=== ${step.name}\n`)
    const startMs = performance.now()
    const isPassed = await runStep(step, lane)
    const outcome = isPassed ? 'passed' : isPassed === null ? 'INTERRUPTED' : 'FAILED'
    results.push(`${outcome} ${minutesSince(startMs).padStart(5)} min  ${step.name}`)
    if (isPassed === null) {
      process.exitCode = 130
      return
    }
    if (!isPassed) process.exitCode ??= 1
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
  return { name, args: ['--enable-source-maps', `dist-test/test/${source}/main.js`, ...args] }
}

/** @returns a step for this part's share of the files, unless that share is empty. */
function tests(name: string, isWanted: (file: string) => boolean): Step[] {
  const files = divideByTime(filesOf(undefined).filter(isWanted), partCount)[part - 1] ?? []
  const args = [join('node_modules', 'vitest', 'vitest.mjs'), 'run', ...files]
  // With CI set, a skipped test fails the run.
  const step = { name, args, env: { ALL: '1', BUILT: '1', CI: '1', TIMES: timesPath } }
  return files.length > 0 ? [step] : []
}

function foregroundSteps(): Step[] {
  const torture = (name: string, ...flags: string[]): Step =>
    compiled(name, 'stress/torture', ...flags, '--seconds', TORTURE_SECONDS)
  const programs = [
    compiled('packaging', 'compat/install'),
    torture('torture'),
    torture('torture of a token cluster', '--token'),
  ]
  // The short steps come first, so that their failures appear in the first minutes.
  return [
    ...programs.filter(isInPart),
    ...tests('tests that run together', (file) => !onlyComputes(file) && !runsAlone(file, true)),
    ...tests('tests that run alone', (file) => runsAlone(file, true)),
  ]
}

function backgroundSteps(): Step[] {
  const bugs = PLANTED_BUGS.filter(isInPart).map(({ name }) => name)
  return [
    ...tests('tests that only compute', onlyComputes),
    ...(bugs.length > 0 ? [compiled('planted bugs', 'simulation/harness', '--bug', ...bugs)] : []),
  ]
}
