import { expect, test } from 'vitest'
import { Garbage } from '../../../../src/server/memcached/garbage.ts'

const MIB = 1024 * 1024

/** The seconds at which memory is freed, while clients hold so many MiB. */
function freedAt(...held: number[]): number[] {
  const garbage = new Garbage()
  return held.flatMap((mebibytes, at) => (garbage.check(mebibytes * MIB) ? [at] : []))
}

test('memory is freed once, a while after clients have given it back', () => {
  expect(freedAt(0, 100, 100, 50, 5, 5, 5, 5, 5, 5, 5, 5)).toEqual([6])
})

test('not while they take it again and again, and not for little', () => {
  expect(freedAt(100, 0, 0, 100, 0, 0, 100, 0, 0, 100)).toEqual([])
  expect(freedAt(30, 0, 0, 0, 0, 0)).toEqual([])
})

test('and again after the next time', () => {
  expect(freedAt(100, 0, 0, 0, 0, 100, 0, 0, 0)).toEqual([3, 8])
})
