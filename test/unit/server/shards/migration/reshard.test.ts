import { expect, test } from 'vitest'
import type { HashRange } from '../../../../../src/protocol/cluster/hash-ranges.ts'
import { migrationStateOf } from '../../../../../src/protocol/cluster/shard-map.ts'
import type { Plan } from '../../../../../src/protocol/cluster/shard-state.ts'
import { PROTOCOL } from '../../../../../src/protocol/cluster/versions.ts'
import type { Replica } from '../../../../../src/server/replica/replica.ts'
import type { KnownShard } from '../../../../../src/server/shards/migration/planner.ts'
import { progressOf, reshard } from '../../../../../src/server/shards/migration/reshard.ts'

const HALF = 2 ** 31
const LAST = 2 ** 32 - 1

function shard(index: number, plan: Plan, range: HashRange): KnownShard {
  const place = { index, count: 2 }
  const state = { ...place, moves: { ...migrationStateOf(place), ranges: [range], plan } }
  return {
    group: plan.groups[index] ?? '',
    leader: 'a',
    members: [],
    state,
    stateIndex: 1,
    flush: 0,
  }
}

test.each([false, true])('resharding is not done while keys have no owner (held: %s)', (isHeld) => {
  const plan: Plan = {
    number: 3,
    firsts: [0, HALF],
    groups: ['c', 'c-1'],
    ended: [],
    flush: 0,
    isHeld,
    settings: {},
  }
  const second = shard(1, plan, [HALF, LAST])
  // Shard 0 gave a piece away under the previous plan, and the state of shard 1 is older than that.
  expect(progressOf(plan, [shard(0, plan, [0, HALF - 100]), second]).isDone).toBe(false)
  expect(progressOf(plan, [shard(0, plan, [0, HALF - 1]), second]).isDone).toBe(true)
})

test.each([
  { what: 'a new plan waits', last: HALF - 1, wanted: 1, why: 'shard 1 has not reported yet' },
  { what: 'a cancellation proceeds', last: HALF - 1, wanted: null, why: 'being committed' },
  { what: 'it is removed if it has no keys', last: LAST, wanted: 1, why: 'being committed' },
])('while the state of a shard is unknown, $what', ({ last, wanted, why }) => {
  const plan: Plan = {
    number: 3,
    firsts: [0, HALF],
    groups: ['c', 'c-1-aaaa'],
    ended: [],
    flush: 0,
    isHeld: false,
    settings: {},
  }
  const first = shard(0, plan, [0, last])
  const replica = {
    raft: { role: 'leader', config: { shard: first.state, protocol: PROTOCOL } },
    machine: { flushes: { done: 0 } },
    admin: { changeConfig: () => true },
  } as unknown as Replica
  const situation = {
    replica,
    group: 'c',
    liveCount: 4,
    hasBalancer: true,
    olderBalancers: [],
    shards: [first, null],
    memoryOf: () => ({ isRecent: true }),
  }
  expect(reshard(situation, wanted).why).toContain(why)
})
