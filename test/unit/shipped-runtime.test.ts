import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import {
  dependenciesIn,
  examineRuntime,
  isOfDistribution,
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

test("only the system's Node.js with shared libraries becomes a dependency", () => {
  const shared = ldd('libc.so.6', 'libnode.so.115')
  expect(isOfDistribution('/usr/bin/node', shared)).toBe(true)
  expect(isOfDistribution('/opt/conda/bin/node', shared)).toBe(false)
  expect(isOfDistribution('/usr/bin/node', ldd('libc.so.6', 'libstdc++.so.6'))).toBe(false)
})

test.each([
  ['missing', 'is not a file'],
  ['test', 'is not a file'],
  ['README.md', 'does not run as Node.js'],
  ['/bin/echo', 'is not Node.js 20.19 or later'],
])('--node %s is refused', (path, message) => {
  expect(() => examineRuntime(path)).toThrow(message)
})

test.each([
  ['20.19.0', '2026-04-30', '2026-05-01'],
  ['24.1.0', '2028-04-30', '2028-05-01'],
  ['25.0.0', '2026-05-31', '2026-06-01'],
])('Node.js %s is supported until %s', (version, last, next) => {
  expect(supportWarning(version, new Date(last))).toBeNull()
  expect(supportWarning(version, new Date(next))).toContain('no security fixes')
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
