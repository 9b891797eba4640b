/** The real prepare.mjs in a tiny package whose dependencies are installed. */
import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { ROOT } from '../../support/root.ts'

test('npm start announces the build before the compiler runs', async () => {
  const cwd = testDirectory()
  const compiler = join(cwd, 'node_modules', 'typescript', 'bin')
  mkdirSync(compiler, { recursive: true })
  writeFileSync(join(compiler, 'tsc'), '')
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ scripts: { build: 'echo built >&2' } }))
  const args = [join(ROOT, 'prepare.mjs'), 'start']
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd })
  expect(stderr).toContain('raftcached: building\nbuilt\n')
  expect(stdout).toBe('')
})
