import { expect, test } from 'vitest'
import { cpuOf, median, ratioTo, summarize } from '../../../bench/results.ts'
import { findRow, ROWS } from '../../../bench/rows.ts'
import { drawSizes } from '../../../bench/size-chart.ts'
import { describeResults } from '../../../bench/table.ts'
import { describeTargets } from '../../../bench/targets.ts'
import { measurementFor, resultFor } from './results.ts'

test('the median is the one in the middle, or between the two', () => {
  expect(median([5])).toBe(5)
  expect(median([9, 1, 5])).toBe(5)
  expect(median([9, 1, 5, 6])).toBe(5.5)
})

test('each figure is its own median over the rounds', () => {
  const rounds = [
    measurementFor({ rate: 1, p50Ms: 9, syncsPerWrite: null }),
    measurementFor({ rate: 2, p50Ms: 8, syncsPerWrite: 3 }),
    measurementFor({ rate: 9, p50Ms: 1, syncsPerWrite: null }),
  ]
  const result = summarize('etcd', rounds)
  expect(result).toMatchObject({ subject: 'etcd', rounds })
  expect(result.median).toMatchObject({ rate: 2, p50Ms: 8, syncsPerWrite: 3 })
})

test('systems are compared within each round, because the speed of the machine varies', () => {
  const roundsOf = (...rates: number[]) => rates.map((rate) => measurementFor({ rate }))
  const row = findRow('write 400')
  const own = summarize('raftcached', roundsOf(90, 20, 100))
  const peer = summarize('redis', roundsOf(100, 20, 50))
  expect(ratioTo({ row, subjects: [own, peer] }, 'redis')).toBe(1)
  expect(own.median.rate / peer.median.rate).toBe(1.8)
})

test('the CPU time of whole systems is compared per round, if both did the same work', () => {
  const roundsOf = (...cpuS: number[]) =>
    cpuS.map((each) => {
      const process = { residentBytes: 1, cpuS: each }
      return measurementFor({
        processes: [
          { ...process, role: 'leader' },
          { ...process, role: 'follower' },
        ],
      })
    })
  const row = findRow('write 50')
  const own = summarize('raftcached', roundsOf(1.1, 4.4, 2))
  const other = summarize('build', roundsOf(1, 4, 4))
  expect(ratioTo({ row, subjects: [own, other] }, 'build', cpuOf)).toBeCloseTo(1.1)
})

test('row names are unique', () => {
  expect(new Set(ROWS.map(({ name }) => name)).size).toBe(ROWS.length)
})

test('the table has a line for each system, and how this store compares', () => {
  const result = resultFor('write 50', {
    raftcached: { rate: 20_000 },
    etcd: { rate: 5_000, syncsPerWrite: null, diskBytesPerWrite: null },
  })
  expect(ratioTo(result, 'etcd')).toBe(4)
  expect(ratioTo(result, 'redis')).toBeNull()
  const [, own, peer, ...rest] = describeResults([result]).split('\n')
  expect(own?.split(/ {2,}/)).toEqual([
    'write 50',
    'raftcached',
    '20,000',
    '1.000',
    '20.0',
    '30.0',
    '2.00 1.00',
    '3.00',
    '50 %',
    '1 %',
    '2',
    '500',
    '0.250',
    '400',
  ])
  expect(peer?.trim().split(/ {2,}/)).toEqual([
    'etcd',
    '5,000',
    '4.00 x',
    '1.000',
    '20.0',
    '30.0',
    '2.00 1.00',
    '3.00',
    '1.00 x',
    '50 %',
    '1 %',
    '2',
    '400',
  ])
  expect(rest).toEqual([''])
})

test('the measured targets are reported as met or missed', () => {
  const rows = [
    resultFor('write 50', { raftcached: { rate: 45 }, etcd: { rate: 10 }, build: {} }),
    resultFor('write 1 other', { raftcached: { rate: 14, p95Ms: 2.5 }, etcd: { rate: 10 } }),
    resultFor('mix 1x64', { raftcached: { rate: 79 }, sets: { rate: 100 } }),
    resultFor('write 50 binary', { raftcached: {}, text: {} }),
    resultFor('write 50x16 half', { raftcached: { p999Ms: 15 } }),
    resultFor('write 400 half', { raftcached: { p999Ms: 21 } }),
  ]
  const lines = describeTargets({ rows, longRatio: 0.94 }).split('\n').slice(1, -1)
  expect(lines.map((line) => line.trim().split(/ {2,}/))).toEqual([
    ['write 50', 'rate / etcd', '4.50', '>= 4', 'met'],
    ['mix 1x64', 'rate / sets', '0.79', '>= 0.8', 'MISSED'],
    ['write 1 other', 'rate / etcd', '1.40', '>= 1.3', 'met'],
    ['write 1 other', 'p95 / p50', '2.50', '<= 2', 'MISSED'],
    ['write 50x16 half', 'p99.9 in ms', '15.00', '<= 20', 'met'],
    ['write 400 half', 'p99.9 in ms', '21.00', '<= 20', 'MISSED'],
    ['write 50', 'CPU time / build', '1.00', '<= 1.05', 'met'],
    ['write 50 binary', 'CPU time / text', '1.00', '<= 1.25', 'met'],
    ["after an hour's worth of writes", 'rate / first minute', '0.94', '>= 0.95', 'MISSED'],
  ])
})

test('the chart has a line for each system, on a logarithmic scale', () => {
  const picture = drawSizes([
    resultFor('read 50', { raftcached: { rate: 100_000 }, etcd: { rate: 10_000 } }),
    resultFor('read 50 64KiB', { raftcached: { rate: 10_000 }, etcd: { rate: 1_000 } }),
    resultFor('mix 50x16', { raftcached: { rate: 5 } }),
  ])
  const lines = [...picture.matchAll(/<polyline [^>]*points="[\d.]+,([\d.]+) [\d.]+,([\d.]+)"/g)]
  const heights = lines.flatMap(([, small, large]) => [Number(small), Number(large)])
  const [ownSmall = 0, ownLarge = 0, etcdSmall = 0, etcdLarge = 0] = heights
  expect(lines).toHaveLength(2)
  expect(ownLarge).toBe(etcdSmall)
  expect(ownLarge - ownSmall).toBeCloseTo(etcdLarge - etcdSmall, 0)
  expect(ownSmall).toBeLessThan(ownLarge)
})
