import { expect, test } from 'vitest'
import { describeTargets } from '../../../bench/musts.ts'
import { cpuOf, median, ratioTo, summarize } from '../../../bench/results.ts'
import { findRow, ROWS } from '../../../bench/rows.ts'
import { drawResults } from '../../../bench/svg.ts'
import { describeResults } from '../../../bench/table.ts'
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
    ...['write 50', 'raftcached', '20,000', '1.000', '20.0', '30.0', '2.00 1.00', '3.00'],
    ...['50 %', '1 %', '2', '500', '0.250', '400'],
  ])
  expect(peer?.trim().split(/ {2,}/)).toEqual([
    ...['etcd', '5,000', '4.00 x', '1.000', '20.0', '30.0', '2.00 1.00', '3.00', '1.00 x'],
    ...['50 %', '1 %', '2', '400'],
  ])
  expect(rest).toEqual([''])
})

test('targets are reported as held, reached, missed or not measured', () => {
  const rows = [
    resultFor('write 50', { raftcached: { rate: 45 }, etcd: { rate: 10 }, build: {} }),
    resultFor('write 1 other', { raftcached: { rate: 14, p95Ms: 2.5 }, etcd: { rate: 10 } }),
    resultFor('write 400', {
      ...{ raftcached: { rate: 60 }, etcd: { rate: 10 }, redis: { rate: 100 } },
    }),
    resultFor('mix 50 any', { raftcached: { rate: 80 }, leader: { rate: 100 } }),
    resultFor('write 50 binary', { raftcached: {}, text: {} }),
    resultFor('write 50x16 half', { raftcached: { p999Ms: 15 } }),
    resultFor('write 400 half', { raftcached: { p999Ms: 21 } }),
  ]
  const lines = describeTargets({ rows, longRatio: 0.94 }).split('\n').slice(1, -1)
  expect(lines.map((line) => line.trim().split(/ {2,}/))).toEqual([
    ['durable writes, 1 client', 'x etcd', '-', '2', '3', 'not measured'],
    ['durable writes, 1 client of another server', 'x etcd', '1.40', '1.3', '2', 'holds'],
    ['95 % of the writes of 1 client', 'x the median', '-', '2', '1.5', 'not measured'],
    ['the same, of another server', 'x the median', '2.50', '2', '1.5', 'NOT REACHED'],
    ['durable writes, 50 clients', 'x etcd', '4.50', '4', '5', 'holds'],
    ['durable writes, 400 clients', 'x etcd', '6.00', '4', '5', 'stretch'],
    ['durable writes, 400 clients', 'x redis', '0.60', '0.9', '1', 'NOT REACHED'],
    ['durable writes, 50 x 16 in flight', 'x redis', '-', '1.3', '1.5', 'not measured'],
    ['linearizable reads, 50 clients', 'x etcd', '-', '5', '6', 'not measured'],
    ['reads under lease, 50 clients', 'x bare', '-', '0.9', '1', 'not measured'],
    ['reads under lease, 50 x 16 in flight', 'x memcached', '-', '0.8', '1', 'not measured'],
    ['any server, mixed load', "x the leader's", '0.80', '0.8', '1', 'holds'],
    ['p99.9 of writes at half the rate of 50 clients', 'ms', '-', '20', '10', 'not measured'],
    ['p99.9 of writes at half the rate of 50 x 16', 'ms', '15.00', '20', '10', 'holds'],
    ['the same, writes that come one by one', 'ms', '-', '20', '10', 'not measured'],
    ['p99.9 of writes at half the rate of 400 clients', 'ms', '21.00', '20', '10', 'NOT REACHED'],
    ['CPU time of a write, 50 clients', "x the other build's", '1.00', '1.05', '1', 'stretch'],
    [
      ...['CPU time of a write, 50 x 16 in flight', "x the other build's"],
      ...['-', '1.05', '1', 'not measured'],
    ],
    ['CPU time of a write, two shards', "x one shard's", '-', '1.8', '1.5', 'not measured'],
    ['CPU time of a read, two shards', "x one shard's", '-', '2.2', '1.5', 'not measured'],
    ['CPU time of a binary set, 50 clients', 'x text', '1.00', '1.25', '1', 'stretch'],
    ['the same, 50 x 16 in flight', 'x text', '-', '1.25', '1', 'not measured'],
    ['CPU time of a binary get, 50 clients', 'x text', '-', '1.25', '1', 'not measured'],
    ['the same, 50 x 16 in flight', 'x text', '-', '1.25', '1', 'not measured'],
    ["after an hour's worth of writes", 'x the first minute', '0.94', '0.95', '1', 'NOT REACHED'],
  ])
})

test('the chart has a bar for each system, relative to the fastest', () => {
  const result = resultFor('read 50', {
    ...{ raftcached: { rate: 30_000 }, memcached: { rate: 60_000 } },
  })
  const picture = drawResults([result], 'A < B & "C"')
  expect(picture).toMatch(/^<svg [^>]*aria-label="A &lt; B &amp; &quot;C&quot;">/)
  const bars = [...picture.matchAll(/<rect class="(\w+)"[^>]* width="([\d.]+)"/g)]
  expect(bars.map(([, kind, width]) => [kind, Number(width)])).toEqual([
    ['own', 170],
    ['other', 340],
  ])
  expect(picture).toContain('>60,000/s, raftcached 0.50 x<')
})
