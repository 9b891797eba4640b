/** Prints how far a long run has come, and at its end the slowest files. */
import type { Reporter, TestCase, TestModule } from 'vitest/node'

const PROGRESS_EVERY_MS = 30_000
const SLOWEST_COUNT = 20

export class ProgressReporter implements Reporter {
  readonly #shardCount: number
  #fileCount = 0
  #doneCount = 0
  #failedCount = 0
  readonly #running = new Set<string>()
  #timer: NodeJS.Timeout | undefined

  /** @param shardCount The number of parts into which `--shard` divides the files. */
  constructor(shardCount = 1) {
    this.#shardCount = shardCount
  }

  onTestRunStart(files: readonly unknown[]): void {
    const startMs = performance.now()
    this.#fileCount = Math.ceil(files.length / this.#shardCount)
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
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    clearInterval(this.#timer)
    const lines = modules
      .map((module) => ({ module, seconds: module.diagnostic().duration / 1000 }))
      .sort((a, b) => b.seconds - a.seconds)
      .slice(0, SLOWEST_COUNT)
      .map(
        ({ module, seconds }) => `${seconds.toFixed().padStart(6)} s  ${module.relativeModuleId}`,
      )
    console.log(['The slowest files:', ...lines].join('\n'))
  }
}
