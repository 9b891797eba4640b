/** Whether the planted bugs still fit the code and the tests. Only the release gate looks for them. */
import { execFileSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { makeDirectory } from '../support/processes.ts'
import { ROOT } from '../support/root.ts'
import { PLANTED_BUGS, withBug } from './harness/planted-bugs/bugs.ts'

test('there are at least twelve bugs, each under a name of its own', () => {
  expect(PLANTED_BUGS.length).toBeGreaterThanOrEqual(12)
  expect(new Set(PLANTED_BUGS.map(({ name }) => name)).size).toBe(PLANTED_BUGS.length)
})

test('the patch of every bug applies', () => {
  const compiled = makeDirectory()
  onTestFinished(() => rmSync(compiled, { recursive: true }))
  const flags = ['-p', join(ROOT, 'tsconfig.sim.json'), '--noCheck', '--outDir', compiled]
  execFileSync(join(ROOT, 'node_modules', '.bin', 'tsc'), flags)
  for (const bug of PLANTED_BUGS) {
    expect.soft(bug.edits, bug.name).not.toEqual([])
    expect.soft(() => withBug(bug, compiled), bug.name).not.toThrow()
  }
})

test('the file of every scenario exists', () => {
  const files = PLANTED_BUGS.flatMap(({ scenario }) => (scenario ? [scenario[0]] : []))
  expect(files.filter((file) => !existsSync(join(ROOT, 'test', file)))).toEqual([])
})
