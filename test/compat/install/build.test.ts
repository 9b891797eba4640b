/** The real build.mjs and compiler, in a tiny package whose command loads a module on demand. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { testDirectory } from '../../support/directories.ts'
import { ROOT } from '../../support/root.ts'

const STORE = `
  console.error('started')
  process.stdin.resume().on('end', async () => console.log((await import('../src/word.ts')).word))`

function makePackage() {
  const cwd = testDirectory()
  const write = (path: string, content: string) => {
    fs.mkdirSync(dirname(join(cwd, path)), { recursive: true })
    fs.writeFileSync(join(cwd, path), content)
  }
  for (const name of [
    'build.mjs',
    'tsconfig.json',
    'tsconfig.build.json',
    'src/page/tsconfig.json',
  ])
    fs.cpSync(join(ROOT, name), join(cwd, name))
  fs.symlinkSync(join(ROOT, 'node_modules'), join(cwd, 'node_modules'))
  write('package.json', '{"type":"module"}')
  write('bin/store.ts', STORE)
  for (const path of ['bin/raftcached.ts', 'bin/client.ts', 'src/page/main.ts']) write(path, '')
  write('src/page/static/index.html', '')
  write('src/word.ts', "export const word = 'old'")

  const build = async (...args: string[]) =>
    (await promisify(execFile)(process.execPath, ['build.mjs', ...args], { cwd })).stderr
  /** @returns a function that makes the command load its module, and returns the output. */
  const start = async () => {
    const child = spawn(process.execPath, ['dist/bin/store.js'], { cwd })
    onTestFinished(() => void child.kill())
    await once(child.stderr, 'data')
    return () => {
      child.stdin.end()
      return text(child.stdout)
    }
  }
  return { cwd, write, build, start }
}

test('an update builds only if a source has changed, and shows its steps', async () => {
  const { cwd, write, build } = makePackage()
  expect(await build()).toMatch(/building \(1\/3\).*building \(2\/3\).*building \(3\/3\)/s)
  write('src/word.ts', "export const word = 'old'")
  expect(await build('--update')).toBe('raftcached: the build is up to date\n')
  write('src/page/static/index.html', 'new')
  await build('--update')
  expect(fs.readFileSync(join(cwd, 'dist/page/index.html'), 'utf8')).toBe('new')
})

test('a running command keeps its build after an update, which a full build removes', async () => {
  const { cwd, write, build, start } = makePackage()
  await build()
  const finishOld = await start()
  write('src/word.ts', "export const word = 'new'")
  await build('--update')
  const finishNew = await start()
  expect(await finishOld()).toBe('old\n')
  await build()
  expect(await finishNew()).toBe('new\n')
  expect(fs.globSync('dist/bin/lib/bundle-word-*', { cwd })).toHaveLength(1)
})

test('a build that fails leaves the previous one in place', async () => {
  const { cwd, write, build, start } = makePackage()
  await build()
  write('src/word.ts', "export const word: number = 'new'")
  await expect(build('--update')).rejects.toMatchObject({
    stdout: expect.stringContaining('TS2322'),
  })
  const finish = await start()
  expect(await finish()).toBe('old\n')
  expect(fs.globSync('.dist-*', { cwd })).toEqual([])
})
