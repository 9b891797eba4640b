import { expect, test } from 'vitest'
import { GcTrigger } from '../../../../src/server/memcached/garbage.ts'

const MIB = 1024 * 1024

/** The seconds at which memory is freed, while clients hold so many MiB. */
function freedAt(...held: number[]): number[] {
  const garbage = new GcTrigger()
  return held.flatMap((mebibytes, at) => (garbage.check(mebibytes * MIB) ? [at] : []))
}

test('memory is collected once, a while after clients have released it', () => {
  expect(freedAt(0, 100, 100, 50, 5, 5, 5, 5, 5, 5, 5, 5)).toEqual([6])
})

test('memory is not collected while it is being reused, or for small amounts', () => {
  expect(freedAt(100, 0, 0, 100, 0, 0, 100, 0, 0, 100)).toEqual([])
  expect(freedAt(30, 0, 0, 0, 0, 0)).toEqual([])
})

test('memory is collected again after the next release', () => {
  expect(freedAt(100, 0, 0, 0, 0, 100, 0, 0, 0)).toEqual([3, 8])
})
