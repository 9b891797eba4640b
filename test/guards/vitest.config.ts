/** The settings with which Stryker runs the tests in its copy of the checkout. */
import { dirname, join, relative } from 'node:path'
import { defineConfig, type Plugin } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { ROOT } from '../support/root.ts'
import { TEST_DIRECTORIES } from './selection.ts'

/** The tests start anew for each guard, and Node.js loads and runs compiled modules faster than vitest. */
const COMPILED: Plugin = {
  name: 'compiled',
  enforce: 'pre',
  resolveId(source, importer) {
    if (!importer || !source.startsWith('.')) return null
    const file = relative(ROOT, join(dirname(importer), source))
    const [, name] = /^((?:src\/(?!page\/)|test\/simulation\/harness\/).*)\.ts$/.exec(file) ?? []
    return name === undefined ? null : join(ROOT, 'dist-test', `${name}.js`)
  },
}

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
  plugins: [COMPILED],
  test: {
    include: ['test/**/*.test.ts'],
    // Stryker limits the time of each run.
    testTimeout: 0,
    hookTimeout: 0,
    passWithNoTests: true,
    isolate: false,
    sequence: { sequencer: FastFirstSequencer },
    setupFiles: ['test/support/setup.ts'],
    server: { deps: { external: [/\/dist-test\//] } },
    env: { RAFTCACHED_HPORT: '0', RAFTCACHED_PROXY: '0' },
  },
})
