/** The rule for how many voters may fail, and that all its presentations agree. */
import { expect, test } from 'vitest'
import { describeTolerance, whyCannotLeave, whyCannotRemove } from '../../../src/admin/machines.ts'
import { observationFrom } from '../../../src/admin/observation.ts'
import { overviewOf, shardsOf } from '../../../src/admin/overview.ts'
import { whyNoneMayStop } from '../../../src/admin/restart-check.ts'
import { describeStatus } from '../../../src/admin/status-screen.ts'
import { verdictOf } from '../../../src/http/dashboard/verdict.ts'
import { MIB } from '../../../src/protocol/bytes.ts'
import { noted } from '../../../src/protocol/cluster/conditions.ts'
import type { ClusterStatus, MemberStatus } from '../../../src/protocol/cluster/status.ts'
import { member, observation, status } from '../../support/bin/sightings.ts'

const FULL = noted([{ code: 'diskFull', text: 'out of disk space: 0 KiB free' }])
const STATES: Readonly<Record<string, Partial<MemberStatus>>> = {
  fit: {},
  busy: { lastIndex: 4_001, commitIndex: null, lagBytes: 63 * MIB },
  dead: { alive: false, lastHeardMsAgo: 5_000 },
  full: FULL,
  behind: { lastIndex: 4_000, commitIndex: null },
  bytesBehind: { lagBytes: 64 * MIB },
  slow: noted([{ code: 'diskSlow', text: 'slow disk' }]),
  corrupt: noted([{ code: 'logCorrupt', text: 'log damaged' }]),
  repaired: noted([{ code: 'diskCorrupt', text: 'disk rots' }]),
  learner: { voter: false },
  fullLearner: { voter: false, ...FULL },
}

/** @param states The first member leads. */
function leaderStatusOf(states: string): ClusterStatus {
  const members = states
    .split(' ')
    .map((state, at) => member(at + 1, { sip: `m${at + 1}`, lastIndex: 5_000, ...STATES[state] }))
  return status({ members, hasToken: true })
}

test.each([
  ['fit', 0],
  ['fit learner', 0],
  ['fit fit learner', 0],
  ['fit fit fit', 1],
  ['fit busy busy', 1],
  ['fit fit repaired', 1],
  ['fit fit fit fullLearner', 1],
  ['fit fit dead', 0],
  ['fit fit full', 0],
  ['full fit fit', 0],
  ['fit full full', 0],
  ['fit fit full learner', 0],
  ['fit fit behind', 0],
  ['fit fit bytesBehind', 0],
  ['fit fit slow', 0],
  ['fit fit corrupt', 0],
  ['fit fit fit fit', 1],
  ['fit fit fit full', 0],
  ['fit fit fit fit fit', 2],
  ['fit fit fit fit full', 1],
  ['fit fit fit dead behind', 0],
])('of %s, %d may fail', (states, count) => {
  const told = leaderStatusOf(states)
  const seen = observationFrom(told)
  expect(overviewOf(seen).mayFail).toBe(count)
  expect(shardsOf(seen)[0]?.mayFail).toBe(count)
  expect(describeTolerance(told)).toContain(count ? `can survive ${count} dead` : 'cannot survive')
  expect(describeStatus(told)).toMatch(
    new RegExp(`^machines +${count || 'no'} machines? may fail`, 'm'),
  )
  expect(/can lose (\w+)/.exec(verdictOf(seen).margin)?.[1]).toBe([undefined, 'one', '2'][count])
})

test('no voter may fail without a leader', () => {
  expect(overviewOf(observationFrom(status({ leader: null }))).mayFail).toBe(0)
})

test('a voter that has not answered a new leader yet does not count, however short the log', () => {
  const positions = [{ lastIndex: 9 }, { lastIndex: 9 }, { lastIndex: 0 }]
  const members = positions.map((position, at) => member(at + 1, position))
  expect(describeTolerance(status({ members }))).toContain('cannot survive a dead machine')
})

test('the weakest shard decides', () => {
  const { members } = leaderStatusOf('fit fit fit fit fit full')
  const shards = [0, 1].map((shard) => {
    const ids = members.slice(3 * shard, 3 * shard + 3).map(({ id }) => id)
    const leader = ids[0] ?? null
    return { shard, group: 'c1', leader, whyNoLeader: null, membership: null, members: ids }
  })
  const overview = overviewOf(observation({ status: status({ members, shards }) }))
  expect(overview).toMatchObject({ mayFail: 0, shards: [{ mayFail: 1 }, { mayFail: 0 }] })
})

test.each([
  ['fit', 1, null],
  ['fit learner', 1, null],
  ['full learner', 1, null],
  ['full learner', 2, null],
  ['fit fullLearner', 1, 'm2 is out of disk space'],
  ['fit busy busy', 1, null],
  ['fit fit full', 3, null],
  ['fit fit full', 2, 'm3 is out of disk space'],
  ['fit fit dead', 2, 'm3 does not answer'],
  ['fit fit behind', 1, 'm3 is 1,000 entries behind the leader'],
  ['fit fit fit full', 1, null],
  ['fit fit fit full dead', 1, 'm4 is out of disk space'],
])('of %s, what keeps machine %d from leaving: %s', (states, at, obstacle) => {
  const why = whyCannotLeave(leaderStatusOf(states), member(at).id)
  expect(why?.split(', so ')[0] ?? null).toBe(obstacle)
})

test.each([
  ['fit fit full', 2, 'm3 is out of disk space'],
  ['fit fit full', 3, null],
  ['fit dead full', 2, null],
  ['fit full full', 2, null],
  ['fit fit fit full', 2, null],
])('of %s, what prevents the removal of machine %d: %s', (states, at, obstacle) => {
  const why = whyCannotRemove(leaderStatusOf(states), member(at).id)
  expect(why?.split(', so ')[0] ?? null).toBe(obstacle)
})

test.each([
  ['fit busy busy', true],
  ['fit fit full', false],
  ['fit fit behind', false],
])('with %s, a rolling restart continues: %s', (states, mayStop) => {
  const own = leaderStatusOf(states)
  const told = new Map(own.members.map(({ id }) => [id, own]))
  expect(whyNoneMayStop({ ...observationFrom(own), told }) === null).toBe(mayStop)
})

test('the next step names the machine that does not count', () => {
  expect(describeTolerance(leaderStatusOf('fit fit full'))).toContain(
    'Next: free space on m3, which is out of disk space.',
  )
})
