import type { Reporter } from 'vitest/node'

/** Fails a run that executes no test. One file without tests is no error, because of ../long.ts. */
export const NO_EMPTY_RUN: Reporter = {
  onTestRunEnd(modules, _errors, reason) {
    // These runs have already failed, for a reason that the advice would hide.
    if (reason === 'interrupted' || modules.some((module) => !module.ok())) return
    if (modules.some((module) => [...module.children.allTests('passed')].length > 0)) return
    console.error(
      'no test was executed: check the path and -t, or add the long tests with ALL=1 (LONG=1 for their full size)',
    )
    process.exitCode = 1
  },
}
