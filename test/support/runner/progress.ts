/** Prints how far a long run has come, and at its end the slowest files. */
import { appendFileSync } from 'node:fs'
import type { Reporter, TestCase, TestModule } from 'vitest/node'
import { onlyComputes } from '../../suites.ts'
import { describeTimes } from './times.ts'

const PROGRESS_EVERY_MS = 30_000
const SLOWEST_COUNT = 20

export class ProgressReporter implements Reporter {
  readonly #timesPath: string | undefined
  #fileCount = 0
  #doneCount = 0
  #failedCount = 0
  readonly #running = new Set<string>()
  #timer: NodeJS.Timeout | undefined

  /** @param timesPath A file that gets a line with the time of each test file. */
  constructor(timesPath?: string) {
    this.#timesPath = timesPath
  }

  onTestRunStart(files: readonly unknown[]): void {
    const startMs = performance.now()
    this.#fileCount = files.length
    this.#timer = setInterval(() => {
      const minutes = ((performance.now() - startMs) / 60_000).toFixed(1)
      const counts = `${this.#doneCount} of ${this.#fileCount} files, ${this.#failedCount} failed`
      console.log(`progress: ${counts}, ${minutes} min; running ${[...this.#running].join(', ')}`)
    }, PROGRESS_EVERY_MS)
  }

  onTestModuleQueued(module: TestModule): void {
    this.#running.add(module.relativeModuleId)
  }

  /** The default reporter gives the reasons only at the end of the run. */
  onTestCaseResult(test: TestCase): void {
    const [error] = test.result().errors ?? []
    if (!error) return
    console.log(`failed: ${test.module.relativeModuleId} > ${test.fullName}: ${error.message}`)
    if (error.diff) console.log(error.diff)
  }

  onTestModuleEnd(module: TestModule): void {
    this.#running.delete(module.relativeModuleId)
    this.#doneCount++
    if (!module.ok()) this.#failedCount++
    if (this.#timesPath) appendFileSync(this.#timesPath, `${JSON.stringify(timeOf(module))}\n`)
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    clearInterval(this.#timer)
    const lines = describeTimes(Object.fromEntries(modules.map(timeOf))).slice(0, SLOWEST_COUNT)
    console.log(['The slowest files:', ...lines].join('\n'))
  }
}

/** The duration of pure computation depends on the other processes, so its CPU time counts. */
function timeOf(module: TestModule): [file: string, seconds: number] {
  const file = module.relativeModuleId
  const { cpuSeconds = 0 } = module.meta()
  return [file, onlyComputes(file) ? cpuSeconds : module.diagnostic().duration / 1000]
}
