/** Moves of servers between shards, when disks are slow. */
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
      // Two have disks so slow that they never answer within an election timeout.
      members: {
        isLive: (id: string) => id < 'c',
        isRunning: (id: string) => id < 'c' || nowMs % 4_000 < 3_000,
      },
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

test('a move outlasts slow requests, a silent follower and a slow commit', () => {
  let nowMs = 0
  const all = membersOf('a', 'b', 'c')
  const config = { members: all, floor: 3, protocol: PROTOCOL }
  const steps = new Set<string>()
  const removeForReassignment = () => {
    config.members = all.slice(0, 2)
    return nowMs >= 20_000
  }
  const rebalancer = new Rebalancer({
    clock: { monotonicMs: () => nowMs },
    self: 'a',
    own: 1,
    requestTimeoutMs: 10_000,
    replica: {
      raft: { role: 'leader', config },
      members: { isLive: () => nowMs < 1_000, isRunning: () => true },
      admin: { removeForReassignment },
    },
    gossip: { views: [{ group: 'g', leader: 'x', members: membersOf('x') }] },
    hasBalancer: () => true,
    send: ({ step }: { step: string }) => steps.add(step),
    flush: () => {},
  } as unknown as RebalancerOptions)
  rebalancer.reassign('c', 0)
  for (; nowMs < 30_000; nowMs += 100) {
    if (nowMs === 9_000) rebalancer.receive({ type: 'release', from: 'c', to: 'a', step: 'ready' })
    rebalancer.poll()
  }
  expect([...steps]).toEqual(['prepare', 'done'])
})
