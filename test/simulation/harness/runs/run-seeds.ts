/** Runs seeds in worker threads. The workers load this file from the compiled tree under test. */
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parentPort, Worker } from 'node:worker_threads'
import type { SimulationResult } from './driver.ts'
import { simulate } from './simulation.ts'

/** The compiled tree that contains this file. */
export const COMPILED = join(import.meta.dirname, '..', '..', '..', '..')
/** Most objects are short-lived, so a larger young generation reduces GC copying. */
const YOUNG_MB = 64

export interface Seeds {
  readonly first: number
  readonly count: number
  readonly step: number
}

interface RunOptions {
  readonly compiled?: string
  /** No seed starts after this time. */
  readonly minutes?: number | undefined
  readonly workerCount?: number
}

interface Run {
  readonly results: readonly SimulationResult[]
  readonly failed: SimulationResult | null
  readonly seconds: number
}

parentPort?.on('message', async (seed) => parentPort?.postMessage(await simulate(seed)))

/** Runs seeds until the first violation. */
export async function runSeeds(
  { first, count, step }: Seeds,
  {
    compiled = COMPILED,
    minutes = Number.POSITIVE_INFINITY,
    workerCount = availableParallelism(),
  }: RunOptions,
): Promise<Run> {
  const startMs = performance.now()
  const results: SimulationResult[] = []
  let failed: SimulationResult | null = null
  const workers: Worker[] = []
  const script = pathToFileURL(join(compiled, 'test/simulation/harness/runs/run-seeds.js'))
  try {
    await new Promise<void>((resolve, reject) => {
      if (count === 0) return resolve()
      let begunCount = 0
      // Assign one seed at a time, because run times vary a hundredfold.
      const begin = (worker: Worker) => worker.postMessage(first + step * begunCount++)
      while (workers.length < Math.min(workerCount, count)) {
        const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_MB }
        const worker = new Worker(script, { resourceLimits })
        begin(worker)
        workers.push(worker)
        worker.on('error', reject)
        worker.on('message', (result: SimulationResult) => {
          results.push(result)
          if (result.violation !== null) failed ??= result
          if (begunCount < count && performance.now() - startMs < minutes * 60_000) begin(worker)
          if (failed !== null || results.length === begunCount) resolve()
          if (results.length % 100 === 0) process.stderr.write(`${results.length} seeds\n`)
        })
      }
    })
  } finally {
    for (const worker of workers) await worker.terminate()
  }
  return { results, failed, seconds: (performance.now() - startMs) / 1000 }
}
