/** Applies hang-guard.ts to every test that sets no timeout of its own, and measures each file's CPU time. */
import { type RunnerTestCase, TestRunner } from 'vitest'
import { unlessHung } from './hang-guard.ts'

declare module 'vitest' {
  interface TaskMeta {
    /** The CPU time of a file's tests, without that of their child processes. */
    cpuSeconds?: number
  }
}

export default class GuardedRunner extends TestRunner {
  async runTask(test: RunnerTestCase): Promise<void> {
    const run = TestRunner.getTestFn(test)
    const cpuAtStart = process.cpuUsage()
    try {
      await (test.timeout > 0 ? run() : unlessHung(run))
    } finally {
      const { user, system } = process.cpuUsage(cpuAtStart)
      const { meta } = test.file
      meta.cpuSeconds = (meta.cpuSeconds ?? 0) + (user + system) / 1e6
    }
  }
}
