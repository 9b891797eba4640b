/** Runs vitest itself, whose cache of transformed modules records where each import leads. */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { testDirectory } from '../support/directories.ts'
import { ROOT } from '../support/root.ts'

/** @returns whether a module in the cache imports the build after the run. */
function importsBuild(cache: string, env: Record<string, string>): boolean {
  const vitest = ['node_modules/vitest/vitest.mjs', 'run', `--fsModuleCachePath=${cache}`]
  const run = spawnSync(process.execPath, [...vitest, 'test/unit/protocol/crc32.test.ts'], {
    cwd: ROOT,
    env: { PATH: process.env.PATH, ...env },
    encoding: 'utf8',
  })
  expect(run.status, run.stderr).toBe(0)
  return readdirSync(cache, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .some(({ parentPath, name }) =>
      readFileSync(join(parentPath, name), 'utf8').includes('/dist/src/protocol/crc32.js'),
    )
}

test('a run against the build reuses no module of a run against the source', () => {
  const cache = testDirectory()
  expect(importsBuild(cache, {})).toBe(false)
  expect(importsBuild(cache, { BUILT: '1' })).toBe(true)
})
