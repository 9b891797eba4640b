import type { Reporter, TestModule } from 'vitest/node'

/** Fails a run in which a test skipped itself, such as for lack of a program. */
export const NO_SKIPS: Reporter = {
  onTestRunEnd(modules: readonly TestModule[]) {
    for (const test of modules.flatMap((module) => [...module.children.allTests('skipped')])) {
      console.error(
        `skipped, which CI does not allow: ${test.module.relativeModuleId} > ${test.fullName}`,
      )
      process.exitCode = 1
    }
  },
}
