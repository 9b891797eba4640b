/** The settings with which Stryker runs the tests in its copy of the checkout. */
import { relative } from 'node:path'
import { defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { ROOT } from '../support/root.ts'
import { TEST_DIRECTORIES } from './selection.ts'

/** A run ends at its first failure. */
class FastFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rankOf = ({ moduleId }: TestSpecification): number =>
      TEST_DIRECTORIES.findIndex((directory) => relative(ROOT, moduleId).startsWith(directory))
    return files.toSorted((a, b) => rankOf(a) - rankOf(b))
  }
}

export default defineConfig({
  root: ROOT,
  test: {
    include: ['test/**/*.test.ts'],
    // Stryker limits the time of each run.
    testTimeout: 0,
    hookTimeout: 0,
    passWithNoTests: true,
    isolate: false,
    sequence: { sequencer: FastFirstSequencer },
    setupFiles: ['test/support/setup.ts'],
    // The tests start anew for each guard, and Node.js loads and runs modules faster than vitest.
    server: { deps: { external: [/\/src\/(?!page\/)/, /\/test\/simulation\/harness\//] } },
    env: { RAFTCACHED_HPORT: '0', RAFTCACHED_PROXY: '0' },
  },
})
