/** The real prepare.mjs in a tiny package whose dependencies are installed. */
import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { ROOT } from '../../support/root.ts'

function makePackage(): string {
  const cwd = testDirectory()
  const compiler = join(cwd, 'node_modules', 'typescript', 'bin')
  mkdirSync(compiler, { recursive: true })
  writeFileSync(join(compiler, 'tsc'), '')
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ scripts: { build: 'echo built >&2' } }))
  return cwd
}

test.each([
  ['start', 'built --update\n'],
  ['test', 'built --update\n'],
  ['package', 'built\n'],
])('before %s, the build prints %j', async (purpose, output) => {
  const cwd = makePackage()
  const args = [join(ROOT, 'prepare.mjs'), purpose]
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd })
  expect(stderr).toContain(output)
  expect(stdout).toBe('')
})

test('npx builds only a clone that is not built', async () => {
  const cwd = makePackage()
  const prepare = async (command: string): Promise<string> => {
    const options = { cwd, env: { ...process.env, npm_command: command } }
    return (await promisify(execFile)(process.execPath, [join(ROOT, 'prepare.mjs')], options))
      .stderr
  }
  expect(await prepare('exec')).toContain('built')
  mkdirSync(join(cwd, 'dist', 'bin'), { recursive: true })
  writeFileSync(join(cwd, 'dist', 'bin', 'store.js'), '')
  expect(await prepare('exec')).toBe('')
  expect(await prepare('pack')).toContain('built')
})

test.each([
  ['1.0.0', 'run build --silent -- --update\n'],
  ['2.0.0', expect.stringMatching(/^ci .*\nrun build --silent -- --update\n$/)],
])('npm start beside version 1.0.0 of a package that is locked at %s', async (version, calls) => {
  const cwd = makePackage()
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(cwd, path)), { recursive: true })
    writeFileSync(join(cwd, path), text, { mode: 0o755 })
  }
  const packages = { 'node_modules/typescript': { version } }
  write('package.json', JSON.stringify({ devDependencies: { typescript: '*' } }))
  write('package-lock.json', JSON.stringify({ packages }))
  write('node_modules/typescript/package.json', '{"version":"v1.0.0"}')
  write('dist/bin/store.js', '')
  write('bin/npm', '#!/bin/sh\necho "$@"\n')
  const env = { PATH: `${join(cwd, 'bin')}:${process.env.PATH}` }
  const args = [join(ROOT, 'prepare.mjs'), 'start']
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, env })
  expect(stdout).toEqual(calls)
})
