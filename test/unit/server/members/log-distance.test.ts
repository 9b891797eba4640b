import { expect, test } from 'vitest'
import { LogDistance } from '../../../../src/server/members/log-distance.ts'

test('many small entries are not mistaken for later large ones', () => {
  const distance = new LogDistance()
  distance.mark(0)
  distance.add(6_000)
  distance.mark(6_000)
  distance.add(8_000_000)
  distance.mark(6_008)
  expect(distance.behind(0)).toBe(8_006_000)
  expect(distance.behind(3_000)).toBe(8_003_000)
  expect(distance.behind(6_004)).toBe(4_000_000)
  expect(distance.behind(6_008)).toBe(0)
})

test('earlier and replaced entries do not count', () => {
  const distance = new LogDistance()
  distance.mark(500)
  distance.add(100)
  distance.mark(600)
  distance.add(100)
  distance.mark(550)
  expect(distance.behind(0)).toBe(200)
  expect(distance.behind(550)).toBe(0)
})

test('the estimate stays small and accurate enough over any duration', () => {
  const distance = new LogDistance()
  for (let index = 0; index < 100_000; index += 10) {
    distance.mark(index)
    distance.add(1_000)
  }
  expect(distance.behind(50_000) / 5_000_000).toBeCloseTo(1, 1)
})
