/** Runs seeds in child processes, because Node measures CPU time only for a whole process. */
import { type ChildProcess, fork } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { COMPILER_FLAGS } from '../../../support/runner/compiler-flags.ts'
import type { PlantedBug } from '../planted-bugs/plant.ts'
import type { SimulationResult } from './driver.ts'

const WORKER = join(import.meta.dirname, 'seed-worker.ts')
/** Most objects are short-lived, so a larger young generation reduces GC copying. */
const YOUNG_FLAG = '--max-semi-space-size=32'

export interface TimedResult extends SimulationResult {
  readonly cpuSeconds: number
}

export interface RunOptions {
  readonly bug?: PlantedBug
  /** No seed starts after this time. */
  readonly minutes?: number | undefined
  readonly workerCount?: number | undefined
  /** Whether the compiler optimizes fully, which pays after about ten seeds. */
  readonly isLong?: boolean
  /** Whether further seeds run after a failure. */
  readonly keepsGoing?: boolean | undefined
  readonly onFailure?: (failure: Failure) => void
}

export interface Failure {
  readonly seed: number
  readonly message: string
  /** The run ended with an exception instead of a violation. */
  readonly isCrash: boolean
}

interface Run {
  readonly results: readonly TimedResult[]
  readonly failures: readonly Failure[]
}

interface Family {
  readonly seeds: Iterator<number>
  cpuSeconds: number
}

/** @param seedLists Each list gets an equal share of the CPU time, until its seeds are used up. */
export async function runSeeds(
  seedLists: readonly Iterable<number>[],
  options: RunOptions = {},
): Promise<Run> {
  const { bug, workerCount = availableParallelism(), isLong } = options
  const endMs = performance.now() + (options.minutes ?? Number.POSITIVE_INFINITY) * 60_000
  const families = seedLists.map((list) => ({ seeds: list[Symbol.iterator](), cpuSeconds: 0 }))
  const workers = Array.from({ length: workerCount }, () => new SeedWorker(bug, isLong))
  const results: TimedResult[] = []
  const failures: Failure[] = []
  const isAborted = (): boolean => failures.length > 0 && !options.keepsGoing
  const addFailure = (failure: Failure): void => {
    failures.push(failure)
    options.onFailure?.(failure)
    if (isAborted()) for (const worker of workers) worker.stop()
  }
  // A worker takes one seed at a time, because run times vary a hundredfold.
  const work = async (worker: SeedWorker): Promise<void> => {
    while (!isAborted() && performance.now() < endMs) {
      const next = nextSeed(families)
      if (!next) break
      const { seed, family } = next
      const result = await worker.run(seed)
      if (isAborted()) break
      if (typeof result === 'string') {
        worker.stop()
        addFailure({ seed, message: result, isCrash: true })
        continue
      }
      family.cpuSeconds += result.cpuSeconds
      results.push(result)
      if (results.length % 100 === 0) process.stderr.write(`${results.length} seeds\n`)
      if (result.violation !== null) addFailure({ seed, message: result.violation, isCrash: false })
    }
    worker.stop()
  }
  await Promise.all(workers.map(work))
  return { results, failures }
}

/** Takes a seed from the family that has had the least time. */
export function nextSeed(families: readonly Family[]): { seed: number; family: Family } | null {
  for (const family of [...families].sort((a, b) => a.cpuSeconds - b.cpuSeconds)) {
    const next = family.seeds.next()
    if (!next.done) return { seed: next.value, family }
  }
  return null
}

/** Starts its process when it is needed. */
class SeedWorker {
  readonly #args: string[]
  readonly #execArgv: string[]
  #child: ChildProcess | null = null

  constructor(bug: PlantedBug | undefined, isLong = false) {
    this.#args = bug ? [JSON.stringify(bug)] : []
    this.#execArgv = [...process.execArgv, ...(isLong ? [] : COMPILER_FLAGS), YOUNG_FLAG]
  }

  /** @returns the result, or why the process has ended. */
  run(seed: number): Promise<TimedResult | string> {
    this.#child ??= fork(WORKER, this.#args, {
      execArgv: this.#execArgv,
      serialization: 'advanced',
    })
    const child = this.#child.removeAllListeners('close').removeAllListeners('error')
    return new Promise((resolve) => {
      child.once('message', (result) => resolve(result as TimedResult | string))
      child.on('close', (code, signal) => resolve(`the worker ended with ${signal ?? code}`))
      child.on('error', (error) => resolve(`${error}`))
      child.send(seed)
    })
  }

  stop(): void {
    this.#child?.kill()
    this.#child = null
  }
}
