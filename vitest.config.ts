import { dirname, join, relative } from 'node:path'
import { defineConfig, type Plugin } from 'vitest/config'
import { filesOf, runsAlone } from './test/suites.ts'
import { COMPILER_FLAGS } from './test/support/runner/compiler-flags.ts'
import { NO_EMPTY_RUN } from './test/support/runner/no-empty-run.ts'
import { NO_SKIPS } from './test/support/runner/no-skips.ts'
import { ProgressReporter } from './test/support/runner/progress.ts'
import { runDirectory } from './test/support/runner/run-directory.ts'
import { SlowFirstSequencer } from './test/support/runner/slow-first.ts'

const ROOT = import.meta.dirname

/**
 * `npm test` has just built `src`, and tests take it from `dist`. Node runs that as it is, which is faster than
 * what vitest makes of it.
 */
const BUILT: Plugin = {
  name: 'built',
  enforce: 'pre',
  resolveId(source, importer) {
    if (!importer || !source.startsWith('.')) return null
    const [, name] =
      /^(src\/(?!page\/).*)\.ts$/.exec(relative(ROOT, join(dirname(importer), source))) ?? []
    return name === undefined ? null : join(ROOT, 'dist', `${name}.js`)
  },
}

/** The key of vitest's module cache includes the names of the plugins, but not the environment. */
const PLUGINS = process.env.BUILT ? [BUILT] : []

/** Clusters are waited for half the time: three files at once keep two cores busy. */
const WORKERS = Number(process.env.WORKERS ?? 3)

const { SUITE, ALL, LONG, CI, TIMES } = process.env
const FILES = filesOf(SUITE)
const isAlone = (file: string): boolean => runsAlone(file, Boolean(ALL || LONG))
const isSlowRun = Boolean(SUITE || ALL || LONG)

const SETTINGS = {
  // The runner limits how long a test waits instead.
  testTimeout: 0,
  runner: 'test/support/runner/runner.ts',
  hookTimeout: process.env.IN_BACKGROUND ? 0 : 60_000,
  // Some files have only long tests (test/support/long.ts).
  passWithNoTests: true,
  // Simulations allocate quickly, and collect less often with a larger young generation.
  execArgv: ['--max-semi-space-size=64', ...COMPILER_FLAGS],
  setupFiles: ['test/support/setup.ts'],
  server: { deps: { external: [/\/dist\/src\//] } },
  env: {
    RUN_DIRECTORY: runDirectory(),
    // A server takes a second port for it, which another test may have drawn.
    RAFTCACHED_HPORT: '0',
    // Otherwise every `store up` would start a proxy, and compete for port 11211.
    RAFTCACHED_PROXY: '0',
    // Where a machine has these, Node reads all authorities at each of many hundred starts.
    NODE_EXTRA_CA_CERTS: '',
  },
}

export default defineConfig({
  test: {
    reporters: [
      'default',
      NO_EMPTY_RUN,
      ...(CI ? [NO_SKIPS] : []),
      ...(isSlowRun ? [new ProgressReporter(TIMES)] : []),
    ],
    sequence: { sequencer: SlowFirstSequencer },
    projects: [
      {
        plugins: PLUGINS,
        test: {
          ...SETTINGS,
          name: 'together',
          include: FILES.filter((file) => !isAlone(file)),
          maxWorkers: WORKERS,
          // What is compiled serves the next file, too.
          isolate: false,
          sequence: { groupOrder: 1 },
        },
      },
      {
        plugins: PLUGINS,
        test: {
          ...SETTINGS,
          name: 'alone',
          include: FILES.filter(isAlone),
          fileParallelism: false,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
})
