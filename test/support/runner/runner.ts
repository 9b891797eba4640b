/** Applies hang-guard.ts to every test that sets no timeout of its own. */
import { type RunnerTestCase, TestRunner } from 'vitest'
import { unlessHung } from './hang-guard.ts'

export default class GuardedRunner extends TestRunner {
  async runTask(test: RunnerTestCase): Promise<void> {
    const run = TestRunner.getTestFn(test)
    await (test.timeout > 0 ? run() : unlessHung(run))
  }
}
