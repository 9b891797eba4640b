/** Plants bugs, looks for each with seeds or its scenario, and prints a table of the results. */

import { execFile } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { planOf, seedsWhere } from '../plans/presets.ts'
import { COMPILED, runSeeds } from '../runs/run-seeds.ts'
import { type PlantedBug, plant, type Scenario } from './bugs.ts'
import { firstSeedToFind, plansToFind } from './fitting-plans.ts'

/** A bug without a scenario must be found within this many seeds. */
const BUG_SEEDS_MAX = 2_000
const SLOWEST_COUNT = 5
const EVIDENCE_LENGTH_MAX = 120
const ROOT = dirname(COMPILED)
const VITEST = join(ROOT, 'node_modules', 'vitest', 'vitest.mjs')
/** Failures that prove nothing: a patch uses a name that no longer exists, or the machine is busy. */
const INCONCLUSIVE = /\b(Type|Reference|Syntax)Error\b|\b(Test|Hook) timed out/

/**
 * The seed that last found each bug, by name. A change of the code can make a seed miss its bug,
 * which only costs a search. `--record` saves the results of searches.
 */
const FINDING_SEEDS_PATH = join(ROOT, 'test', 'testdata', 'finding-seeds.json')

interface Finding {
  /** The seeds or the scenario that found the bug; null if none did. */
  readonly by: string | null
  /** The violation, or why there was none. */
  readonly evidence: string
}

interface Search {
  /** The seeds to try for a bug with a scenario, before that scenario. */
  readonly rareSeedCount?: number | undefined
  /** The caller runs all tests, which shows that each scenario passes without its bug. */
  readonly areScenariosTrusted?: boolean | undefined
  readonly workerCount?: number | undefined
  readonly isRecording?: boolean | undefined
}

const cleanSeeds = new Map<number, Promise<boolean>>()
const findingSeeds: Record<string, number> = JSON.parse(readFileSync(FINDING_SEEDS_PATH, 'utf8'))

export function needsShards({ name }: PlantedBug): boolean {
  return /^(shard|move)-/.test(name)
}

/**
 * Looks for as many bugs at once as there are cores.
 * @returns whether all were found.
 */
export async function findBugs(bugs: readonly PlantedBug[], search: Search): Promise<boolean> {
  const cores = search.workerCount ?? availableParallelism()
  const workerCount = Math.ceil(cores / bugs.length)
  const waiting = [...bugs]
  const times: { name: string; seconds: number }[] = []
  const missed: string[] = []
  const findWaiting = async () => {
    for (let bug = waiting.shift(); bug; bug = waiting.shift()) {
      const startMs = performance.now()
      const { by, evidence } = await findBug(bug, search, workerCount)
      const { name, what } = bug
      const seconds = Math.round((performance.now() - startMs) / 1000)
      const isFound = by !== null && !INCONCLUSIVE.test(evidence)
      times.push({ name, seconds })
      if (!isFound) missed.push(name)
      const summary = evidence.split('\n')[0]?.slice(0, EVIDENCE_LENGTH_MAX)
      const cells = [name, what, isFound ? by : 'NOT FOUND', `${seconds} s`, summary]
      process.stdout.write(`| ${cells.join(' | ')} |\n`)
    }
  }
  process.stdout.write('| bug | what | found by | in | evidence |\n|---|---|---|---|---|\n')
  await Promise.all(Array.from({ length: cores }, findWaiting))

  const slowest = times.sort((a, b) => b.seconds - a.seconds).slice(0, SLOWEST_COUNT)
  const lines = [
    `${bugs.length - missed.length} of ${bugs.length} bugs found`,
    `slowest: ${slowest.map(({ name, seconds }) => `${name} ${seconds} s`).join(', ')}`,
  ]
  if (missed.length > 0) lines.push(`not found: ${missed.join(', ')}`)
  process.stdout.write(`\n${lines.join('\n')}\n`)
  return missed.length === 0
}

async function findBug(bug: PlantedBug, search: Search, workerCount: number): Promise<Finding> {
  const count = bug.scenario ? (search.rareSeedCount ?? 0) : BUG_SEEDS_MAX
  const compiled = plant(bug, COMPILED)
  try {
    const seeds = seedsToFind(bug, count)
    const { results, failures } = await runSeeds([seeds], { compiled, workerCount })
    const [failed] = failures
    if (failed?.isCrash) return { by: null, evidence: `seed ${failed.seed}: ${failed.message}` }
    if (failed) {
      if (!(await isClean(failed.seed))) {
        return { by: null, evidence: `seed ${failed.seed} fails without the bug, too` }
      }
      if (search.isRecording && !bug.scenario) recordSeed(bug, failed.seed)
      return { by: `seed ${failed.seed} (${results.length} tried)`, evidence: failed.message }
    }
    if (bug.scenario) return await findByScenario(bug.scenario, compiled, search)
    return { by: null, evidence: `no violation in ${results.length} seeds` }
  } catch (error) {
    return { by: null, evidence: `the search failed: ${error}` }
  } finally {
    rmSync(compiled, { recursive: true })
  }
}

function recordSeed({ name }: PlantedBug, seed: number): void {
  findingSeeds[name] = seed
  const names = Object.keys(findingSeeds).sort()
  writeFileSync(FINDING_SEEDS_PATH, `${JSON.stringify(findingSeeds, names, 2)}\n`)
}

/** Whether a seed has no violation without a planted bug. Many bugs are found by the same seed. */
function isClean(seed: number): Promise<boolean> {
  const clean =
    cleanSeeds.get(seed) ?? runSeeds([[seed]]).then(({ failures }) => failures.length === 0)
  cleanSeeds.set(seed, clean)
  return clean
}

function* seedsToFind(bug: PlantedBug, count: number): Generator<number> {
  const isFitting = plansToFind(bug)
  const recorded = findingSeeds[bug.name]
  if (recorded !== undefined && isFitting(planOf(recorded))) yield recorded
  yield* seedsWhere((plan) => plan.seed !== recorded && isFitting(plan), {
    first: firstSeedToFind(bug),
    count,
  })
}

/** A scenario finds a bug if it fails with the bug and passes without it. */
async function findByScenario(
  scenario: Scenario,
  planted: string,
  search: Search,
): Promise<Finding> {
  const failure = await failureOf(scenario, planted)
  if (failure === null) return { by: null, evidence: 'its scenario passes' }
  if (!search.areScenariosTrusted && (await failureOf(scenario, COMPILED)) !== null) {
    return { by: null, evidence: 'its scenario fails without the bug, too' }
  }
  return { by: 'its scenario', evidence: failure }
}

interface TestResult {
  readonly title: string
  readonly status: string
  readonly failureMessages: readonly string[]
}

/** Runs a scenario against a compiled tree. @returns null if it passes. */
async function failureOf([file, title]: Scenario, compiled: string): Promise<string | null> {
  const pattern = `${title.replace(/\W/g, '\\$&')}$`
  const args = [VITEST, 'run', join('test', file), '--testNamePattern', pattern, '--reporter=json']
  // The output of a planted bug must never become the expected output.
  const env = { ...process.env, BUILT: '1', BUILT_DIRECTORY: compiled, REWRITE: '' }
  const options = { cwd: ROOT, env }
  const output = await new Promise<string>((resolve) => {
    execFile(process.execPath, args, options, (_error, stdout) => resolve(stdout))
  })
  const report: { testResults: { assertionResults: TestResult[] }[] } = JSON.parse(
    output.slice(output.indexOf('{"numTotalTestSuites"')),
  )
  const tests = report.testResults.flatMap(({ assertionResults }) => assertionResults)
  const test = tests.find((each) => each.title === title)
  if (!test) throw new Error(`${file} has no test "${title}"`)
  if (test.status === 'failed') return test.failureMessages.join('\n')
  if (test.status === 'passed') return null
  throw new Error(`the test "${title}" did not run`)
}
