/**
 * `npm run suite -- all`, the gate for a release: every test, the long ones at their smallest size,
 * the packaging test, short torture runs and every planted bug. Later steps run even if one fails.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants, setPriority } from 'node:os'
import { join } from 'node:path'
import { Command } from 'commander'
import { PLANTED_BUGS } from '../simulation/harness/planted-bugs/bugs.ts'
import { GUEST_FILE } from '../suites.ts'
import { ROOT } from '../support/root.ts'
import { orphanedTests } from '../support/runner/orphans.ts'

interface Step {
  readonly name: string
  /** The arguments of `node`. */
  readonly args: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** Whether the step gets only the CPU time that the other steps leave. */
  readonly isBackground?: boolean
}

const TORTURE_SECONDS = '20'

const program = new Command('npm run suite -- all')
  .description('Runs every test and every planted bug.')
  .option('--shard <part/parts>', 'run only this part, such as 1/4', '1/1')
  .parse()
const { shard } = program.opts<{ shard: string }>()
const [part = 0, partCount = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? []
if (part < 1 || part > partCount) program.error(`--shard ${shard} names no part: use 1/4 to 4/4`)

const orphans = orphanedTests(ROOT)
if (orphans.length > 0) {
  program.error(`no suite runs ${orphans.join(', ')}: move or rename, or edit test/suites.ts`)
}

const results: string[] = []
// Many tests run alone and mostly wait, so the planted bugs use the CPU time that the tests leave.
await Promise.all([runInOrder(testSteps()), runInOrder(plantedBugSteps())])
console.log(`\n=== part ${shard}\n\n${results.join('\n')}`)

async function runInOrder(steps: readonly Step[]): Promise<void> {
  for (const step of steps) {
    console.log(`\n=== ${step.name}\n`)
    const startMs = performance.now()
    const isPassed = await run(step)
    const minutes = ((performance.now() - startMs) / 60_000).toFixed(1)
    results.push(`${isPassed ? 'passed' : 'FAILED'} ${minutes.padStart(5)} min  ${step.name}`)
    if (!isPassed) process.exitCode = 1
  }
}

function isInPart(_: unknown, at: number): boolean {
  return at % partCount === part - 1
}

function compiled(name: string, source: string, ...args: string[]): Step {
  return { name, args: ['--enable-source-maps', `dist-test/test/${source}/main.js`, ...args] }
}

function plantedBugSteps(): Step[] {
  const bugs = PLANTED_BUGS.filter(isInPart).map(({ name }) => name)
  const step = compiled('planted bugs', 'simulation/harness', '--bug', ...bugs)
  return bugs.length > 0 ? [{ ...step, isBackground: true }] : []
}

function testSteps(): Step[] {
  const vitest = join('node_modules', 'vitest', 'vitest.mjs')
  const programs = [
    compiled('packaging', 'compat/install'),
    compiled('torture', 'stress/torture', '--seconds', TORTURE_SECONDS),
    compiled(
      'torture of a token cluster',
      'stress/torture',
      '--token',
      '--seconds',
      TORTURE_SECONDS,
    ),
  ]
  // With CI set, a skipped test fails the run.
  const env = { ALL: '1', BUILT: '1', CI: '1' }
  const tests = {
    name: 'tests',
    args: [vitest, 'run', `--shard=${shard}`],
    env: { ...env, PARTS: `${partCount}`, WITHOUT_GUEST: '1' },
  }
  // With less than a whole core, the emulated server misses its request timeout.
  const guest = { name: 'the guest', args: [vitest, 'run', GUEST_FILE], env }
  // The short steps come first, so that their failures appear in the first minutes.
  return [...programs.filter(isInPart), ...(part === partCount ? [guest] : []), tests]
}

/** @returns whether the step passed. Exits if a signal interrupts it. */
async function run({ args, env, isBackground }: Step): Promise<boolean> {
  const child = spawn(process.execPath, args, {
    cwd: ROOT,
    stdio: 'inherit',
    env: { ...process.env, ...env },
  })
  if (isBackground && child.pid) setPriority(child.pid, constants.priority.PRIORITY_LOW)
  let isInterrupted = false
  // The terminal sends SIGINT to the child as well, and a second signal would cut its cleanup short.
  const interrupt = (signal: NodeJS.Signals): void => {
    isInterrupted = true
    if (signal === 'SIGTERM') child.kill(signal)
  }
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt)
  const [status] = await once(child, 'exit')
  process.off('SIGINT', interrupt).off('SIGTERM', interrupt)
  if (isInterrupted) process.exit(130)
  return status === 0
}
