/** When the leader of shard 0 decides to move servers. */
import { expect, test } from 'vitest'
import { PROTOCOL } from '../../../../../src/protocol/cluster/versions.ts'
import {
  Rebalancer,
  type RebalancerOptions,
} from '../../../../../src/server/shards/migration/rebalance.ts'

const membersOf = (...ids: string[]) => ids.map((id) => ({ id, sip: id, voter: true }))

/** Shard 0 has servers to spare, but two of its followers are silent for one second in four. */
function firstMoveMs(others: string[]): number | null {
  let nowMs = 0
  let movedMs: number | null = null
  const members = membersOf('a', 'b', 'c', 'd')
  const config = { members, floor: 3, protocol: PROTOCOL, shard: { index: 0, count: 2 } }
  const views = [
    { group: 'g', leader: 'a', members },
    { group: 'g-1', leader: 'x', members: membersOf(...others) },
  ]
  const changeConfig = () => {
    movedMs ??= nowMs
  }
  const rebalancer = new Rebalancer({
    clock: { monotonicMs: () => nowMs },
    self: 'a',
    own: 0,
    replica: {
      raft: { role: 'leader', config },
      members: { isLive: (id: string) => id < 'c' || nowMs % 4_000 < 3_000 },
      admin: { changeConfig },
    },
    gossip: { views, isLive: () => true },
    plan: () => null,
    zones: () => new Map(),
    hasBalancer: () => true,
  } as unknown as RebalancerOptions)
  for (; nowMs < 30_000; nowMs += 100) rebalancer.poll()
  return movedMs
}

test('a shard that is too small to accept writes gets a server although others fall silent', () => {
  expect(firstMoveMs(['x'])).toBe(10_000)
})

test('shards that are merely uneven wait until the servers are steady', () => {
  expect(firstMoveMs(['x', 'y'])).toBeNull()
})
