/** Whether the planted bugs still fit the code and the tests. Only the release gate looks for them. */
import { execFileSync } from 'node:child_process'
import { existsSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { makeDirectory } from '../support/processes.ts'
import { ROOT } from '../support/root.ts'
import { PROCEDURE_SEEDS } from './harness/plans/presets.ts'
import { PLANTED_BUGS, plant, withBug } from './harness/planted-bugs/bugs.ts'
import { runSeeds } from './harness/runs/run-seeds.ts'

/** Compiles the simulator into a directory that lasts until the end of the test. */
function compile(): string {
  const compiled = makeDirectory()
  onTestFinished(() => rmSync(compiled, { recursive: true }))
  const flags = ['-p', join(ROOT, 'tsconfig.sim.json'), '--noCheck', '--outDir', compiled]
  execFileSync(join(ROOT, 'node_modules', '.bin', 'tsc'), flags)
  // Outside the checkout, the simulator needs links to its dependencies and the systemd units.
  for (const name of ['package.json', 'node_modules', 'examples']) {
    symlinkSync(join(ROOT, name), join(compiled, name))
  }
  return compiled
}

test('there are at least twelve bugs, each under a name of its own', () => {
  expect(PLANTED_BUGS.length).toBeGreaterThanOrEqual(12)
  expect(new Set(PLANTED_BUGS.map(({ name }) => name)).size).toBe(PLANTED_BUGS.length)
})

test('the patch of every bug applies', () => {
  const compiled = compile()
  for (const bug of PLANTED_BUGS) {
    expect.soft(bug.edits, bug.name).not.toEqual([])
    expect.soft(() => withBug(bug, compiled), bug.name).not.toThrow()
  }
})

// Such a tree contains only src and test, so an import from bin would stop every search.
test('a tree with a planted bug runs a seed', async () => {
  const [bug = expect.unreachable()] = PLANTED_BUGS
  // A worker loads all presets for any seed, and this seed is short.
  const seed = PROCEDURE_SEEDS + 1
  const { results, failures } = await runSeeds([[seed]], { compiled: plant(bug, compile()) })
  expect(failures.filter(({ isCrash }) => isCrash)).toEqual([])
  expect(results).toMatchObject([{ seed }])
})

test('the file of every scenario exists', () => {
  const files = PLANTED_BUGS.flatMap(({ scenario }) => (scenario ? [scenario[0]] : []))
  expect(files.filter((file) => !existsSync(join(ROOT, 'test', file)))).toEqual([])
})
