/** The rules of the test suites: every test file runs somewhere, and computation has no timeout. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { ALONE, ALONE_IF_LONG, filesOf } from '../suites.ts'
import { testDirectory } from '../support/directories.ts'
import { ROOT } from '../support/root.ts'
import { unlessHung } from '../support/runner/hang-guard.ts'
import { orphanedTests } from '../support/runner/orphans.ts'

test('every test file belongs to a suite', () => {
  expect(orphanedTests(ROOT)).toEqual([])
})

test('a test file outside the suites, or with another extension, is found', () => {
  const root = testDirectory()
  const orphans = ['src/a.test.ts', 'test/new/a.test.ts', 'test/unit/a.spec.ts', 'test/unit/b.ts']
  for (const path of [...orphans, 'test/unit/a.test.ts', 'node_modules/a/a.test.js']) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), "test('a', () => {})\n")
  }
  expect(orphanedTests(root).sort()).toEqual(orphans)
})

test('the files that test/suites.ts names exist', () => {
  const paths = [...filesOf('ci'), ...ALONE, ...ALONE_IF_LONG]
  expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([])
})

test('no simulated test sets a timeout in real time', () => {
  const directory = join(ROOT, 'test', 'simulation')
  const timed = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .filter((name) =>
      /\btimeout: \w|^\}, [\d_]+\)/m.test(readFileSync(join(directory, name), 'utf8')),
    )
  expect(timed).toEqual([])
})

test('the default limit ends a test that waits, but not a test that computes for as long', async () => {
  const limits = { waitMsMax: 200, checkMs: 10 }
  await expect(unlessHung(() => new Promise(() => {}), limits)).rejects.toThrow('waiting')
  const compute = async () => {
    for (const endMs = performance.now() + 400; performance.now() < endMs; ) await nextTurn()
  }
  await unlessHung(compute, limits)
  await expect(unlessHung(compute, { ...limits, cpuMsMax: 0 })).rejects.toThrow('CPU time')
})
