/**
 * Plants bugs, looks for each with seeds, and prints a table of the results.
 *
 * A bug is found if a seed with the bug's traits fails with the patch, and passes without it. If
 * several places check one invariant, its bug shows only that one of them works.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { ROOT } from '../../../support/root.ts'
import { type PlanFilter, PROCEDURE_SEEDS, planOf, seedsWhere } from '../plans/presets.ts'
import { runSeeds } from '../runs/run-seeds.ts'
import type { PlantedBug } from './plant.ts'
import { fits } from './traits.ts'

/** A bug must be found within this many seeds. */
const BUG_SEEDS_MAX = 2_000
const SLOWEST_COUNT = 5
const EVIDENCE_LENGTH_MAX = 120
/** Failures that prove nothing: a patch uses a name that no longer exists. */
const INCONCLUSIVE = /\b(Type|Reference|Syntax)Error\b/

/**
 * The seed that last found each bug, by name. A change of the code can make a seed miss its bug,
 * which only costs a search. `--record` saves the results of searches.
 */
const FINDING_SEEDS_PATH = join(ROOT, 'test', 'testdata', 'finding-seeds.json')

interface Finding {
  /** The seed that found the bug; null if none did. */
  readonly by: string | null
  /** The violation, or why there was none. */
  readonly evidence: string
}

interface Search {
  readonly isWanted: PlanFilter
  /** No seed starts after this time, which counts for each bug. */
  readonly minutes?: number | undefined
  readonly workerCount?: number | undefined
  readonly isRecording?: boolean | undefined
}

const cleanSeeds = new Map<number, Promise<boolean>>()
const findingSeeds: Record<string, number> = JSON.parse(readFileSync(FINDING_SEEDS_PATH, 'utf8'))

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
      const { by, evidence } = await searchSeeds(bug, search, workerCount).catch((error) => ({
        by: null,
        evidence: `the search failed: ${error}`,
      }))
      const { name, what } = bug
      const seconds = Math.round((performance.now() - startMs) / 1000)
      times.push({ name, seconds })
      if (by === null) missed.push(name)
      const summary = evidence.split('\n')[0]?.slice(0, EVIDENCE_LENGTH_MAX)
      const cells = [name, what, by ?? 'NOT FOUND', `${seconds} s`, summary]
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

/** Passes over the seeds in which the bug first violates another invariant than it names. */
async function searchSeeds(bug: PlantedBug, search: Search, workerCount: number): Promise<Finding> {
  const seeds = seedsToFind(bug, search.isWanted)
  const endMs = performance.now() + (search.minutes ?? Number.POSITIVE_INFINITY) * 60_000
  let triedCount = 0
  let otherwise = 'no violation'
  for (;;) {
    const minutes = (endMs - performance.now()) / 60_000
    const { results, failures } = await runSeeds([seeds], { bug, workerCount, minutes })
    triedCount += results.length
    if (!failures[0]) return { by: null, evidence: `in ${triedCount} seeds, ${otherwise}` }
    const { seed, message, isCrash } = failures[0]
    if (isCrash || INCONCLUSIVE.test(message))
      return { by: null, evidence: `seed ${seed}: ${message}` }
    if (bug.trips && !message.startsWith(`${bug.trips}: `)) {
      otherwise = `only other violations, such as ${message}`
      continue
    }
    if (!(await isClean(seed)))
      return { by: null, evidence: `seed ${seed} fails without the bug, too` }
    if (search.isRecording) recordSeed(bug, seed)
    return { by: `seed ${seed} (${triedCount} tried)`, evidence: message }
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

function* seedsToFind(bug: PlantedBug, isWanted: PlanFilter): Generator<number> {
  const isFitting: PlanFilter = (plan) => isWanted(plan) && fits(bug, plan)
  const recorded = findingSeeds[bug.name]
  if (recorded !== undefined && isFitting(planOf(recorded))) yield recorded
  yield* seedsWhere((plan) => plan.seed !== recorded && isFitting(plan), {
    first: bug.plan.includes('procedures') ? PROCEDURE_SEEDS : 1,
    count: BUG_SEEDS_MAX,
  })
}
