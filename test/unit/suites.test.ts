/** The rules of the test suites: every test file runs somewhere, and computation has no timeout. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import {
  ALONE,
  ALONE_IF_LONG,
  COMPUTING,
  filesOf,
  NEEDS_BOTH_CORES,
  needsBothCores,
  onlyComputes,
  runsAlone,
} from '../suites.ts'
import { buildOnce } from '../support/artifacts.ts'
import { testDirectory } from '../support/directories.ts'
import { ROOT } from '../support/root.ts'
import { unlessHung } from '../support/runner/hang-guard.ts'
import { orphanedTests } from '../support/runner/orphans.ts'
import { divideByTime } from '../support/runner/times.ts'
import { sampleAt } from '../support/sample.ts'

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
  const paths = [...filesOf('ci'), ...ALONE, ...ALONE_IF_LONG, ...COMPUTING]
  expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([])
})

test('each file that needs both cores has a step of its own in the gate', () => {
  const alone = filesOf(undefined).filter((file) => runsAlone(file, true))
  expect(alone).toEqual(expect.arrayContaining([...NEEDS_BOTH_CORES]))
})

test('the gate gives both cores to the tests that measure time, but not to every fleet', () => {
  expect(needsBothCores('test/e2e/greedy-clients.test.ts')).toBe(true)
  expect(needsBothCores('test/stress/bench/bench.test.ts')).toBe(true)
  expect(needsBothCores('test/e2e/resharding.test.ts')).toBe(true)
  expect(needsBothCores('test/compat/package/overlap.test.ts')).toBe(false)
})

test('no test that runs in the background sets a timeout in real time, or runs alone', () => {
  const files = filesOf(undefined).filter(onlyComputes)
  const hasTimeout = (file: string) =>
    /\btimeout: \w|^\}, [\d_]+\)/m.test(readFileSync(join(ROOT, file), 'utf8'))
  expect(files.filter((file) => hasTimeout(file) || runsAlone(file, true))).toEqual([])
})

test('the parts of the gate have every file once, and equal times', () => {
  const seconds: Record<string, number> = { a: 1, b: 2, c: 3, d: 4, e: 10 }
  const parts = divideByTime(Object.keys(seconds), 2, (file) => seconds[file] ?? 0)
  expect(parts).toEqual([['e'], ['d', 'c', 'b', 'a']])
  const files = filesOf(undefined)
  expect(divideByTime(files, 4).flat().sort()).toEqual(files.sort())
})

test.each([1, 2, 3, 7])(
  'three releases cover a matrix of %i rows, each with a sample',
  (length) => {
    const rows = Array.from({ length }, (_, at) => at)
    const samples = ['0.8.0', '0.9.0', '0.10.0-rc.1'].map((version) => sampleAt(version, rows))
    for (const sample of samples) expect(sample).not.toEqual([])
    expect(new Set(samples.flat())).toEqual(new Set(rows))
  },
)

test('an artifact is built once, and again only after a failed build', async () => {
  let count = 0
  const build = async (directory: string) => {
    await nextTurn()
    writeFileSync(join(directory, `${++count}`), '')
    if (count === 1) throw new Error('the first build fails')
  }
  await expect(buildOnce('counted', build)).rejects.toThrow('the first build fails')
  const directories = await Promise.all([buildOnce('counted', build), buildOnce('counted', build)])
  expect(directories.map((directory) => readdirSync(directory))).toEqual([['2'], ['2']])
})

test('the default limit ends a test that waits, but not a test that computes for as long', async () => {
  const limits = { waitMsMax: 200, checkMs: 10 }
  await expect(unlessHung(() => new Promise(() => {}), limits)).rejects.toThrow('waiting')
  const compute = async () => {
    for (const endMs = performance.now() + 400; performance.now() < endMs;) await nextTurn()
  }
  await unlessHung(compute, limits)
  await expect(unlessHung(compute, { ...limits, cpuMsMax: 0 })).rejects.toThrow('CPU time')
})
