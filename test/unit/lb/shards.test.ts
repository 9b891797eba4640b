/** The load balancer of a sharded cluster: server placement and status. */
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { ClusterRecord } from '../../../src/lb/bootstrap.ts'
import { DEFAULT_COORDINATOR_TIMING } from '../../../src/lb/coordinator.ts'
import { ShardCoordinators } from '../../../src/lb/shards.ts'
import type { Report } from '../../../src/protocol/cluster/balancer.ts'
import { emptyReport } from '../../support/lb/reports.ts'

const TICK_MS = 50

function reportOf(at: number, differs: Partial<Report> = {}): Report {
  return { ...emptyReport(`s${at}`, `10.0.0.${at}`), ...differs }
}

/** A load balancer and servers that register, in virtual time. */
class Founding {
  readonly shards: ShardCoordinators
  nowMs = 0
  /** Which shard each server was told to join or to form. */
  readonly told = new Map<string, number>()

  constructor(count: number, records: readonly ClusterRecord[] = []) {
    this.shards = new ShardCoordinators({
      nowMs: 0,
      records,
      placed: new Map(),
      count,
      isSingle: false,
      directory: '/data/lb',
      random: () => 0,
      createClusterId: () => 'c1',
      timing: DEFAULT_COORDINATOR_TIMING,
    })
  }

  register(report: Report): void {
    const { nowMs, shards } = this
    const from = { host: report.sip, port: report.sport }
    const message = { type: 'register', server: report, place: 0 } as const
    this.#perform(shards.receive(nowMs, message, from))
  }

  tick(): void {
    this.nowMs += TICK_MS
    this.#perform(this.shards.tick(this.nowMs))
  }

  #perform(actions: ReturnType<ShardCoordinators['tick']>): void {
    for (const action of actions) {
      if (action.kind === 'save') this.shards.clusterSaved(action.record)
      else if ('shard' in action.message && action.message.shard) {
        this.told.set(`s${action.to.host.split('.')[3]}`, action.message.shard.index)
      }
    }
  }
}

test('the status has each shard, with its group for programs, and the zones of servers', () => {
  const records = ['c1', 'c1-1'].map((cluster) => ({ cluster, formedBy: null }))
  const founding = new Founding(2, records)
  const data = { lastIndex: 9, commitIndex: 9, appliedIndex: 9, term: 2, lastTerm: 2, voter: true }
  const leads = (id: string) => ({ role: 'leader', leader: id, isSingle: true }) as const
  founding.register(reportOf(1, { ...data, ...leads('s1'), cluster: 'c1', shards: 2, zone: 'a' }))
  founding.register(reportOf(2, { ...data, cluster: 'c1-1', shards: 2 }))
  const { members, shards, ...status } = founding.shards.status(founding.nowMs)
  expect(status).toMatchObject({ cluster: 'c1', leader: 's1', isSingle: true })
  expect(members.map(({ id, zone }) => [id, zone])).toEqual([
    ['s1', 'a'],
    ['s2', undefined],
  ])
  expect(shards).toMatchObject([
    { shard: 0, group: 'c1', leader: 's1', whyNoLeader: null, members: ['s1'] },
    { shard: 1, group: 'c1-1', leader: null, members: ['s2'] },
  ])
  const whole = new Founding(1, records.slice(0, 1))
  whole.register(reportOf(1, { ...data, cluster: 'c1', zone: 'a' }))
  const one = whole.shards.status(whole.nowMs)
  expect([one.members[0]?.zone, 'shards' in one, 'isSingle' in one]).toEqual([
    undefined,
    false,
    false,
  ])
})

test('servers are spread evenly, in whatever order and at whatever time they come', () => {
  fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 4 }),
      fc.array(fc.nat(40), { minLength: 8, maxLength: 12 }),
      (count, firstTicks) => {
        const founding = new Founding(count)
        for (let tick = 0; tick < 100; tick++) {
          for (const [at, first] of firstTicks.entries()) {
            if (tick >= first && (tick - first) % 20 === 0) founding.register(reportOf(at))
          }
          founding.tick()
        }
        const sizes = Array.from({ length: count }, (_, shard) => {
          return [...founding.told.values()].filter((joined) => joined === shard).length
        })
        expect(founding.told.size).toBe(firstTicks.length)
        expect(Math.max(...sizes) - Math.min(...sizes)).toBeLessThanOrEqual(1)
      },
    ),
  )
})

test('a server that does not know the number of shards does not change it', () => {
  const records = ['c1', 'c1-1'].map((cluster) => ({ cluster, formedBy: null }))
  const founding = new Founding(2, records)
  const data = {
    cluster: 'c1',
    lastIndex: 9,
    commitIndex: 9,
    appliedIndex: 9,
    term: 2,
    lastTerm: 2,
  }
  founding.register(reportOf(1, { ...data, shards: 2 }))
  founding.register(reportOf(2, data))
  expect(founding.shards.count).toBe(2)
  const single = new Founding(2)
  single.register(reportOf(1, data))
  expect(single.shards.count).toBe(1)
})

test('a shard whose bootstrap server has not reported yet still counts one member', () => {
  const founding = new Founding(
    3,
    ['c1', 'c1-1', 'c1-2'].map((cluster) => ({ cluster, formedBy: null })),
  )
  for (let at = 1; at <= 3; at++) {
    founding.nowMs = 2_000 + at
    founding.register(reportOf(at))
  }
  expect(founding.shards.placed).toEqual(new Map([1, 2, 3].map((at) => [`s${at}`, at - 1])))
})

test('if the bootstrap server of a new group is gone, another server replaces it', () => {
  const founding = new Founding(1, [{ cluster: 'c1', formedBy: null }])
  const data = { lastIndex: 9, commitIndex: 9, appliedIndex: 9, term: 2, lastTerm: 2, voter: true }
  const division = { number: 1, wanted: 2, groups: ['c1', null], ended: [] }
  const leader = { role: 'leader', leader: 's1', cluster: 'c1', ...data, division } as const
  /** Who is told to form the second group, or that it is there. */
  const formers = new Set<string>()
  const pass = (seconds: number, servers: readonly Report[]) => {
    for (let tick = 0; tick < seconds * 20; tick++) {
      if (tick % 20 === 0)
        for (const report of [reportOf(1, leader), ...servers]) founding.register(report)
      founding.tick()
      const former = founding.shards.records[1]?.formedBy
      if (former) formers.add(former)
    }
  }
  const some = (...numbers: readonly number[]) => numbers.map((at) => reportOf(at))
  pass(5, some(2, 3, 4))
  expect([...formers]).toEqual(['s2'])
  pass(20, some(3, 4))
  pass(5, some(3, 4, 5))
  expect([...formers]).toEqual(['s2', 's4'])
  // Who was to form it is a server as any other, should it come back.
  pass(5, some(2, 3, 4, 5))
  expect([...formers]).toEqual(['s2', 's4'])
})

const DATA = { lastIndex: 9, commitIndex: 9, appliedIndex: 9, term: 2, lastTerm: 2, voter: true }
const LOADING = { isLoading: true, waits: 'is loading' }

/** The servers register at every tick. */
function pass(founding: Founding, ms: number, reports: readonly Report[]): void {
  for (const endMs = founding.nowMs + ms; founding.nowMs < endMs; founding.tick()) {
    for (const report of reports) founding.register(report)
  }
}

test('no cluster is bootstrapped ahead of a server with data that registers a moment later', () => {
  const founding = new Founding(1)
  const empty = [reportOf(1), reportOf(2)]
  pass(founding, 5_000, [])
  pass(founding, 400, empty)
  pass(founding, 5_000, [...empty, reportOf(3, { cluster: 'old', ...LOADING })])
  expect(founding.shards.records).toEqual([{ cluster: 'old', formedBy: null }])
  expect(founding.shards.whyNoLeader(founding.nowMs)).toBe('server s3 is loading')
})

test('a copy that is loading does not take the place of the running server', () => {
  const founding = new Founding(1)
  const original = reportOf(1, { ...DATA, cluster: 'c1', role: 'leader', life: 'a' })
  const copy = reportOf(2, { id: 's1', cluster: 'c1', life: 'b', ...LOADING })
  pass(founding, 2_000, [original, copy])
  expect(founding.shards.leaders(founding.nowMs)).toEqual([original])
  pass(founding, 2_000, [copy])
  expect(founding.shards.status(founding.nowMs).members).toMatchObject([
    { cip: copy.cip, alive: true, lastIndex: null, note: 'is loading' },
  ])
})

test.each([
  ['knows the shard', ['c1', 'c1-1'], 1],
  ['is new', [], 1],
  ['is new', [], 0],
])('a load balancer that %s advises to give up a lost shard (%j, %i)', (_, groups, lost) => {
  const records = groups.map((cluster) => ({ cluster, formedBy: null }))
  const founding = new Founding(2, records)
  const cluster = lost === 1 ? 'c1' : 'c1-1'
  const survivor = reportOf(1, { ...DATA, cluster, shards: 2, role: 'leader' })
  const empty = [2, 3].map((at) => reportOf(at, { joins: lost }))
  pass(founding, 5_000, [survivor, ...empty])
  expect(founding.shards.whyNoLeader(founding.nowMs)).toBe(
    `shard ${lost}: no server with its data has registered: start its servers; only if all of their data is lost, give up its items with "raftcached recover --lost ${lost}"`,
  )
})

test('removing the directory of a sharded load balancer is advised only if all shards are lost', () => {
  const records = ['c1', 'c1-1'].map((cluster) => ({ cluster, formedBy: null }))
  const founding = new Founding(2, records)
  pass(founding, 5_000, [reportOf(1, { joins: 1 })])
  expect(founding.shards.whyNoLeader(founding.nowMs)).toContain(
    'only if the data of every shard is lost, remove',
  )
})
