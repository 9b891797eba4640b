import { expect, test } from 'vitest'
import { cgroupMemoryBytes, cgroupSpareBytes } from '../../../src/io/cgroup-memory.ts'

const NO_LIMIT_V1 = '9223372036854771712\n'

/** @param files Relative to the root of the cgroup file systems. */
function limitOf(membership: string, files: Record<string, string>): number {
  return cgroupMemoryBytes((path) => {
    if (path === '/proc/self/cgroup') return membership
    return files[path.replace('/sys/fs/cgroup/', '')] ?? ''
  })
}

test.each([
  ['its own cgroup', { 'a/b/c/memory.max': '500\n', 'a/memory.max': '900\n' }],
  ['a distant ancestor', { 'a/b/c/memory.max': 'max\n', 'a/memory.max': '500\n' }],
  ['the throttle of a parent', { 'a/b/c/memory.max': '900\n', 'a/b/memory.high': '500\n' }],
  ['the root of a container', { 'memory.max': '500\n', 'a/other/memory.max': '100\n' }],
])('version 2: the lowest limit is that of %s', (_, files) => {
  expect(limitOf('0::/a/b/c\n', files)).toBe(500)
})

test.each([
  [
    'a parent',
    { 'memory/a/b/memory.limit_in_bytes': NO_LIMIT_V1, 'memory/a/memory.limit_in_bytes': '500\n' },
  ],
  ['a parent outside the container', { 'memory/memory.stat': 'hierarchical_memory_limit 500\n' }],
])('version 1: the lowest limit is that of %s', (_, files) => {
  expect(limitOf('5:cpu,cpuacct:/x\n4:memory:/a/b\n0::/a/b\n', files)).toBe(500)
})

test('there is no limit without cgroups, or from a cgroup that is not an ancestor', () => {
  expect(limitOf('', {})).toBe(Number.POSITIVE_INFINITY)
  expect(limitOf('0::/a\n', { 'a/memory.max': 'max\n' })).toBe(Number.POSITIVE_INFINITY)
  expect(limitOf('0::/../a\n', { 'memory.max': '500\n' })).toBe(Number.POSITIVE_INFINITY)
})

test("the spare memory counts a slice's other services, but not the page cache", () => {
  const files: Record<string, string> = {
    '/proc/self/cgroup': '0::/a/b\n',
    '/sys/fs/cgroup/a/b/memory.max': '600\n',
    '/sys/fs/cgroup/a/b/memory.current': '100\n',
    '/sys/fs/cgroup/a/memory.high': '900\n',
    '/sys/fs/cgroup/a/memory.current': '800\n',
    '/sys/fs/cgroup/a/memory.stat': 'anon 750\ninactive_file 30\nactive_file 20\n',
  }
  expect(cgroupSpareBytes((path) => files[path] ?? '')).toBe(150)
  expect(cgroupSpareBytes(() => '')).toBe(Number.POSITIVE_INFINITY)
})
