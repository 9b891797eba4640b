import { expect, test } from 'vitest'
import { cgroupWarning, defaultMemoryLimit } from '../../../../bin/lib/memory-limit.ts'

const MIB = 2 ** 20

test('the default memory limit is half of a machine, and safe at the peak in a container', () => {
  expect(defaultMemoryLimit(2, 4_096 * MIB, false)).toBe(1_024 * MIB)
  expect(defaultMemoryLimit(1, 2_048 * MIB, true)).toBe(640 * MIB)
  expect(defaultMemoryLimit(1, 96 * MIB, true)).toBe(8 * MIB) // 0 would mean no limit
})

test('a limit that does not fit in the cgroup gets a warning with a limit that does', () => {
  expect(cgroupWarning('-m', { memoryLimit: 512 * MIB }, 1, 512 * MIB, true)).toBe(
    "with a memory limit of 512 MiB, this server may need 965 MiB, but the cgroup allows 512 MiB, beyond which Linux kills or throttles the process: use -m 229m, or raise the cgroup's limit",
  )
  expect(cgroupWarning('-m', { memoryLimit: 229 * MIB }, 1, 512 * MIB, true)).toBeNull()
  expect(cgroupWarning('-m', { memoryLimit: 230 * MIB }, 1, 512 * MIB, true)).not.toBeNull()
  expect(cgroupWarning('-m', { memoryLimit: 512 * MIB }, 1, 512 * MIB, false)).toBeNull()
})

test('the warning covers several servers, no limit, and a cgroup in which nothing fits', () => {
  expect(cgroupWarning('-m', { memoryLimit: 200 * MIB }, 3, 1_024 * MIB, true)).toMatch(
    /3 servers .* use -m 122m/,
  )
  expect(cgroupWarning('-m', { memoryLimit: Infinity }, 1, 512 * MIB, true)).toMatch(
    /^without .* use -m 229m/,
  )
  expect(cgroupWarning('-m', { memoryLimit: MIB }, 1, 100 * MIB, true)).toMatch(
    /process: raise the cgroup's limit$/,
  )
})

test.each([155, 256, 4_096])('the default limit fits in a cgroup of %d MiB', (mib) => {
  const limitBytes = defaultMemoryLimit(1, mib * MIB, true)
  if (mib >= 256)
    expect(cgroupWarning('-m', { memoryLimit: limitBytes }, 1, mib * MIB, true)).toBeNull()
  else
    expect(cgroupWarning('-m', { memoryLimit: limitBytes }, 1, mib * MIB, true)).toContain(
      'use -m 6m',
    )
})

test('the warning counts a budget for clients that exceeds the default', () => {
  const warningFor = (clientMemory: number) =>
    cgroupWarning('-m', { memoryLimit: 64 * MIB, clientMemory }, 1, 256 * MIB, true)
  expect(warningFor(32 * MIB)).toBeNull()
  expect(warningFor(64 * MIB)).toMatch(
    /64 MiB for clients.* 280 MiB.* -m 49m, or lower --client-memory/,
  )
})
