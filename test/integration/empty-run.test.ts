/** Runs vitest itself, with the project's configuration. */
import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { ROOT } from '../support/root.ts'

const ONLY_LONG = 'test/compat/keep/crawlers.test.ts'
const SHORT = 'test/unit/protocol/crc32.test.ts'

function vitest(...args: string[]) {
  const argv = ['node_modules/vitest/vitest.mjs', 'run', '--maxWorkers=1', ...args]
  const env = { PATH: process.env.PATH, BUILT: process.env.BUILT }
  return spawnSync(process.execPath, argv, { cwd: ROOT, env, encoding: 'utf8' })
}

test.each([
  ['a file with only long tests', [ONLY_LONG]],
  ['a name that matches nothing', [SHORT, '-t', 'no such name']],
  ['a path that matches nothing', ['test/no-such-file']],
])('a run of %s fails, and says how to run the long tests', (_name, args) => {
  const stderr = expect.stringMatching(/no test was executed.*ALL=1/)
  expect(vitest(...args)).toMatchObject({ status: 1, stderr })
})

test('a file with only long tests passes among other files', () => {
  expect(vitest(ONLY_LONG, SHORT)).toMatchObject({ status: 0 })
})
