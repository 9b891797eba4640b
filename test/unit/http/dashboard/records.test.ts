/** The history that servers keep for the web page, its bounds, and how it is merged. */
import { expect, test } from 'vitest'
import { CacheWindow } from '../../../../src/http/dashboard/cache.ts'
import { policyFor } from '../../../../src/http/dashboard/files.ts'
import { mergeLeaderHistories } from '../../../../src/http/dashboard/leader-history.ts'
import { Origins } from '../../../../src/http/dashboard/origins.ts'
import { Seconds } from '../../../../src/http/dashboard/seconds.ts'
import { type ServerHistory, snapshotOf } from '../../../../src/http/dashboard/snapshot.ts'
import {
  LEADER_PERIODS_MAX,
  type Recent,
  readRecent,
  recentReply,
  SECONDS_MAX,
} from '../../../../src/protocol/cluster/recent.ts'
import { LeaderHistory } from '../../../../src/server/members/leader-history.ts'
import { observation, status } from '../../../support/bin/sightings.ts'

const NOW_MS = 10_000
const NOTHING: Recent = {
  reigns: [],
  requests: [],
  countedMsAgo: 0,
  refusals: [],
  syncUs: null,
  events: [],
  cache: new CacheWindow().counts,
  silentBalancers: [],
  plan: null,
}

/** @param sightings Such as `1 a 500`: term, leader and time. Each server has another clock. */
function witness(id: string, ...sightings: string[]) {
  const aheadMs = 1e6 * id.charCodeAt(0)
  const reigns = new LeaderHistory()
  for (const [term, leader = '', atMs] of sightings.map((text) => text.split(' '))) {
    reigns.see(Number(term), leader, aheadMs + Number(atMs))
  }
  return { id, atMs: NOW_MS, reigns: reigns.asOf(aheadMs + NOW_MS) }
}

test('a gap runs from the last message of one leader to the first of the next, as a leader saw it', () => {
  const next = witness('b', '1 a 0', '1 a 5000', '2 b 5092', '2 b 9990')
  const heldUp = witness('c', '1 a 0', '1 a 7000', '2 b 7001')
  expect(mergeLeaderHistories([heldUp, next], 'b')).toEqual([
    { term: 1, leader: 'a', fromMs: 0, untilMs: 5_000, gapMs: null },
    { term: 2, leader: 'b', fromMs: 5_092, untilMs: null, gapMs: 92 },
  ])
  expect(mergeLeaderHistories([next], null).at(-1)?.untilMs).toBe(9_990)
})

test('without the new leader, a server that hung is not used, and the observer is named', () => {
  const hung = witness('a', '1 a 1000', '2 b 9000')
  expect(mergeLeaderHistories([hung, witness('c', '1 a 990', '2 b 1700')], null)[1]).toMatchObject({
    gapMs: 710,
    seenBy: 'c',
  })
})

test('no gap is reported unless a server saw both of its ends', () => {
  const away = witness('c', '1 a 0', '3 c 9000')
  expect(
    mergeLeaderHistories([away, witness('b', '2 b 4000')], 'c').map(({ gapMs }) => gapMs),
  ).toEqual([null, null, null])
})

test('seconds: after a pause, a reset of counters, and without syncs', () => {
  const seconds = new Seconds(0)
  const counters = { reads: 10, writes: 4, refused: { memory: 1 }, syncs: 4, syncS: 0.008 }
  seconds.count(1_000, counters)
  seconds.count(3_010, { ...counters, reads: 50 })
  seconds.count(4_000, { ...counters, reads: 3 })
  const { requests, ...rest } = seconds.last(10, 4_200)
  expect(requests.join(' ')).toBe('10,4,1 20,0,0 20,0,0 3,0,0')
  expect(rest).toEqual({ countedMsAgo: 200, syncUs: 2_000 })
})

test('all history that a server keeps is bounded', () => {
  const [seconds, reigns, origins] = [new Seconds(0), new LeaderHistory(), new Origins()]
  for (let at = 1; at < 2_000; at++) {
    seconds.count(1_000 * at, { reads: at, writes: 0, refused: {}, syncs: 0, syncS: 0 })
    reigns.see(at, 'a', at)
    origins.see([{ host: 'db', port: at }], at)
  }
  expect([
    seconds.last(1e9, 0).requests.length,
    reigns.asOf(0).length,
    origins.all([]).length,
  ]).toEqual([SECONDS_MAX, LEADER_PERIODS_MAX, 256])
})

test('the page of a departed server is still allowed for a day', () => {
  const origins = new Origins()
  origins.see([{ host: '10.0.0.1', port: 8001 }], 0)
  origins.see([], 23 * 3_600_000)
  expect(origins.all(['db'])).toEqual(['10.0.0.1:8001', 'db:8001'])
  origins.see([], 25 * 3_600_000)
  expect(origins.all(['db'])).toEqual([])
})

test('the page of a process with a wildcard address is allowed only on the requested host', () => {
  const origins = new Origins()
  origins.see([{ host: '0.0.0.0', port: 8000 }], 0)
  expect(origins.all([], '10.0.0.7')).toEqual(['10.0.0.7:8000'])
})

test('the security policy lists only sources that are valid in a policy', () => {
  expect(policyFor(['db:1', '[::1]:2', 'a_b:3'])).toContain("connect-src 'self' db:1 *:2 *:3;")
})

test('a record is passed through unchanged, and any other reply has none', () => {
  const recent: Recent = {
    ...NOTHING,
    events: [{ number: 1, atMs: 5, level: 'warn', text: 'é\r\nEND\r\n☃' }],
  }
  expect(readRecent(recentReply(recent).split('\r\n'))).toEqual(recent)
  expect([readRecent(['ERROR']), readRecent(['STAT recent {"reigns":1}'])]).toEqual([null, null])
})

test('requests of all servers are summed per second, and a plan shows what must migrate', () => {
  const told = (differs: Partial<Recent>): ServerHistory => ({
    ...NOTHING,
    ...differs,
    id: 'a',
    address: '',
    atMs: 10_005,
  })
  const records = [
    told({
      countedMsAgo: 2,
      requests: [
        [1, 2, 0],
        [9, 9, 9],
      ],
    }),
    told({
      countedMsAgo: 1_001,
      requests: [[10, 20, 1]],
      plan: { number: 2, firsts: [0, 2 ** 31], isHeld: true },
    }),
  ]
  const { requests, move } = snapshotOf({
    atMs: 10_006,
    observation: observation(),
    records,
    ownEvents: [],
  })
  expect(requests).toEqual([[9, 11, 22, 1]])
  expect(move).toMatchObject({
    isStopped: true,
    parts: [{ range: [2 ** 31, 2 ** 32 - 1], from: 0, to: 1 }],
  })
})

test('the page learns of a token cluster, in which it offers no resharding', () => {
  const seen = observation({ status: status({ hasToken: true }) })
  expect(snapshotOf({ atMs: 0, observation: seen, records: [], ownEvents: [] }).hasToken).toBe(true)
})
