import { expect, test } from 'vitest'
import { MajorityPeriods } from '../../../../../src/server/discovery/token/majority-periods.ts'
import { PERIODS_MAX } from '../../../../../src/server/log/split-files.ts'

function periodsOf(timesMs: readonly number[], periods = new MajorityPeriods()) {
  for (const ms of timesMs) periods.add(ms)
  return periods
}

test('an election does not end a period, but an outage does', () => {
  const periods = periodsOf([10_000, 12_500, 20_000, 21_000])
  const answers = [9_000, 11_000, 15_000, 20_500].map((ms) => periods.includes(ms, 30_000))
  expect(answers).toEqual([false, true, false, true])
})

test('the answer is open while an election may succeed', () => {
  const periods = periodsOf([10_000])
  expect([12_000, 13_001].map((nowMs) => periods.includes(11_000, nowMs))).toEqual([null, false])
})

test('a restart ends a period, however short it is', () => {
  const periods = periodsOf([12_000], new MajorityPeriods(periodsOf([10_000, 11_000]).all))
  expect([10_500, 11_500].map((ms) => periods.includes(ms, 12_000))).toEqual([true, false])
})

test('the oldest periods are forgotten', () => {
  const { all } = periodsOf(Array.from({ length: PERIODS_MAX + 1 }, (_, at) => 10_000 * (at + 1)))
  expect([all.length, all[0]?.firstMs]).toEqual([PERIODS_MAX, 20_000])
})
