import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import {
  assertLicensed,
  dependenciesIn,
  examineRuntime,
  licenseOf,
  supportWarning,
} from '../../packaging/runtime.ts'

const ldd = (...names: string[]) =>
  ['\tlinux-vdso.so.1 (0x1)', ...names.map((name) => `\t${name} => /lib/${name} (0x2)`)].join('\n')

test("a package depends on its runtime's libraries", () => {
  const usual = ['libdl.so.2', 'libstdc++.so.6', 'libm.so.6', 'libgcc_s.so.1', 'libc.so.6']
  expect(dependenciesIn('node', ldd(...usual))).toEqual(['libgcc-s1', 'libstdc++6'])
  expect(dependenciesIn('node', ldd(...usual, 'libatomic.so.1'))).toContain('libatomic1')
})

test('the loader is no dependency, even if ldd lists it by its path', () => {
  expect(dependenciesIn('node', ldd('libc.so.6', '/lib64/ld-linux-x86-64.so.2'))).toEqual([])
})

test('a runtime is refused if the package cannot supply its libraries', () => {
  expect(() => dependenciesIn('node', ldd('libc.so.6', 'libz.so.1'))).toThrow('(libz.so.1)')
})

test.each([
  ['missing', 'is not a file'],
  ['test', 'is not a file'],
  ['README.md', 'does not run as Node.js'],
  ['/bin/echo', 'is not Node.js 26 or later'],
])('--node %s is refused', (path, message) => {
  expect(() => examineRuntime(path)).toThrow(message)
})

test('only a release needs the text of the license', () => {
  const runtime = { path: '/usr/bin/node', version: '26.4.0', dependencies: [], license: null }
  expect(licenseOf(runtime)).toContain('v26.4.0/LICENSE')
  expect(() => assertLicensed(runtime)).toThrow('comes without its LICENSE file')
  assertLicensed({ ...runtime, license: 'text' })
})

test('a Node.js without security fixes gets a warning', () => {
  expect(supportWarning('26.1.0', new Date('2029-04-30'))).toBeNull()
  expect(supportWarning('26.1.0', new Date('2029-05-01'))).toContain('no security fixes')
  expect(supportWarning('28.0.0', new Date('2029-05-01'))).toBeNull()
})

test('the image has the version in .node-version', () => {
  const versions = readFileSync('examples/deploy/Dockerfile', 'utf8').match(/(?<=node:|nodejs)\d+/g)
  expect(new Set(versions)).toEqual(new Set([readFileSync('.node-version', 'utf8').trim()]))
})

test('this version of V8 knows every flag that a server sets', () => {
  const script = `
    import { compileSooner } from './dist/src/io/compiler.js'
    import { limitHeap } from './dist/src/io/heap.js'
    compileSooner()
    limitHeap(() => 0)`
  const ended = spawnSync(process.execPath, ['--input-type=module'], {
    input: script,
    encoding: 'utf8',
  })
  expect(ended).toMatchObject({ status: 0, stdout: '', stderr: '' })
})
