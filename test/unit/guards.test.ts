/** The parts of `npm run check -- guards` that decide what is disabled, tested and printed. */
import { Instrumenter } from '@stryker-mutator/instrumenter'
import { expect, test } from 'vitest'
import { installMutators } from '../guards/mutator.ts'
import { describeCounts, describeResult, type Result } from '../guards/report.ts'
import { parseScope, relatedTests, scopesOfDiff } from '../guards/selection.ts'

async function changesOf(content: string, removesCalls = false): Promise<string[]> {
  await installMutators(removesCalls)
  const logger = { info: () => {}, debug: () => {}, isDebugEnabled: () => false }
  const { mutants } = await new Instrumenter(logger as never).instrument(
    [{ name: 'a.ts', content, mutate: true }],
    { plugins: null, excludedMutations: [], ignorers: [], legacyDecorators: false },
  )
  return mutants.map(
    ({ location: { start, end }, replacement }) =>
      `${content.slice(start.column, end.column)}: ${replacement}`,
  )
}

test.each([
  ['if (a > 1) run()', ['a > 1: false', 'a > 1: true']],
  ['if (a && !b) run()', ['a && !b: false', 'a: true', '!b: true']],
  ['x = a || b || c()', ['a: false', 'b: false', 'c(): false']],
  ['x = a || (b && c)', ['a: false', 'b && c: false', 'b: true', 'c: true']],
  ['x = a ?? b + 1', []],
  ["if (a || b) violated('what', {})", []],
])('the guards of %s', async (code, changes) => {
  expect(await changesOf(code)).toEqual(changes)
})

test('calls are removed on request', async () => {
  const changes = await changesOf('a.b(); await c?.(); x = d();', true)
  expect(changes).toEqual(['a.b();: ;', 'await c?.();: ;'])
})

test('a path may name lines', () => {
  expect(['src', 'src/a.ts:3', 'src/a.ts:3-9'].map(parseScope)).toEqual([
    { file: 'src' },
    { file: 'src/a.ts', lines: [3, 3] },
    { file: 'src/a.ts', lines: [3, 9] },
  ])
})

test('a diff selects the new lines of modules', () => {
  const hunks = ['@@ -1 +1 @@', '@@ -5,2 +4,0 @@ class A {', '@@ -9,0 +8,3 @@']
  const files = ['src/a.ts', 'src/page/b.ts', 'src/c.json', '/dev/null']
  expect(scopesOfDiff(files.flatMap((file) => [`+++ ${file}`, ...hunks]).join('\n'))).toEqual([
    { file: 'src/a.ts', lines: [1, 1] },
    { file: 'src/a.ts', lines: [8, 10] },
  ])
})

test('a test is related by its name or by its own imports', () => {
  const related = [
    { file: 'test/unit/link.test.ts', text: '' },
    { file: 'test/simulation/relay.test.ts', text: '' },
    { file: 'test/unit/a.test.ts', text: "import { a } from '../../src/relay/link.ts'" },
  ]
  const other = { file: 'test/unit/b.test.ts', text: "import { b } from '../../src/link.ts'" }
  expect(relatedTests(['src/relay/link.ts'], [...related, other])).toEqual(
    related.map(({ file }) => file),
  )
})

test('a result shows the guard and its replacement, and the table counts the results', () => {
  const location = { start: { line: 2, column: 5 }, end: { line: 3, column: 4 } }
  const result: Result = { fileName: 'a.ts', location, replacement: 'false', status: 'Survived' }
  expect(describeResult(result, '\nif (a &&\n  b) run()')).toBe(
    'a.ts:2:5 unnoticed: a && b -> false',
  )
  const statuses = ['Killed', 'RuntimeError', 'Timeout', 'Survived', 'NoCoverage'] as const
  const table = describeCounts(statuses.map((status) => ({ ...result, status })))
  expect(table).toMatch(/ 5 +2 +1 +2 {2}total$/)
})
