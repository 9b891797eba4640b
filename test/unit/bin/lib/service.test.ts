import { expect, test } from 'vitest'
import { defaultMemoryLimit } from '../../../../bin/lib/service.ts'

const MIB = 2 ** 20

test('the default memory limit is half of a machine, and safe at the peak in a container', () => {
  expect(defaultMemoryLimit(2, 4_096 * MIB, false)).toBe(1_024 * MIB)
  expect(defaultMemoryLimit(1, 2_048 * MIB, true)).toBe(640 * MIB)
  expect(defaultMemoryLimit(1, 96 * MIB, true)).toBe(8 * MIB) // 0 would mean no limit
})
