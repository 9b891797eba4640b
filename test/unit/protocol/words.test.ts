import { expect, test } from 'vitest'
import { compareNumbered, groupedDigits } from '../../../src/protocol/words.ts'

test.each([0, 7, 999, 999.5, 1_000, 12_345, 123_456, 1_234_567, -1_234, -123, 2 ** 53 - 1])(
  'the digits of %d are grouped as in English',
  (count) => expect(groupedDigits(count)).toBe(Math.round(count).toLocaleString('en-US')),
)

test.each([
  [['0.9.0', '0.9.1', '0.10.0', '1.6', '1.6.9', '1.6.27']],
  [['10.0.0.2:900', '10.0.0.2:11211', '10.0.0.10:900', 'web2:80', 'web10:80']],
])('numbers are compared by value: %j', (sorted) => {
  expect(sorted.toReversed().sort(compareNumbered)).toEqual(sorted)
})
